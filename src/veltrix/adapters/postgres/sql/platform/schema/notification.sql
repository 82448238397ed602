-- Notices: what notification has to send, to whom, and how that stands.
--
-- The destination of a webhook is its endpoint; every other channel is one destination. Indexes are on that
-- very expression (CASE channel ...), so queries must use the same.

CREATE SCHEMA notification;

-- The last fact of each partition that notices were planned from.
CREATE TABLE notification.positions (
    partition integer PRIMARY KEY,
    seq bigint NOT NULL
) WITH (fillfactor = 20);

-- `due_ms`: when the notice may be sent, or when the lease of an attempt ends. NULL while it waits for an
-- operator (status unknown) or for an earlier notice (status pending, `ordered`).
-- `fence` rises with every change, so that a late result is recognized.
-- `tried_before`: attempts before an operator had it sent again.
CREATE TABLE notification.notices (
    place bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id text COLLATE "C" NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    event text COLLATE "C" NOT NULL,
    partition integer NOT NULL,
    seq bigint NOT NULL,
    kind text NOT NULL,
    registration text COLLATE "C" NOT NULL,
    recipient text COLLATE "C" NOT NULL,
    channel text COLLATE "C" NOT NULL,
    key_id text NOT NULL,
    created_ms bigint NOT NULL,
    trace text NOT NULL,
    status text NOT NULL DEFAULT 'pending',
    due_ms bigint,
    attempts integer NOT NULL DEFAULT 0,
    fence bigint NOT NULL DEFAULT 0,
    detail text NOT NULL DEFAULT '',
    tried_ms bigint,
    tried_before integer NOT NULL DEFAULT 0,
    expires_ms bigint,
    ordered boolean NOT NULL DEFAULT false,
    planned_ms bigint DEFAULT floor(extract(epoch FROM statement_timestamp()) * 1000),
    CONSTRAINT one_id UNIQUE (id),
    CONSTRAINT one_notice UNIQUE (partition, seq, recipient, channel, organizer)
) WITH (fillfactor = 80);
CREATE INDEX notices_waiting
    ON notification.notices ((CASE channel WHEN 'webhook' THEN recipient ELSE channel END), due_ms, place)
    WHERE status IN ('pending', 'unknown');
CREATE INDEX notices_in_line
    ON notification.notices ((CASE channel WHEN 'webhook' THEN recipient ELSE channel END), event, seq)
    WHERE ordered AND status IN ('pending', 'attempting', 'unknown');
CREATE INDEX notices_leased ON notification.notices (due_ms) WHERE status = 'attempting';
CREATE INDEX notices_expiring ON notification.notices (expires_ms)
    WHERE expires_ms IS NOT NULL AND status IN ('pending', 'unknown');
CREATE INDEX notices_failed ON notification.notices (status, place)
    WHERE status IN ('refused', 'dead', 'expired', 'suppressed');
CREATE INDEX notices_of_organizer ON notification.notices (organizer, place);
CREATE INDEX notices_of_registration ON notification.notices (registration);
CREATE INDEX notices_of_recipient ON notification.notices (recipient);

-- Facts that concern every registration of an event: their notices are planned page by page.
CREATE TABLE notification.jobs (
    place bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    partition integer NOT NULL,
    seq bigint NOT NULL,
    organizer text NOT NULL,
    event text NOT NULL,
    kind text NOT NULL,
    after_arrival bigint NOT NULL,
    trace text NOT NULL,
    expires_ms bigint,
    CONSTRAINT one_job_a_fact UNIQUE (partition, seq)
);

-- How many notices are in each status, as a sum over all rows. Readers need not count a million notices, and
-- sessions write different rows, so that they do not wait for each other.
CREATE TABLE notification.tallies (
    slot integer PRIMARY KEY,
    pending bigint NOT NULL DEFAULT 0,
    attempting bigint NOT NULL DEFAULT 0,
    accepted bigint NOT NULL DEFAULT 0,
    refused bigint NOT NULL DEFAULT 0,
    unknown bigint NOT NULL DEFAULT 0,
    suppressed bigint NOT NULL DEFAULT 0,
    dead bigint NOT NULL DEFAULT 0,
    expired bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 20);
INSERT INTO notification.tallies (slot) SELECT generate_series(0, 63);

-- After a restore, notices of facts up to `seq` wait for an operator: they may have been sent already.
CREATE TABLE notification.holds (
    partition integer PRIMARY KEY,
    seq bigint NOT NULL,
    detail text NOT NULL
);

-- The latest attempts at each notice.
CREATE TABLE notification.attempts (
    place bigint NOT NULL,
    number integer NOT NULL,
    started_ms bigint NOT NULL,
    ended_ms bigint NOT NULL,
    outcome text NOT NULL,
    code integer,
    detail text NOT NULL,
    excerpt text NOT NULL,
    PRIMARY KEY (place, number)
);
CREATE INDEX attempts_unknown ON notification.attempts (place) WHERE outcome = 'unknown';

-- Circuit breakers and rate limits of destinations. `version` is for optimistic locking, `paced_ms` the time
-- up to which the allowed rate is used.
CREATE TABLE notification.targets (
    name text COLLATE "C" PRIMARY KEY,
    state text NOT NULL,
    since_ms bigint NOT NULL,
    why text NOT NULL,
    failures integer NOT NULL,
    opened integer NOT NULL,
    blocked_until_ms bigint NOT NULL,
    version bigint NOT NULL,
    paced_ms double precision NOT NULL DEFAULT 0
) WITH (fillfactor = 50);

-- Addresses that a mail server reported as invalid.
CREATE TABLE notification.bounces (
    organizer text COLLATE "C" NOT NULL,
    address text COLLATE "C" NOT NULL,
    created_ms bigint NOT NULL,
    detail text NOT NULL,
    PRIMARY KEY (organizer, address)
);

-- One row: the last admin action that was carried out; `place` is the last notice of one that is under way.
CREATE TABLE notification.progress (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    seq bigint NOT NULL DEFAULT 0,
    place bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 20);
INSERT INTO notification.progress DEFAULT VALUES;

GRANT USAGE ON SCHEMA notification TO veltrix_registration, veltrix_notification, veltrix_audit;
GRANT SELECT ON ALL TABLES IN SCHEMA notification TO veltrix_notification, veltrix_audit;
GRANT SELECT ON notification.notices, notification.attempts, notification.targets, notification.bounces,
    notification.progress, notification.tallies TO veltrix_registration;
GRANT INSERT, UPDATE ON notification.positions, notification.notices, notification.holds, notification.targets
    TO veltrix_notification;
GRANT INSERT, UPDATE, DELETE ON notification.jobs, notification.attempts, notification.bounces
    TO veltrix_notification;
GRANT UPDATE ON notification.tallies, notification.progress TO veltrix_notification;
