-- The charges and entries of all facts. `other_payer` is an entry's payer, if that is not its order.
CREATE TABLE journal_rows (
    organizer TEXT NOT NULL,
    at_ms INTEGER NOT NULL,
    partition INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    number INTEGER NOT NULL,
    event TEXT NOT NULL,
    registration TEXT NOT NULL,
    order_id TEXT NOT NULL,
    other_payer TEXT NOT NULL,
    currency TEXT NOT NULL,
    day TEXT NOT NULL,
    kind TEXT NOT NULL,
    content BLOB NOT NULL,
    device TEXT NOT NULL DEFAULT ''
) STRICT;
CREATE UNIQUE INDEX journal_by_time ON journal_rows (organizer, at_ms, partition, seq, number);
CREATE INDEX journal_by_order ON journal_rows (organizer, order_id, at_ms, partition, seq, number);
CREATE INDEX journal_by_event ON journal_rows (organizer, event, at_ms, partition, seq, number);
CREATE INDEX journal_by_payer ON journal_rows (organizer, other_payer) WHERE other_payer <> '';
CREATE INDEX journal_cash ON journal_rows (organizer, day, at_ms, partition, seq, number) WHERE kind = 'cash';

-- What the rows add up to. It changes in the same transaction.
CREATE TABLE journal_totals (
    organizer TEXT NOT NULL,
    event TEXT NOT NULL,
    currency TEXT NOT NULL,
    month TEXT NOT NULL,
    partition INTEGER NOT NULL,
    received_minor INTEGER NOT NULL,
    returned_minor INTEGER NOT NULL,
    due_minor INTEGER NOT NULL,
    refund_minor INTEGER NOT NULL,
    withdrawn_minor INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (organizer, event, currency, month, partition)
) STRICT;
CREATE INDEX journal_totals_by_month ON journal_totals (organizer, month, event);

-- The sums of `journal_totals` over all months. The empty event stands for all of an organizer's events. They include
-- the facts up to `journal_cursors.summed_seq`, which falls behind when release 1.0.0 writes the journal.
CREATE TABLE journal_balances (
    organizer TEXT NOT NULL,
    event TEXT NOT NULL,
    currency TEXT NOT NULL,
    partition INTEGER NOT NULL,
    received_minor INTEGER NOT NULL,
    returned_minor INTEGER NOT NULL,
    due_minor INTEGER NOT NULL,
    refund_minor INTEGER NOT NULL,
    withdrawn_minor INTEGER NOT NULL,
    PRIMARY KEY (organizer, event, currency, partition)
) STRICT;
CREATE INDEX journal_open ON journal_balances (organizer, event, currency)
    WHERE due_minor <> 0 OR refund_minor <> 0;

-- The last fact of each partition that is in `journal_rows`.
CREATE TABLE journal_cursors (
    partition INTEGER PRIMARY KEY,
    seq INTEGER NOT NULL,
    mark TEXT NOT NULL,
    summed_seq INTEGER NOT NULL DEFAULT -1
) STRICT;

-- What the conversion of facts of rules 1 to 10 remembers about an event or a registration.
CREATE TABLE journal_states (
    partition INTEGER NOT NULL,
    subject TEXT NOT NULL,
    content BLOB NOT NULL,
    PRIMARY KEY (partition, subject)
) STRICT;

-- The last fact of each partition that the order rows include.
CREATE TABLE order_cursors (
    partition INTEGER PRIMARY KEY,
    seq INTEGER NOT NULL,
    mark TEXT NOT NULL
) STRICT;

-- The last fact of each event. `terms` is NULL if the event is deleted. `day` and `outline` are as of the fact
-- `outline_seq`, because processes of 1.2.0 do not write them.
CREATE TABLE order_events (
    event TEXT PRIMARY KEY,
    organizer TEXT NOT NULL,
    partition INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    terms BLOB,
    erasure_seq INTEGER,
    day TEXT,
    outline BLOB,
    outline_seq INTEGER NOT NULL DEFAULT 0
) STRICT;
CREATE INDEX order_events_by_terms ON order_events (organizer, terms, event);
CREATE INDEX order_events_by_day ON order_events (organizer, day);
CREATE INDEX order_events_without_outline ON order_events (organizer, event) WHERE outline_seq <> seq;

-- One row for each registration. Bit 1 of `labels` marks an outdated row. The columns after `format` are NULL in
-- format 1, and the last three also if the order adds nothing to reports.
CREATE TABLE order_rows (
    registration TEXT PRIMARY KEY,
    event TEXT NOT NULL,
    seq INTEGER NOT NULL,
    arrival INTEGER NOT NULL,
    labels INTEGER NOT NULL,
    person TEXT NOT NULL,
    figures BLOB NOT NULL,
    search_text TEXT,
    format INTEGER NOT NULL DEFAULT 1,
    organizer TEXT,
    sold_day TEXT,
    referral TEXT,
    sale_figures BLOB
) STRICT;
CREATE INDEX order_rows_by_arrival ON order_rows (event, arrival, labels);
CREATE INDEX order_rows_by_person ON order_rows (event, person) WHERE person <> '';
CREATE INDEX order_rows_by_seq ON order_rows (event, seq);
CREATE INDEX order_rows_without_text ON order_rows (seq) WHERE search_text IS NULL;
CREATE INDEX order_rows_outdated ON order_rows (event, labels) WHERE (labels & 1) = 1;
CREATE INDEX order_rows_before_format_2 ON order_rows (event, format, seq) WHERE format < 2;
CREATE INDEX order_rows_by_sale_date ON order_rows (organizer, sold_day) WHERE sold_day IS NOT NULL;

-- The payments and sent refunds of each registration. The parts of one payment share their `key`.
CREATE TABLE order_movements (
    registration TEXT NOT NULL,
    number INTEGER NOT NULL,
    event TEXT NOT NULL,
    arrival INTEGER NOT NULL,
    key TEXT NOT NULL,
    at_ms INTEGER NOT NULL,
    amount_minor INTEGER NOT NULL,
    content BLOB NOT NULL,
    PRIMARY KEY (registration, number)
) STRICT;
CREATE INDEX order_movements_by_time ON order_movements (event, at_ms, registration);
CREATE INDEX order_movements_by_key ON order_movements (event, key);

-- The order and date of each registration's invoices and credit notes.
CREATE TABLE order_invoices (
    registration TEXT NOT NULL,
    order_id TEXT NOT NULL,
    day TEXT NOT NULL,
    event TEXT NOT NULL,
    organizer TEXT NOT NULL,
    PRIMARY KEY (registration, order_id, day)
) STRICT;
CREATE INDEX order_invoices_by_day ON order_invoices (organizer, day);
CREATE INDEX order_invoices_by_order ON order_invoices (organizer, order_id);

-- What the `figures` of an event's rows add up to. It changes in the same transaction.
CREATE TABLE order_totals (
    event TEXT NOT NULL,
    name TEXT NOT NULL,
    organizer TEXT NOT NULL,
    amount INTEGER NOT NULL,
    PRIMARY KEY (event, name)
) STRICT;
CREATE INDEX order_totals_by_name ON order_totals (organizer, name) WHERE amount > 0;
