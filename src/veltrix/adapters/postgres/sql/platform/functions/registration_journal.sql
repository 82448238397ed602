-- The stored journal. Its tables are derived from the facts.

-- The charges and entries of all facts. `other_payer` is an entry's payer, if that is not its order.
CREATE TABLE IF NOT EXISTS registration.journal_rows (
    organizer text COLLATE "C" NOT NULL,
    at_ms bigint NOT NULL,
    partition integer NOT NULL,
    seq bigint NOT NULL,
    number integer NOT NULL,
    event text COLLATE "C" NOT NULL,
    registration text COLLATE "C" NOT NULL,
    order_id text COLLATE "C" NOT NULL,
    other_payer text COLLATE "C" NOT NULL,
    currency text NOT NULL,
    day text COLLATE "C" NOT NULL,
    kind text NOT NULL,
    content bytea NOT NULL,
    PRIMARY KEY (organizer, at_ms, partition, seq, number)
);
ALTER TABLE registration.journal_rows ADD COLUMN IF NOT EXISTS device text NOT NULL DEFAULT '';
CREATE INDEX IF NOT EXISTS journal_by_order
    ON registration.journal_rows (organizer, order_id, at_ms, partition, seq, number);
CREATE INDEX IF NOT EXISTS journal_by_event
    ON registration.journal_rows (organizer, event, at_ms, partition, seq, number);
CREATE INDEX IF NOT EXISTS journal_by_payer
    ON registration.journal_rows (organizer, other_payer) WHERE other_payer <> '';
CREATE INDEX IF NOT EXISTS journal_cash
    ON registration.journal_rows (organizer, day, at_ms, partition, seq, number) WHERE kind = 'cash';

-- What the rows add up to. It changes in the same transaction.
CREATE TABLE IF NOT EXISTS registration.journal_totals (
    organizer text COLLATE "C" NOT NULL,
    event text COLLATE "C" NOT NULL,
    currency text NOT NULL,
    month text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    received_minor bigint NOT NULL,
    returned_minor bigint NOT NULL,
    due_minor bigint NOT NULL,
    refund_minor bigint NOT NULL,
    PRIMARY KEY (organizer, event, currency, month, partition)
);
ALTER TABLE registration.journal_totals ADD COLUMN IF NOT EXISTS withdrawn_minor bigint NOT NULL DEFAULT 0;

-- The last fact of each partition that is in `journal_rows`.
CREATE TABLE IF NOT EXISTS registration.journal_cursors (
    partition integer PRIMARY KEY,
    seq bigint NOT NULL,
    mark text NOT NULL
);

-- What the conversion of facts without journal rows remembers about an event or a registration.
CREATE TABLE IF NOT EXISTS registration.journal_states (
    partition integer NOT NULL,
    subject text COLLATE "C" NOT NULL,
    content bytea NOT NULL,
    PRIMARY KEY (partition, subject)
);

GRANT SELECT, INSERT, DELETE ON registration.journal_rows TO veltrix_registration;
GRANT SELECT, INSERT, UPDATE, DELETE
    ON registration.journal_cursors, registration.journal_states, registration.journal_totals TO veltrix_registration;
-- The audit compares the rows, and needs the records of rebookings and jobs, which are encrypted.
GRANT USAGE ON SCHEMA registration TO veltrix_audit;
GRANT SELECT ON registration.journal_rows, registration.journal_cursors, registration.documents TO veltrix_audit;
