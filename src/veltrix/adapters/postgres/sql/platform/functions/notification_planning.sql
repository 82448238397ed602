-- How notices are recorded, counted, and held after a restore. Each call is one transaction.
--
-- Error code: VX001 fenced (another process was faster).

-- Adds to the number of notices in each status. Functions call it last: the row that it changes stays locked
-- until the commit is replicated.
CREATE OR REPLACE FUNCTION notification.tally(
    p_pending bigint, p_attempting bigint, p_accepted bigint, p_refused bigint, p_unknown bigint,
    p_suppressed bigint, p_dead bigint, p_expired bigint
) RETURNS void LANGUAGE sql AS $$
    UPDATE notification.tallies
    SET pending = pending + p_pending, attempting = attempting + p_attempting,
        accepted = accepted + p_accepted, refused = refused + p_refused, unknown = unknown + p_unknown,
        suppressed = suppressed + p_suppressed, dead = dead + p_dead, expired = expired + p_expired
    WHERE slot = pg_backend_pid() % 64
$$;

-- The same where no notice expires.
CREATE OR REPLACE FUNCTION notification.tally(
    p_pending bigint, p_attempting bigint, p_accepted bigint, p_refused bigint, p_unknown bigint,
    p_suppressed bigint, p_dead bigint
) RETURNS void LANGUAGE sql AS $$
    SELECT notification.tally(
        p_pending, p_attempting, p_accepted, p_refused, p_unknown, p_suppressed, p_dead, 0
    )
$$;

