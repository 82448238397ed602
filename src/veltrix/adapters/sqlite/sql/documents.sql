-- What the console keeps for organizers: drafts, jobs, messages, files. `content` is encrypted.
CREATE TABLE documents (
    organizer TEXT NOT NULL,
    kind TEXT NOT NULL,
    id TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    event TEXT NOT NULL,
    about TEXT NOT NULL,
    due_ms INTEGER NOT NULL,
    expires_ms INTEGER NOT NULL,
    version INTEGER NOT NULL,
    content BLOB NOT NULL,
    archived_version INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY (organizer, kind, id)
) STRICT;
CREATE INDEX documents_by_time ON documents (organizer, kind, created_ms, id);
CREATE INDEX documents_by_event ON documents (organizer, event, kind, created_ms, id) WHERE event <> '';
CREATE INDEX documents_by_about ON documents (organizer, about, kind, created_ms, id) WHERE about <> '';
CREATE INDEX documents_by_due ON documents (kind, due_ms) WHERE due_ms > 0;
CREATE INDEX documents_by_end ON documents (expires_ms) WHERE expires_ms > 0;
CREATE INDEX documents_unarchived ON documents (organizer, kind, created_ms, id) WHERE archived_version <> version;
