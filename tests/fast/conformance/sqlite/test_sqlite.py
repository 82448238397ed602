"""SQLite-specific behaviour of the stores: refused files, failing and slow commits, WAL size and upgrades.

The log stores incoming commands, and the ledger stores the decisions and the resulting state. A test's
`driver` feeds commands to a ledger: `prepare` returns the changes of a batch, and `decide` also commits them.
An undecodable record (b"garbage") is a cheap way to produce a decision.
"""

from __future__ import annotations

import asyncio
import os
import sqlite3
import stat
import tarfile
import threading
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.support import paths
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.adapters import Closable
from tests.support.conformance.batches import ledger_rows, new_partition_owner
from tests.support.conformance.notice_examples import notice
from tests.support.domain.partition import event_spec
from veltrix.adapters.sqlite import (
    AccessFile,
    DataDirectoryLock,
    OutreachFile,
    SqliteCoordinator,
    SqliteLedger,
    SqliteLog,
    SqliteNotices,
    SqliteVault,
    load,
    log_tail,
    notice_schema,
    notices,
    published_urls,
    queries,
    schema,
    writer,
)
from veltrix.adapters.sqlite import ledger as sqlite_ledger
from veltrix.adapters.sqlite.layout import layout
from veltrix.adapters.sqlite.writer import Writer
from veltrix.domain import limits
from veltrix.domain.commands import CreateEvent
from veltrix.domain.values import replace
from veltrix.ports.errors import Mismatch, OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.log import Record
from veltrix.ports.notification.notices import NoticeStatus, PlannedNotices

pytestmark = pytest.mark.extended

STORES: list[Any] = [SqliteLog, SqliteLedger, SqliteNotices, SqliteVault, AccessFile, SqliteCoordinator]
for_each_store = pytest.mark.parametrize("store", STORES, ids=lambda store: store.__name__)


@pytest.fixture
async def log(tmp_path: Path) -> AsyncIterator[SqliteLog]:
    """A log of one partition."""
    log = await SqliteLog.open(tmp_path / "log.db")
    yield log
    await log.close()


@pytest.fixture
async def ledger(tmp_path: Path) -> AsyncIterator[SqliteLedger]:
    ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    yield ledger
    await ledger.close()