-- Adds notices that are not there yet. Returns how many are pending; held ones are counted here.
CREATE OR REPLACE FUNCTION notification.add(
    n_id text[], n_organizer text[], n_event text[], n_partition integer[], n_seq bigint[], n_kind text[],
    n_registration text[], n_recipient text[], n_channel text[], n_key_id text[], n_created_ms bigint[],
    n_trace text[], n_expires_ms bigint[], n_ordered boolean[]
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_pending bigint;
    v_held bigint;
BEGIN
    WITH added AS (
        INSERT INTO notification.notices (id, organizer, event, partition, seq, kind, registration, recipient,
            channel, key_id, created_ms, trace, expires_ms, ordered, due_ms, status, detail)
        SELECT n.id, n.organizer, n.event, n.partition, n.seq, n.kind, n.registration, n.recipient, n.channel,
            n.key_id, n.created_ms, n.trace, n.expires_ms, n.ordered,
            CASE WHEN n.seq <= h.seq THEN NULL ELSE n.created_ms END,
            CASE WHEN n.seq <= h.seq THEN 'unknown' ELSE 'pending' END,
            CASE WHEN n.seq <= h.seq THEN h.detail ELSE '' END
        FROM unnest(n_id, n_organizer, n_event, n_partition, n_seq, n_kind, n_registration, n_recipient,
            n_channel, n_key_id, n_created_ms, n_trace, n_expires_ms, n_ordered) WITH ORDINALITY
            AS n(id, organizer, event, partition, seq, kind, registration, recipient, channel, key_id,
                created_ms, trace, expires_ms, ordered, place)
        LEFT JOIN notification.holds h ON h.partition = n.partition
        ORDER BY n.place
        ON CONFLICT DO NOTHING
        RETURNING status
    )
    SELECT count(*) FILTER (WHERE status = 'pending'), count(*) FILTER (WHERE status = 'unknown')
    INTO v_pending, v_held FROM added;
    IF v_held > 0 THEN
        PERFORM notification.tally(0, 0, 0, 0, v_held, 0, 0);
    END IF;
    RETURN v_pending;
END
$$;

-- Moves a partition's position from `p_after` to `p_upto` and records what follows from its facts: notices
-- (n_), jobs (j_), and erased people (x_), whose open notices end. Returns the ids of all notices of erased
-- people.
CREATE OR REPLACE FUNCTION notification.record(
    p_partition integer, p_after bigint, p_upto bigint,
    n_id text[], n_organizer text[], n_event text[], n_partition integer[], n_seq bigint[], n_kind text[],
    n_registration text[], n_recipient text[], n_channel text[], n_key_id text[], n_created_ms bigint[],
    n_trace text[], n_expires_ms bigint[], n_ordered boolean[],
    j_partition integer[], j_seq bigint[], j_organizer text[], j_event text[], j_kind text[],
    j_after_arrival bigint[], j_trace text[], j_expires_ms bigint[],
    x_event text[], x_person text[]
) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
    v_pending bigint := 0;
    v_from record;
BEGIN
    INSERT INTO notification.positions VALUES (p_partition, 0) ON CONFLICT DO NOTHING;
    UPDATE notification.positions SET seq = p_upto WHERE partition = p_partition AND seq = p_after;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'the inbox of partition % is not at %', p_partition, p_after
            USING ERRCODE = 'VX001';
    END IF;
    IF cardinality(n_id) > 0 THEN
        v_pending := notification.add(n_id, n_organizer, n_event, n_partition, n_seq, n_kind,
            n_registration, n_recipient, n_channel, n_key_id, n_created_ms, n_trace, n_expires_ms, n_ordered);
    END IF;
    IF cardinality(j_seq) > 0 THEN
        INSERT INTO notification.jobs
            (partition, seq, organizer, event, kind, after_arrival, trace, expires_ms)
        SELECT j.partition, j.seq, j.organizer, j.event, j.kind, j.after_arrival, j.trace, j.expires_ms
        FROM unnest(j_partition, j_seq, j_organizer, j_event, j_kind, j_after_arrival, j_trace, j_expires_ms)
            WITH ORDINALITY
            AS j(partition, seq, organizer, event, kind, after_arrival, trace, expires_ms, place)
        ORDER BY j.place
        ON CONFLICT DO NOTHING;
    END IF;
    IF cardinality(x_event) > 0 THEN
        RETURN QUERY
            SELECT n.id FROM unnest(x_event, x_person) WITH ORDINALITY AS x(event, person, place)
            JOIN notification.notices n ON n.recipient = x.person AND n.event = x.event
            ORDER BY x.place, n.place;
        WITH theirs AS (
            SELECT DISTINCT n.place, n.status
            FROM unnest(x_event, x_person) AS x(event, person)
            JOIN notification.notices n ON n.recipient = x.person AND n.event = x.event
        ), standing AS (
            SELECT n.place, n.status FROM notification.notices n
            WHERE n.place IN (SELECT place FROM theirs) AND n.status IN ('pending', 'attempting', 'unknown')
            ORDER BY n.place FOR UPDATE
        ), ended AS (
            UPDATE notification.notices n
            SET status = 'suppressed', due_ms = NULL, fence = n.fence + 1
            FROM standing s WHERE n.place = s.place
            RETURNING s.status AS was
        )
        SELECT count(*) FILTER (WHERE was = 'pending') AS pending,
            count(*) FILTER (WHERE was = 'attempting') AS attempting,
            count(*) FILTER (WHERE was = 'unknown') AS unknown, count(*) AS ended
        INTO v_from FROM ended;
        PERFORM notification.tally(v_pending - v_from.pending, -v_from.attempting, 0, 0, -v_from.unknown,
            v_from.ended, 0);
    ELSIF v_pending > 0 THEN
        PERFORM notification.tally(v_pending, 0, 0, 0, 0, 0, 0);
    END IF;
END
$$;

-- Records a page of a job's notices and moves the job on; without `p_upto_arrival` the job is done.
CREATE OR REPLACE FUNCTION notification.advance(
    p_partition integer, p_seq bigint, p_after_arrival bigint, p_upto_arrival bigint,
    n_id text[], n_organizer text[], n_event text[], n_partition integer[], n_seq bigint[], n_kind text[],
    n_registration text[], n_recipient text[], n_channel text[], n_key_id text[], n_created_ms bigint[],
    n_trace text[], n_expires_ms bigint[], n_ordered boolean[]
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    v_added bigint;
BEGIN
    IF p_upto_arrival IS NULL THEN
        DELETE FROM notification.jobs
        WHERE partition = p_partition AND seq = p_seq AND after_arrival = p_after_arrival;
    ELSE
        UPDATE notification.jobs SET after_arrival = p_upto_arrival
        WHERE partition = p_partition AND seq = p_seq AND after_arrival = p_after_arrival;
    END IF;
    IF NOT FOUND THEN
        RAISE EXCEPTION 'job %/% is not at arrival % any more', p_partition, p_seq, p_after_arrival
            USING ERRCODE = 'VX001';
    END IF;
    IF cardinality(n_id) > 0 THEN
        v_added := notification.add(n_id, n_organizer, n_event, n_partition, n_seq, n_kind, n_registration,
            n_recipient, n_channel, n_key_id, n_created_ms, n_trace, n_expires_ms, n_ordered);
        PERFORM notification.tally(v_added, 0, 0, 0, 0, 0, 0);
    END IF;
END
$$;

-- Lets open notices of facts up to `p_upto` wait for an operator, also those that are planned later.
CREATE OR REPLACE FUNCTION notification.hold(
    p_partition integer, p_upto bigint, p_detail text
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_from record;
BEGIN
    INSERT INTO notification.holds AS h VALUES (p_partition, p_upto, p_detail)
    ON CONFLICT (partition) DO UPDATE SET seq = greatest(h.seq, p_upto), detail = p_detail;
    WITH standing AS (
        SELECT place, status FROM notification.notices
        WHERE partition = p_partition AND seq <= p_upto AND status IN ('pending', 'attempting', 'unknown')
          AND NOT (status = 'unknown' AND due_ms IS NULL)
        ORDER BY place FOR UPDATE
    ), held AS (
        UPDATE notification.notices n
        SET status = 'unknown', due_ms = NULL, detail = p_detail, fence = n.fence + 1
        FROM standing s WHERE n.place = s.place
        RETURNING s.status AS was
    )
    SELECT count(*) FILTER (WHERE was = 'pending') AS pending,
        count(*) FILTER (WHERE was = 'attempting') AS attempting, count(*) AS held
    INTO v_from FROM held;
    PERFORM notification.tally(-v_from.pending, -v_from.attempting, 0, 0,
        v_from.pending + v_from.attempting, 0, 0, 0);
    RETURN v_from.held;
END
$$;

-- Corrects what is due too late because the clock was ahead when it was written: notices, and the rest of
-- destinations, which is at most `p_rest_max_ms` long. Returns how many notices that were.
CREATE OR REPLACE FUNCTION notification.correct_times(
    p_now_ms bigint, p_rest_max_ms bigint
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_corrected bigint;
BEGIN
    UPDATE notification.targets
    SET since_ms = least(since_ms, p_now_ms), blocked_until_ms = 0, version = version + 1
    WHERE since_ms > p_now_ms OR blocked_until_ms > p_now_ms + p_rest_max_ms;
    UPDATE notification.targets SET paced_ms = p_now_ms WHERE paced_ms > p_now_ms;
    WITH late AS (
        SELECT place FROM notification.notices
        WHERE status IN ('pending', 'attempting', 'unknown') AND due_ms > p_now_ms
            -- Notices with a partition up to -16 are due later on purpose (ports/notification/notice_partitions.py).
            AND ((attempts = tried_before AND partition > -16) OR tried_ms > p_now_ms)
        ORDER BY place FOR UPDATE
    )
    UPDATE notification.notices n
    SET due_ms = p_now_ms + CASE WHEN n.attempts = n.tried_before THEN 0
            ELSE greatest(0, n.due_ms - n.tried_ms) END,
        tried_ms = CASE WHEN n.tried_ms IS NOT NULL THEN least(n.tried_ms, p_now_ms) END,
        created_ms = least(n.created_ms, p_now_ms)
    FROM late l WHERE n.place = l.place;
    GET DIAGNOSTICS v_corrected = ROW_COUNT;
    RETURN v_corrected;
END
$$;

-- Sends or drops all notices that wait for an operator. An ordered one that is sent gets back into its line.
CREATE OR REPLACE FUNCTION notification.release(p_send boolean) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_released bigint;
    v_ordered bigint;
BEGIN
    WITH released AS (
        UPDATE notification.notices
        SET status = CASE WHEN NOT p_send THEN 'suppressed' WHEN ordered THEN 'pending' ELSE 'unknown' END,
            due_ms = CASE WHEN p_send THEN created_ms END, fence = fence + 1
        WHERE status = 'unknown' AND due_ms IS NULL RETURNING ordered
    )
    SELECT count(*), count(*) FILTER (WHERE ordered) INTO v_released, v_ordered FROM released;
    IF p_send AND v_ordered > 0 THEN
        PERFORM notification.tally(v_ordered, 0, 0, 0, -v_ordered, 0, 0);
    ELSIF NOT p_send AND v_released > 0 THEN
        PERFORM notification.advance_lines(0);
        PERFORM notification.tally(0, 0, 0, 0, -v_released, v_released, 0, 0);
    END IF;
    RETURN v_released;
END
$$;

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA notification FROM PUBLIC;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA notification TO veltrix_notification;
