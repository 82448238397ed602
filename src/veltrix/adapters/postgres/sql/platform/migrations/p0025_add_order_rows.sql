-- The order rows, which are derived from the facts. The tables remain when an operator goes back to 1.0.0, so this
-- may run again.

-- The last fact of each partition that the order rows include.
CREATE TABLE IF NOT EXISTS registration.order_cursors (
    partition integer PRIMARY KEY,
    seq bigint NOT NULL,
    mark text COLLATE "C" NOT NULL
);

-- The last fact of each event. `terms` is NULL if the event is deleted.
CREATE TABLE IF NOT EXISTS registration.order_events (
    event text COLLATE "C" PRIMARY KEY,
    organizer text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    seq bigint NOT NULL,
    terms bytea,
    erasure_seq bigint
);
CREATE INDEX IF NOT EXISTS order_events_by_terms ON registration.order_events (organizer, terms, event);

-- One row for each registration. Bit 1 of `labels` marks an outdated row.
CREATE TABLE IF NOT EXISTS registration.order_rows (
    registration text COLLATE "C" PRIMARY KEY,
    event text COLLATE "C" NOT NULL,
    seq bigint NOT NULL,
    arrival bigint NOT NULL,
    labels bigint NOT NULL,
    person text COLLATE "C" NOT NULL,
    figures bytea NOT NULL,
    search_text text
);
CREATE INDEX IF NOT EXISTS order_rows_by_arrival ON registration.order_rows (event, arrival, labels);
CREATE INDEX IF NOT EXISTS order_rows_by_person ON registration.order_rows (event, person) WHERE person <> '';
CREATE INDEX IF NOT EXISTS order_rows_by_seq ON registration.order_rows (event, seq);
CREATE INDEX IF NOT EXISTS order_rows_without_text ON registration.order_rows (seq) WHERE search_text IS NULL;
CREATE INDEX IF NOT EXISTS order_rows_outdated ON registration.order_rows (event, labels) WHERE (labels & 1) = 1;

-- The payments and sent refunds of each registration. The parts of one payment share their `key`.
CREATE TABLE IF NOT EXISTS registration.order_movements (
    registration text COLLATE "C" NOT NULL,
    number integer NOT NULL,
    event text COLLATE "C" NOT NULL,
    arrival bigint NOT NULL,
    key text COLLATE "C" NOT NULL,
    at_ms bigint NOT NULL,
    amount_minor bigint NOT NULL,
    content bytea NOT NULL,
    PRIMARY KEY (registration, number)
);
CREATE INDEX IF NOT EXISTS order_movements_by_time ON registration.order_movements (event, at_ms, registration);
CREATE INDEX IF NOT EXISTS order_movements_by_key ON registration.order_movements (event, key);

-- The order and date of each registration's invoices and credit notes.
CREATE TABLE IF NOT EXISTS registration.order_invoices (
    registration text COLLATE "C" NOT NULL,
    order_id text COLLATE "C" NOT NULL,
    day text COLLATE "C" NOT NULL,
    event text COLLATE "C" NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    PRIMARY KEY (registration, order_id, day)
);
CREATE INDEX IF NOT EXISTS order_invoices_by_day ON registration.order_invoices (organizer, day);
CREATE INDEX IF NOT EXISTS order_invoices_by_order ON registration.order_invoices (organizer, order_id);
GRANT SELECT, INSERT, DELETE ON registration.order_invoices TO veltrix_registration;

-- What the `figures` of an event's rows add up to. It changes in the same transaction.
CREATE TABLE IF NOT EXISTS registration.order_totals (
    event text COLLATE "C" NOT NULL,
    name text COLLATE "C" NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    amount bigint NOT NULL,
    PRIMARY KEY (event, name)
);
CREATE INDEX IF NOT EXISTS order_totals_by_name ON registration.order_totals (organizer, name) WHERE amount > 0;

GRANT SELECT, INSERT, UPDATE, DELETE
    ON registration.order_cursors, registration.order_events, registration.order_rows, registration.order_movements,
        registration.order_totals
    TO veltrix_registration;
