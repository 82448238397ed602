-- Finds an event's commands in the log, for erasures.
CREATE INDEX CONCURRENTLY IF NOT EXISTS decisions_by_event ON ledger.decisions (event, partition, "offset")
    WHERE kind <> 'check_in';

-- Finds the registrations that may have an address without its hash, for a person's export.
CREATE INDEX CONCURRENTLY IF NOT EXISTS decisions_unhashed ON ledger.decisions (event)
    WHERE kind IN ('change_answers', 'transfer') OR rules_version < 6;
