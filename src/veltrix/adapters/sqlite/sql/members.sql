-- Members of organizers. `address` is a keyed hash, `sealed` the encrypted name and address.
CREATE TABLE members (
    id TEXT PRIMARY KEY,
    organizer TEXT NOT NULL,
    role TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    address TEXT NOT NULL,
    sealed BLOB NOT NULL,
    events TEXT NOT NULL
) STRICT, WITHOUT ROWID;
CREATE INDEX members_by_organizer ON members (organizer, created_ms);
CREATE INDEX members_by_address ON members (address) WHERE address <> '';

-- Links that sign a member in once, and signed-in browsers. Tokens are hashes.
CREATE TABLE sign_ins (
    token TEXT PRIMARY KEY,
    member TEXT NOT NULL,
    expires_ms INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
CREATE TABLE sessions (
    token TEXT PRIMARY KEY,
    member TEXT NOT NULL,
    created_ms INTEGER NOT NULL,
    seen_ms INTEGER NOT NULL,
    agent TEXT NOT NULL,
    sponsors TEXT NOT NULL DEFAULT ''
) STRICT, WITHOUT ROWID;
CREATE INDEX sessions_by_member ON sessions (member);
