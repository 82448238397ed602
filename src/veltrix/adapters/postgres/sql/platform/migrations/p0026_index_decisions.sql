-- The indexes remain when an operator goes back to 1.0.0, so this may run again.

-- Finds an event's commands in the log, for erasures.
CREATE INDEX IF NOT EXISTS decisions_by_event ON ledger.decisions (event, partition, "offset")
    WHERE kind <> 'check_in';

-- Finds the registrations that may have an address without its hash, for a person's export.
CREATE INDEX IF NOT EXISTS decisions_unhashed ON ledger.decisions (event)
    WHERE kind IN ('change_answers', 'transfer') OR rules_version < 6;

-- Finds the mails that did not reach an event's guests, for its summary.
CREATE INDEX IF NOT EXISTS notices_failed_of_event ON notification.notices (event, place)
    WHERE status IN ('refused', 'dead', 'expired', 'suppressed');

-- List the notices of an event or of a webhook endpoint.
CREATE INDEX IF NOT EXISTS notices_of_event ON notification.notices (organizer, event, place);
CREATE INDEX IF NOT EXISTS notices_of_endpoint ON notification.notices (recipient, place) WHERE channel = 'webhook';
