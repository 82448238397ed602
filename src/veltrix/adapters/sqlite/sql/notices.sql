-- Notices: what notification has to send, to whom, and how that stands.
--
-- The destination of a webhook is its endpoint; every other channel is one destination. Indexes are on that
-- very expression (CASE channel ...), so queries must use the same. The channel of a mail that goes through its
-- organizer's account is `email:ORGANIZER`.

-- The last fact of each partition that notices were planned from.
CREATE TABLE positions (
    partition INTEGER PRIMARY KEY,
    seq INTEGER NOT NULL
) STRICT;

-- `due_ms`: when the notice may be sent, or when the lease of an attempt ends. NULL while it waits for an
-- operator (status unknown) or for an earlier notice (status pending, `ordered`).
-- `fence` rises with every change, so that a late result is recognized.
-- `tried_before`: attempts before an operator had it sent again.
-- `thread` joins the mails of an order that has several registrations.
CREATE TABLE notices (
    place INTEGER PRIMARY KEY,
    id TEXT NOT NULL UNIQUE,
    organizer TEXT NOT NULL,
    event TEXT NOT NULL,
    partition INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    kind TEXT NOT NULL,
    registration TEXT NOT NULL,
    recipient TEXT NOT NULL,
    channel TEXT NOT NULL,
    key_id TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    trace TEXT NOT NULL,
    status TEXT NOT NULL DEFAULT 'pending',
    due_ms INTEGER,
    attempts INTEGER NOT NULL DEFAULT 0,
    fence INTEGER NOT NULL DEFAULT 0,
    detail TEXT NOT NULL DEFAULT '',
    tried_ms INTEGER,
    tried_before INTEGER,
    expires_ms INTEGER,
    ordered INTEGER,
    planned_ms INTEGER,
    thread TEXT NOT NULL DEFAULT '',
    UNIQUE (partition, seq, recipient, channel, organizer)
) STRICT;
CREATE INDEX notices_waiting ON notices (CASE channel WHEN 'webhook' THEN recipient ELSE channel END, due_ms)
    WHERE status IN ('pending', 'unknown');
-- The name of a notice's lane, as in `ports/notification/lanes.py`. A changed index needs a new name.
CREATE INDEX notices_by_lane ON notices (
    CASE
        WHEN kind IN ('invitation', 'letter', 'sign_in') THEN '0 '
        WHEN kind IN ('addon_promoted', 'confirmed', 'draw_won', 'draw_won_held', 'held', 'hold_extended',
            'promoted', 'promoted_held', 'received', 'ticket', 'tickets', 'unverified') THEN '1 '
        WHEN kind IN ('application_lapsed', 'day_cancelled', 'day_moved', 'draw_moved', 'draw_waitlisted',
            'event_cancelled', 'event_changed', 'event_invitation', 'message', 'reminder', 'slot_moved')
            THEN '3 '
        ELSE '2 '
    END || CASE channel WHEN 'webhook' THEN recipient ELSE channel END || ' ' || organizer,
    due_ms
) WHERE status IN ('pending', 'unknown') AND due_ms IS NOT NULL;
CREATE INDEX notices_in_line
    ON notices (CASE channel WHEN 'webhook' THEN recipient ELSE channel END, event, seq)
    WHERE ordered = 1 AND status IN ('pending', 'attempting', 'unknown');
CREATE INDEX notices_leased ON notices (due_ms) WHERE status = 'attempting';
CREATE INDEX notices_expiring ON notices (expires_ms)
    WHERE expires_ms > 0 AND status IN ('pending', 'unknown');
CREATE INDEX notices_failed ON notices (status)
    WHERE status IN ('refused', 'dead', 'expired', 'suppressed');
CREATE INDEX notices_failed_of_event ON notices (event, status)
    WHERE status IN ('refused', 'dead', 'expired', 'suppressed');
