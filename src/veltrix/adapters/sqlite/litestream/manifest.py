"""The manifest, which makes separately replicated SQLite databases one consistent backup.

The manifest is a table in the command log's database, and lists the last uploaded Litestream transaction of
each database. The log is uploaded last. A restore reads the log first and restores the other databases to the
listed transactions, so none is newer than the log, and no half-finished upload is used.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

from veltrix.adapters.sqlite.database import connect_existing, single_row

LOG: Final = "log.db"
VAULT: Final = "vault.db"


class Manifest(NamedTuple):
    """The start time of an upload round, and the last uploaded transaction id by database file name."""

    at_ms: int
    transactions: Mapping[str, int]


def read_manifest(log: Path) -> Manifest | None:
    row = single_row(log, "replica_manifest")
    return None if row is None else Manifest(row[0], json.loads(row[1]))


def write_manifest(log: Path, manifest: Manifest) -> None:
    with closing(connect_existing(log)) as connection:
        connection.execute("PRAGMA synchronous = NORMAL")  # the manifest need not be durable locally
        connection.execute("CREATE TABLE IF NOT EXISTS replica_manifest (at_ms INTEGER, transactions TEXT)")
        connection.execute(
            "REPLACE INTO replica_manifest (rowid, at_ms, transactions) VALUES (1, ?, ?)",
            (manifest.at_ms, json.dumps(manifest.transactions)),
        )
