-- `concurrent/events.sql` fills and indexes the columns. They remain when an operator goes back to an earlier
-- release, so this may run again.
ALTER TABLE ledger.events
    ADD COLUMN IF NOT EXISTS first_start_ms bigint,
    ADD COLUMN IF NOT EXISTS archived boolean,
    ADD COLUMN IF NOT EXISTS iban text,
    ADD COLUMN IF NOT EXISTS hall_hash text,
    ADD COLUMN IF NOT EXISTS asks_permission boolean,
    ADD COLUMN IF NOT EXISTS answers_due_ms bigint;
