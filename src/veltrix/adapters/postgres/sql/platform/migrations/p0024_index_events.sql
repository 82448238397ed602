-- `functions/ledger_event_columns.sql` fills the columns. They remain when an operator goes back to an earlier
-- release, so this may run again.
ALTER TABLE ledger.events
    ADD COLUMN IF NOT EXISTS first_start_ms bigint,
    ADD COLUMN IF NOT EXISTS archived boolean,
    ADD COLUMN IF NOT EXISTS iban text,
    ADD COLUMN IF NOT EXISTS hall_hash text,
    ADD COLUMN IF NOT EXISTS asks_permission boolean,
    ADD COLUMN IF NOT EXISTS answers_due_ms bigint;
CREATE INDEX IF NOT EXISTS events_by_start
    ON ledger.events (organizer, status, first_start_ms DESC, id, archived);
CREATE INDEX IF NOT EXISTS events_by_status_and_end
    ON ledger.events (organizer, status, ends_ms);
CREATE INDEX IF NOT EXISTS events_by_creation
    ON ledger.events (organizer, created_ms, id, status);
CREATE INDEX IF NOT EXISTS events_by_iban
    ON ledger.events (organizer, iban, id, status) WHERE iban IS NOT NULL;
CREATE INDEX IF NOT EXISTS events_by_hall
    ON ledger.events (organizer, hall_hash, id, status) WHERE hall_hash IS NOT NULL;
CREATE INDEX IF NOT EXISTS events_asking_permission
    ON ledger.events (organizer, status, first_start_ms DESC, id, asks_permission)
    WHERE asks_permission IS NOT NULL;
CREATE INDEX IF NOT EXISTS events_by_answers_due
    ON ledger.events (organizer, status, answers_due_ms)
    WHERE answers_due_ms IS NOT NULL;
