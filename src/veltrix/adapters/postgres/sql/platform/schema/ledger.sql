-- The ledger: events, registrations, seats, and every decision that led to them.
--
-- Ids are compared byte by byte (COLLATE "C"), as every adapter of the ledger orders them. Large values are
-- stored uncompressed (STORAGE EXTERNAL): compressing them costs a decision more than their space. Tables
-- whose rows change with every batch have a low fillfactor: the next version of a row then fits on the same
-- page, and no index changes.

CREATE SCHEMA ledger;

-- Who owns each partition of the log, and how far it has been processed.
-- (epoch, revision) is the owner's fencing token. `session` names its database session.
CREATE TABLE ledger.partitions (
    partition integer PRIMARY KEY,
    epoch bigint NOT NULL,
    revision bigint NOT NULL,
    owner text NOT NULL,
    next_offset bigint NOT NULL,
    log_time_ms bigint NOT NULL,
    rules_version integer NOT NULL,
    next_seq bigint NOT NULL,
    relayed_seq bigint NOT NULL,
    last_hash text NOT NULL,
    topic_id text NOT NULL,
    log_partitions integer NOT NULL,
    session text NOT NULL
) WITH (fillfactor = 20);

CREATE TABLE ledger.events (
    id text COLLATE "C" PRIMARY KEY,
    partition integer NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    slug text COLLATE "C" NOT NULL,
    status text NOT NULL,
    version integer NOT NULL,
    hash_key text NOT NULL,
    created_ms bigint NOT NULL,
    changed_ms bigint NOT NULL,
    ends_ms bigint NOT NULL,
    one_per_email boolean NOT NULL,
    spec bytea NOT NULL,
    starts_ms bigint,
    remind_ms bigint,
    reminded_ms bigint,
    -- These columns serve queries, and are derived from `spec` (`functions/ledger_event_columns.sql`).
    first_start_ms bigint,
    archived boolean,
    iban text,
    hall_hash text,
    asks_permission boolean,
    answers_due_ms bigint,
    CONSTRAINT one_slug UNIQUE (organizer, slug)
);
ALTER TABLE ledger.events ALTER COLUMN spec SET STORAGE EXTERNAL;
CREATE INDEX events_by_organizer ON ledger.events (organizer, id);
CREATE INDEX events_by_end ON ledger.events (partition, ends_ms) WHERE status IN ('open', 'closed');
CREATE INDEX events_by_reminder ON ledger.events (partition, remind_ms) WHERE remind_ms IS NOT NULL;

-- What changes with every registration of an event, apart from the event itself.
CREATE TABLE ledger.counters (
    event text COLLATE "C" PRIMARY KEY,
    next_seat bigint NOT NULL,
    code_uses bytea NOT NULL
) WITH (fillfactor = 50);

-- Seats of an event or of a ticket category. `ceiling` is the capacity, or the seats taken where an organizer
-- set a capacity below them.
CREATE TABLE ledger.pools (
    event text COLLATE "C" NOT NULL,
    pool text COLLATE "C" NOT NULL,
    capacity bigint NOT NULL,
    taken bigint NOT NULL,
    ceiling bigint NOT NULL,
    PRIMARY KEY (event, pool),
    CONSTRAINT no_negative_capacity CHECK (capacity >= 0),
    CONSTRAINT never_oversold CHECK (taken >= 0 AND taken <= ceiling)
) WITH (fillfactor = 50);

-- The taken spots of seating plans. `seat` is the number of the ticket.
CREATE TABLE ledger.spots (
    event text COLLATE "C" NOT NULL,
    spot text COLLATE "C" NOT NULL,
    seat bigint NOT NULL,
    CONSTRAINT one_ticket_a_spot PRIMARY KEY (event, spot),
    CONSTRAINT one_spot_a_ticket UNIQUE (seat, event)
);

