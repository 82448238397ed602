"""The SQLite store of the notification service.

The service reads facts and plans notices for them. A notice is one mail or webhook to deliver, and a job
creates notices for everybody registered for an event. The inbox stores the sequence number of the last fact
processed in each partition. A held notice may have been sent before a restore, so it waits to be released.

In the SQL, `place` is a row id, and incrementing `fence` invalidates a delivery attempt in progress.
"""

from __future__ import annotations

import os
import sqlite3
from collections import Counter
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from veltrix.adapters.sqlite.claims import StatusDeltas, advance_queues, claim, correct_times, finish
from veltrix.adapters.sqlite.clock import WallClock
from veltrix.adapters.sqlite.database import Database, Synchronous
from veltrix.adapters.sqlite.deliveries import SqliteDeliveries
from veltrix.adapters.sqlite.notice_schema import (
    IS_HELD,
    JOB_COLUMNS,
    KIND,
    NOTICE_COLUMNS,
    SET_RELEASED_STATUS,
    notice_of,
    notice_rows,
)
from veltrix.adapters.sqlite.writer import NONE, bulk_inserts
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.notice_partitions import fact_partition_of
from veltrix.ports.notification.notices import (
    HELD,
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    FanOut,
    Notice,
    NoticeStatus,
    PlannedNotices,
    Result,
)
from veltrix.ports.system import Clock

_ADD: Final = f"INSERT INTO notices ({NOTICE_COLUMNS}, due_ms, planned_ms)"
# The SELECT list of a bulk insert. SQLite names the columns of a VALUES clause column1, column2 and so on.
# Binding None is slow, so two nullable columns are bound as the number `NONE`, and converted back here.
_ADD_VALUES: Final = ", ".join(
    f"nullif(column{number}, {NONE})" if column in ("expires_ms", "ordered") else f"column{number}"
    for number, column in enumerate([*NOTICE_COLUMNS.split(", "), "due_ms", "planned_ms"], 1)
)
# A held notice is stored with the status 'unknown' and no due time.
_ADD_HELD: Final = f"""
INSERT INTO notices ({NOTICE_COLUMNS}, status, detail, planned_ms)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 'unknown', ?, ?) ON CONFLICT DO NOTHING
"""
_HOLD: Final = """
UPDATE notices SET status = 'unknown', due_ms = NULL, detail = ?, fence = fence + 1
WHERE partition = ? AND seq <= ? AND status = ? AND NOT (status = 'unknown' AND due_ms IS NULL)
"""
# Counts all held notices, and those among them that must be delivered in order.
_COUNT_HELD: Final = f"SELECT count(*), count(ordered) FROM notices WHERE {IS_HELD}"
_SEND_HELD: Final = (
    f"UPDATE notices SET {SET_RELEASED_STATUS}, due_ms = created_ms, fence = fence + 1 WHERE {IS_HELD}"
)
_DROP_HELD: Final = f"UPDATE notices SET status = 'suppressed', fence = fence + 1 WHERE {IS_HELD}"
_IGNORE_DUPLICATES: Final = "ON CONFLICT DO NOTHING"
# The table `recipients` indexes notices by person, and is updated only before a person's data is erased. The
# table `listed` holds the row id of the last indexed notice.
_LAST_INDEXED: Final = "coalesce((SELECT place FROM listed), 0)"
_UNINDEXED_RANGE: Final = f"SELECT {_LAST_INDEXED}, coalesce(max(place), 0) FROM notices"
_INDEX_RECIPIENTS: Final = (
    "INSERT INTO recipients SELECT recipient, place FROM notices WHERE place > ? AND place <= ?"
)
_INDEX_BATCH_ROWS: Final = 5_000
"""Notices indexed per transaction: about ten milliseconds of work in the writer's thread."""
_NOTICES_OF_PERSON: Final = f"""
SELECT place, id, status FROM notices
WHERE event = ?2 AND place IN (SELECT place FROM recipients WHERE recipient = ?1)
UNION ALL
SELECT place, id, status FROM notices WHERE event = ?2 AND place > {_LAST_INDEXED} AND recipient = ?1
ORDER BY place
"""
_ADD_JOB: Final = """
INSERT INTO jobs (partition, seq, organizer, event, kind, after_arrival, trace, expires_ms)
VALUES (?, ?, ?, ?, ?, ?, ?, ?)
ON CONFLICT DO NOTHING
"""
_SUPPRESS: Final = (
    "UPDATE notices SET status = 'suppressed', due_ms = NULL, fence = fence + 1 WHERE place = ?"
)
_OPEN_STATUSES: Final = frozenset({"pending", "attempting", "unknown"})


