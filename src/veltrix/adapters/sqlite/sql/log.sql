-- The log of commands.
--
-- A record's id is `partition << 48 | offset`, so that each partition is one run of the table.

-- One row: which log this is.
CREATE TABLE identity (
    topic_id TEXT NOT NULL,
    partitions INTEGER NOT NULL CHECK (partitions > 0),
    generation INTEGER NOT NULL
) STRICT;

CREATE TABLE records (
    id INTEGER PRIMARY KEY,
    append_ms INTEGER NOT NULL,
    value BLOB NOT NULL,
    trace TEXT NOT NULL,
    reply_to TEXT NOT NULL,
    partition INTEGER AS (id >> 48) VIRTUAL,
    "offset" INTEGER AS (id & 281474976710655) VIRTUAL
) STRICT;

-- A copy of the ledger's sealed decisions and facts (`sealed_copy.py`), as compressed MessagePack.
-- A batch has the id of its last record.
CREATE TABLE sealed_batches (
    id INTEGER PRIMARY KEY,
    data BLOB NOT NULL
) STRICT;

-- The ledger's seal of each partition whose copy is complete.
CREATE TABLE seals (
    partition INTEGER PRIMARY KEY,
    base_rules INTEGER NOT NULL,
    end_offset INTEGER NOT NULL,
    sha256 TEXT NOT NULL
) STRICT;
