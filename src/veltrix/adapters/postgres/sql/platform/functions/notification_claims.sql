-- How dispatchers claim notices and record results. Each call is one transaction.
--
-- The same rules stand in `adapters/sqlite/claims.py` and `adapters/memory`; the tests of the port compare
-- them.

-- Ordered notices of an event to one destination are a line: each waits for the one before it.
--
-- Two sessions that end and claim notices of one line at the same time could each miss what the other wrote.
-- So the line's advisory lock, which has this key, is taken first: later statements see what was committed
-- before.
CREATE OR REPLACE FUNCTION notification.line(
    p_target text, p_event text
) RETURNS bigint LANGUAGE sql IMMUTABLE AS $$ SELECT hashtextextended(p_target || ' ' || p_event, 0) $$;

-- Lets the first notice of a line be sent if it waits for an earlier one.
CREATE OR REPLACE FUNCTION notification.advance_line(
    p_target text, p_event text, p_now_ms bigint
) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_advisory_xact_lock(notification.line(p_target, p_event));
    UPDATE notification.notices SET due_ms = p_now_ms
    WHERE place = (
        SELECT place FROM notification.notices
        WHERE (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) = p_target AND event = p_event
            AND ordered AND status IN ('pending', 'attempting', 'unknown')
        ORDER BY seq LIMIT 1
    ) AND status = 'pending' AND due_ms IS NULL;
END
$$;

-- The same for all lines.
CREATE OR REPLACE FUNCTION notification.advance_lines(p_now_ms bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM notification.advance_line(l.target, l.event, p_now_ms) FROM (
        SELECT DISTINCT (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) AS target, event
        FROM notification.notices
        WHERE ordered AND status = 'pending' AND due_ms IS NULL
            AND status IN ('pending', 'attempting', 'unknown')  -- the index has this condition
        ORDER BY 1, 2
    ) l;
END
$$;

-- Ends attempts whose lease ran out: nobody knows whether they transmitted. `s_` are the destinations' own
-- settings, `o_` those of all others; with `hold` the notice waits for an operator.
CREATE OR REPLACE FUNCTION notification.lose(
    p_now_ms bigint, p_detail text, p_held text, s_name text[], s_hold boolean[], o_hold boolean
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_lost bigint;
BEGIN
    WITH lost AS (
        SELECT place, attempts, tried_ms,
            (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) AS target
        FROM notification.notices
        WHERE status = 'attempting' AND due_ms <= p_now_ms FOR UPDATE SKIP LOCKED
    ), rows AS (
        INSERT INTO notification.attempts
        SELECT place, attempts, coalesce(tried_ms, p_now_ms), p_now_ms, 'unknown', NULL, p_detail, ''
        FROM lost ON CONFLICT DO NOTHING
    ), moved AS (
        UPDATE notification.notices n
        SET status = 'unknown', due_ms = CASE WHEN l.hold THEN NULL ELSE n.due_ms END,
            detail = CASE WHEN l.hold THEN p_held ELSE n.detail END, fence = n.fence + l.hold::integer
        FROM (
            SELECT lost.place, coalesce(s.hold, o_hold) AS hold FROM lost
            LEFT JOIN unnest(s_name, s_hold) AS s(name, hold) ON s.name = lost.target
        ) l WHERE n.place = l.place
            AND EXISTS (SELECT FROM lost)  -- a plan for a small table would read all notices to find none
        RETURNING 1
    )
    SELECT count(*) INTO v_lost FROM moved;
    RETURN v_lost;
END
$$;

-- Ends notices that are too late to be sent. Without a sort, only `notices_expiring` can serve the order.
CREATE OR REPLACE FUNCTION notification.expire(
    p_now_ms bigint, OUT pending bigint, OUT unknown bigint
) LANGUAGE plpgsql SET enable_sort = off AS $$
BEGIN
    WITH over AS (
        SELECT place, status FROM notification.notices
        WHERE expires_ms IS NOT NULL AND expires_ms <= p_now_ms AND status IN ('pending', 'unknown')
        ORDER BY expires_ms FOR UPDATE SKIP LOCKED
    ), ended AS (
        UPDATE notification.notices n SET status = 'expired', due_ms = NULL, fence = n.fence + 1
        FROM over WHERE n.place = over.place AND EXISTS (SELECT FROM over) RETURNING over.status AS was
    )
    SELECT count(*) FILTER (WHERE was = 'pending'), count(*) FILTER (WHERE was = 'unknown')
    INTO pending, unknown FROM ended;
    IF pending + unknown > 0 THEN
        PERFORM notification.advance_lines(p_now_ms);
    END IF;
END
$$;

-- Ends what waits for a disabled destination.
CREATE OR REPLACE FUNCTION notification.end_disabled(
    p_target text, p_detail text, OUT pending bigint, OUT unknown bigint
) LANGUAGE plpgsql AS $$
BEGIN
    WITH theirs AS (
        SELECT place, status FROM notification.notices
        WHERE (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) = p_target
            AND status IN ('pending', 'unknown') AND (status = 'pending' OR due_ms IS NOT NULL)
        FOR UPDATE SKIP LOCKED
    ), ended AS (
        UPDATE notification.notices n
        SET status = 'dead', due_ms = NULL, detail = p_detail, fence = n.fence + 1
        FROM theirs t WHERE n.place = t.place RETURNING t.status AS was
    )
    SELECT count(*) FILTER (WHERE was = 'pending'), count(*) FILTER (WHERE was = 'unknown')
    INTO pending, unknown FROM ended;
END
$$;

-- How many entries of the notices' indexes this session has read. Only a difference within a transaction has
-- a meaning.
CREATE OR REPLACE FUNCTION notification.entries_read() RETURNS bigint LANGUAGE plpgsql AS $$
BEGIN
    RETURN (SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid)) FROM pg_index
        WHERE indrelid = 'notification.notices'::regclass);
