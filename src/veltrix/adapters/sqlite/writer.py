"""The single writing connection of a file. Reads run on the event loop, writes and COMMITs in a thread.

Python releases the GIL for each statement and must win it back from a busy event loop, which takes up to the
switch interval of 5 ms. So frequent writes are one statement and their own transaction (`run`). A transaction
that must read first (`transaction`) begins on the event loop and may leave its inserts to the thread.

Checkpoints run in the same thread, after the result of a COMMIT was reported and before the next transaction
begins. There are two reasons:

- SQLite before 3.51.3 can corrupt a database whose WAL is reset by one connection during a checkpoint of
  another (sqlite.org/wal.html#walresetbug).
- Only a transaction that begins after the checkpoint can restart the WAL. If they overlapped, the WAL of a
  busy writer would grow without end.
"""

from __future__ import annotations

import asyncio
import logging
import sqlite3
import threading
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import lru_cache
from itertools import chain
from pathlib import Path
from queue import SimpleQueue
from typing import Final, TypeVar

from veltrix.adapters.sqlite.database import Database
from veltrix.adapters.sqlite.faults import NO_MEMORY, error_text
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable

CHECKPOINT_ROWS: Final = 6_000
"""Rows written between two checkpoints, including temporary tables; each changes at most a few pages."""

# After these errors the WAL certainly has no commit record. After any other error of a COMMIT, above all a
# failed fsync, it may have one, which a restart would apply.
_NOT_COMMITTED_CODES: Final = frozenset(
    {sqlite3.SQLITE_BUSY, sqlite3.SQLITE_LOCKED, sqlite3.SQLITE_FULL, sqlite3.SQLITE_NOMEM}
    | {sqlite3.SQLITE_AUTH, sqlite3.SQLITE_INTERRUPT, sqlite3.SQLITE_READONLY}
)

_log = logging.getLogger(__name__)

T = TypeVar("T")
DoneCallback = Callable[[PortError | None], None]
"""A completion callback, which receives the error, or None on success."""
_Job = Callable[[], PortError | None]
Work = Callable[[sqlite3.Connection], object]


class ConstraintViolation(Rejected):
    """A constraint or a trigger's RAISE refused the statement; the message is SQLite's."""


Statement = tuple[str, Sequence[object]]
"""A statement and its parameters."""
ROWS_MAX: Final = 2_048
"""Rows of one statement, if their values do not exceed `VALUES_MAX`."""
VALUES_MAX: Final = 32_766
"""Parameters of one statement: SQLite's default limit."""
NONE: Final = -(2**62)
"""Replaces NULL, because Python takes five times as long to bind None. No command has so large a number."""


def bulk_insert(head: str, rows: Sequence[Sequence[object]], tail: str = "", columns: str = "*") -> Statement:
    """Build one INSERT for up to `ROWS_MAX` rows of equal length. No row may begin with `NONE`.

    `head` is the `INSERT INTO` clause, and `tail` an optional conflict clause. The statement is padded with
    ignored rows to one of a few sizes, because a connection caches prepared statements, and caching every
    batch size would take a hundred megabytes.
    """
    width = len(rows[0])
    size = _padded_size(len(rows))
    assert size <= ROWS_MAX and size * width <= VALUES_MAX
    values = list(chain.from_iterable(rows))
    values += [NONE] * ((size - len(rows)) * width)
    return _insert_sql(head, columns, width, size, tail), values


