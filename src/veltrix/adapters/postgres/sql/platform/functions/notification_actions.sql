-- How admin actions are carried out, and how the state of a destination changes. Each call is one
-- transaction.
--
-- Error code: VX001 fenced (another process was faster).

-- Carries out an action on the next `p_most` notices that match the filter (f_). Returns the last of them,
-- or 0 where no more follow.
CREATE OR REPLACE FUNCTION notification.page(
    p_kind text, p_seq bigint, p_after bigint, p_now_ms bigint, p_created_ms bigint, p_most integer,
    f_organizer text, f_ids text[], f_event text, f_registration text, f_statuses text[], f_channel text,
    f_target text, f_kind text, f_since_ms bigint, f_until_ms bigint, f_held boolean
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_places bigint[];
    v_was record;
BEGIN
    SELECT coalesce(array_agg(place ORDER BY place), '{}') INTO v_places FROM (
        SELECT place FROM notification.notices
        WHERE place > p_after AND created_ms <= p_created_ms AND organizer = f_organizer
            AND (cardinality(f_ids) = 0 OR id = ANY (f_ids))
            AND (f_event IS NULL OR event = f_event)
            AND (f_registration IS NULL OR registration = f_registration)
            AND (cardinality(f_statuses) = 0 OR status = ANY (f_statuses))
            AND (f_channel IS NULL OR split_part(channel, ':', 1) = f_channel)
            AND (f_target IS NULL
                OR (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) = f_target)
            AND (f_kind IS NULL OR kind = f_kind)
            AND (f_since_ms IS NULL OR created_ms >= f_since_ms)
            AND (f_until_ms IS NULL OR created_ms < f_until_ms)
            AND (NOT f_held OR (status = 'unknown' AND due_ms IS NULL))
        ORDER BY place LIMIT p_most + 1 FOR UPDATE
    ) found;
    WITH standing AS (
        SELECT place, status FROM notification.notices WHERE place = ANY (v_places[:p_most])
    ), moved AS (
        UPDATE notification.notices n
        SET status = CASE WHEN p_kind = 'drop' THEN 'suppressed' WHEN p_kind = 'replay' OR n.ordered
                THEN 'pending' ELSE n.status END,  -- an ordered notice gets back into its line
            due_ms = CASE p_kind WHEN 'drop' THEN NULL ELSE p_now_ms END,
            detail = CASE p_kind WHEN 'replay' THEN '' WHEN 'drop' THEN 'dropped by order ' || p_seq
                ELSE n.detail END,
            tried_before = CASE p_kind WHEN 'replay' THEN n.attempts ELSE n.tried_before END,
            fence = n.fence + 1
        FROM standing s WHERE n.place = s.place RETURNING s.status AS was, n.status AS now
    )
    SELECT count(*) FILTER (WHERE was = 'pending') AS pending,
        count(*) FILTER (WHERE was = 'accepted') AS accepted,
        count(*) FILTER (WHERE was = 'refused') AS refused,
        count(*) FILTER (WHERE was = 'unknown') AS unknown,
        count(*) FILTER (WHERE was = 'dead') AS dead, count(*) FILTER (WHERE was = 'expired') AS expired,
        count(*) FILTER (WHERE now = 'pending') AS lined_up, count(*) AS moved INTO v_was FROM moved;
    IF p_kind = 'replay' THEN
        PERFORM notification.tally(v_was.moved - v_was.pending, 0, -v_was.accepted, -v_was.refused,
            -v_was.unknown, 0, -v_was.dead, -v_was.expired);
    ELSIF p_kind = 'release' THEN
        PERFORM notification.tally(v_was.lined_up, 0, 0, 0, -v_was.lined_up, 0, 0, 0);
    ELSIF p_kind = 'drop' THEN
        PERFORM notification.advance_lines(p_now_ms);
        PERFORM notification.tally(0, 0, 0, 0, -v_was.moved, v_was.moved, 0, 0);
    END IF;
    RETURN CASE WHEN cardinality(v_places) > p_most THEN v_places[p_most] ELSE 0 END;
END
$$;

-- Carries out action `p_seq`, or the next page of it, and returns the new progress. `n_` are notices that the
-- action adds.
CREATE OR REPLACE FUNCTION notification.carry_out(
    p_seq bigint, p_at_seq bigint, p_at_place bigint, p_kind text, p_now_ms bigint, p_created_ms bigint,
    p_most integer, p_target text, p_addresses text[],
    f_organizer text, f_ids text[], f_event text, f_registration text, f_statuses text[], f_channel text,
    f_target text, f_kind text, f_since_ms bigint, f_until_ms bigint, f_held boolean,
    n_id text[], n_organizer text[], n_event text[], n_partition integer[], n_seq bigint[], n_kind text[],
    n_registration text[], n_recipient text[], n_channel text[], n_key_id text[], n_created_ms bigint[],
    n_trace text[], n_expires_ms bigint[], n_ordered boolean[]
) RETURNS TABLE(seq bigint, place bigint) LANGUAGE plpgsql AS $$
DECLARE
    v_place bigint := 0;
    v_added bigint;
BEGIN
    UPDATE notification.progress p SET seq = p.seq WHERE p.seq = p_at_seq AND p.place = p_at_place;
    IF NOT FOUND OR p_seq <> p_at_seq + 1 THEN
        RAISE EXCEPTION 'orders are not carried out up to %/%', p_at_seq, p_at_place USING ERRCODE = 'VX001';
    END IF;
    IF cardinality(n_id) > 0 THEN
        v_added := notification.add(n_id, n_organizer, n_event, n_partition, n_seq, n_kind, n_registration,
            n_recipient, n_channel, n_key_id, n_created_ms, n_trace, n_expires_ms, n_ordered);
        PERFORM notification.tally(v_added, 0, 0, 0, 0, 0, 0, 0);
    END IF;
    IF p_kind IN ('replay', 'release', 'drop') THEN
        v_place := notification.page(p_kind, p_seq, p_at_place, p_now_ms, p_created_ms, p_most, f_organizer,
            f_ids, f_event, f_registration, f_statuses, f_channel, f_target, f_kind, f_since_ms, f_until_ms,
            f_held);
    ELSIF p_kind = 'enable' THEN
        UPDATE notification.targets SET state = 'closed', since_ms = p_now_ms, why = '', failures = 0,
            opened = 0, blocked_until_ms = 0, version = version + 1 WHERE name = p_target;
    ELSIF p_kind = 'unbounce' THEN
        DELETE FROM notification.bounces WHERE organizer = f_organizer AND address = ANY (p_addresses);
    END IF;
    RETURN QUERY UPDATE notification.progress p
        SET seq = CASE WHEN v_place > 0 THEN p_at_seq ELSE p_seq END, place = v_place
        RETURNING p.seq, p.place;
END
$$;

-- Records the state of a destination, unless it changed since `p_version` was read.
CREATE OR REPLACE FUNCTION notification.change_target(
    p_name text, p_state text, p_since_ms bigint, p_why text, p_failures integer, p_opened integer,
    p_blocked_until_ms bigint, p_version bigint
) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
    IF p_version = 0 THEN
        INSERT INTO notification.targets VALUES (p_name, p_state, p_since_ms, p_why, p_failures, p_opened,
            p_blocked_until_ms, 1) ON CONFLICT DO NOTHING;
    ELSE
        UPDATE notification.targets SET state = p_state, since_ms = p_since_ms, why = p_why,
            failures = p_failures, opened = p_opened, blocked_until_ms = p_blocked_until_ms,
            version = version + 1
        WHERE name = p_name AND version = p_version;
    END IF;
    RETURN FOUND;
END
$$;

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA notification FROM PUBLIC;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA notification TO veltrix_notification;