END
$$;

-- Ends lost attempts and notices that cannot be sent any more. Then returns the lanes that have due notices,
-- each with its first notice (`l_`), and the number of index entries that all this has read.
CREATE OR REPLACE FUNCTION notification.due_lanes(
    p_now_ms bigint, p_lost text, p_held text, p_disabled text, s_name text[], s_hold boolean[], o_hold boolean,
    OUT entries bigint, OUT l_due_ms bigint[], OUT l_place bigint[], OUT l_name text[], OUT l_target text[]
) LANGUAGE plpgsql AS $$
DECLARE
    v_entries_before bigint := notification.entries_read();
    v_lost bigint := notification.lose(p_now_ms, p_lost, p_held, s_name, s_hold, o_hold);
    v_expired record := notification.expire(p_now_ms);
    v_dead record;
BEGIN
    SELECT coalesce(sum(pending), 0)::bigint AS pending, coalesce(sum(unknown), 0)::bigint AS unknown INTO v_dead
    FROM notification.targets, notification.end_disabled(name, p_disabled || why) WHERE state = 'disabled';
    WITH RECURSIVE heads (due_ms, place, name, target) AS (
        SELECT NULL::bigint, NULL::bigint, '' COLLATE "C", '' COLLATE "C"
        UNION ALL
        SELECT following.* FROM heads, LATERAL (
            SELECT due_ms, place, notification.lane(kind, channel, recipient, organizer),
                CASE channel WHEN 'webhook' THEN recipient ELSE channel END
            FROM notification.notices
            WHERE notification.lane(kind, channel, recipient, organizer) > heads.name
                AND status || '' IN ('pending', 'unknown') AND due_ms IS NOT NULL
            ORDER BY 3, due_ms, place LIMIT 1
        ) following
    )
    SELECT array_agg(due_ms), array_agg(place), array_agg(name), array_agg(target)
    INTO l_due_ms, l_place, l_name, l_target
    FROM (SELECT * FROM heads WHERE due_ms <= p_now_ms ORDER BY left(name, 1), due_ms) due;
    entries := notification.entries_read() - v_entries_before;
    IF v_lost + v_expired.pending + v_expired.unknown + v_dead.pending + v_dead.unknown > 0 THEN
        PERFORM notification.tally(-v_expired.pending - v_dead.pending, -v_lost, 0, 0,
            v_lost - v_expired.unknown - v_dead.unknown, 0, v_dead.pending + v_dead.unknown,
            v_expired.pending + v_expired.unknown);
    END IF;
