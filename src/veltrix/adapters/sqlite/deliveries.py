"""Queries and admin actions on notices (outgoing mails and webhooks) in SQLite.

A target is the mail server or webhook endpoint that receives a notice. An admin action is a numbered task,
such as sending notices again. A held notice waits for an operator to release or drop it.

The column `place` is a notice's row number, `partition` and `seq` identify the fact that caused it, and
`fence` rises with state changes, so that stale results are ignored.
"""

from __future__ import annotations

import asyncio
import sqlite3
import sys
from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from veltrix.adapters.sqlite.claims import StatusDeltas, advance_queues
from veltrix.adapters.sqlite.database import Database
from veltrix.adapters.sqlite.notice_schema import (
    IS_HELD,
    NOTICE_COLUMNS,
    SET_RELEASED_STATUS,
    TARGET,
    TARGET_COLUMNS,
    WAITING,
    json_of,
    notice_of,
)
from veltrix.adapters.sqlite.store import FileStore
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState, enable_target
from veltrix.domain.mail.budget import Usage
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.admin_actions import (
    REPLAYABLE_STATUSES,
    AdminAction,
    AdminActionKind,
    Progress,
)
from veltrix.ports.notification.lanes import Turns
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE
from veltrix.ports.notification.notices import (
    EMAIL,
    FAILED,
    OVER_BUDGET,
    WRITTEN_TO_FILE,
    AttemptRow,
    Backlog,
    Bounce,
    Delivery,
    Notice,
    NoticeFilter,
    NoticeStatus,
    account_target,
)
from veltrix.ports.system import Clock

_HAS_FAILED: Final = "status IN ('refused', 'dead', 'expired', 'suppressed')"
"""The predicate of a partial index, which a query must repeat literally to use that index."""
_IS_NEWS: Final = f"kind = '{NoticeKind.MESSAGE}' AND event = ''"
"""Likewise."""
_SCAN_CHUNK_ROWS: Final = 20_000
"""Rows that a search reads before it lets other tasks run."""
_DELIVERY_COLUMNS: Final = f"place, status, attempts, detail, due_ms, tried_ms, planned_ms, {NOTICE_COLUMNS}"
_ATTEMPTS: Final = """
SELECT a.number, a.started_ms, a.ended_ms, a.outcome, a.code, a.detail, a.excerpt
FROM attempts a JOIN notices n ON n.place = a.place WHERE n.id = ? ORDER BY a.number
"""
# The part of a channel's name before any colon, which is the kind of channel.
_CHANNEL_PREFIX: Final = "substr(channel, 1, instr(channel || ':', ':') - 1)"
# While no mail server is set up, mails are only written to files.
_IS_UNSENT: Final = f"detail = '{WRITTEN_TO_FILE}'"
_UNSENT: Final = f"""
SELECT {_DELIVERY_COLUMNS} FROM notices WHERE organizer = ? AND {_IS_UNSENT} AND place > ? AND place < ?
AND kind <> '{NoticeKind.MESSAGE}' ORDER BY place DESC LIMIT ?
"""
# Moves an organizer's mails between the deployment's mail server and the organizer's own mail account. The
# caller appends a status condition.
_REROUTE: Final = f"""
UPDATE OR IGNORE notices SET channel = ? WHERE {TARGET} = ? AND organizer = ?
AND kind <> '{NoticeKind.SIGN_IN}' AND
"""
# For each target: its name, kind of channel, waiting count, oldest creation time, earliest due time and held
# count. The creation time alerts the operator, so it ignores held notices, and mails that wait for the
# sending budget of an organizer's own mail account.
_BACKLOG: Final = f"""
SELECT {TARGET}, min({_CHANNEL_PREFIX}), count(*),
    min(CASE WHEN {IS_HELD} OR detail = '{OVER_BUDGET}' AND channel <> '{EMAIL}'
        THEN NULL ELSE created_ms END),
    min(due_ms), count(*) FILTER (WHERE {IS_HELD})
FROM notices WHERE {WAITING} GROUP BY {TARGET} ORDER BY {TARGET}
"""
# Sends a notice again. Attempts up to `tried_before` no longer count against its retries.
_REPLAY: Final = """
UPDATE notices SET status = 'pending', due_ms = ?, detail = '', tried_before = attempts, fence = fence + 1
WHERE place = ?
"""
_RELEASE: Final = f"UPDATE notices SET {SET_RELEASED_STATUS}, due_ms = ?, fence = fence + 1 WHERE place = ?"
_DROP: Final = "UPDATE notices SET status = 'suppressed', detail = ?, fence = fence + 1 WHERE place = ?"
# These two upserts use optimistic locking: the last parameter is the version that the caller has read.
_PUT_TARGET: Final = f"""
INSERT INTO targets ({TARGET_COLUMNS}) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8 + 1)
ON CONFLICT DO UPDATE SET state = ?2, since_ms = ?3, why = ?4, failures = ?5, opened = ?6,
    blocked_until_ms = ?7, version = ?8 + 1
WHERE version = ?8
"""
_PUT_USAGE: Final = """
INSERT INTO mail_usage VALUES (?1, ?2, ?3 + 1)
ON CONFLICT DO UPDATE SET usage = ?2, version = ?3 + 1 WHERE version = ?3
"""
_PENDING_FOR_TARGET: Final = f"{TARGET} = ?1 AND {WAITING} AND status = 'pending'"
# Makes the pending notices of target ?1 due now (?2). Scheduled mails such as payment reminders, whose
# partition is at most `FOLLOW_UP_PARTITION_BASE`, keep their time if they were never claimed (`fence` is 0).
_RESUME: Final = f"""
UPDATE notices SET due_ms = ?2
WHERE {_PENDING_FOR_TARGET} AND due_ms > ?2 AND (fence > 0 OR partition > {FOLLOW_UP_PARTITION_BASE})
"""
_MARK_BOUNCED: Final = """
UPDATE notices SET status = ?, detail = ?, due_ms = ?, tried_before = attempts, fence = fence + 1
WHERE id = ? AND status = ?
"""
_PAGED_ACTION_KINDS: Final = frozenset(
    {AdminActionKind.REPLAY, AdminActionKind.RELEASE, AdminActionKind.DROP}
)


