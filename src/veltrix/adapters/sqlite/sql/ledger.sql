-- The ledger: events, registrations, seats, and every decision that led to them.
--
-- The ids of decisions and facts are `partition << 48 | number`, so that each partition is one run of its
-- table. Queries that are to use a partial index repeat its condition, which `schema.py` has too.
--
-- `data` and `snapshot` are compressed JSON (`compression.py`), or plain JSON in rows of older versions.

-- Who owns each partition of the log, and how far it has been processed.
-- (epoch, revision) is the owner's fencing token.
CREATE TABLE partitions (
    partition INTEGER PRIMARY KEY,
    epoch INTEGER NOT NULL,
    revision INTEGER NOT NULL,
    owner TEXT NOT NULL,
    next_offset INTEGER NOT NULL,
    log_time_ms INTEGER NOT NULL,
    rules_version INTEGER NOT NULL,
    next_seq INTEGER NOT NULL,
    relayed_seq INTEGER NOT NULL,
    last_hash TEXT NOT NULL,
    topic_id TEXT NOT NULL,
    log_partitions INTEGER NOT NULL
) STRICT;

-- The columns from `first_start_ms` on serve queries, and are derived from `spec` (`event_columns.py`).
CREATE TABLE events (
    id TEXT NOT NULL UNIQUE,
    partition INTEGER NOT NULL,
    organizer TEXT NOT NULL,
    slug TEXT NOT NULL,
    status TEXT NOT NULL,
    version INTEGER NOT NULL,
    hash_key TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    changed_ms INTEGER NOT NULL,
    ends_ms INTEGER NOT NULL,
    spec BLOB NOT NULL,
    starts_ms INTEGER,
    remind_ms INTEGER,
    reminded_ms INTEGER,
    first_start_ms INTEGER,
    archived INTEGER,
    iban TEXT,
    hall_hash TEXT,
    asks_permission INTEGER,
    answers_due_ms INTEGER,
    derived_version INTEGER,
    UNIQUE (organizer, slug)
) STRICT;
CREATE INDEX events_by_organizer ON events (organizer, id);
CREATE INDEX events_by_end ON events (partition, ends_ms) WHERE status IN ('open', 'closed');
CREATE INDEX events_by_reminder ON events (partition, remind_ms) WHERE remind_ms IS NOT NULL;
CREATE INDEX events_by_start ON events (organizer, status, first_start_ms DESC, id, archived);
CREATE INDEX events_by_status_and_end ON events (organizer, status, ends_ms);
CREATE INDEX events_by_creation ON events (organizer, created_ms, id, status);
CREATE INDEX events_by_iban ON events (organizer, iban, id, status) WHERE iban IS NOT NULL;
CREATE INDEX events_by_hall ON events (organizer, hall_hash, id, status) WHERE hall_hash IS NOT NULL;
CREATE INDEX events_asking_permission ON events (organizer, status, first_start_ms DESC, id, asks_permission)
    WHERE asks_permission IS NOT NULL;
CREATE INDEX events_by_answers_due ON events (organizer, status, answers_due_ms)
    WHERE answers_due_ms IS NOT NULL;
CREATE INDEX events_to_derive ON events (id) WHERE derived_version IS NOT version;

-- What changes with every registration of an event, apart from the event itself.
CREATE TABLE counters (
    event TEXT PRIMARY KEY,
    next_seat INTEGER NOT NULL,
    code_uses BLOB NOT NULL
) STRICT, WITHOUT ROWID;

-- Seats of an event or of a ticket category. `ceiling` is the capacity, or the seats taken where an organizer
-- set a capacity below them.
CREATE TABLE pools (
    event TEXT NOT NULL,
    pool TEXT NOT NULL,
    capacity INTEGER NOT NULL CHECK (capacity >= 0),
    taken INTEGER NOT NULL,
    ceiling INTEGER NOT NULL,
    PRIMARY KEY (event, pool),
    CONSTRAINT never_oversold CHECK (taken >= 0 AND taken <= ceiling)
) STRICT, WITHOUT ROWID;

-- The taken spots of seating plans. `seat` is the number of the ticket.
CREATE TABLE spots (
    event TEXT NOT NULL,
    spot TEXT NOT NULL,
    seat INTEGER NOT NULL,
    PRIMARY KEY (event, spot)
) STRICT, WITHOUT ROWID;
CREATE UNIQUE INDEX one_spot_a_ticket ON spots (event, seat);

-- `exclusive` is 1 where the event allows one registration for each e-mail address.
CREATE TABLE registrations (
    id TEXT NOT NULL UNIQUE,
    partition INTEGER NOT NULL,
    event TEXT NOT NULL,
    arrival INTEGER NOT NULL,
    status TEXT NOT NULL,
    person TEXT NOT NULL,
    active_seats INTEGER NOT NULL,
    hold_number INTEGER NOT NULL,
    hold_deadline_ms INTEGER,
    hold_ends_ms INTEGER,
    exclusive INTEGER NOT NULL,
    snapshot BLOB NOT NULL
) STRICT;
CREATE INDEX registrations_by_arrival ON registrations (event, arrival);
CREATE INDEX registrations_waiting ON registrations (event, arrival) WHERE status = 'waitlisted';
CREATE INDEX registrations_held ON registrations (partition, hold_deadline_ms) WHERE status = 'held';
CREATE INDEX registrations_addon_held ON registrations (partition, hold_deadline_ms)
    WHERE status = 'confirmed' AND hold_deadline_ms IS NOT NULL;