END
$$;

-- Returns the place of the locked mail `n`, or locks the earlier mail of its order that must leave first.
-- Returns NULL if neither can be sent; a mail that waits for a later time is then due at that time.
-- The numbers are `MAIL_ORDER_WAIT_MS` and `MAIL_ORDER_CLAIMS_MAX` of `domain/limits.py`.
CREATE OR REPLACE FUNCTION notification.first_in_sequence(
    n notification.notices, p_lane text, p_now_ms bigint
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_announcements constant text[] :=  -- as in `domain/mail/budget.py`
        '{message, reminder, event_changed, event_cancelled, day_moved, day_cancelled, slot_moved, draw_moved,
        draw_waitlisted}';
    v_is_urgent boolean := left(p_lane, 1) IN ('0', '1');
    v_order text := coalesce(nullif(n.thread, ''), n.registration);
    v_blocker record;
BEGIN
    LOOP
        SELECT a.place, greatest(p_now_ms, CASE WHEN a.status <> 'attempting' THEN a.due_ms END) AS until_ms
        INTO v_blocker FROM (
            SELECT * FROM notification.notices WHERE registration = v_order AND thread = ''
            UNION ALL
            SELECT * FROM notification.notices WHERE thread = v_order AND thread <> ''
        ) a
        WHERE (a.created_ms, a.place) < (n.created_ms, n.place)
            AND CASE WHEN a.channel <> n.channel THEN false  -- inside CASE, so that no other index is chosen
                WHEN a.recipient <> n.recipient AND a.thread = '' AND n.thread = '' THEN false
                WHEN a.status = 'pending' AND a.detail = 'it waits for the sending limit'
                THEN a.kind <> ALL (v_announcements) OR n.kind = ANY (v_announcements)
                ELSE a.fence < 2 * 120 AND (a.status = 'attempting'
                    OR a.status IN ('pending', 'unknown') AND a.due_ms <= p_now_ms
                        + CASE WHEN v_is_urgent AND a.kind = ANY (v_announcements) THEN 0 ELSE 900000 END)
            END
        ORDER BY until_ms DESC, a.created_ms, a.place LIMIT 1;
        EXIT WHEN NOT FOUND;
        IF v_blocker.until_ms > p_now_ms THEN
            UPDATE notification.notices SET due_ms = v_blocker.until_ms WHERE place = n.place;
            RETURN NULL;
        END IF;
        SELECT * INTO n FROM notification.notices WHERE place = v_blocker.place FOR UPDATE SKIP LOCKED;
        IF (n.status IN ('pending', 'unknown') AND n.due_ms <= p_now_ms) IS NOT TRUE THEN
            RETURN NULL;
        END IF;
    END LOOP;
    RETURN n.place;
END
$$;

-- Locks a lane's due notices from (`due_from_ms`, `place_from`) on, and adds them to `places` until that has
-- `p_total` entries. Also returns where to continue. Notices behind an earlier one of their line are put aside
-- (`due_ms` is NULL) until that one ends.
CREATE OR REPLACE FUNCTION notification.due(
    p_lane text, p_target text, p_now_ms bigint, p_total integer,
    INOUT places bigint[], INOUT due_from_ms bigint, INOUT place_from bigint
) LANGUAGE plpgsql AS $$
DECLARE
    v_unseen integer;
    v_one record;
    v_first bigint;
