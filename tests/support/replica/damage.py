"""Corrupts a SQLite page that is not read at startup."""

import sqlite3
from contextlib import closing
from pathlib import Path


def add_spare_page(path: Path) -> None:
    """Create an unused table, whose page simulates an old page of a large table."""
    with closing(sqlite3.connect(path, timeout=60)) as database:
        database.execute("CREATE TABLE spare (content)")


def damage_spare_page(path: Path) -> None:
    with closing(sqlite3.connect(path)) as database:
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        (size,) = database.execute("PRAGMA page_size").fetchone()
        (page,) = database.execute("SELECT rootpage FROM sqlite_master WHERE name = 'spare'").fetchone()
    with path.open("r+b") as file:
        file.seek((page - 1) * size)
        file.write(bytes(size))
