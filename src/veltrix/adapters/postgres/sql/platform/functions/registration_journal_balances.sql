-- The sums of `journal_totals` over all months. The empty event stands for all of an organizer's events. They include
-- the facts up to `journal_cursors.summed_seq`.
CREATE TABLE IF NOT EXISTS registration.journal_balances (
    organizer text COLLATE "C" NOT NULL,
    event text COLLATE "C" NOT NULL,
    currency text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    received_minor bigint NOT NULL,
    returned_minor bigint NOT NULL,
    due_minor bigint NOT NULL,
    refund_minor bigint NOT NULL,
    withdrawn_minor bigint NOT NULL,
    PRIMARY KEY (organizer, event, currency, partition)
);
CREATE INDEX IF NOT EXISTS journal_open ON registration.journal_balances (organizer, event, currency)
    WHERE due_minor <> 0 OR refund_minor <> 0;
ALTER TABLE registration.journal_cursors ADD COLUMN IF NOT EXISTS summed_seq bigint NOT NULL DEFAULT -1;

GRANT SELECT, INSERT, UPDATE, DELETE ON registration.journal_balances TO veltrix_registration;
