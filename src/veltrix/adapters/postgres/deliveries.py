"""Queries and admin actions on notices (outgoing mails and webhooks) in PostgreSQL.

A target is the mail server or webhook endpoint that receives a notice. An admin action is a numbered task,
such as sending notices again. The registration service has read access only.

The column `place` is a notice's insertion number, `partition` and `seq` identify the fact that caused it, and
`fence` rises with state changes, so that stale results are ignored.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from veltrix.adapters.postgres.connections import Connection
from veltrix.adapters.postgres.rows import columns
from veltrix.adapters.postgres.server import Postgres
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.mail.budget import Usage
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.admin_actions import (
    REPLAYABLE_STATUSES,
    AdminAction,
    AdminActionKind,
    Progress,
)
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

NOTICE_COLUMNS: Final = (
    "id, organizer, event, partition, seq, kind, registration, recipient, channel, key_id, created_ms, "
    "trace, expires_ms, ordered, thread"
)
NOTICE_PARAMETERS: Final = 14
"""The number of notice columns that the SQL functions take: all except `thread`."""
_SET_THREADS: Final = """
UPDATE notification.notices n SET thread = t.thread FROM unnest($1::text[], $2::text[]) AS t(id, thread)
WHERE n.id = t.id AND n.thread = ''
"""
"""Sets the key (`thread`) that groups the mails of an order with several registrations."""
_TARGET_EXPRESSION: Final = "(CASE channel WHEN 'webhook' THEN recipient ELSE channel END)"
_IS_WAITING: Final = "status IN ('pending', 'unknown')"
_IS_HELD: Final = "status = 'unknown' AND due_ms IS NULL"
"""The notice may have arrived, so it is not retried until an operator releases it."""
_DELIVERY_COLUMNS: Final = f"place, status, attempts, detail, due_ms, tried_ms, planned_ms, {NOTICE_COLUMNS}"
_ATTEMPTS: Final = """
SELECT a.number, a.started_ms, a.ended_ms, a.outcome, a.code, a.detail, a.excerpt
FROM notification.attempts a JOIN notification.notices n ON n.place = a.place
WHERE n.id = $1 ORDER BY a.number
"""
_TARGET_COLUMNS: Final = "name, state, since_ms, why, failures, opened, blocked_until_ms, version"
_TARGETS: Final = f"""
SELECT {_TARGET_COLUMNS} FROM notification.targets WHERE $1::text[] IS NULL OR name = ANY ($1) ORDER BY name
"""
_BOUNCED: Final = """
SELECT b.organizer, b.address FROM unnest($1::text[], $2::text[]) AS a(organizer, address)
JOIN notification.bounces b ON b.organizer = a.organizer AND b.address = a.address
"""
_BOUNCES: Final = """
SELECT organizer, address, created_ms, detail FROM notification.bounces
WHERE organizer = $1 AND address > $2 ORDER BY address LIMIT $3
"""
_HAS_FAILED: Final = "status IN ('refused', 'dead', 'expired', 'suppressed')"
"""The predicate of a partial index, which a query must repeat to use that index."""
_CHANNEL_KIND: Final = "split_part(channel, ':', 1)"
"""The channel without the suffix that names an organizer's own mail account."""
_IS_UNSENT: Final = f"detail = '{WRITTEN_TO_FILE}'"
_UNSENT: Final = f"""
SELECT {_DELIVERY_COLUMNS} FROM notification.notices
WHERE organizer = $1 AND {_IS_UNSENT} AND kind <> '{NoticeKind.MESSAGE}' AND place > $2 AND place < $3
ORDER BY place DESC LIMIT $4
"""
"""Selects a page of the mails that were only written to a file, except for organizers' own messages."""
_REROUTE: Final = f"""
WITH moved AS (
    UPDATE notification.notices SET channel = $1 WHERE place IN (
        SELECT place FROM notification.notices n
        WHERE ({_TARGET_EXPRESSION} = $2 AND {_IS_WAITING} OR channel = $2 AND status = 'attempting')
            AND organizer = $3 AND kind <> '{NoticeKind.SIGN_IN}' AND NOT EXISTS (
                SELECT FROM notification.notices t
                WHERE (t.partition, t.seq, t.recipient, t.channel, t.organizer)
                    = (n.partition, n.seq, n.recipient, $1, n.organizer)
            )
        FOR UPDATE SKIP LOCKED
    ) RETURNING 1
) SELECT count(*) FROM moved
"""
"""Moves the unfinished mails of organizer $3 from channel $2 to channel $1, and counts them.

Sign-in mails stay, as do mails that the new channel already has.
"""
_BACKLOG: Final = f"""
SELECT {_TARGET_EXPRESSION}, min({_CHANNEL_KIND}), count(*),
    min(created_ms) FILTER (WHERE NOT ({_IS_HELD} OR detail = '{OVER_BUDGET}' AND channel <> '{EMAIL}')),
    min(due_ms), count(*) FILTER (WHERE {_IS_HELD})
FROM notification.notices WHERE {_IS_WAITING} GROUP BY 1 ORDER BY 1
"""
"""Selects a `Backlog` per target.

Its oldest creation time alerts operators, so that time ignores held notices and mails that wait for the
sending limit of an organizer's own account.
"""

