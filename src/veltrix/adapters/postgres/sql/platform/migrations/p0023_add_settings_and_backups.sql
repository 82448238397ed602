-- The tables remain when an operator goes back to 0.8.0, so this may run again.

-- The versions of the cluster settings, as JSON. etcd distributes them, and gets them back from here.
CREATE TABLE IF NOT EXISTS ledger.settings (
    version bigint PRIMARY KEY,
    document bytea NOT NULL
);
GRANT SELECT, INSERT ON ledger.settings TO veltrix_registration, veltrix_processing, veltrix_notification;

-- The operator's backup job adds a row after each successful backup.
CREATE TABLE IF NOT EXISTS ledger.backups (
    finished_at timestamptz PRIMARY KEY DEFAULT clock_timestamp()
);
GRANT SELECT ON ledger.settings, ledger.backups
    TO veltrix_registration, veltrix_processing, veltrix_notification, veltrix_audit;

-- Finds an organizer's facts, for the list of changes.
CREATE INDEX IF NOT EXISTS decisions_by_organizer ON ledger.decisions (organizer, partition, (first_seq + facts))
    WHERE facts > 0;
