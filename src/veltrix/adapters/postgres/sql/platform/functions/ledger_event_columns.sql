-- Derives the columns by which events are queried. A trigger also covers what earlier releases write.
CREATE OR REPLACE FUNCTION ledger.derive_event_columns() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    spec jsonb := convert_from(NEW.spec, 'UTF8');
    starts_local text := spec ->> 'starts_local';
BEGIN
    NEW.archived := spec @> '{"archived": true}';
    NEW.iban := spec #>> '{payment,transfer,iban}';
    NEW.hall_hash := encode(sha256(convert_to(spec ->> 'hall', 'UTF8')), 'hex');
    NEW.asks_permission := nullif(spec @> '{"form": {"questions": [{"kind": "permission"}]}}', false);
    NEW.answers_due_ms := NEW.ends_ms + (spec ->> 'answers_kept_days')::bigint * 86400000;
    IF NEW.answers_due_ms < NEW.changed_ms THEN
        NEW.answers_due_ms := NEW.changed_ms;
    END IF;
    -- `starts_ms` is the start of the last day.
    NEW.first_start_ms := NEW.starts_ms;
    IF spec ? 'days' OR NEW.starts_ms IS NULL THEN
        BEGIN
            NEW.first_start_ms := 1000 * extract(epoch FROM starts_local::timestamp AT TIME ZONE (spec ->> 'time_zone'));
        EXCEPTION WHEN data_exception THEN
            -- A time zone that is newer than the server's list must not stop a commit.
            NEW.first_start_ms := coalesce(NEW.starts_ms, NEW.ends_ms);
        END;
    END IF;
    RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER derive_event_columns BEFORE INSERT OR UPDATE ON ledger.events
    FOR EACH ROW EXECUTE FUNCTION ledger.derive_event_columns();
