"""Tests of group commit in SQLite: concurrent writes share a transaction, but each gets its own result."""

import asyncio
import sqlite3

import pytest

from veltrix.adapters.sqlite import DocumentsFile, tables
from veltrix.ports.errors import Rejected, Unavailable

INSERT = "INSERT INTO numbers VALUES ($1) RETURNING number"


@pytest.fixture
async def file(tmp_path):
    file = await DocumentsFile.open(tmp_path / "documents.db")
    await file.write("CREATE TABLE numbers (number INTEGER PRIMARY KEY)")
    yield file
    await file.close()


async def committed(file):
    return [number for (number,) in await file.read("SELECT number FROM numbers")]


async def test_simultaneous_writes_share_bounded_commits(file):
    """No write returns before another connection can read it."""
    statements = []
    file._writer.connection.set_trace_callback(statements.append)

    async def write(number):
        assert await file.write(INSERT, number) == [(number,)]
        assert number in await committed(file)

    await asyncio.gather(*map(write, range(tables.GROUP_COMMIT_MAX + 1)))
    assert statements.count("COMMIT") == 2


async def test_a_rejected_write_does_not_fail_its_group(file):
    """Of two conflicting writes, the earlier one succeeds."""
    writes = (file.write(INSERT, number) for number in (1, 1, 2))
    first, duplicate, last = await asyncio.gather(*writes, return_exceptions=True)
    assert (first, type(duplicate), last) == ([(1,)], Rejected, [(2,)])
    assert await committed(file) == [1, 2]


@pytest.mark.parametrize("failing", ["BEGIN", "COMMIT"])
async def test_a_failed_transaction_acknowledges_no_write(file, failing):
    """The next group is not affected."""
    connection, other = file._writer.connection, file._snapshots._database.connect()
    connection.execute("PRAGMA busy_timeout = 0")
    if failing == "BEGIN":
        other.execute("BEGIN IMMEDIATE")
    connection.set_authorizer(lambda _, name, *__: sqlite3.SQLITE_DENY if name == "COMMIT" else 0)
    results = await asyncio.gather(file.write(INSERT, 1), file.write(INSERT, 2), return_exceptions=True)
    assert list(map(type, results)) == [Unavailable, Unavailable]
    other.close()
    connection.set_authorizer(None)
    await file.write(INSERT, 3)
    assert await committed(file) == [3]


async def test_a_cancelled_write_ends_after_its_groups_commit(file):
    """Otherwise a write could take effect after its caller has ended."""
    first, second = (asyncio.create_task(file.write(INSERT, number)) for number in (1, 2))
    await asyncio.sleep(0)
    first.cancel()
    await asyncio.wait([first])
    assert first.cancelled()
    assert await committed(file) == [1, 2]
    assert await second == [(2,)]
