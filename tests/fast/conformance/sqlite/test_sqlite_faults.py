"""The error for an unusable database file names the cause and a remedy."""

from __future__ import annotations

import resource
import sqlite3
from pathlib import Path

import pytest

from veltrix.adapters.sqlite import AccessFile, SqliteLedger
from veltrix.adapters.sqlite.faults import check_files, file_error
from veltrix.ports.errors import Mismatch


def test_memory_error_is_explained(tmp_path: Path):
    """Python raises an error without a text."""
    assert "there is not enough memory; stop other programs" in str(
        file_error(tmp_path / "a.db", MemoryError())
    )


def test_open_file_limit_is_named_as_cause(tmp_path: Path):
    """SQLite itself only reports that it cannot open the database."""
    (tmp_path / "a.db").touch()
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with (tmp_path / "a.db").open("rb") as newest_file:
        # Leave at most two free file descriptors, fewer than SQLite needs for one database.
        resource.setrlimit(resource.RLIMIT_NOFILE, (newest_file.fileno() + 3, hard))
        try:
            error = file_error(tmp_path / "a.db", sqlite3.OperationalError("unable to open database file"))
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    assert "too many files are open; raise the limit (ulimit -n)" in str(error)


async def test_file_check_finds_corrupt_pages_outside_the_ledger(tmp_path: Path):
    await (await SqliteLedger.open(tmp_path / "ledger.db")).close()
    await (await AccessFile.open(tmp_path / "access.db")).close()
    check_files(tmp_path)
    content = (tmp_path / "access.db").read_bytes()
    (tmp_path / "access.db").write_bytes(content[:4096] + b"\xff" * (len(content) - 4096))
    with pytest.raises(Mismatch, match=r"access\.db is damaged; stop Veltrix and run: veltrix restore"):
        check_files(tmp_path)


def test_corrupt_ledger_error_suggests_rebuilding_from_log(tmp_path: Path):
    error = sqlite3.DatabaseError("malformed")
    error.sqlite_errorcode = sqlite3.SQLITE_CORRUPT
    assert f"veltrix restore --data {tmp_path}" in str(file_error(tmp_path / "ledger.db", error))