CREATE UNIQUE INDEX one_per_email ON registrations (event, person)
    WHERE exclusive = 1 AND status IN ('held', 'confirmed', 'waitlisted');

-- `status`: see `seat_status` in ports/ledger.py.
CREATE TABLE seats (
    event TEXT NOT NULL,
    number INTEGER NOT NULL,
    registration TEXT NOT NULL,
    status TEXT NOT NULL,
    category TEXT NOT NULL,
    price_minor INTEGER NOT NULL,
    currency TEXT NOT NULL,
    holder INTEGER NOT NULL,
    checked_in_ms INTEGER,
    PRIMARY KEY (event, number)
) STRICT, WITHOUT ROWID;
CREATE INDEX seats_waiting ON seats (event, registration, category) WHERE status = 'addon_waiting';

-- Registrations with a ticket of an attendee who has an own address, by its keyed hash. A row stays when the
-- ticket changes hands.
CREATE TABLE guests (
    event TEXT NOT NULL,
    person TEXT NOT NULL,
    registration TEXT NOT NULL,
    PRIMARY KEY (event, person, registration)
) STRICT, WITHOUT ROWID;

-- One row for each command in the log. `original` is set on a repeated command: the first decision.
CREATE TABLE decisions (
    id INTEGER PRIMARY KEY,
    outcome TEXT NOT NULL,
    log_time_ms INTEGER NOT NULL,
    rules_version INTEGER NOT NULL,
    command TEXT NOT NULL,
    kind TEXT NOT NULL,
    refusal TEXT,
    detail TEXT NOT NULL,
    organizer TEXT NOT NULL,
    event TEXT NOT NULL,
    subject TEXT NOT NULL,
    person TEXT,
    key_id TEXT,
    fingerprint TEXT NOT NULL,
    first_seq INTEGER NOT NULL,
    facts INTEGER NOT NULL,
    own_seq INTEGER,
    original INTEGER,
    committed_ms INTEGER,
    partition INTEGER AS (id >> 48) VIRTUAL,
    "offset" INTEGER AS (id & 281474976710655) VIRTUAL
) STRICT;
CREATE INDEX decisions_by_organizer ON decisions (organizer, partition, (first_seq + facts)) WHERE facts > 0;
CREATE INDEX decisions_by_event ON decisions (event) WHERE kind <> 'check_in';
CREATE INDEX decisions_unhashed ON decisions (event) WHERE kind IN ('change_answers', 'transfer') OR rules_version < 6;
CREATE INDEX decisions_unused ON decisions (id) WHERE key_id IS NOT NULL AND outcome <> 'accepted';
CREATE INDEX decisions_quarantined ON decisions (id) WHERE outcome = 'quarantined';
CREATE INDEX decisions_erasures ON decisions (id) WHERE kind = 'erase_person' AND outcome = 'accepted';

-- Where to find first decisions by their command, and decisions by the person that they name. `holder` is 1 if the
-- person was given a registration. `block` is `id >> 14`. The newest decisions are not here yet (`decision_index.py`).
CREATE TABLE decisions_by_command (
    block INTEGER NOT NULL,
    command TEXT NOT NULL,
    id INTEGER NOT NULL,
    CONSTRAINT one_first_decision PRIMARY KEY (block, command)
) STRICT, WITHOUT ROWID;
CREATE TABLE decisions_by_person (
    block INTEGER NOT NULL,
    person TEXT NOT NULL,
    holder INTEGER NOT NULL,
    id INTEGER NOT NULL,
    PRIMARY KEY (block, person, holder, id)
) STRICT, WITHOUT ROWID;

-- What the decisions changed, numbered without gaps; also the outbox of messages to other services.
CREATE TABLE facts (
    id INTEGER PRIMARY KEY,
    data BLOB NOT NULL,
    partition INTEGER AS (id >> 48) VIRTUAL,
    seq INTEGER AS (id & 281474976710655) VIRTUAL
) STRICT;

-- When facts were published: each row covers the facts after the previous row, up to its own.
-- NULL: the time is not known.
CREATE TABLE published (
    id INTEGER PRIMARY KEY,
    at_ms INTEGER
) STRICT;

-- The end and the hash of the decisions and facts that older rules made (`ports/history.py`).
CREATE TABLE seals (
    partition INTEGER PRIMARY KEY,
    base_rules INTEGER NOT NULL,
    end_offset INTEGER NOT NULL,
    sha256 TEXT NOT NULL
) STRICT;