class SqliteNotices(SqliteDeliveries):
    """Inbox, notices and jobs in one file. Use `open` to create one.

    The number of notices in each status is cached, so that frequent queries do not count a million rows. Each
    write clears `_counts` and restores it after the commit, so a failed commit forces a recount.
    """

    @classmethod
    async def open(
        cls, path: str | os.PathLike[str], *, clock: Clock | None = None, synchronous: Synchronous = "FULL"
    ) -> SqliteNotices:
        """Open the store, creating it when it is missing; raises `Mismatch` or `Unavailable`."""
        store = cls(Database(Path(path), KIND, synchronous=synchronous), clock or WallClock())
        await store.counts()
        return store

    async def now_ms(self) -> int:
        return self._clock.now_ms()

    async def position(self, partition: int) -> int:
        with self._snapshots.read() as connection:
            row = connection.execute("SELECT seq FROM positions WHERE partition = ?", (partition,)).fetchone()
        return 0 if row is None else row[0]

    async def positions(self) -> dict[int, int]:
        with self._snapshots.read() as connection:
            return dict(connection.execute("SELECT partition, seq FROM positions"))

    async def record(
        self, partition: int, after_seq: int, upto_seq: int, planned: PlannedNotices
    ) -> list[str]:
        """Store the notices and jobs planned for a range of facts, and move the inbox past those facts.

        If the facts erase people's data, stop their unsent notices, and return the ids of all their notices.
        """
        deltas: StatusDeltas = Counter()
        erased_notice_ids: list[str] = []
        if planned.erased:
            await self._index_recipients()
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            _advance_inbox(connection, partition, after_seq, upto_seq)
            # Inserts are normally deferred until the commit, but an erasure must see the new notices too.
            self._insert_notices(planned.notices, deltas, at_once=bool(planned.erased))
            connection.executemany(_ADD_JOB, map(_job_row, planned.jobs))
            for event, person in planned.erased:
                erased_notice_ids += _suppress(connection, event, person, deltas)
        self._restore_counts(counts, deltas)
        return erased_notice_ids

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits | None = None
    ) -> list[ClaimedNotice]:
        deltas: StatusDeltas = Counter()
        allowed = ConcurrencyLimits(ConcurrencyLimit(limit)) if allowed is None else allowed
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            claimed, wrote = claim(
                connection, now_ms, limit, lease_ms, allowed, self._turns, deltas, self._writer.defer
            )
            if not wrote:
                self._writer.rollback()
        self._restore_counts(counts, deltas)
        return claimed

    async def correct_times(self, now_ms: int) -> int:
        async with self._writer.transaction() as connection:
            notices, targets = correct_times(connection, now_ms)
            if notices == 0 and targets == 0:
                self._writer.rollback()
        return notices

    async def finish(self, results: Sequence[Result]) -> int:
        deltas: StatusDeltas = Counter()
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            recorded = finish(connection, results, deltas, self._writer.defer)
            if not recorded:
                self._writer.rollback()
        self._restore_counts(counts, deltas)
        return recorded

    async def jobs(self, limit: int) -> list[FanOut]:
        """Return the unfinished jobs, oldest first."""
        query = f"SELECT {JOB_COLUMNS} FROM jobs ORDER BY place LIMIT ?"
        with self._snapshots.read() as connection:
            return [FanOut(*row) for row in connection.execute(query, (limit,))]

    async def advance(self, job: FanOut, upto_arrival: int | None, notices: Sequence[Notice]) -> None:
        """Add a page of a job's notices, and move its cursor to `upto_arrival`. None finishes the job."""
        deltas: StatusDeltas = Counter()
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            where = "WHERE partition = ? AND seq = ? AND after_arrival = ?"
            key = (job.partition, job.seq, job.after_arrival)
            if upto_arrival is None:
                changed_rows = connection.execute(f"DELETE FROM jobs {where}", key).rowcount
            else:
                changed_rows = connection.execute(
                    f"UPDATE jobs SET after_arrival = ? {where}", (upto_arrival, *key)
                ).rowcount
            if changed_rows != 1:
                raise Fenced(f"job {job.partition}/{job.seq} is no longer at arrival {job.after_arrival}")
            self._insert_notices(notices, deltas)
        self._restore_counts(counts, deltas)

    async def of_registration(self, registration: str) -> list[tuple[Notice, NoticeStatus, int, str]]:
        query = (
            f"SELECT status, attempts, detail, {NOTICE_COLUMNS} FROM notices "
            "WHERE registration = ? ORDER BY place"
        )
        with self._snapshots.read() as connection:
            rows = connection.execute(query, (registration,)).fetchall()
        return [
            (notice_of(fields), NoticeStatus(status), attempts, detail)
            for status, attempts, detail, *fields in rows
        ]

    async def hold(self, partition: int, upto_seq: int) -> int:
        deltas: StatusDeltas = Counter()
        total = 0
        held_upto_seq = max(upto_seq, self._holds.get(partition, 0))
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            connection.execute("INSERT OR REPLACE INTO holds VALUES (?, ?)", (partition, held_upto_seq))
            for status in sorted(_OPEN_STATUSES):
                held = connection.execute(_HOLD, (HELD, partition, upto_seq, status)).rowcount
                deltas[status] -= held
                deltas["unknown"] += held
                total += held
        self._holds[partition] = held_upto_seq
        self._restore_counts(counts, deltas)
        return total

    async def release(self, *, send: bool) -> int:
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None
            released, ordered_count = connection.execute(_COUNT_HELD).fetchone()
            connection.execute(_SEND_HELD if send else _DROP_HELD)
            if released and not send:
                advance_queues(connection, 0)  # time 0 makes the next notices due immediately
        deltas_if_sent = {"unknown": -ordered_count, "pending": ordered_count}
        self._restore_counts(
            counts, Counter(deltas_if_sent if send else {"unknown": -released, "suppressed": released})
        )
        return int(released)

    async def held(self) -> int:
        with self._snapshots.read() as connection:
            row = connection.execute(f"SELECT count(*) FROM notices WHERE {IS_HELD}").fetchone()
        held: int = row[0]
        return held

    async def counts(self) -> dict[NoticeStatus, int]:
        with self._snapshots.read() as connection:
            if self._counts is None:
                rows = connection.execute("SELECT status, count(*) FROM notices GROUP BY status")
                fresh: Counter[str] = Counter(dict(rows.fetchall()))
                if self._writer.lock.locked():  # a running commit would be counted twice
                    return {status: fresh[status.value] for status in NoticeStatus}
                self._counts = fresh
            counts = self._counts
        return {status: counts[status.value] for status in NoticeStatus}

    async def _index_recipients(self) -> None:
        """Bring the table of recipients up to date, except for the last few notices."""
        while True:
            async with self._writer.transaction() as connection:
                last_indexed, last = connection.execute(_UNINDEXED_RANGE).fetchone()
                if last - last_indexed <= _INDEX_BATCH_ROWS // 10:
                    self._writer.rollback()
                    return
                upto = min(last, last_indexed + _INDEX_BATCH_ROWS)
                self._writer.defer(partial(_index_recipient_range, after=last_indexed, upto=upto))

    def _is_held(self, notice: Notice, now_ms: int) -> bool:
        """Return whether the notice must be held, because it may have been sent before a restore.

        `_holds` maps each partition to the last fact whose notices are held. Scheduled mails, such as payment
        reminders, have a negative partition, and are exempt if not due yet.
        """
        fact_partition = fact_partition_of(notice.partition) if self._holds else None
        if fact_partition is None or notice.seq > self._holds.get(fact_partition, 0):
            return False
        is_scheduled_for_later = notice.partition < 0 and notice.created_ms > now_ms
        return not is_scheduled_for_later

    def _insert_notices(
        self, notices: Sequence[Notice], deltas: StatusDeltas, *, at_once: bool = False
    ) -> None:
        """Insert notices, now or with the COMMIT. Existing ones are left as they are."""
        now_ms = self._clock.now_ms()
        due = [notice for notice in notices if not self._is_held(notice, now_ms)]
        rows = [
            (*row, notice.created_ms, now_ms) for notice, row in zip(due, notice_rows(due, NONE), strict=True)
        ]
        held = notice_rows(notice for notice in notices if self._is_held(notice, now_ms))

        def insert(connection: sqlite3.Connection) -> None:
            for row in held:
                deltas["unknown"] += connection.execute(_ADD_HELD, (*row, HELD, now_ms)).rowcount
            for statement, values in bulk_inserts(_ADD, rows, _IGNORE_DUPLICATES, _ADD_VALUES):
                deltas["pending"] += connection.execute(statement, values).rowcount

        if at_once:
            insert(self._writer.connection)
        else:
            self._writer.defer(insert)