BEGIN
    LOOP
        v_unseen := p_total - cardinality(places);
        FOR v_one IN
            -- Most mails are their order's only open one. Finding that out here saves a statement for each.
            SELECT n AS notice, place, due_ms, event, seq, ordered AND status = 'pending' AS in_line,
                channel <> 'webhook' AND (thread <> '' OR registration <> '' AND (
                    SELECT count(due_ms) FILTER (WHERE channel = n.channel) > 1 FROM (
                        SELECT * FROM notification.notices WHERE registration = n.registration
                        UNION ALL
                        SELECT * FROM notification.notices WHERE thread = n.registration AND thread <> ''
                    ) a
                )) AS may_wait
            FROM notification.notices n
            WHERE notification.lane(kind, channel, recipient, organizer) = p_lane
                AND due_ms <= p_now_ms AND (due_ms, place) >= (due_from_ms, place_from)
                AND status || '' IN ('pending', 'unknown')
            ORDER BY due_ms, place LIMIT v_unseen FOR UPDATE SKIP LOCKED
        LOOP
            v_unseen := v_unseen - 1;
            due_from_ms := v_one.due_ms;
            place_from := v_one.place + 1;
            IF v_one.in_line THEN
                CONTINUE WHEN NOT pg_try_advisory_xact_lock(notification.line(p_target, v_one.event));
                IF EXISTS (SELECT FROM notification.notices
                    WHERE (CASE channel WHEN 'webhook' THEN recipient ELSE channel END) = p_target
                        AND event = v_one.event AND seq < v_one.seq
                        AND ordered AND status IN ('pending', 'attempting', 'unknown'))
                THEN
                    UPDATE notification.notices SET due_ms = NULL WHERE place = v_one.place;
                    CONTINUE;
                END IF;
            END IF;
            v_first := CASE WHEN v_one.may_wait
                THEN notification.first_in_sequence(v_one.notice, p_lane, p_now_ms) ELSE v_one.place END;
            IF v_first IS NOT NULL AND v_first <> ALL (places) THEN
                places := places || v_first;
            END IF;
        END LOOP;
        EXIT WHEN v_unseen > 0 OR cardinality(places) = p_total;
    END LOOP;
END
$$;

-- Claims due notices from the lanes `l_`, in this order. Returns each notice as it was before, with the lane
-- that it was claimed for and where that lane continues. `s_` are settings of single destinations, `o_` those
-- of all others: how many at once (`most`), and how many in a second (`rate`, `burst`).
CREATE OR REPLACE FUNCTION notification.claim_from(
    p_now_ms bigint, p_limit integer, p_lease_ms bigint,
    l_due_ms bigint[], l_place bigint[], l_name text[], l_target text[],
    s_name text[], s_most integer[], s_rate double precision[], s_burst integer[],
    o_most integer, o_rate double precision, o_burst integer
) RETURNS TABLE (
    lane_due_ms bigint, lane_place bigint, lane text, lane_target text, claimed notification.notices
) LANGUAGE plpgsql AS $$
DECLARE
    v_target text;
    v_share record;
    v_state notification.targets;
    v_places bigint[] := '{}';
    v_before integer;
    v_total integer;
    v_lane integer;
    v_due record;
    v_pending bigint;