-- `exclusive` is 1 where the event allows one registration for each e-mail address.
-- `ledger.commit_batch` sets 3 for a moment while it rewrites a row.
CREATE TABLE ledger.registrations (
    id text COLLATE "C" PRIMARY KEY,
    partition integer NOT NULL,
    event text COLLATE "C" NOT NULL,
    arrival bigint NOT NULL,
    status text NOT NULL,
    person text COLLATE "C" NOT NULL,
    active_seats integer NOT NULL,
    hold_number bigint NOT NULL,
    hold_deadline_ms bigint,
    hold_ends_ms bigint,
    exclusive smallint NOT NULL,
    snapshot bytea NOT NULL
);
ALTER TABLE ledger.registrations ALTER COLUMN snapshot SET STORAGE EXTERNAL;
CREATE INDEX registrations_by_arrival ON ledger.registrations (event, arrival);
CREATE INDEX registrations_waiting ON ledger.registrations (event, arrival) WHERE status = 'waitlisted';
CREATE INDEX registrations_held ON ledger.registrations (partition, hold_deadline_ms) WHERE status = 'held';
CREATE INDEX registrations_addon_held ON ledger.registrations (partition, hold_deadline_ms)
    WHERE status = 'confirmed' AND hold_deadline_ms IS NOT NULL;
CREATE UNIQUE INDEX one_per_email ON ledger.registrations (event, person)
    WHERE exclusive = 1 AND status IN ('held', 'confirmed', 'waitlisted');

-- `status`: see `seat_status` in ports/ledger.py.
CREATE TABLE ledger.seats (
    event text COLLATE "C" NOT NULL,
    number bigint NOT NULL,
    registration text COLLATE "C" NOT NULL,
    status text NOT NULL,
    category text NOT NULL,
    price_minor bigint NOT NULL,
    currency text NOT NULL,
    holder bigint NOT NULL,
    checked_in_ms bigint,
    CONSTRAINT one_owner_a_seat PRIMARY KEY (event, number)
);
CREATE INDEX seats_waiting ON ledger.seats (event, registration, category) WHERE status = 'addon_waiting';

-- Registrations with a ticket of an attendee who has an own address, by its keyed hash. A row stays when the
-- ticket changes hands.
CREATE TABLE ledger.guests (
    event text COLLATE "C" NOT NULL,
    person text COLLATE "C" NOT NULL,
    registration text COLLATE "C" NOT NULL,
    PRIMARY KEY (event, person, registration)
);

-- One row for each command in the log. `original` is the offset of the first decision on a repeated command.
CREATE TABLE ledger.decisions (
    partition integer NOT NULL,
    "offset" bigint NOT NULL,
    outcome text NOT NULL,
    log_time_ms bigint NOT NULL,
    rules_version integer NOT NULL,
    command text COLLATE "C" NOT NULL,
    kind text NOT NULL,
    refusal text,
    detail text NOT NULL,
    organizer text NOT NULL,
    event text COLLATE "C" NOT NULL,
    subject text COLLATE "C" NOT NULL,
    person text COLLATE "C",
    key_id text,
    fingerprint text NOT NULL,
    first_seq bigint NOT NULL,
    facts integer NOT NULL,
    own_seq bigint,
    original bigint,
    committed_ms bigint,
    CONSTRAINT one_decision_an_offset PRIMARY KEY (partition, "offset")
);
CREATE UNIQUE INDEX one_first_decision ON ledger.decisions (command) WHERE original IS NULL AND command <> '';
CREATE INDEX decisions_by_person ON ledger.decisions (person) WHERE person IS NOT NULL;
CREATE INDEX decisions_by_organizer ON ledger.decisions (organizer, partition, (first_seq + facts))
    WHERE facts > 0;
CREATE INDEX decisions_unused ON ledger.decisions (partition, "offset")
    WHERE key_id IS NOT NULL AND outcome <> 'accepted';
CREATE INDEX decisions_quarantined ON ledger.decisions (partition, "offset") WHERE outcome = 'quarantined';
CREATE INDEX decisions_erasures ON ledger.decisions (partition, "offset")
    WHERE kind = 'erase_person' AND outcome = 'accepted';

