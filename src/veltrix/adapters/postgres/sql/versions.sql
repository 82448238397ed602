-- Which schema a database has. Applied whenever a database is created or upgraded, so it must be repeatable.

CREATE SCHEMA IF NOT EXISTS migrations;

-- One row: the newest migration that was applied.
CREATE TABLE IF NOT EXISTS migrations.versions (
    version_num varchar(32) CONSTRAINT versions_pkc PRIMARY KEY
);

-- The applied files of `functions/` and `concurrent/`, with the SHA-256 of their text. A changed file is applied again.
CREATE TABLE IF NOT EXISTS migrations.functions (
    file text PRIMARY KEY,
    sha256 text NOT NULL
);

-- For each step that the database has had: the oldest step whose release can still use it.
CREATE TABLE IF NOT EXISTS migrations.compatibility (
    step text PRIMARY KEY,
    oldest_step text NOT NULL
);

-- `veltrix doctor` reads these tables as any role that may connect.
GRANT USAGE ON SCHEMA migrations TO PUBLIC;
GRANT SELECT ON migrations.versions, migrations.functions, migrations.compatibility TO PUBLIC;
