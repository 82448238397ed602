-- Runs the trigger `derive_event_columns` for the events that were stored before it existed. Each transaction locks
-- one event. The migrator's next commit makes all of them durable.
DO $$
DECLARE
    event_id text;
BEGIN
    FOR event_id IN SELECT id FROM ledger.events WHERE archived IS NULL LOOP
        SET LOCAL synchronous_commit = off;
        UPDATE ledger.events SET version = version WHERE id = event_id;
        COMMIT;
    END LOOP;
END
$$;

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_start
    ON ledger.events (organizer, status, first_start_ms DESC, id, archived);

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_status_and_end
    ON ledger.events (organizer, status, ends_ms);

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_creation
    ON ledger.events (organizer, created_ms, id, status);

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_iban
    ON ledger.events (organizer, iban, id, status) WHERE iban IS NOT NULL;

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_hall
    ON ledger.events (organizer, hall_hash, id, status) WHERE hall_hash IS NOT NULL;

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_asking_permission
    ON ledger.events (organizer, status, first_start_ms DESC, id, asks_permission)
    WHERE asks_permission IS NOT NULL;

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_answers_due
    ON ledger.events (organizer, status, answers_due_ms)
    WHERE answers_due_ms IS NOT NULL;