def bulk_inserts(
    head: str, rows: Sequence[Sequence[object]], tail: str = "", columns: str = "*"
) -> list[Statement]:
    """Build as few INSERT statements as possible for any number of rows, including none."""
    if not rows:
        return []
    batch_rows = min(ROWS_MAX, VALUES_MAX // len(rows[0]))
    while _padded_size(batch_rows) > batch_rows:
        batch_rows -= batch_rows // 4
    return [
        bulk_insert(head, rows[start : start + batch_rows], tail, columns)
        for start in range(0, len(rows), batch_rows)
    ]


def _padded_size(rows: int) -> int:
    """Round a row count up to a power of two, or to three quarters of one."""
    size = 1 << (rows - 1).bit_length()
    return size - size // 4 if rows <= size - size // 4 else size


@lru_cache(maxsize=256)
def _insert_sql(head: str, columns: str, width: int, size: int, tail: str) -> str:
    """Build the INSERT text. Cached, because prepared statements are looked up by this long string."""
    placeholders = f"({', '.join('?' * width)})"
    all_placeholders = ", ".join([placeholders] * size)
    return f"{head} SELECT {columns} FROM (VALUES {all_placeholders}) WHERE column1 <> {NONE} {tail}"


class Writer:
    """Commits one transaction at a time. Hold `lock` while using `connection`, until the commit is done."""

    def __init__(self, database: Database) -> None:
        self.connection = database.connect()
        self.lock = asyncio.Lock()
        self._name = database.path.name
        self._checkpointer = database.connect()
        self._checkpointer.execute("PRAGMA busy_timeout = 50")  # writers wait while it waits for readers
        self._jobs: SimpleQueue[tuple[_Job, asyncio.AbstractEventLoop, DoneCallback] | None] = SimpleQueue()
        self._thread: threading.Thread | None = None
        self._changes_at_checkpoint = 0
        self._checkpointing: asyncio.Future[None] | None = None
        self._closed = False
        self._deferred: list[Work] = []

    @property
    def closed(self) -> bool:
        return self._closed

    @asynccontextmanager
    async def transaction(self) -> AsyncIterator[sqlite3.Connection]:
        """Run the `async with` body in a transaction, and exit once the commit is durable.

        If the body raises or calls `rollback`, nothing is written; `rollback` costs no fsync.
        Raises `Rejected` for what a constraint forbids, `Unavailable`, or `OutcomeUnknown`.
        """
        async with self.lock:
            while self._checkpointing is not None:
                await asyncio.wait([self._checkpointing])
            self.begin()
            try:
                yield self.connection
            except (sqlite3.Error, OverflowError, UnicodeError) as error:
                self.rollback()
                raise self._to_port_error(error) from error
            except BaseException:
                self.rollback()
                raise
            if self.connection.in_transaction:
                await self.commit()

    async def run(self, build: Callable[[sqlite3.Connection], Sequence[Statement]]) -> None:
        """Run one transaction in the thread, preferably a single statement; returns once it is durable.

        `build` is called for the statements when the connection is free. Raises `ConstraintViolation` if a
        constraint is violated, `Rejected` for values that SQLite cannot store, `Unavailable`, or
        `OutcomeUnknown`.
        """
        async with self.lock:
            while self._checkpointing is not None:
                await asyncio.wait([self._checkpointing])
            if self._closed:
                raise Unavailable(f"{self._name} is closed")
            try:
                statements = build(self.connection)
            except (sqlite3.Error, MemoryError, OverflowError, UnicodeError, TypeError) as error:
                raise self._to_port_error(error) from error
            failure = await _until_done(lambda done: self.run_soon(statements, done))
            if failure is not None:
                raise failure

    def run_soon(self, statements: Sequence[Statement], done: DoneCallback) -> None:
        """Run a transaction in the thread and call `done` on the event loop, as `commit_soon` does."""
        self._submit_write(lambda: self._run_all(statements), done)

    def begin(self) -> None:
        """Open a transaction; raises `Unavailable`."""
        if self._closed:
            raise Unavailable(f"{self._name} is closed")
        self._deferred.clear()
        try:
            self.connection.execute("BEGIN IMMEDIATE")
        except (sqlite3.OperationalError, MemoryError) as error:
            raise Unavailable(f"{self._name} cannot be written: {error_text(error)}") from error

    def rollback(self) -> None:
        """End the transaction without effect."""
        with suppress(sqlite3.Error):  # after some errors SQLite has already rolled back
            if self.connection.in_transaction:
                self.connection.execute("ROLLBACK")

    def defer(self, work: Work) -> None:
        """Schedule `work` to run in the thread just before the COMMIT. If it raises, nothing is written."""
        self._deferred.append(work)

    def commit_soon(self, done: DoneCallback) -> None:
        """COMMIT in the thread and call `done` on the event loop with the error, or None once durable."""
        self._submit_write(self._commit, done)

    async def commit(self) -> None:
        """COMMIT and return once it is durable. A cancellation takes effect after that.

        Raises `Unavailable` when certainly nothing was written, otherwise `OutcomeUnknown`.
        """
        error = await _until_done(self.commit_soon)
        if error is not None:
            raise error

    def call_after_checkpoint(self, callback: Callable[[], None]) -> bool:
        """If a checkpoint is running, schedule `callback` for its end and return True."""
        if self._checkpointing is None:
            return False
        self._checkpointing.add_done_callback(lambda _: callback())
        return True

    async def truncate_wal(self) -> None:
        """Empty the WAL file; raises `Unavailable` while a reader uses it."""
        error = await _until_done(lambda done: self._submit(self._truncate, done))
        if error is not None:
            raise error

    def close(self) -> None:
        """Wait for running work, then close; safe to call twice."""
        if self._closed:
            return
        self._closed = True
        if self._thread is not None:
            self._jobs.put(None)
            self._thread.join()
        self.rollback()
        self.connection.close()
        self._checkpointer.close()

    def _submit_write(self, job: _Job, done: DoneCallback) -> None:
        """Submit the job, and a checkpoint after it if one is due."""
        rows = self.connection.total_changes  # read before the thread adds to it
        self._submit(job, done)
        if rows - self._changes_at_checkpoint >= CHECKPOINT_ROWS:
            self._changes_at_checkpoint = rows
            self._checkpointing = asyncio.get_running_loop().create_future()
            self._submit(self._checkpoint, self._on_checkpoint_done)

    def _submit(self, job: _Job, done: DoneCallback) -> None:
        if self._thread is None:
            thread = threading.Thread(target=self._work, name=f"commit {self._name}", daemon=True)
            try:
                thread.start()
            except RuntimeError as error:
                raise Unavailable(f"{self._name} cannot be written: {NO_MEMORY}") from error
            self._thread = thread
        self._jobs.put((job, asyncio.get_running_loop(), done))

    def _work(self) -> None:
        with suppress(OSError):  # set the OS thread name, which Python does not (Linux only)
            Path(f"/proc/self/task/{threading.get_native_id()}/comm").write_text(self._name, "utf-8")
        while (item := self._jobs.get()) is not None:
            job, loop, done = item
            outcome = job()
            with suppress(RuntimeError):  # the event loop is closed, so nobody waits for the result
                loop.call_soon_threadsafe(done, outcome)

    def _to_port_error(self, error: Exception) -> PortError:
        """Convert an error that was raised before the COMMIT to a `PortError`."""
        if isinstance(error, PortError):
            return error
        if isinstance(error, sqlite3.IntegrityError | sqlite3.DataError | OverflowError | UnicodeError):
            return Rejected(f"{self._name} refuses it: {error}")
        if not isinstance(error, sqlite3.OperationalError | MemoryError):
            _log.error("a transaction on %s raised", self._name, exc_info=error)
        return Unavailable(f"{self._name} cannot be written: {error_text(error)}")

    def _commit(self) -> PortError | None:
        try:
            for work in self._deferred:
                work(self.connection)
        except Exception as error:  # report any error to the event loop and keep the thread alive
            self.rollback()
            return self._to_port_error(error)
        failure = self._run("COMMIT")
        if failure is not None:
            self.rollback()
        return failure

    def _run_all(self, statements: Sequence[Statement]) -> PortError | None:
        if len(statements) == 1:
            return self._run(*statements[0])
        for statement, values in (("BEGIN IMMEDIATE", ()), *statements, ("COMMIT", ())):
            failure = self._run(statement, values)
            if failure is not None:
                self.rollback()
                return failure
        return None

    def _run(self, statement: str, values: Sequence[object] = ()) -> PortError | None:
        try:
            self.connection.execute(statement, values)
        except sqlite3.IntegrityError as error:
            return ConstraintViolation(str(error))
        except (sqlite3.DataError, sqlite3.InterfaceError, OverflowError, UnicodeError) as error:
            return Rejected(f"{self._name} cannot store it: {error}")
        except (sqlite3.Error, MemoryError) as error:
            code = getattr(error, "sqlite_errorcode", -1) & 0xFF
            # SQLITE_ERROR is raised before anything is written.
            if code in _NOT_COMMITTED_CODES or code == sqlite3.SQLITE_ERROR:
                return Unavailable(f"{self._name}: {error}")
            return OutcomeUnknown(f"{self._name}: {error_text(error)}")
        except Exception as error:  # report any error to the event loop and keep the thread alive
            return self._to_port_error(error)
        return None

    def _checkpoint(self) -> PortError | None:
        try:
            self._checkpointer.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
        except sqlite3.Error as error:  # the WAL grows until a later checkpoint succeeds; nothing is lost
            _log.warning("checkpoint of %s failed: %s", self._name, error)
        return None

    def _on_checkpoint_done(self, _: PortError | None) -> None:
        done, self._checkpointing = self._checkpointing, None
        if done is not None:
            done.set_result(None)

    def _truncate(self) -> PortError | None:
        try:
            busy, _, _ = self._checkpointer.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()
        except sqlite3.Error as error:
            return Unavailable(f"{self._name}: {error}")
        return Unavailable(f"{self._name}: a reader is using its WAL") if busy else None


async def _until_done(submit: Callable[[DoneCallback], None]) -> PortError | None:
    """Submit a job and return its error, or None. Cancellation is delayed until the job is done."""
    future: asyncio.Future[PortError | None] = asyncio.get_running_loop().create_future()
    submit(future.set_result)
    return await uninterrupted(future)


async def uninterrupted(future: asyncio.Future[T]) -> T:
    """Return the future's result. A cancellation takes effect after the future is done."""
    cancelled: asyncio.CancelledError | None = None
    while not future.done():
        try:
            await asyncio.wait([future])
        except asyncio.CancelledError as error:
            cancelled = error
    if cancelled is not None:
        raise cancelled
    return future.result()
