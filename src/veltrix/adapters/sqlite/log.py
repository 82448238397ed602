"""The command log in a SQLite file, with group commit.

While one COMMIT is running, further appends queue up and share the next one. Each append returns once its
group is committed. A record's key is `partition << 48 | offset`, so a partition's records are adjacent, and
an append touches only their last page.
"""

from __future__ import annotations

import asyncio
import os
import sqlite3
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.clock import WallClock
from veltrix.adapters.sqlite.database import Database, DatabaseKind, Synchronous
from veltrix.adapters.sqlite.faults import error_text, file_error
from veltrix.adapters.sqlite.log_tail import Tail, limit_batch_bytes
from veltrix.adapters.sqlite.schema import NO_SEALS
from veltrix.adapters.sqlite.writer import Writer, bulk_insert
from veltrix.domain import limits
from veltrix.ports.errors import LogBehind, Mismatch, PortError, Rejected, Unavailable
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record, check_record
from veltrix.ports.system import Clock

PARTITION_SHIFT: Final = 48
_OFFSET_MASK: Final = (1 << PARTITION_SHIFT) - 1

KIND = DatabaseKind(
    name="log", application_id=0x56_4C_54_01, version=1, schema="log", fallback_queries={"seals": NO_SEALS}
)

_Row = tuple[int, int, bytearray, str, str]
_INSERT = "INSERT INTO records (id, append_ms, value, trace, reply_to)"
_SELECT = (
    "SELECT id, append_ms, value, trace, reply_to FROM records WHERE id BETWEEN ? AND ? ORDER BY id LIMIT ?"
)


@dataclass(slots=True)
class _Append:
    """A pending call of `append_all`. After the commit, `future` receives its first record's position."""

    partition: int
    records: Sequence[Record]
    future: asyncio.Future[Appended]


@dataclass(slots=True)
class _Group:
    """The appends that share one COMMIT."""

    appends: list[_Append] = field(default_factory=list)
    results: list[Appended] = field(default_factory=list)
    records: dict[int, list[LogRecord]] = field(default_factory=dict)