BEGIN
    FOR v_target IN
        SELECT target FROM unnest(l_target) WITH ORDINALITY AS l(target, number) GROUP BY 1 ORDER BY min(number)
    LOOP
        v_before := cardinality(v_places);
        EXIT WHEN v_before = p_limit;
        SELECT coalesce(s.most, o_most) AS most, coalesce(s.rate, o_rate) AS rate,
            coalesce(s.burst, o_burst) AS burst INTO v_share
        FROM (SELECT 1) one
        LEFT JOIN unnest(s_name, s_most, s_rate, s_burst) AS s(name, most, rate, burst) ON s.name = v_target;
        -- An insert would wait for a dispatcher that has changed the row, and that one may wait for this one.
        IF v_share.rate > 0 AND NOT EXISTS (SELECT FROM notification.targets WHERE name = v_target) THEN
            INSERT INTO notification.targets VALUES (v_target, 'closed', p_now_ms, '', 0, 0, 0, 1)
            ON CONFLICT DO NOTHING;
        END IF;
        SELECT * INTO v_state FROM notification.targets WHERE name = v_target;
        IF FOUND AND (v_state.state <> 'closed' OR v_share.rate > 0) THEN
            -- Only one dispatcher at a time may probe a destination or use up its rate.
            SELECT * INTO v_state FROM notification.targets WHERE name = v_target FOR UPDATE SKIP LOCKED;
            CONTINUE WHEN NOT FOUND;
        END IF;
        CONTINUE WHEN v_state.state = 'disabled' OR v_state.blocked_until_ms > p_now_ms;
        IF v_state.state <> 'closed' THEN
            v_share.most := least(v_share.most, 1);
        END IF;
        IF v_share.rate > 0 THEN
            v_share.most := least(v_share.most, floor((p_now_ms + v_share.burst * 1000 / v_share.rate
                - greatest(v_state.paced_ms, p_now_ms)) * v_share.rate / 1000 + 1e-6)::integer);
        END IF;
        v_total := least(p_limit, v_before + v_share.most);
        FOREACH v_lane IN ARRAY array_positions(l_target, v_target) LOOP
            EXIT WHEN cardinality(v_places) >= v_total;
            v_due := notification.due(
                l_name[v_lane], v_target, p_now_ms, v_total, v_places, l_due_ms[v_lane], l_place[v_lane]
            );
            RETURN QUERY SELECT v_due.due_from_ms, v_due.place_from, l_name[v_lane], v_target, n
                FROM unnest(v_due.places[cardinality(v_places) + 1:]) WITH ORDINALITY AS d(place, number)
                JOIN notification.notices n ON n.place = d.place ORDER BY d.number;
            v_places := v_due.places;
        END LOOP;
        CONTINUE WHEN cardinality(v_places) = v_before;
        IF v_share.rate > 0 THEN
            UPDATE notification.targets
            SET paced_ms = greatest(paced_ms, p_now_ms) + (cardinality(v_places) - v_before) * 1000 / v_share.rate
            WHERE name = v_target;
        END IF;
        IF v_state.state <> 'closed' THEN
            UPDATE notification.targets
            SET state = 'half_open', blocked_until_ms = p_now_ms + p_lease_ms, version = version + 1
            WHERE name = v_target;
        END IF;
    END LOOP;
    IF cardinality(v_places) > 0 THEN
        SELECT count(*) FILTER (WHERE status = 'pending') INTO v_pending
        FROM notification.notices WHERE place = ANY (v_places);
        UPDATE notification.notices
        SET status = 'attempting', due_ms = p_now_ms + p_lease_ms, tried_ms = p_now_ms,
            attempts = attempts + 1, fence = fence + 1
        WHERE place = ANY (v_places);
        PERFORM notification.tally(-v_pending, cardinality(v_places), 0, 0, v_pending - cardinality(v_places), 0, 0);
    END IF;
END
$$;