def _advance_inbox(connection: sqlite3.Connection, partition: int, after_seq: int, upto_seq: int) -> None:
    connection.execute("INSERT INTO positions VALUES (?, 0) ON CONFLICT DO NOTHING", (partition,))
    changed_rows = connection.execute(
        "UPDATE positions SET seq = ? WHERE partition = ? AND seq = ?", (upto_seq, partition, after_seq)
    ).rowcount
    if changed_rows != 1:
        raise Fenced(f"the inbox of partition {partition} is not at {after_seq}")


def _index_recipient_range(connection: sqlite3.Connection, after: int, upto: int) -> None:
    connection.execute(_INDEX_RECIPIENTS, (after, upto))
    connection.execute("INSERT OR REPLACE INTO listed VALUES (1, ?)", (upto,))


def _job_row(job: FanOut) -> tuple[Any, ...]:
    return (
        job.partition,
        job.seq,
        job.organizer,
        job.event,
        job.kind,
        job.after_arrival,
        job.trace,
        job.expires_ms,
    )


def _suppress(connection: sqlite3.Connection, event: str, person: str, deltas: StatusDeltas) -> list[str]:
    """Suppress a person's open notices; returns the ids of all their notices."""
    rows = connection.execute(_NOTICES_OF_PERSON, (person, event)).fetchall()
    for place, _, status in rows:
        if status in _OPEN_STATUSES:
            connection.execute(_SUPPRESS, (place,))
            deltas[status] -= 1
            deltas["suppressed"] += 1
    return [notice for _, notice, _ in rows]