-- Only lists repeat these conditions, so that claims keep to the indexes of open notices.
CREATE INDEX notices_of_event ON notices (event) WHERE event <> '';
CREATE INDEX notices_of_endpoint ON notices (recipient) WHERE channel = 'webhook';
CREATE INDEX notices_of_registration ON notices (registration);
CREATE INDEX notices_of_thread ON notices (thread) WHERE thread <> '';
CREATE INDEX notices_unsent ON notices (organizer) WHERE detail = 'not sent: only written to a file';
CREATE INDEX notices_unsent_of_messages ON notices (seq)
    WHERE partition = -3 AND detail = 'not sent: only written to a file';
CREATE INDEX notices_of_messages ON notices (seq, status) WHERE partition = -3;
CREATE INDEX notices_of_news_reader ON notices (recipient) WHERE kind = 'message' AND event = '';

-- Who the notices are for, up to the place in `listed`. Only an erasure asks, and completes the list before.
-- An index on `notices` would cost every notice the writing of a page, because recipients come in no order.
CREATE TABLE recipients (
    recipient TEXT NOT NULL,
    place INTEGER NOT NULL,
    PRIMARY KEY (recipient, place)
) STRICT, WITHOUT ROWID;
CREATE TABLE listed (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    place INTEGER NOT NULL
) STRICT;

-- Facts that concern every registration of an event: their notices are planned page by page.
CREATE TABLE jobs (
    place INTEGER PRIMARY KEY,
    partition INTEGER NOT NULL,
    seq INTEGER NOT NULL,
    organizer TEXT NOT NULL,
    event TEXT NOT NULL,
    kind TEXT NOT NULL,
    after_arrival INTEGER NOT NULL,
    trace TEXT NOT NULL,
    expires_ms INTEGER,
    UNIQUE (partition, seq)
) STRICT;

-- After a restore, notices of facts up to `seq` wait for an operator: they may have been sent already.
CREATE TABLE holds (
    partition INTEGER PRIMARY KEY,
    seq INTEGER NOT NULL
) STRICT;

-- The latest attempts at each notice.
CREATE TABLE attempts (
    place INTEGER NOT NULL,
    number INTEGER NOT NULL,
    started_ms INTEGER NOT NULL,
    ended_ms INTEGER NOT NULL,
    outcome TEXT NOT NULL,
    code INTEGER,
    detail TEXT NOT NULL,
    excerpt TEXT NOT NULL,
    PRIMARY KEY (place, number)
) STRICT, WITHOUT ROWID;
CREATE INDEX attempts_unknown ON attempts (place) WHERE outcome = 'unknown';

-- Circuit breakers and rate limits of destinations. `paced_ms`: the time up to which the allowed rate is used.
CREATE TABLE targets (
    name TEXT PRIMARY KEY,
    state TEXT NOT NULL,
    since_ms INTEGER NOT NULL,
    why TEXT NOT NULL,
    failures INTEGER NOT NULL,
    opened INTEGER NOT NULL,
    blocked_until_ms INTEGER NOT NULL,
    version INTEGER NOT NULL,
    paced_ms REAL NOT NULL DEFAULT 0
) STRICT, WITHOUT ROWID;

-- What mail accounts have used of their budgets, as JSON. `version` is for optimistic locking.
CREATE TABLE mail_usage (
    target TEXT PRIMARY KEY,
    usage TEXT NOT NULL,
    version INTEGER NOT NULL
) STRICT, WITHOUT ROWID;

-- Addresses that a mail server reported as invalid.
CREATE TABLE bounces (
    organizer TEXT NOT NULL,
    address TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    detail TEXT NOT NULL,
    PRIMARY KEY (organizer, address)
) STRICT, WITHOUT ROWID;

-- One row: the last admin action that was carried out; `place` is the last notice of one that is under way.
CREATE TABLE progress (
    one INTEGER PRIMARY KEY CHECK (one = 1),
    seq INTEGER NOT NULL,
    place INTEGER NOT NULL
) STRICT;
INSERT INTO progress VALUES (1, 0, 0);
