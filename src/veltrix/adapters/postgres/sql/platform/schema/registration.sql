-- Organizers' API keys.

CREATE SCHEMA registration;

-- Only a hash of the secret is stored.
CREATE TABLE registration.api_keys (
    id text COLLATE "C" PRIMARY KEY,
    organizer text COLLATE "C" NOT NULL,
    scopes text NOT NULL,
    secret_hash text NOT NULL,
    created_ms bigint NOT NULL,
    label text NOT NULL
);

-- Members of organizers. `address` is a keyed hash, `sealed` the encrypted name and address.
CREATE TABLE registration.members (
    id text COLLATE "C" PRIMARY KEY,
    organizer text COLLATE "C" NOT NULL,
    role text NOT NULL,
    created_ms bigint NOT NULL,
    address text COLLATE "C" NOT NULL,
    sealed bytea NOT NULL,
    events text NOT NULL
);
CREATE INDEX members_by_organizer ON registration.members (organizer, created_ms);
CREATE INDEX members_by_address ON registration.members (address) WHERE address <> '';

-- Links that sign a member in once, and signed-in browsers. Tokens are hashes.
CREATE TABLE registration.sign_ins (
    token text COLLATE "C" PRIMARY KEY,
    member text COLLATE "C" NOT NULL,
    expires_ms bigint NOT NULL
);
CREATE TABLE registration.sessions (
    token text COLLATE "C" PRIMARY KEY,
    member text COLLATE "C" NOT NULL,
    created_ms bigint NOT NULL,
    seen_ms bigint NOT NULL,
    agent text NOT NULL,
    sponsors text NOT NULL DEFAULT ''
);
CREATE INDEX sessions_by_member ON registration.sessions (member);

-- What the console keeps for organizers: drafts, jobs, messages, files. `content` is encrypted.
CREATE TABLE registration.documents (
    organizer text COLLATE "C" NOT NULL,
    kind text COLLATE "C" NOT NULL,
    id text COLLATE "C" NOT NULL,
    created_ms bigint NOT NULL,
    event text COLLATE "C" NOT NULL,
    about text COLLATE "C" NOT NULL,
    due_ms bigint NOT NULL,
    expires_ms bigint NOT NULL,
    version bigint NOT NULL,
    content bytea NOT NULL,
    archived_version bigint NOT NULL DEFAULT 0,
    PRIMARY KEY (organizer, kind, id)
);
CREATE INDEX documents_by_time ON registration.documents (organizer, kind, created_ms, id);
CREATE INDEX documents_by_event ON registration.documents (organizer, event, kind, created_ms, id) WHERE event <> '';
CREATE INDEX documents_by_about ON registration.documents (organizer, about, kind, created_ms, id) WHERE about <> '';
CREATE INDEX documents_by_due ON registration.documents (kind, due_ms) WHERE due_ms > 0;
CREATE INDEX documents_by_end ON registration.documents (expires_ms) WHERE expires_ms > 0;

GRANT USAGE ON SCHEMA registration TO veltrix_registration;
GRANT SELECT, INSERT, DELETE ON registration.api_keys TO veltrix_registration;
GRANT SELECT, INSERT, UPDATE, DELETE ON registration.members, registration.sign_ins, registration.sessions
    TO veltrix_registration;
GRANT SELECT, INSERT, UPDATE, DELETE ON registration.documents TO veltrix_registration;
-- Mails show the organizer's logo and colour.
GRANT USAGE ON SCHEMA registration TO veltrix_notification;
GRANT SELECT ON registration.documents TO veltrix_notification;

-- The last fact of each partition that the order rows include.
CREATE TABLE registration.order_cursors (
    partition integer PRIMARY KEY,
    seq bigint NOT NULL,
    mark text COLLATE "C" NOT NULL
);

-- The last fact of each event. `terms` is NULL if the event is deleted. `day` and `outline` are as of the fact
-- `outline_seq`.
CREATE TABLE registration.order_events (
    event text COLLATE "C" PRIMARY KEY,
    organizer text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    seq bigint NOT NULL,
    terms bytea,
    erasure_seq bigint,
    day text COLLATE "C",
    outline bytea,
    outline_seq bigint NOT NULL DEFAULT 0
);
CREATE INDEX order_events_by_terms ON registration.order_events (organizer, terms, event);

-- One row for each registration. Bit 1 of `labels` marks an outdated row. The columns after `format` are NULL in
-- format 1, and the last three also if the order adds nothing to reports.
CREATE TABLE registration.order_rows (
    registration text COLLATE "C" PRIMARY KEY,
    event text COLLATE "C" NOT NULL,
    seq bigint NOT NULL,
    arrival bigint NOT NULL,
    labels bigint NOT NULL,
    person text COLLATE "C" NOT NULL,
    figures bytea NOT NULL,
    search_text text,
    format integer NOT NULL DEFAULT 1,
    organizer text COLLATE "C",
    sold_day text COLLATE "C",
    referral text COLLATE "C",
    sale_figures bytea
);
CREATE INDEX order_rows_by_arrival ON registration.order_rows (event, arrival, labels);
CREATE INDEX order_rows_by_person ON registration.order_rows (event, person) WHERE person <> '';
CREATE INDEX order_rows_by_seq ON registration.order_rows (event, seq);
CREATE INDEX order_rows_without_text ON registration.order_rows (seq) WHERE search_text IS NULL;
CREATE INDEX order_rows_outdated ON registration.order_rows (event, labels) WHERE (labels & 1) = 1;

-- The payments and sent refunds of each registration. The parts of one payment share their `key`.
CREATE TABLE registration.order_movements (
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
CREATE INDEX order_movements_by_time ON registration.order_movements (event, at_ms, registration);
CREATE INDEX order_movements_by_key ON registration.order_movements (event, key);

-- The order and date of each registration's invoices and credit notes.
CREATE TABLE registration.order_invoices (
    registration text COLLATE "C" NOT NULL,
    order_id text COLLATE "C" NOT NULL,
    day text COLLATE "C" NOT NULL,
    event text COLLATE "C" NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    PRIMARY KEY (registration, order_id, day)
);
CREATE INDEX order_invoices_by_day ON registration.order_invoices (organizer, day);
CREATE INDEX order_invoices_by_order ON registration.order_invoices (organizer, order_id);
GRANT SELECT, INSERT, DELETE ON registration.order_invoices TO veltrix_registration;

-- What the `figures` of an event's rows add up to. It changes in the same transaction.
CREATE TABLE registration.order_totals (
    event text COLLATE "C" NOT NULL,
    name text COLLATE "C" NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    amount bigint NOT NULL,
    PRIMARY KEY (event, name)
);
CREATE INDEX order_totals_by_name ON registration.order_totals (organizer, name) WHERE amount > 0;

GRANT SELECT, INSERT, UPDATE, DELETE
    ON registration.order_cursors, registration.order_events, registration.order_rows, registration.order_movements,
        registration.order_totals
    TO veltrix_registration;