-- Records results whose fence still holds, with their attempts. Keeps the last `p_kept` attempts of a notice.
CREATE OR REPLACE FUNCTION notification.finish(
    p_id text[], p_fence bigint[], p_status text[], p_next_ms bigint[], p_detail text[],
    p_at_ms bigint[], p_outcome text[], p_started_ms bigint[], p_code integer[], p_excerpt text[],
    p_bounced text[], p_kept integer
) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_moved record;
BEGIN
    WITH results AS (
        SELECT DISTINCT ON (r.id) r.*
        FROM unnest(p_id, p_fence, p_status, p_next_ms, p_detail, p_at_ms, p_outcome, p_started_ms, p_code,
            p_excerpt, p_bounced) WITH ORDINALITY AS r(id, fence, status, next_ms, detail, at_ms, outcome,
            started_ms, code, excerpt, bounced, number)
        JOIN notification.notices n ON n.id = r.id AND n.fence = r.fence
        ORDER BY r.id, r.number
    ), standing AS (
        SELECT n.place, n.status AS was, n.attempts, n.organizer, n.ordered, n.event,
            (CASE n.channel WHEN 'webhook' THEN n.recipient ELSE n.channel END) AS target, r.*
        FROM results r JOIN notification.notices n ON n.id = r.id
        WHERE n.fence = r.fence AND n.status IN ('pending', 'attempting', 'unknown')
        ORDER BY n.place FOR UPDATE OF n
    ), tried AS (
        INSERT INTO notification.attempts AS a
        SELECT place, attempts, coalesce(started_ms, at_ms), at_ms, outcome, code, detail, excerpt
        FROM standing WHERE outcome <> ''
        ON CONFLICT (place, number) DO UPDATE SET started_ms = excluded.started_ms,
            ended_ms = excluded.ended_ms, outcome = excluded.outcome, code = excluded.code,
            detail = excluded.detail, excerpt = excluded.excerpt
    ), trimmed AS (
        DELETE FROM notification.attempts a USING standing s
        WHERE s.attempts > p_kept AND a.place = s.place AND a.number <= s.attempts - p_kept
    ), bounced AS (
        INSERT INTO notification.bounces
        SELECT organizer, bounced, at_ms, detail FROM standing WHERE bounced <> ''
        ON CONFLICT DO NOTHING
    ), ended AS (
        UPDATE notification.notices n
        SET status = s.status, due_ms = s.next_ms, detail = s.detail, tried_ms = s.at_ms,
            attempts = n.attempts - (s.outcome = '')::integer, fence = n.fence + 1
        FROM standing s WHERE n.place = s.place
        RETURNING s.was, s.status AS now, s.at_ms,
            CASE WHEN s.ordered AND s.status NOT IN ('pending', 'attempting', 'unknown')
                THEN ARRAY[s.target, s.event] END AS line
    )
    SELECT count(*) FILTER (WHERE now = 'pending') - count(*) FILTER (WHERE was = 'pending') AS pending,
        count(*) FILTER (WHERE now = 'attempting') - count(*) FILTER (WHERE was = 'attempting') AS attempting,
        count(*) FILTER (WHERE now = 'accepted') AS accepted,
        count(*) FILTER (WHERE now = 'refused') AS refused,
        count(*) FILTER (WHERE now = 'unknown') - count(*) FILTER (WHERE was = 'unknown') AS unknown,
        count(*) FILTER (WHERE now = 'suppressed') AS suppressed,
        count(*) FILTER (WHERE now = 'dead') AS dead, count(*) FILTER (WHERE now = 'expired') AS expired,
        count(*) AS recorded, max(at_ms) AS at_ms,
        coalesce(array_agg(line) FILTER (WHERE line IS NOT NULL), '{}') AS lines
    INTO v_moved FROM ended;
    IF cardinality(v_moved.lines) > 0 THEN
        PERFORM notification.advance_line(l.target, l.event, v_moved.at_ms) FROM (
            SELECT DISTINCT v_moved.lines[number][1] AS target, v_moved.lines[number][2] AS event
            FROM generate_subscripts(v_moved.lines, 1) AS number ORDER BY 1, 2
        ) l;
    END IF;
    IF v_moved.recorded > 0 THEN
        PERFORM notification.tally(v_moved.pending, v_moved.attempting, v_moved.accepted, v_moved.refused,
            v_moved.unknown, v_moved.suppressed, v_moved.dead, v_moved.expired);
    END IF;
    RETURN v_moved.recorded;
END
$$;

REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA notification FROM PUBLIC;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA notification TO veltrix_notification;
