-- How processing writes a batch of decisions: one call, which is one transaction.
--
-- Error codes: VX001 fenced (another owner), VX002 rejected.

CREATE OR REPLACE FUNCTION ledger.now_ms() RETURNS bigint LANGUAGE sql AS $$
    SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint
$$;

-- Commits the log's commands from offset `p_old` to `p_new`. Moving `next_offset` under the owner's fencing
-- token comes first: it locks the partition and refuses a previous owner.
--
-- The order of the writes matters:
-- - Changed registrations come before new ones: a person or a seat number that one of them gave up is free.
-- - Rows about to be rewritten leave the index `one_per_email` first (`exclusive` becomes 3, whose lowest
--   bit keeps the old value): addresses may change hands within a batch, and only its end counts.
-- - Registrations come before events: what an event allowed before the batch counts too.
-- - Pools are updated before missing ones are inserted. An upsert would check the row to be inserted, which
--   does not have the final ceiling.
CREATE OR REPLACE FUNCTION ledger.commit_batch(
    p_partition integer, p_epoch bigint, p_revision bigint, p_old bigint, p_new bigint,
    p_log_time_ms bigint, p_rules_version integer, p_next_seq bigint, p_last_hash text,
    p_wrong text, p_now_ms bigint, p_decisions ledger.decision_row[], p_facts bytea[],
    p_made ledger.registration_row[], p_made_seats ledger.seat_row[],
    p_changed ledger.registration_row[], p_changed_seats ledger.seat_row[], p_events_of text[],
    p_events ledger.event_row[], p_counters ledger.counters_row[], p_pools ledger.pool_row[],
    p_removed ledger.pool_row[]
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    v_first bigint;
    v_rows bigint;
    v_now_ms bigint;
BEGIN
    UPDATE ledger.partitions
    SET next_offset = p_new, log_time_ms = p_log_time_ms, rules_version = p_rules_version,
        next_seq = next_seq + cardinality(p_facts), last_hash = p_last_hash
    WHERE partition = p_partition AND epoch = p_epoch AND revision = p_revision AND next_offset = p_old
    RETURNING next_seq - cardinality(p_facts) INTO v_first;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'partition % is not at offset % under term %.%',
            p_partition, p_old, p_epoch, p_revision USING ERRCODE = 'VX001';
    END IF;
    IF p_wrong IS NOT NULL THEN
        RAISE EXCEPTION '%', p_wrong USING ERRCODE = 'VX002';
    END IF;
    IF cardinality(p_decisions) <> p_new - p_old THEN
        RAISE EXCEPTION 'decisions of partition % are not one for each offset from % to %',
            p_partition, p_old, p_new USING ERRCODE = 'VX002';
    END IF;
    IF v_first + cardinality(p_facts) <> p_next_seq THEN
        RAISE EXCEPTION 'facts of partition % do not go on from % without a gap', p_partition, v_first
            USING ERRCODE = 'VX002';
    END IF;

    v_now_ms := coalesce(p_now_ms, ledger.now_ms());
    INSERT INTO ledger.decisions
    SELECT p_partition, p_old + place - 1, outcome, log_time_ms, rules_version, command, kind, refusal,
        detail, organizer, event, subject, person, key_id, fingerprint, first_seq, facts, own_seq, original,
        v_now_ms
    FROM unnest(p_decisions) WITH ORDINALITY
        AS d(outcome, log_time_ms, rules_version, command, kind, refusal, detail, organizer, event, subject,
            person, key_id, fingerprint, first_seq, facts, own_seq, original, place);
    INSERT INTO ledger.facts
    SELECT p_partition, v_first + place - 1, data FROM unnest(p_facts) WITH ORDINALITY AS f(data, place);

    IF cardinality(p_changed) > 0 THEN
        UPDATE ledger.registrations SET exclusive = 3
        WHERE exclusive = 1 AND id = ANY (ARRAY(SELECT id FROM unnest(p_changed)));
        INSERT INTO ledger.registrations AS o
        SELECT r.id, p_partition, r.event, r.arrival, r.status, r.person, r.active_seats, r.hold_number,
            r.hold_deadline_ms, v_now_ms + r.hold_ttl_ms,
            (r.exclusive AND coalesce(e.one_per_email, true))::integer, r.snapshot
        FROM unnest(p_changed) AS r LEFT JOIN ledger.events e ON e.id = r.event
        ON CONFLICT (id) DO UPDATE SET
            status = excluded.status, person = excluded.person, active_seats = excluded.active_seats,
            hold_number = excluded.hold_number, hold_deadline_ms = excluded.hold_deadline_ms,
            hold_ends_ms = CASE WHEN excluded.hold_ends_ms IS NOT NULL AND o.hold_ends_ms IS NOT NULL
                    AND o.hold_number = excluded.hold_number
                    AND o.hold_deadline_ms = excluded.hold_deadline_ms
                THEN o.hold_ends_ms ELSE excluded.hold_ends_ms END,
            exclusive = CASE WHEN o.person = excluded.person AND o.status <> 'unverified'
                THEN o.exclusive & excluded.exclusive ELSE excluded.exclusive END,
            snapshot = excluded.snapshot, arrival = excluded.arrival
        WHERE o.event = excluded.event
            AND (o.arrival = excluded.arrival OR o.status IN ('applied', 'declined', 'unverified', 'entered'));
        GET DIAGNOSTICS v_rows = ROW_COUNT;
        IF v_rows <> cardinality(p_changed) THEN
            RAISE EXCEPTION 'a registration changed its event or its arrival number' USING ERRCODE = 'VX002';
        END IF;
        INSERT INTO ledger.seats AS o SELECT * FROM unnest(p_changed_seats)
        ON CONFLICT (event, number) DO UPDATE SET
            status = excluded.status, category = excluded.category, price_minor = excluded.price_minor,
            currency = excluded.currency, holder = excluded.holder, checked_in_ms = excluded.checked_in_ms
        WHERE o.registration = excluded.registration;
        GET DIAGNOSTICS v_rows = ROW_COUNT;
        IF v_rows <> cardinality(p_changed_seats) THEN
            RAISE EXCEPTION 'a seat number belongs to another registration' USING ERRCODE = 'VX002';
        END IF;
    END IF;
    IF cardinality(p_made) > 0 THEN
        INSERT INTO ledger.registrations
        SELECT r.id, p_partition, r.event, r.arrival, r.status, r.person, r.active_seats, r.hold_number,
            r.hold_deadline_ms, v_now_ms + r.hold_ttl_ms,
            (r.exclusive AND coalesce(e.one_per_email, true))::integer, r.snapshot
        FROM unnest(p_made) AS r LEFT JOIN ledger.events e ON e.id = r.event;
        INSERT INTO ledger.seats SELECT * FROM unnest(p_made_seats);
    END IF;

    IF cardinality(p_events) > 0 THEN
        INSERT INTO ledger.events
        SELECT id, p_partition, organizer, slug, status, version, hash_key, created_ms, changed_ms, ends_ms,
            one_per_email, spec, starts_ms, remind_ms, reminded_ms
        FROM unnest(p_events)
        ON CONFLICT (id) DO UPDATE SET
            organizer = excluded.organizer, slug = excluded.slug, status = excluded.status,
            version = excluded.version, hash_key = excluded.hash_key, created_ms = excluded.created_ms,
            changed_ms = excluded.changed_ms, ends_ms = excluded.ends_ms,
            one_per_email = excluded.one_per_email, spec = excluded.spec, starts_ms = excluded.starts_ms,
            remind_ms = excluded.remind_ms, reminded_ms = excluded.reminded_ms;
    END IF;
    IF cardinality(p_events_of) > 0 AND EXISTS (
        SELECT FROM unnest(p_events_of) AS wanted(id)
        WHERE NOT EXISTS (SELECT FROM ledger.events e WHERE e.id = wanted.id)
    ) THEN
        RAISE EXCEPTION 'registrations of an event that does not exist' USING ERRCODE = 'VX002';
    END IF;
    INSERT INTO ledger.counters SELECT * FROM unnest(p_counters)
    ON CONFLICT (event) DO UPDATE SET next_seat = excluded.next_seat, code_uses = excluded.code_uses;

    IF cardinality(p_removed) > 0 THEN
        DELETE FROM ledger.pools p USING unnest(p_removed) AS g
        WHERE p.event = g.event AND p.pool = g.pool AND p.taken = 0;
        IF EXISTS (SELECT FROM unnest(p_removed) AS g JOIN ledger.pools p
                   ON p.event = g.event AND p.pool = g.pool) THEN
            RAISE EXCEPTION 'a pool that is to be removed has seats taken' USING ERRCODE = 'VX002';
        END IF;
    END IF;
    UPDATE ledger.pools p
    SET capacity = l.capacity, taken = l.taken, ceiling = greatest(l.capacity, least(p.ceiling, l.taken))
    FROM unnest(p_pools) AS l WHERE p.event = l.event AND p.pool = l.pool;
    GET DIAGNOSTICS v_rows = ROW_COUNT;
    IF v_rows <> cardinality(p_pools) THEN
        INSERT INTO ledger.pools
        SELECT event, pool, capacity, taken, capacity FROM unnest(p_pools) AS l
        WHERE NOT EXISTS (SELECT FROM ledger.pools p WHERE p.event = l.event AND p.pool = l.pool);
    END IF;
END
$$;

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger FROM PUBLIC;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO veltrix_processing;
