-- The name of a notice's lane, as in `ports/notification/lanes.py`. The index is here because it needs the
-- function. A change of the function needs a migration that drops the index.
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

CREATE INDEX IF NOT EXISTS notices_by_lane
    ON notification.notices (notification.lane(kind, channel, recipient, organizer), due_ms, place)
    WHERE status IN ('pending', 'unknown') AND due_ms IS NOT NULL;

REVOKE EXECUTE ON FUNCTION notification.lane FROM PUBLIC;
GRANT EXECUTE ON FUNCTION notification.lane TO veltrix_notification;