class SqliteDeliveries(FileStore):
    """Implements the ports `Deliveries` and `ActionExecutor`."""

    def __init__(self, database: Database, clock: Clock) -> None:
        super().__init__(database)
        self._clock = clock
        self._turns = Turns()
        self._counts: Counter[str] | None = None
        # By partition, the last `seq` whose notices are held after a restore: they may have been sent.
        self._holds: dict[int, int] = dict(self._writer.connection.execute("SELECT * FROM holds"))

    async def search(self, wanted: NoticeFilter, before: int | None, limit: int) -> list[Delivery]:
        """Return matching notices, newest first. The scan runs in chunks, so that other tasks can run."""
        condition, values = _condition(wanted)
        is_indexed = bool(wanted.ids or wanted.registration or _only_failed(wanted))
        # These redundant conditions select a partial index, unless a narrower index applies.
        if wanted.endpoint and not is_indexed:
            condition += " AND channel = 'webhook' AND recipient = ?"
            values.append(wanted.endpoint)
        elif wanted.recipient and (wanted.kind, wanted.event) == (NoticeKind.MESSAGE, ""):
            condition += f" AND {_IS_NEWS}"
        elif wanted.event and not is_indexed:
            condition += " AND event <> ''"
        deliveries: list[Delivery] = []
        async with self._snapshots.scan() as connection:
            if before is None:
                row = connection.execute("SELECT coalesce(max(place), 0) + 1 FROM notices").fetchone()
                before = int(row[0])
            while before > 1 and len(deliveries) < limit:
                chunk_start = 1 if is_indexed else max(1, before - _SCAN_CHUNK_ROWS)
                rows = connection.execute(
                    f"SELECT {_DELIVERY_COLUMNS} FROM notices WHERE place < ? AND place >= ? AND {condition} "
                    "ORDER BY place DESC LIMIT ?",
                    (before, chunk_start, *values, limit - len(deliveries)),
                )
                deliveries += [_delivery_from_row(row) for row in rows.fetchall()]
                before = chunk_start
                await asyncio.sleep(0)
        return deliveries

    async def attempts(self, notice: str) -> list[AttemptRow]:
        with self._snapshots.read() as connection:
            return [AttemptRow(*row) for row in connection.execute(_ATTEMPTS, (notice,))]

    async def targets(self, names: Sequence[str] | None = None) -> list[Target]:
        query = f"SELECT {TARGET_COLUMNS} FROM targets ORDER BY name"
        with self._snapshots.read() as connection:
            rows = connection.execute(query).fetchall()
        return [_target_from_row(row) for row in rows if names is None or row[0] in names]

    async def bounced(self, asked: Sequence[tuple[str, str]]) -> set[tuple[str, str]]:
        query = (
            "SELECT organizer, address FROM json_each(?) "
            "JOIN bounces ON organizer = value ->> 0 AND address = value ->> 1"
        )
        with self._snapshots.read() as connection:
            if not connection.execute("SELECT 1 FROM bounces LIMIT 1").fetchone():
                return set()
            return {(row[0], row[1]) for row in connection.execute(query, (json_of(list(asked)),))}

    async def bounces(self, organizer: str, after: str, limit: int) -> list[Bounce]:
        query = "SELECT * FROM bounces WHERE organizer = ? AND address > ? ORDER BY address LIMIT ?"
        with self._snapshots.read() as connection:
            return [Bounce(*row) for row in connection.execute(query, (organizer, after, limit))]

    async def backlog(self) -> list[Backlog]:
        with self._snapshots.read() as connection:
            rows = connection.execute(_BACKLOG).fetchall()
        return [Backlog(*row) for row in rows]

    async def statuses(self, partition: int, seq: int) -> dict[NoticeStatus, int]:
        # The partition is a literal, because the query must match the condition of a partial index.
        condition = f"partition = {partition:d} AND seq = ?"
        query = f"SELECT status, count(*) FROM notices WHERE {condition} GROUP BY status"
        with self._snapshots.read() as connection:
            rows = connection.execute(query, (seq,))
            return {NoticeStatus(status): count for status, count in rows}

    async def unsent(self, organizer: str, after: int, before: int | None, limit: int) -> list[Delivery]:
        """Return the mails that were only written to a file instead of being sent, newest first."""
        with self._snapshots.read() as connection:
            rows = connection.execute(_UNSENT, (organizer, after, before or sys.maxsize, limit)).fetchall()
        return [_delivery_from_row(row) for row in rows]

    async def unsent_count(self, partition: int, seq: int) -> int:
        query = f"SELECT count(*) FROM notices WHERE partition = {partition:d} AND seq = ? AND {_IS_UNSENT}"
        with self._snapshots.read() as connection:
            return int(connection.execute(query, (seq,)).fetchone()[0])

    async def unknown_attempts(self) -> int:
        with self._snapshots.read() as connection:
            row = connection.execute("SELECT count(*) FROM attempts WHERE outcome = 'unknown'").fetchone()
        return int(row[0])

    async def progress(self) -> Progress:
        with self._snapshots.read() as connection:
            return Progress(*connection.execute("SELECT seq, place FROM progress").fetchone())

    async def carry_out(
        self, action: AdminAction, at: Progress, now_ms: int, notices: Sequence[Notice] = ()
    ) -> Progress:
        """Execute the next page of an admin action, and return the new progress.

        Raises `Fenced` unless `at` is the stored progress and `action` is the next action.
        """
        deltas: StatusDeltas = Counter()
        resume_after = 0
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None  # a failed commit must force a recount
            current = Progress(*connection.execute("SELECT seq, place FROM progress").fetchone())
            if current != at or action.seq != at.seq + 1:
                raise Fenced(f"admin actions are carried out up to {current}, not {at}")
            self._insert_notices(notices, deltas, at_once=True)
            if action.kind in _PAGED_ACTION_KINDS:
                resume_after = _apply_page(connection, action, at.place, now_ms, deltas)
            elif action.kind is AdminActionKind.ENABLE:
                _enable(connection, action.target, now_ms)
            elif action.kind is AdminActionKind.UNBOUNCE:
                query = "DELETE FROM bounces WHERE organizer = ? AND address = ?"
                connection.executemany(query, [(action.organizer, address) for address in action.addresses])
            progress = Progress(at.seq, resume_after) if resume_after else Progress(action.seq)
            connection.execute("UPDATE progress SET seq = ?, place = ?", (progress.seq, progress.place))
        self._restore_counts(counts, deltas)
        return progress

    async def rewind(self, at: Progress, seq: int) -> bool:
        query = "UPDATE progress SET seq = ?, place = 0 WHERE seq = ? AND place = ?"
        async with self._writer.transaction() as connection:
            return connection.execute(query, (seq, at.seq, at.place)).rowcount == 1

    async def reroute(self, organizer: str, *, own_account: bool) -> int:
        """Route open mails to the organizer's own mail account or away from it. Return how many changed."""
        account = account_target(organizer)
        values = (account, EMAIL, organizer) if own_account else (EMAIL, account, organizer)
        conditions = (WAITING, "status = 'attempting'")  # run separately, so that each uses its index
        async with self._writer.transaction() as connection:
            return sum(connection.execute(_REROUTE + condition, values).rowcount for condition in conditions)

    async def mail_usage(self, target: str) -> tuple[Usage, int]:
        with self._snapshots.read() as connection:
            row = connection.execute(
                "SELECT usage, version FROM mail_usage WHERE target = ?", (target,)
            ).fetchone()
        return (msgspec.json.decode(row[0], type=Usage), row[1]) if row else ([], 0)

    async def change_mail_usage(self, target: str, usage: Usage, version: int) -> bool:
        async with self._writer.transaction() as connection:
            return connection.execute(_PUT_USAGE, (target, json_of(usage), version)).rowcount == 1

    async def over_budget(self, target: str) -> int:
        query = f"SELECT count(*) FROM notices WHERE {_PENDING_FOR_TARGET} AND detail = ?2"
        with self._snapshots.read() as connection:
            return int(connection.execute(query, (target, OVER_BUDGET)).fetchone()[0])

    async def has_backlog(self, target: str, organizer: str, kind: str, now_ms: int) -> bool:
        query = (
            f"SELECT 1 FROM notices WHERE {_PENDING_FOR_TARGET} AND organizer = ?2 AND kind = ?3 "
            f"AND (due_ms <= ?4 OR detail = '{OVER_BUDGET}') LIMIT 1"
        )
        with self._snapshots.read() as connection:
            return bool(connection.execute(query, (target, organizer, kind, now_ms)).fetchall())

    async def pending_details(self, target: str, organizer: str) -> dict[str, int]:
        query = (
            f"SELECT detail, count(*) FROM notices WHERE {_PENDING_FOR_TARGET} "
            "AND organizer = ?2 GROUP BY detail"
        )
        with self._snapshots.read() as connection:
            return dict(connection.execute(query, (target, organizer)))

    async def resume(self, target: str, now_ms: int) -> None:
        """Make the pending notices of a target due now, except for follow-ups that were never claimed.

        Follow-ups are scheduled mails, such as payment reminders. Their partition is at most
        `FOLLOW_UP_PARTITION_BASE`.
        """
        async with self._writer.transaction() as connection:
            connection.execute(_RESUME, (target, now_ms))

    async def mark_returned(self, notice: str, detail: str, due_ms: int | None = None) -> None:
        """Record that a mail has bounced. If `due_ms` is given, the mail is retried at that time."""
        status = "refused" if due_ms is None else "pending"
        async with self._writer.transaction() as connection:
            counts, self._counts = self._counts, None  # a failed commit must force a recount
            accepted = connection.execute(
                _MARK_BOUNCED, (status, detail, due_ms, notice, "accepted")
            ).rowcount
            attempting = connection.execute(
                _MARK_BOUNCED, (status, detail, due_ms, notice, "attempting")
            ).rowcount
        self._restore_counts(
            counts, Counter({"accepted": -accepted, "attempting": -attempting, status: accepted + attempting})
        )

    async def change_target(self, target: Target) -> bool:
        async with self._writer.transaction() as connection:
            row = connection.execute("SELECT version FROM targets WHERE name = ?", (target.name,)).fetchone()
            if (0 if row is None else row[0]) != target.version:
                return False
            connection.execute(_PUT_TARGET, _target_row(target))
        return True

    def _insert_notices(
        self, notices: Sequence[Notice], deltas: StatusDeltas, *, at_once: bool = False
    ) -> None:
        """Insert notices in the current transaction. The subclass `SqliteNotices` implements this."""
        raise NotImplementedError

    def _restore_counts(self, counts: Counter[str] | None, deltas: StatusDeltas) -> None:
        """Restore the cached number of notices in each status after a commit, with `deltas` applied.

        Callers clear the cache when their transaction begins, so that a failed commit forces a recount.
        """
        if counts is not None:
            counts.update(deltas)
            self._counts = counts


