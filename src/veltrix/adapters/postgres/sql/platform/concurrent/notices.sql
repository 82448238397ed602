-- Finds the mails that did not reach an event's guests, for its summary.
CREATE INDEX CONCURRENTLY IF NOT EXISTS notices_failed_of_event ON notification.notices (event, place)
    WHERE status IN ('refused', 'dead', 'expired', 'suppressed');

-- List the notices of an event or of a webhook endpoint.
CREATE INDEX CONCURRENTLY IF NOT EXISTS notices_of_event ON notification.notices (organizer, event, place);

CREATE INDEX CONCURRENTLY IF NOT EXISTS notices_of_endpoint ON notification.notices (recipient, place)
    WHERE channel = 'webhook';

-- Finds the due notices of each lane, for claims. With `|| ''`, no other index matches these queries. Otherwise,
-- statistics from a quiet time would let PostgreSQL read all of `notices_waiting` during the next backlog.
CREATE INDEX CONCURRENTLY IF NOT EXISTS notices_by_lane
    ON notification.notices (notification.lane(kind, channel, recipient, organizer), due_ms, place)
    WHERE status || '' IN ('pending', 'unknown') AND due_ms IS NOT NULL;