_STATUSES: Final = """
SELECT status, count(*) FROM notification.notices WHERE partition = $1 AND seq = $2 GROUP BY status
"""
_PUT_USAGE: Final = """
INSERT INTO notification.mail_usage AS u VALUES ($1, $2, $3::bigint + 1)
ON CONFLICT (target) DO UPDATE SET usage = $2, version = $3 + 1 WHERE u.version = $3 RETURNING 1
"""
"""Saves how much of its sending limit target $1 has used, if the stored version is still $3."""
_FROM_PENDING_OF_TARGET: Final = (
    f"FROM notification.notices WHERE {_TARGET_EXPRESSION} = $1 AND status = 'pending'"
)
_RESUME: Final = f"""
UPDATE notification.notices SET due_ms = $2 WHERE place IN (
    SELECT place {_FROM_PENDING_OF_TARGET}
        AND due_ms > $2 AND (fence > 0 OR partition > {FOLLOW_UP_PARTITION_BASE}) FOR UPDATE SKIP LOCKED
)
"""
"""Makes the pending notices of target $1 due at time $2.

Scheduled follow-ups, such as payment reminders, keep their time until a sender first claims them
(`fence > 0`). They have negative pseudo-partitions, up to `FOLLOW_UP_PARTITION_BASE`.
"""
_MARK_BOUNCED: Final = """
WITH sent AS (
    SELECT place, status FROM notification.notices
    WHERE id = $1 AND status IN ('accepted', 'attempting') FOR UPDATE
), returned AS (
    UPDATE notification.notices n SET status = CASE WHEN $3::bigint IS NULL THEN 'refused' ELSE 'pending' END,
        detail = $2, due_ms = $3, tried_before = n.attempts, fence = n.fence + 1
    FROM sent WHERE n.place = sent.place
    RETURNING (sent.status = 'attempting')::integer AS attempting,
        (sent.status = 'accepted')::integer AS accepted, (n.status = 'pending')::integer AS pending
) SELECT notification.tally(pending, -attempting, -accepted, 1 - pending, 0, 0, 0, 0) FROM returned
"""
"""Marks mail $1 as bounced: it is retried at time $3, or refused if $3 is null.

`tally` adds its arguments to the counts of pending, attempting, accepted and refused notices; the other four
counts stay.
"""
_UNKNOWN_ATTEMPTS: Final = "SELECT count(*) FROM notification.attempts WHERE outcome = 'unknown'"


def _function_call_sql(function: str, parameters: int) -> str:
    return f"SELECT * FROM notification.{function}({', '.join(f'${n + 1}' for n in range(parameters))})"