def _only_failed(notice_filter: NoticeFilter) -> bool:
    return bool(notice_filter.statuses) and notice_filter.statuses <= FAILED


def _condition(notice_filter: NoticeFilter) -> tuple[str, list[Any]]:
    """Convert the filter to an SQL condition and its values."""
    parts: list[tuple[str, Any]] = []
    for column in ("organizer", "event", "registration", "kind", "recipient"):
        value = getattr(notice_filter, column)
        if value is not None:
            parts.append((f"{column} = ?", value))
    if notice_filter.channel is not None:
        parts.append((f"{_CHANNEL_PREFIX} = ?", notice_filter.channel))
    if notice_filter.ids:
        parts.append(("id IN (SELECT value FROM json_each(?))", json_of(notice_filter.ids)))
    if notice_filter.statuses:
        parts.append(("status IN (SELECT value FROM json_each(?))", json_of(sorted(notice_filter.statuses))))
    if notice_filter.target is not None:
        parts.append((f"{TARGET} = ?", notice_filter.target))
    if notice_filter.outcome is not None:
        attempt_query = "SELECT 1 FROM attempts a WHERE a.place = notices.place AND a.outcome = ?"
        parts.append((f"EXISTS ({attempt_query})", notice_filter.outcome.value))
    if notice_filter.since_ms is not None:
        parts.append(("created_ms >= ?", notice_filter.since_ms))
    if notice_filter.until_ms is not None:
        parts.append(("created_ms < ?", notice_filter.until_ms))
    literal_conditions = []
    if notice_filter.held:
        literal_conditions.append(IS_HELD)
    if _only_failed(notice_filter):
        literal_conditions.append(_HAS_FAILED)
    condition = " AND ".join([text for text, _ in parts] + literal_conditions) or "true"
    return condition, [value for _, value in parts]


