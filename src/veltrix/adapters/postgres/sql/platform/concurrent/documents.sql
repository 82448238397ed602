CREATE INDEX CONCURRENTLY IF NOT EXISTS documents_unarchived
    ON registration.documents (organizer, kind, created_ms, id) WHERE archived_version <> version;
