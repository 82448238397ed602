-- Tells whether the WAL archive leads from a backup to the present.
ALTER TABLE ledger.backups
    ADD COLUMN IF NOT EXISTS timeline integer,
    ADD COLUMN IF NOT EXISTS wal_dropped_at timestamptz;