class CommitGate:
    """Counts commits, and blocks each one until `opened` is set."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.opened = threading.Event()
        self.commits = 0
        self._reached: asyncio.Event = asyncio.Event()
        loop = asyncio.get_running_loop()
        run = Writer._run

        def gated_run(self_: Writer, statement: str, values: Sequence[object] = ()) -> PortError | None:
            self.commits += 1
            loop.call_soon_threadsafe(self._reached.set)
            assert self.opened.wait(HANG_TIMEOUT_S)
            return run(self_, statement, values)

        monkeypatch.setattr(Writer, "_run", gated_run)

    async def reached(self) -> None:
        """Wait until a commit is blocked at the gate."""
        async with asyncio.timeout(HANG_TIMEOUT_S):
            await self._reached.wait()
        self._reached.clear()


class FailingConnection:
    """A connection wrapper whose explicit and implicit commits fail with an SQLite error code."""

    def __init__(self, connection: sqlite3.Connection, code: int) -> None:
        self._connection = connection
        self._code = code

    def __getattr__(self, name: str) -> Any:
        return getattr(self._connection, name)

    def execute(self, statement: str, *values: Any) -> Any:
        if statement == "COMMIT" or (statement.startswith("INSERT") and not self._connection.in_transaction):
            error = sqlite3.OperationalError("it failed")
            error.sqlite_errorcode = self._code
            raise error
        return self._connection.execute(statement, *values)


@contextmanager
def failing_commits(store: Any, code: int) -> Iterator[None]:
    connection = store._writer.connection
    store._writer.connection = FailingConnection(connection, code)
    try:
        yield
    finally:
        store._writer.connection = connection


@for_each_store
async def test_foreign_file_is_refused_and_left_unchanged(store: Any, tmp_path: Path):
    garbage, foreign, other_store_file = (
        tmp_path / name for name in ("garbage.db", "foreign.db", "other.db")
    )
    garbage.write_bytes(b"this is no database at all, but long enough to look at" * 50)
    connection = sqlite3.connect(foreign)
    connection.execute("CREATE TABLE theirs (x)")
    connection.close()
    other_store = AccessFile if store is not AccessFile else SqliteVault
    await (await other_store.open(other_store_file)).close()
    for path in (garbage, foreign, other_store_file):
        before = path.read_bytes()
        with pytest.raises(Mismatch, match="move it away") as refused:
            await store.open(path)
        assert str(path) in str(refused.value)
        assert path.read_bytes() == before


@for_each_store
async def test_newer_schema_version_is_refused_with_remedy(store: Any, tmp_path: Path):
    path = tmp_path / "store.db"
    await (await store.open(path)).close()
    connection = sqlite3.connect(path)
    connection.execute("PRAGMA user_version = 99")
    connection.close()
    with pytest.raises(Mismatch, match="version 99") as refused:
        await store.open(path)
    assert str(path) in str(refused.value)
    assert "backup" in str(refused.value)


def _modes(directory: Path) -> dict[str, int]:
    return {path.name: stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()}


def _create_obstructions(directory: Path) -> None:
    (directory / "directory.db").mkdir()
    (directory / "file").write_text("")


@for_each_store
async def test_unopenable_file_raises_unavailable_with_path(store: Any, tmp_path: Path):
    _create_obstructions(tmp_path)
    for path in (tmp_path / "directory.db", tmp_path / "file" / "store.db"):
        with pytest.raises(Unavailable, match="cannot be opened") as refused:
            await store.open(path)
        assert str(path) in str(refused.value)


@for_each_store
async def test_only_the_owner_may_read_the_files(store: Any, tmp_path: Path):
    opened: Closable = await store.open(tmp_path / "store.db")
    modes = _modes(tmp_path)
    await opened.close()
    assert "store.db" in modes
    assert set(modes.values()) == {0o600}


@for_each_store
async def test_stores_default_to_wal_and_full_sync(store: Any, tmp_path: Path):
    for synchronous, expected in (("FULL", 2), ("OFF", 0)):
        options = {} if synchronous == "FULL" else {"synchronous": synchronous}
        opened = await store.open(tmp_path / "store.db", **options)
        connection = opened._writer.connection
        assert connection.execute("PRAGMA synchronous").fetchone() == (expected,)
        assert connection.execute("PRAGMA journal_mode").fetchone() == ("wal",)
        assert connection.execute("PRAGMA fullfsync").fetchone() == (1,)  # for macOS
        assert connection.execute("PRAGMA checkpoint_fullfsync").fetchone() == (1,)
        await opened.close()


async def test_an_append_is_acknowledged_after_its_commit(log: SqliteLog, monkeypatch: pytest.MonkeyPatch):
    """While COMMIT has not returned, nothing is acknowledged and nothing can be read."""
    gate = CommitGate(monkeypatch)
    reading = asyncio.create_task(log.read(partition=0, offset=0, max_records=10, wait_s=HANG_TIMEOUT_S))
    appending = asyncio.create_task(log.append(0, Record(b"one")))
    await gate.reached()
    assert not appending.done()
    assert await log.bounds(0) == (0, 0)
    assert await log.read(partition=0, offset=0, max_records=10, wait_s=0) == []
    gate.opened.set()
    assert (await appending).offset == 0
    assert len(await reading) == 1


async def test_appends_beyond_batch_limit_are_split_in_order(log: SqliteLog, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "APPEND_BATCH_MAX", 40)
    gate = CommitGate(monkeypatch)
    gate.opened.set()
    appended = await asyncio.gather(*(log.append(0, Record(b"%d" % number)) for number in range(100)))
    assert gate.commits == 3
    assert [result.offset for result in appended] == list(range(100))


async def test_append_all_stores_records_contiguously(log: SqliteLog, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "APPEND_BATCH_MAX", 5)
    gate = CommitGate(monkeypatch)
    gate.opened.set()
    batches = [[Record(b"%d%d" % (call, number)) for number in range(3)] for call in range(3)]
    results = await asyncio.gather(*(log.append_all(0, records) for records in batches))
    assert [result.offset for result in results] == [0, 3, 6]
    assert [result.value for result in await log.read(partition=0, offset=0, max_records=10, wait_s=0)] == [
        record.value for records in batches for record in records
    ]
    assert gate.commits == 3


async def test_appends_share_commits(log: SqliteLog, monkeypatch: pytest.MonkeyPatch):
    """Appends of one event loop iteration share a commit. Those that arrive during it share the next."""
    gate = CommitGate(monkeypatch)
    first = [asyncio.create_task(log.append(0, Record(b"first"))) for _ in range(100)]
    await gate.reached()
    second = [asyncio.create_task(log.append(0, Record(b"second"))) for _ in range(100)]
    await asyncio.sleep(0)
    gate.opened.set()
    await asyncio.gather(*first, *second)
    assert gate.commits == 2


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (sqlite3.SQLITE_FULL, Unavailable),
        (sqlite3.SQLITE_BUSY_SNAPSHOT, Unavailable),
        (sqlite3.SQLITE_IOERR_FSYNC, OutcomeUnknown),
    ],
)
async def test_a_failed_commit_fails_its_whole_group(log: SqliteLog, code: int, expected: type[PortError]):
    """The error is `OutcomeUnknown` unless the commit definitely failed. Later appends succeed."""
    await log.append(0, Record(b"before"))
    with failing_commits(log, code):
        appends = [log.append(0, Record(b"%d" % number)) for number in range(5)]
        results = await asyncio.gather(*appends, return_exceptions=True)
    assert [type(result) for result in results] == [expected] * 5
    assert await log.bounds(0) == (0, 1)
    assert (await log.append(0, Record(b"after"))).offset == 1
    assert [record.value for record in await log.read(partition=0, offset=0, max_records=10, wait_s=0)] == [
        b"before",
        b"after",
    ]


async def test_unstorable_value_is_rejected_without_stopping_writer_thread(
    log: SqliteLog, ledger: SqliteLedger
):
    driver = await new_partition_owner(ledger)
    appends = [log.append(0, Record(b"%d" % n, "\ud800" if n == 1 else "")) for n in range(3)]
    results = await asyncio.gather(*appends, return_exceptions=True)
    assert [isinstance(result, Rejected) for result in results] == [False, True, False]
    changes = await driver.prepare(b"garbage")
    changes.decisions[0].detail = "\ud800"
    with pytest.raises(Rejected):
        await ledger.commit(changes)
    changes.decisions[0].detail = object()  # type: ignore[assignment]  # what a defect might do
    with pytest.raises(PortError):
        await ledger.commit(changes)
    changes.decisions[0].detail = ""
    await ledger.commit(changes)


async def test_inserts_of_any_size_use_few_distinct_statements(ledger: SqliteLedger):
    connection = ledger._writer.connection  # type: ignore[union-attr]  # it is open for writing
    statements: set[str] = set()
    for count in range(1, 1_300, 37):
        connection.execute("BEGIN IMMEDIATE")
        rows = [(number, b"x") for number in range(count)]
        statement, values = writer.bulk_insert("INSERT INTO facts", rows)
        statements.add(statement)
        assert connection.execute(statement, values).rowcount == count
        assert connection.execute("SELECT count(*) FROM facts").fetchone() == (count,)
        connection.execute("ROLLBACK")
    assert len(statements) <= 12


async def test_a_very_large_batch_is_one_transaction(ledger: SqliteLedger, monkeypatch: pytest.MonkeyPatch):
    """A batch of more rows than one statement may hold is committed whole, or not at all."""
    driver = await new_partition_owner(ledger)
    event = await driver.create()
    monkeypatch.setattr(writer, "ROWS_MAX", 4)
    changes = await driver.prepare(
        *(driver.register(event, None, *["std"] * ticket_count) for ticket_count in (1, 3, 2, 1, 2))
    )
    before = await ledger_rows(ledger)
    forged = replace(changes.registrations[0], arrival=99)
    with pytest.raises(Rejected, match="arrival"):
        await ledger.commit(replace(changes, registrations=[*changes.registrations, forged]))
    assert await ledger_rows(ledger) == before
    for code, expected in ((sqlite3.SQLITE_FULL, Unavailable), (sqlite3.SQLITE_IOERR_FSYNC, OutcomeUnknown)):
        with failing_commits(ledger, code), pytest.raises(expected):
            await ledger.commit(changes)
        assert await ledger_rows(ledger) == before
    await ledger.commit(changes)
    assert len(await ledger_rows(ledger, "seats")) == 9
    assert len(await ledger_rows(ledger, "registrations")) == 5


async def test_full_disk_raises_unavailable_until_space_is_free(log: SqliteLog, ledger: SqliteLedger):
    driver = await new_partition_owner(ledger)
    for store in (log, ledger):
        connection = store._writer.connection  # type: ignore[union-attr]  # it is open for writing
        connection.execute(f"PRAGMA max_page_count = {connection.execute('PRAGMA page_count').fetchone()[0]}")
    with pytest.raises(Unavailable, match="full"):
        await log.append(0, Record(b"x" * 50_000))
    changes = await driver.prepare(*([b"garbage"] * 400))
    with pytest.raises(Unavailable, match="full"):
        await ledger.commit(changes)
    for store in (log, ledger):
        store._writer.connection.execute("PRAGMA max_page_count = 100000")  # type: ignore[union-attr]  # as above
    assert (await log.append(0, Record(b"x" * 50_000))).offset == 0
    await ledger.commit(changes)


@pytest.mark.parametrize(
    ("code", "expected"), [(sqlite3.SQLITE_FULL, Unavailable), (sqlite3.SQLITE_IOERR_FSYNC, OutcomeUnknown)]
)
async def test_batch_can_be_committed_again_after_failed_commit(
    ledger: SqliteLedger, code: int, expected: type[PortError]
):
    driver = await new_partition_owner(ledger)
    changes = await driver.prepare(driver.envelope(CreateEvent(event_spec(), "key_hash")))
    before = await ledger_rows(ledger)
    with failing_commits(ledger, code), pytest.raises(expected):
        await ledger.commit(changes)
    assert await ledger_rows(ledger) == before
    await ledger.commit(changes)
    tables = [table for table, _ in await ledger_rows(ledger, "decisions", "events")]
    assert tables == ["events", "decisions", "decisions"]


async def test_cancellation_waits_for_running_commit_to_complete(
    ledger: SqliteLedger, monkeypatch: pytest.MonkeyPatch
):
    driver = await new_partition_owner(ledger)
    event = await driver.create()
    changes = await driver.prepare(*(driver.register(event) for _ in range(5)))
    gate = CommitGate(monkeypatch)
    committing = asyncio.create_task(ledger.commit(changes))
    await gate.reached()
    for _ in range(3):
        committing.cancel()
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert not committing.done()
    gate.opened.set()
    with pytest.raises(asyncio.CancelledError):
        await committing
    head = await ledger.head(0)
    assert head is not None and head.next_offset == changes.new_offset
    await driver.take_over()
    await driver.create_registration(event)


async def test_reads_do_not_wait_for_a_commit(ledger: SqliteLedger, monkeypatch: pytest.MonkeyPatch):
    """While a COMMIT lasts, reads answer with what was committed before."""
    driver = await new_partition_owner(ledger)
    event = await driver.create()
    changes = await driver.prepare(driver.register(event))
    gate = CommitGate(monkeypatch)
    committing = asyncio.create_task(ledger.commit(changes))
    await gate.reached()
    assert await ledger.decision(changes.decisions[0].command) is None
    view = await ledger.event(event)
    assert view is not None and view.pools[0].taken == 0
    assert (await ledger.load(0, await _needs(changes.decisions[0].command))).decided == {}
    gate.opened.set()
    await committing
    assert await ledger.decision(changes.decisions[0].command) is not None


async def _needs(command: str) -> Any:
    from veltrix.domain.state import RequiredKeys

    return RequiredKeys(commands={command})


async def test_old_records_come_from_the_file(log: SqliteLog, monkeypatch: pytest.MonkeyPatch):
    """A reader far behind what is kept in memory gets the same records, in pages without gaps."""
    monkeypatch.setattr(log_tail, "TAIL_MAX_RECORDS", 50)
    monkeypatch.setattr(log_tail, "TAIL_MAX_BYTES", 2_000)
    expected = [b"record %d" % number + b"." * (number % 90) for number in range(1_000)]
    for start in range(0, 1_000, 20):
        await asyncio.gather(*(log.append(0, Record(value)) for value in expected[start : start + 20]))
    assert len(log._tails[0]._records) <= 50
    values: list[bytes] = []
    while page := await log.read(partition=0, offset=len(values), max_records=37, wait_s=0):
        assert [record.offset for record in page] == list(range(len(values), len(values) + len(page)))
        values += [record.value for record in page]
    assert values == expected


async def test_the_wal_does_not_grow_without_end(
    ledger: SqliteLedger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    """Checkpoints between commits reset the WAL, and resume doing so after a long read."""
    monkeypatch.setattr(writer, "CHECKPOINT_ROWS", 200)
    driver = await new_partition_owner(ledger)
    wal = tmp_path / "ledger.db-wal"

    async def wal_size_after(batches: int) -> int:
        for _ in range(batches):
            await driver.decide(*([b"garbage"] * 100))
        return wal.stat().st_size

    before = await wal_size_after(20)
    assert await wal_size_after(60) <= before
    reading = ledger.rows()
    await anext(reading)
    size_during_read = await wal_size_after(20)  # a snapshot keeps the WAL from starting anew
    await reading.aclose()
    assert size_during_read > before
    assert await wal_size_after(60) <= size_during_read + before


async def test_read_only_stores_follow_commits_and_refuse_writes(
    tmp_path: Path, log: SqliteLog, ledger: SqliteLedger
):
    driver = await new_partition_owner(ledger)
    await driver.create()
    await log.append(0, Record(b"one"))
    reader = await SqliteLog.open(tmp_path / "log.db", read_only=True)
    copy = await SqliteLedger.open(tmp_path / "ledger.db", read_only=True)
    try:
        assert reader.identity == log.identity
        assert await ledger_rows(copy) == await ledger_rows(ledger)
        assert [
            record.value for record in await reader.read(partition=0, offset=0, max_records=10, wait_s=1)
        ] == [b"one"]
        await log.append(0, Record(b"two"))
        await driver.decide(b"garbage")
        assert await reader.bounds(0) == (0, 2)
        assert [
            record.value for record in await reader.read(partition=0, offset=1, max_records=10, wait_s=1)
        ] == [b"two"]
        assert await reader.read(partition=0, offset=2, max_records=10, wait_s=0.01) == []
        assert await ledger_rows(copy) == await ledger_rows(ledger)
        with pytest.raises(Mismatch):
            await reader.read(partition=0, offset=3, max_records=10, wait_s=0)
        with pytest.raises(Unavailable):
            await reader.append(0, Record(b"no"))
        with pytest.raises(Unavailable):
            await copy.commit(await driver.prepare(b"garbage"))
    finally:
        await reader.close()
        await copy.close()


FIRST_RELEASE_ARCHIVE = paths.RELEASED / "0.1.0" / "embedded.tar.xz"
STORE_BY_FILE_NAME: dict[str, Any] = {
    "access": AccessFile,
    "coordinator": SqliteCoordinator,
    "ledger": SqliteLedger,
    "log": SqliteLog,
    "notices": SqliteNotices,
    "outreach": OutreachFile,
    "vault": SqliteVault,
}


def layout_of(path: Path) -> list[tuple[Any, ...]]:
    """Return the columns and indexes of a database, ignoring whitespace in their SQL."""
    with sqlite3.connect(path) as connection:
        tables = """
            SELECT t.name, c.* FROM sqlite_master t, pragma_table_xinfo(t.name) c WHERE t.type = 'table'
        """
        indexes = "SELECT name, sql FROM sqlite_master WHERE type = 'index' AND sql IS NOT NULL"
        definitions = connection.execute(tables).fetchall()
        definitions += [(name, "".join(sql.split())) for name, sql in connection.execute(indexes)]
    connection.close()
    return sorted(definitions, key=str)


@pytest.mark.parametrize("name", STORE_BY_FILE_NAME)
async def test_files_of_first_release_are_upgraded_without_losing_rows(tmp_path: Path, name: str):
    old = tmp_path / f"{name}.db"
    new = tmp_path / "new.db"
    with tarfile.open(FIRST_RELEASE_ARCHIVE) as archive:
        released = archive.extractfile(old.name)
        assert released is not None
        old.write_bytes(released.read())
    before = content_of(old)
    assert any(before.values())
    await (await STORE_BY_FILE_NAME[name].open(old)).close()
    await (await STORE_BY_FILE_NAME[name].open(new)).close()
    after = content_of(old)
    for table, old_rows in before.items():  # new columns come last
        assert [row[: len(old_rows[0])] if old_rows else row for row in after[table]] == old_rows
    assert layout_of(old) == layout_of(new)


def content_of(path: Path) -> dict[str, list[Any]]:
    """Return all rows of a database by table."""
    with sqlite3.connect(path) as connection:
        tables = connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
        content = {table: connection.execute(f"SELECT * FROM {table}").fetchall() for (table,) in tables}
    connection.close()
    return content


def test_queries_repeat_the_conditions_of_partial_indexes():
    """SQLite uses a partial index only if the query repeats its condition, so code and schema must match."""
    ledger, notices = (" ".join(layout(name).script.split()) for name in ("ledger", "notices"))
    assert schema.HAS_UNUSED_KEY in ledger
    for condition in (notice_schema.TARGET, notice_schema.WAITING, notice_schema.OPEN):
        assert condition in notices


def test_waiting_and_held_addons_are_found_by_their_indexes():
    """Without the indexes, SQLite would scan all tickets (table `seats`) whenever an event is viewed."""
    connection = sqlite3.connect(":memory:")
    connection.executescript(layout("ledger").script)
    for query, values, index in (
        (queries._WAITING_ADDONS, ("evt",), "seats_waiting"),
        (queries._WAITING_ADDON_PAGE, ("evt", -1, 500), "seats_waiting"),
        (load._WAITING_FOR_ADDONS, ("evt", "", 500), "seats_waiting"),
        (sqlite_ledger._DUE, (0, 1, 1, 10), "registrations_addon_held"),
    ):
        plan = str(connection.execute(f"EXPLAIN QUERY PLAN {query}", values).fetchall())
        assert f"INDEX {index}" in plan, plan
    connection.close()


def test_cost_of_fact_page_does_not_grow_with_table_size():

    def count_steps(size):
        connection = sqlite3.connect(":memory:")
        steps = []
        connection.executescript(layout("ledger").script)
        for seq in range(1, size):
            organizer = "other" if seq % (size // 1_000) else "acme"
            connection.execute("INSERT INTO facts VALUES (?, x'00')", (seq,))
            connection.execute(
                "INSERT INTO decisions VALUES "
                "(?1, '', 0, 1, '', '', '', '', ?2, '', '', '', '', '', ?1, 1, 0, 0, 0)",
                (seq, "acme" if seq > size * 0.8 else organizer),
            )
        connection.set_progress_handler(lambda: steps.append(1), 1)
        assert (
            len(connection.execute(queries._FACTS_OF_ORGANIZER, ("acme", 0, size // 2, 50)).fetchall()) == 50
        )
        connection.close()
        return len(steps)

    assert count_steps(2_000) == count_steps(20_000)


async def test_older_ledger_is_readable_and_upgraded_when_opened_for_writing(tmp_path: Path):
    path = tmp_path / "ledger.db"
    ledger = await SqliteLedger.open(path)
    driver = await new_partition_owner(ledger)
    await driver.create(event_spec())
    before = await ledger_rows(ledger)
    await ledger.close()
    new = layout_of(path)
    with sqlite3.connect(path) as older:
        for (index,) in older.execute("SELECT name FROM sqlite_master WHERE name GLOB 'events_*'").fetchall():
            older.execute(f"DROP INDEX {index}")
        columns = [name for (name,) in older.execute("SELECT name FROM pragma_table_info('events')")]
        for column in columns[columns.index("reminded_ms") :]:
            older.execute(f"ALTER TABLE events DROP COLUMN {column}")
        older.execute("DROP TABLE published")
    older.close()
    reading = await SqliteLedger.open(path, read_only=True)
    assert await ledger_rows(reading) == before
    times = await reading.times(partition=0, offset=0, seq=1)
    assert times[0] is not None
    assert times[1] is None
    await reading.close()
    for _ in range(2):
        ledger = await SqliteLedger.open(path)
        assert await ledger_rows(ledger) == before
        assert await ledger.times(partition=0, offset=0, seq=1) == times
        await ledger.close()
        assert layout_of(path) == new


async def test_file_whose_rows_violate_a_missing_unique_index_is_refused(tmp_path: Path):
    path = tmp_path / "ledger.db"
    await (await SqliteLedger.open(path)).close()
    with sqlite3.connect(path) as other:
        other.execute("DROP INDEX one_per_email")
        for number in range(2):
            row = (f"reg_{number}", 0, "evt", number, "held", "anna", 1, 1, None, None, 1, b"")
            other.execute(f"INSERT INTO registrations VALUES ({', '.join('?' * len(row))})", row)
    other.close()
    with pytest.raises(Mismatch, match=r"registrations\.event, registrations\.person"):
        await SqliteLedger.open(path)


async def test_an_erasure_finds_every_notice_of_a_person(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Covers notices that are indexed in the `recipients` table and newer ones that are not yet."""
    monkeypatch.setattr(notices, "_INDEX_BATCH_ROWS", 30)
    path = tmp_path / "notices.db"
    store = await SqliteNotices.open(path)
    await store.record(
        partition=0,
        after_seq=0,
        upto_seq=80,
        planned=PlannedNotices([notice(seq, ("anna", "berta")[seq % 2]) for seq in range(1, 81)]),
    )
    erased = PlannedNotices(erased=[("evt", "anna")])
    first = [notice(seq).id for seq in range(2, 81, 2)]
    assert await store.record(partition=0, after_seq=80, upto_seq=80, planned=erased) == first
    connection = store._writer.connection
    assert connection.execute("SELECT count(*), max(place) FROM recipients").fetchone() == (80, 80)
    later = [notice(81), notice(82, "berta"), notice(83)]
    await store.record(partition=0, after_seq=80, upto_seq=83, planned=PlannedNotices(later))
    assert await store.record(partition=0, after_seq=83, upto_seq=83, planned=erased) == [
        *first,
        later[0].id,
        later[2].id,
    ]
    assert connection.execute("SELECT max(place) FROM recipients").fetchone() == (80,)
    assert (await store.counts())[NoticeStatus.SUPPRESSED] == 42
    await store.close()