class SqliteLog:
    """The SQLite log. Only one process may open it for writing. Use `open` to create an instance."""

    def __init__(self, database: Database, identity: LogIdentity, clock: Clock) -> None:
        self._database = database
        self._identity = identity
        self._clock = clock
        self._reader = database.connect()
        self._writer = None if database.read_only else Writer(database)
        # A partition's tail has its next offset and a cache of its newest records.
        self._tails = [self._find_tail(partition) for partition in range(identity.partitions)]
        self._queue: deque[_Append] = deque()
        self._group: _Group | None = None
        self._scheduled = False
        self._closing = False
        self._idle = asyncio.Event()
        self._idle.set()

    @classmethod
    async def open(
        cls,
        path: str | os.PathLike[str],
        *,
        partitions: int | None = None,
        clock: Clock | None = None,
        synchronous: Synchronous = "FULL",
        read_only: bool = False,
    ) -> SqliteLog:
        """Open the log, creating it with `partitions` partitions (default 1); more may be added later.

        `read_only` is for an audit beside a running process. Raises `Mismatch` for a file that is not a log,
        is newer, or has more partitions; `Unavailable` when it cannot be opened.
        """
        database = Database(Path(path), KIND, synchronous=synchronous, read_only=read_only)
        try:
            return cls(database, _ensure_identity(database, partitions), clock or WallClock())
        except (sqlite3.Error, MemoryError) as error:
            raise file_error(database.path, error) from error

    @property
    def identity(self) -> LogIdentity:
        """The log's id and its number of partitions."""
        return self._identity

    async def append(self, partition: int, record: Record) -> Appended:
        """Append one record; returns after the COMMIT of its group."""
        return await self.append_all(partition, (record,))

    async def append_all(self, partition: int, records: Sequence[Record]) -> Appended:
        """Atomically append up to `limits.APPEND_BATCH_MAX` records at consecutive offsets.

        Returns the position of the first record. This is much faster than calling `append` for each record.
        """
        if self._closing or self._writer is None:
            raise Unavailable("the log is closed or open for reading only")
        assert len(records) <= limits.APPEND_BATCH_MAX, "the records must fit into one group"
        for record in records:
            check_record(record)
        self._tail(partition)  # validates the partition number
        loop = asyncio.get_running_loop()
        future: asyncio.Future[Appended] = loop.create_future()
        self._queue.append(_Append(partition, records, future))
        if self._group is None and not self._scheduled:
            self._scheduled = True  # other appends of this event loop iteration join the same group
            self._idle.clear()
            loop.call_soon(self._flush)
        return await future

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Return committed records from `offset` on, waiting up to `wait_s` if there are none yet."""
        tail = self._check_offset(partition, offset)
        if offset == tail.next_offset and wait_s > 0 and self._writer is not None:
            await tail.wait(wait_s)
            tail = self._check_offset(partition, offset)
        if offset == tail.next_offset:
            return []
        if tail.is_cached_from(offset):
            return tail.slice(offset, max_records)
        return self._select(partition, offset, max_records)

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return the partition's first offset and the offset after its last committed record."""
        tail = self._tail(partition)
        if self._writer is None:
            tail = self._refresh(partition)
        return tail.first_offset, tail.next_offset

    async def close(self) -> None:
        """Commit what was appended, then close."""
        self._closing = True
        await self._idle.wait()
        for tail in self._tails:
            tail.fail(Unavailable("the log was closed"))
        if self._writer is not None:
            self._writer.close()
        self._reader.close()

    def _flush(self) -> None:
        """Move queued appends into a transaction and commit it."""
        assert self._writer is not None and self._group is None
        # If a WAL checkpoint is running, the writer calls this method again afterwards.
        self._scheduled = self._writer.call_after_checkpoint(self._flush)
        if self._scheduled:
            return
        group = _Group()
        size = 0
        while self._queue and size + len(self._queue[0].records) <= limits.APPEND_BATCH_MAX:
            append = self._queue.popleft()
            if not append.future.done():
                group.appends.append(append)
                size += len(append.records)
        if not group.appends:
            self._idle.set()
            return
        self._group = group
        self._writer.run_soon([bulk_insert(_INSERT, self._assign_offsets(group))], self._on_commit)

    def _assign_offsets(self, group: _Group) -> list[_Row]:
        """Give each record of the group its offset."""
        now_ms = self._clock.now_ms()
        rows: list[_Row] = []
        for append in group.appends:
            partition = append.partition
            records = group.records.setdefault(partition, [])
            first = self._tails[partition].next_offset + len(records)
            group.results.append(Appended(partition, first, now_ms))
            for offset, record in enumerate(append.records, first):
                records.append(LogRecord(offset, now_ms, record.value, record.trace, record.reply_to))
                # sqlite3 binds a bytearray directly; for bytes it first looks for an adapter.
                value = bytearray(record.value)
                rows.append(
                    (partition << PARTITION_SHIFT | offset, now_ms, value, record.trace, record.reply_to)
                )
        return rows

    def _on_commit(self, error: PortError | None) -> None:
        """Resolve the appends of the finished group, and start the next group."""
        group, self._group = self._group, None
        assert group is not None
        if error is None:
            for partition, records in group.records.items():
                self._tails[partition].extend(records)
            for append, result in zip(group.appends, group.results, strict=True):
                if not append.future.done():
                    append.future.set_result(result)
        else:
            for append in group.appends:
                if not append.future.done():
                    append.future.set_exception(type(error)(str(error)))
        if self._queue:
            self._flush()
        else:
            self._idle.set()

    def _tail(self, partition: int) -> Tail:
        """Return the cache of the partition's offsets and newest records.

        Raises `Rejected` if the partition does not exist.
        """
        if not 0 <= partition < self._identity.partitions:
            raise Rejected(f"there is no partition {partition}; the log has {self._identity.partitions}")
        return self._tails[partition]

    def _check_offset(self, partition: int, offset: int) -> Tail:
        if self._closing:
            raise Unavailable("the log is closed")
        tail = self._tail(partition)
        if self._writer is None and offset >= tail.next_offset:
            tail = self._refresh(partition)
        if not tail.first_offset <= offset <= tail.next_offset:
            error_class = LogBehind if offset > tail.next_offset else Mismatch
            raise error_class(
                f"partition {partition} of {self._database.path} holds the offsets {tail.first_offset} to "
                f"{tail.next_offset}, not {offset}; log and ledger do not belong together, "
                "restore both from the same time"
            )
        return tail

    def _refresh(self, partition: int) -> Tail:
        """Read how far another process has written."""
        tail = self._find_tail(partition)
        self._tails[partition] = tail
        return tail

    def _find_tail(self, partition: int) -> Tail:
        partition_base = partition << PARTITION_SHIFT
        first, last = self._reader.execute(
            "SELECT (SELECT min(id) FROM records WHERE id BETWEEN ?1 AND ?2), "
            "(SELECT max(id) FROM records WHERE id BETWEEN ?1 AND ?2)",
            (partition_base, partition_base | _OFFSET_MASK),
        ).fetchone()
        return Tail(0, 0) if last is None else Tail(first & _OFFSET_MASK, (last & _OFFSET_MASK) + 1)

    def _select(self, partition: int, offset: int, max_records: int) -> list[LogRecord]:
        partition_base = partition << PARTITION_SHIFT
        try:
            rows = self._reader.execute(
                _SELECT, (partition_base | offset, partition_base | _OFFSET_MASK, max_records)
            )
            records: list[LogRecord] = []
            size = 0
            for key, append_ms, value, trace, reply_to in islice(rows, max_records):
                records.append(LogRecord(key & _OFFSET_MASK, append_ms, value, trace, reply_to))
                size += len(value)
                if size > limits.READ_BATCH_MAX_BYTES:
                    break
            rows.close()
        except (sqlite3.Error, MemoryError) as error:
            raise Unavailable(f"the log cannot be read: {error_text(error)}") from error
        return limit_batch_bytes(records)


def _ensure_identity(database: Database, partitions: int | None) -> LogIdentity:
    """The identity of the log in the file. Creates it for a new file; adds partitions if more are wanted."""
    connection = database.connect()
    try:
        row = connection.execute("SELECT topic_id, partitions, generation FROM identity").fetchone()
        if row is None:
            assert partitions is None or 1 <= partitions <= limits.PARTITIONS_MAX
            row = (os.urandom(16).hex(), partitions or 1, 0)
            connection.execute("INSERT INTO identity VALUES (?, ?, ?)", row)
        topic_id, stored_partitions, generation = row
        if partitions is not None and partitions < stored_partitions:
            raise Mismatch(
                f"{database.path} has {stored_partitions} partitions, {partitions} were requested; "
                f"partitions can be added but not removed, set at least {stored_partitions} in log.partitions"
            )
        if partitions is not None and partitions > stored_partitions and not database.read_only:
            connection.execute("UPDATE identity SET partitions = ?", (partitions,))
            stored_partitions = partitions
        return LogIdentity(topic_id, stored_partitions, generation)
    finally:
        connection.close()


def set_generation(path: Path, generation: int) -> None:
    """Record that this log replaces earlier ones. No process may have the file open."""
    connection = Database(path, KIND).connect()
    try:
        connection.execute("UPDATE identity SET generation = ?", (generation,))
    finally:
        connection.close()