-- What the decisions changed, numbered without gaps; also the outbox of messages to other services.
CREATE TABLE ledger.facts (
    partition integer NOT NULL,
    seq bigint NOT NULL,
    data bytea NOT NULL,
    CONSTRAINT one_fact_a_number PRIMARY KEY (partition, seq)
);
ALTER TABLE ledger.facts ALTER COLUMN data SET STORAGE EXTERNAL;

-- When facts were published: each row covers the facts after the previous row, up to its own.
-- NULL: the time is not known.
CREATE TABLE ledger.published (
    partition integer NOT NULL,
    seq bigint NOT NULL,
    at_ms bigint,
    PRIMARY KEY (partition, seq)
);

-- The end and the hash of the decisions and facts that older rules made (`ports/history.py`).
CREATE TABLE ledger.seals (
    partition integer PRIMARY KEY,
    base_rules integer NOT NULL,
    end_offset bigint NOT NULL,
    sha256 text NOT NULL
);

-- The versions of the cluster settings, as JSON. etcd distributes them, and gets them back from here.
CREATE TABLE ledger.settings (
    version bigint PRIMARY KEY,
    document bytea NOT NULL
);
GRANT SELECT, INSERT ON ledger.settings TO veltrix_registration, veltrix_processing, veltrix_notification;

-- The operator's backup job adds a row after each successful backup.
CREATE TABLE ledger.backups (
    finished_at timestamptz PRIMARY KEY DEFAULT clock_timestamp(),
    timeline integer,
    -- When WAL after this backup was first dropped instead of archived.
    wal_dropped_at timestamptz
);

-- The rows that `ledger.commit_batch` takes. They are not the tables' own row types: those change with the
-- tables, while processes of the previous version still write.
CREATE TYPE ledger.decision_row AS (
    outcome text, log_time_ms bigint, rules_version integer, command text, kind text, refusal text,
    detail text, organizer text, event text, subject text, person text, key_id text, fingerprint text,
    first_seq bigint, facts integer, own_seq bigint, original bigint
);
CREATE TYPE ledger.registration_row AS (
    id text, event text, arrival bigint, status text, person text, active_seats integer, hold_number bigint,
    hold_deadline_ms bigint, hold_ttl_ms bigint, exclusive boolean, snapshot bytea
);
CREATE TYPE ledger.seat_row AS (
    event text, number bigint, registration text, status text, category text, price_minor bigint,
    currency text, holder bigint, checked_in_ms bigint
);
CREATE TYPE ledger.event_row AS (
    id text, organizer text, slug text, status text, version integer, hash_key text, created_ms bigint,
    changed_ms bigint, ends_ms bigint, one_per_email boolean, starts_ms bigint, remind_ms bigint,
    reminded_ms bigint, spec bytea
);
CREATE TYPE ledger.counters_row AS (event text, next_seat bigint, code_uses bytea);
CREATE TYPE ledger.pool_row AS (event text, pool text, capacity bigint, taken bigint);

-- Everybody reads the ledger; only processing writes it. Decisions and facts are never changed.
GRANT USAGE ON SCHEMA ledger
    TO veltrix_registration, veltrix_processing, veltrix_notification, veltrix_audit;
GRANT SELECT ON ALL TABLES IN SCHEMA ledger
    TO veltrix_registration, veltrix_processing, veltrix_notification, veltrix_audit;
GRANT INSERT, UPDATE ON ledger.partitions, ledger.events, ledger.counters, ledger.registrations, ledger.seats
    TO veltrix_processing;
GRANT INSERT, UPDATE ON ledger.seals TO veltrix_processing;
GRANT INSERT, UPDATE, DELETE ON ledger.pools TO veltrix_processing;
GRANT INSERT, DELETE ON ledger.spots TO veltrix_processing;
GRANT INSERT ON ledger.guests, ledger.decisions, ledger.facts, ledger.published TO veltrix_processing;