async def test_read_only_open_of_missing_file_fails_and_creates_nothing(tmp_path: Path):
    for store in (SqliteLog, SqliteLedger):
        with pytest.raises(Unavailable):
            await store.open(tmp_path / "none.db", read_only=True)
    assert _modes(tmp_path) == {}


async def test_database_constraint_rejects_oversold_pool(ledger: SqliteLedger):
    driver = await new_partition_owner(ledger)
    await driver.create()
    with pytest.raises(Rejected):
        async with ledger._writer.transaction() as connection:  # type: ignore[union-attr]  # it is open for writing
            connection.execute("UPDATE pools SET taken = ceiling + 1")


def test_data_directory_lock_is_exclusive_and_names_its_holder(tmp_path: Path):
    with DataDirectoryLock(tmp_path / "data"):
        with pytest.raises(Mismatch, match="its own data directory") as refused:
            DataDirectoryLock(tmp_path / "data").acquire()
        assert str(tmp_path / "data") in str(refused.value)
        assert str(os.getpid()) in str(refused.value)
    with DataDirectoryLock(tmp_path / "data") as lock:
        lock.release()
        lock.release()


def test_data_directory_lock_publishes_urls_of_running_platform(tmp_path: Path):
    assert published_urls(tmp_path) is None
    with DataDirectoryLock(tmp_path) as lock:
        assert published_urls(tmp_path) is None
        lock.publish("https://tickets.example.org", "http://127.0.0.1:9000")
        assert published_urls(tmp_path) == ("https://tickets.example.org", "http://127.0.0.1:9000")
        with pytest.raises(Mismatch, match=f"process {os.getpid()};"):
            DataDirectoryLock(tmp_path).acquire()
