-- The name of a notice's lane, as in `ports/notification/lanes.py`. The index `notices_by_lane` stores its
-- results, so other results need a new function and a new index.
CREATE OR REPLACE FUNCTION notification.lane(
    kind text, channel text, recipient text, organizer text
) RETURNS text LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE
        WHEN kind IN ('invitation', 'letter', 'sign_in') THEN '0 '
        WHEN kind IN ('addon_promoted', 'confirmed', 'draw_won', 'draw_won_held', 'held', 'hold_extended',
            'promoted', 'promoted_held', 'received', 'ticket', 'tickets', 'unverified') THEN '1 '
        WHEN kind IN ('application_lapsed', 'day_cancelled', 'day_moved', 'draw_moved', 'draw_waitlisted',
            'event_cancelled', 'event_changed', 'event_invitation', 'message', 'reminder', 'slot_moved')
            THEN '3 '
        ELSE '2 '
    END || CASE channel WHEN 'webhook' THEN recipient ELSE channel END || ' ' || organizer
$$;

REVOKE EXECUTE ON FUNCTION notification.lane FROM PUBLIC;
GRANT EXECUTE ON FUNCTION notification.lane TO veltrix_notification;