class PostgresDeliveries:
    """Implements the ports `Deliveries` and `ActionExecutor`. `migrate` creates their tables."""

    def __init__(self, postgres: Postgres) -> None:
        self._postgres = postgres
        self._closed = False

    async def search(self, wanted: NoticeFilter, before: int | None, limit: int) -> list[Delivery]:
        condition, values = _filter_to_sql(wanted)
        query = (
            f"SELECT {_DELIVERY_COLUMNS} FROM notification.notices WHERE ($1::bigint IS NULL OR place < $1) "
            f"AND {condition} ORDER BY place DESC LIMIT $2"
        )
        return [_delivery(row) for row in await self._read(query, before, limit, *values)]

    async def attempts(self, notice: str) -> list[AttemptRow]:
        return [AttemptRow(*row) for row in await self._read(_ATTEMPTS, notice)]

    async def targets(self, names: Sequence[str] | None = None) -> list[Target]:
        rows = await self._read(_TARGETS, None if names is None else list(names))
        return [Target(name, TargetState(state), *rest) for name, state, *rest in rows]

    async def bounced(self, asked: Sequence[tuple[str, str]]) -> set[tuple[str, str]]:
        rows = await self._read(_BOUNCED, *columns(list(asked), count=2))
        return {(organizer, address) for organizer, address in rows}

    async def bounces(self, organizer: str, after: str, limit: int) -> list[Bounce]:
        return [Bounce(*row) for row in await self._read(_BOUNCES, organizer, after, limit)]

    async def backlog(self) -> list[Backlog]:
        return [Backlog(*row) for row in await self._read(_BACKLOG)]

    async def statuses(self, partition: int, seq: int) -> dict[NoticeStatus, int]:
        return {NoticeStatus(status): count for status, count in await self._read(_STATUSES, partition, seq)}

    async def unsent(self, organizer: str, after: int, before: int | None, limit: int) -> list[Delivery]:
        """Return the mails that were only written to a file instead of being sent, newest first."""
        rows = await self._read(_UNSENT, organizer, after, before or sys.maxsize, limit)
        return [_delivery(row) for row in rows]

    async def unsent_count(self, partition: int, seq: int) -> int:
        query = (
            f"SELECT count(*) FROM notification.notices WHERE partition = $1 AND seq = $2 AND {_IS_UNSENT}"
        )
        return int((await self._read(query, partition, seq))[0][0])

    async def unknown_attempts(self) -> int:
        return int((await self._read(_UNKNOWN_ATTEMPTS))[0][0])

    async def progress(self) -> Progress:
        (row,) = await self._read("SELECT seq, place FROM notification.progress")
        return Progress(*row)

    async def carry_out(
        self, action: AdminAction, at: Progress, now_ms: int, notices: Sequence[Notice] = ()
    ) -> Progress:
        """Execute the next page of an admin action, and return the new progress.

        The SQL function takes 20 values for the action and its filter, and then the new notices' columns.
        """
        notice_filter = _filter_of_action(action)
        values = (
            action.seq,
            at.seq,
            at.place,
            action.kind.value,
            now_ms,
            action.created_ms,
            limits.ACTION_PAGE,
            action.target,
            list(action.addresses),
            action.organizer,
            list(notice_filter.ids),
            notice_filter.event,
            notice_filter.registration,
            sorted(notice_filter.statuses),
            notice_filter.channel,
            notice_filter.target,
            notice_filter.kind,
            notice_filter.since_ms,
            notice_filter.until_ms,
            notice_filter.held,
            *columns([notice_row(notice) for notice in notices], NOTICE_PARAMETERS),
        )
        (row,) = await self._write_notices(
            _function_call_sql("carry_out", 20 + NOTICE_PARAMETERS), values, notices
        )
        return Progress(*row)

    async def rewind(self, at: Progress, seq: int) -> bool:
        query = (
            "UPDATE notification.progress SET seq = $1, place = 0 WHERE seq = $2 AND place = $3 RETURNING 1"
        )
        return bool(await self._write(query, (seq, at.seq, at.place)))

    async def reroute(self, organizer: str, *, own_account: bool) -> int:
        """Route open mails to the organizer's own mail account or away from it. Return how many changed."""
        account = account_target(organizer)
        values = (account, EMAIL, organizer) if own_account else (EMAIL, account, organizer)
        return int((await self._write(_REROUTE, values))[0][0])

    async def mail_usage(self, target: str) -> tuple[Usage, int]:
        rows = await self._read(
            "SELECT usage, version FROM notification.mail_usage WHERE target = $1", target
        )
        if not rows:
            return [], 0
        usage_json, version = rows[0]
        return msgspec.json.decode(usage_json, type=Usage), version

    async def change_mail_usage(self, target: str, usage: Usage, version: int) -> bool:
        return bool(await self._write(_PUT_USAGE, (target, msgspec.json.encode(usage).decode(), version)))

    async def over_budget(self, target: str) -> int:
        query = f"SELECT count(*) {_FROM_PENDING_OF_TARGET} AND detail = $2"
        ((count,),) = await self._read(query, target, OVER_BUDGET)
        return int(count)

    async def has_backlog(self, target: str, organizer: str, kind: str, now_ms: int) -> bool:
        query = (
            f"SELECT 1 {_FROM_PENDING_OF_TARGET} AND organizer = $2 AND kind = $3 "
            f"AND (due_ms <= $4 OR detail = '{OVER_BUDGET}') LIMIT 1"
        )
        return bool(await self._read(query, target, organizer, kind, now_ms))

    async def pending_details(self, target: str, organizer: str) -> dict[str, int]:
        query = f"SELECT detail, count(*) {_FROM_PENDING_OF_TARGET} AND organizer = $2 GROUP BY detail"
        return {row[0]: row[1] for row in await self._read(query, target, organizer)}

    async def resume(self, target: str, now_ms: int) -> None:
        """Make the pending notices of a target due now, except for follow-ups that were never claimed."""
        await self._write(_RESUME, (target, now_ms))

    async def mark_returned(self, notice: str, detail: str, due_ms: int | None = None) -> None:
        """Record that a mail has bounced. If `due_ms` is given, the mail is retried at that time."""
        await self._write(_MARK_BOUNCED, (notice, detail, due_ms))

    async def change_target(self, target: Target) -> bool:
        state = (target.name, target.state.value, target.since_ms, target.why)
        counts = (target.failures, target.opened, target.blocked_until_ms, target.version)
        (row,) = await self._write(_function_call_sql("change_target", parameters=8), (*state, *counts))
        return bool(row[0])

    async def _read(self, query: str, *values: object) -> list[Any]:
        self._check_open()
        return await self._postgres.read(lambda connection: connection.fetch(query, *values))

    async def _write(self, query: str, values: Iterable[Any]) -> list[Any]:
        self._check_open()
        return await self._postgres.write(lambda connection: connection.fetch(query, *values))

    async def _write_notices(self, query: str, values: Iterable[Any], notices: Sequence[Notice]) -> list[Any]:
        """Call an SQL function that adds notices, and set their mail threads in the same transaction.

        The functions have no parameter for threads.
        """
        first_by_id = {notice.id: notice for notice in reversed(notices)}
        threads = [(notice.id, notice.thread) for notice in first_by_id.values() if notice.thread]
        if not threads:
            return await self._write(query, values)

        async def add(connection: Connection) -> list[Any]:
            async with connection.transaction():
                rows = await connection.fetch(query, *values)
                await connection.execute(_SET_THREADS, *columns(threads, count=2))
            return rows

        self._check_open()
        return await self._postgres.write(add)

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store of notices is closed")