def _apply_page(
    connection: sqlite3.Connection, action: AdminAction, after: int, now_ms: int, deltas: StatusDeltas
) -> int:
    """Apply an action to the next page of notices. Return the position to resume after, or 0 when done."""
    notice_filter = replace(action.wanted or NoticeFilter(), organizer=action.organizer)
    if action.kind is AdminActionKind.REPLAY:
        notice_filter = replace(
            notice_filter,
            statuses=(notice_filter.statuses or REPLAYABLE_STATUSES)
            - {NoticeStatus.SUPPRESSED, NoticeStatus.ATTEMPTING},
        )
        if not notice_filter.statuses:
            return 0
    else:
        notice_filter = replace(notice_filter, held=True)
    condition, values = _condition(notice_filter)
    rows = connection.execute(
        f"SELECT place, status, ordered FROM notices WHERE place > ? AND created_ms <= ? AND {condition} "
        "ORDER BY place LIMIT ?",
        (after, action.created_ms, *values, limits.ACTION_PAGE + 1),
    ).fetchall()
    page = rows[: limits.ACTION_PAGE]
    for place, status, ordered in page:
        if action.kind is AdminActionKind.REPLAY:
            connection.execute(_REPLAY, (now_ms, place))
            new_status = "pending"
        elif action.kind is AdminActionKind.RELEASE:
            connection.execute(_RELEASE, (now_ms, place))
            # An ordered notice rejoins its queue. The column is NULL for all others, which keep their status.
            new_status = "unknown" if ordered is None else "pending"
        else:
            connection.execute(_DROP, (f"dropped by order {action.seq}", place))
            new_status = "suppressed"
        deltas[status] -= 1
        deltas[new_status] += 1
    if action.kind is AdminActionKind.DROP:
        advance_queues(connection, now_ms)
    return page[-1][0] if len(rows) > len(page) else 0


def _enable(connection: sqlite3.Connection, name: str, now_ms: int) -> None:
    row = connection.execute(f"SELECT {TARGET_COLUMNS} FROM targets WHERE name = ?", (name,)).fetchone()
    if row is not None:
        connection.execute(_PUT_TARGET, _target_row(enable_target(_target_from_row(row), now_ms)))


def _delivery_from_row(row: tuple[Any, ...]) -> Delivery:
    place, status, attempts, detail, due_ms, tried_ms, planned_ms, *fields = row
    state = (NoticeStatus(status), attempts, detail, due_ms, tried_ms, planned_ms)
    return Delivery(place, notice_of(fields), *state)


def _target_from_row(row: tuple[Any, ...]) -> Target:
    name, state, *rest = row
    return Target(name, TargetState(state), *rest)


def _target_row(target: Target) -> tuple[Any, ...]:
    return (
        target.name,
        target.state.value,
        target.since_ms,
        target.why,
        target.failures,
        target.opened,
        target.blocked_until_ms,
        target.version,
    )