def notice_row(notice: Notice) -> tuple[Any, ...]:
    """Convert a notice to a row of `NOTICE_COLUMNS`, without its mail thread."""
    return (
        notice.id,
        notice.organizer,
        notice.event,
        notice.partition,
        notice.seq,
        notice.kind,
        notice.registration,
        notice.recipient,
        notice.stored_channel,
        notice.key_id,
        notice.created_ms,
        notice.trace,
        notice.expires_ms,
        notice.ordered,
    )


def _filter_of_action(action: AdminAction) -> NoticeFilter:
    """Return the filter for the notices that an admin action may change."""
    notice_filter = replace(action.wanted or NoticeFilter(), organizer=action.organizer)
    if action.kind is not AdminActionKind.REPLAY:
        return replace(notice_filter, held=True)
    never_replayed = {NoticeStatus.SUPPRESSED, NoticeStatus.ATTEMPTING}
    statuses = (notice_filter.statuses or REPLAYABLE_STATUSES) - never_replayed
    # An empty set of statuses would match all of them. No notice has an empty id, so this matches none.
    return replace(notice_filter, statuses=statuses) if statuses else replace(notice_filter, ids=("",))


def _filter_to_sql(notice_filter: NoticeFilter) -> tuple[str, list[Any]]:
    """Convert the filter to an SQL condition and its values, which start at $3."""
    parts: list[str] = []
    values: list[Any] = []

    def add(text: str, value: Any) -> None:
        values.append(value)
        parts.append(text.replace("?", f"${len(values) + 2}"))

    for column in ("organizer", "event", "registration", "kind", "recipient"):
        value = getattr(notice_filter, column)
        if value is not None:
            add(f"{column} = ?", value)
    if notice_filter.channel is not None:
        add(f"{_CHANNEL_KIND} = ?", notice_filter.channel)
    if notice_filter.ids:
        add("id = ANY (?::text[])", list(notice_filter.ids))
    if notice_filter.statuses:
        add("status = ANY (?::text[])", sorted(notice_filter.statuses))
        if notice_filter.statuses <= FAILED:
            parts.append(_HAS_FAILED)
    if notice_filter.endpoint:
        add("channel = 'webhook' AND recipient = ?", notice_filter.endpoint)
    elif notice_filter.target is not None:
        add(f"{_TARGET_EXPRESSION} = ?", notice_filter.target)
    if notice_filter.outcome is not None:
        attempts_query = "SELECT FROM notification.attempts a WHERE a.place = notices.place AND a.outcome = ?"
        add(f"EXISTS ({attempts_query})", notice_filter.outcome.value)
    if notice_filter.since_ms is not None:
        add("created_ms >= ?", notice_filter.since_ms)
    if notice_filter.until_ms is not None:
        add("created_ms < ?", notice_filter.until_ms)
    if notice_filter.held:
        parts.append(_IS_HELD)
    return " AND ".join(parts) or "true", values


def _delivery(row: Any) -> Delivery:
    place, status, attempts, detail, due_ms, tried_ms, planned_ms, *fields = row
    state = (NoticeStatus(status), attempts, detail, due_ms, tried_ms, planned_ms)
    return Delivery(place, Notice.from_row(fields), *state)
