"""The SQL behind sending notices (outgoing mails and webhooks). `SqliteNotices` calls it in a transaction.

A dispatcher calls `claim` to lease the notices that are due, sends them, and reports the results to `finish`.

- A target is a webhook endpoint or mail server. It has a rate limiter (`paced_ms`) and a circuit breaker,
  whose healthy state is 'closed'.
- A lane holds the notices of one priority, target and organizer. Lanes take turns, so that a bulk mailing
  does not delay other mail (`ports/notification/lanes.py`).
- Ordered notices form one queue per target and event, in which only the first notice has a due time.
- `place` is a notice's row number. `fence` rises with each claim and result, so a stale result is ignored.

PostgreSQL has the same rules in `notification_claims.sql`; `test_notice_equivalence.py` compares them.
"""

from __future__ import annotations

import sqlite3
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from typing import Any, Final

from veltrix.adapters.sqlite.notice_schema import (
    NOTICE_COLUMNS,
    OPEN,
    TARGET,
    WAITING,
    json_of,
    notice_of,
)
from veltrix.adapters.sqlite.writer import NONE, Work, bulk_inserts
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState, advance_pacing, disabled_detail, send_allowance
from veltrix.domain.mail.budget import ANNOUNCEMENTS
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Priority
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.lanes import Lane, Turns, lane_priority
from veltrix.ports.notification.notice_partitions import FOLLOW_UP_PARTITION_BASE
from veltrix.ports.notification.notices import (
    HELD_UNKNOWN,
    LEASE_LOST,
    OVER_BUDGET,
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    Result,
)

StatusDeltas = Counter[str]
"""Collects the changes to the number of notices in each status."""
Defer = Callable[[Work], None]
"""Hands a write to the committing thread. Only for writes that this module does not read back."""
_HEALTHY_TARGET: Final = ("closed", "", 0, 0.0)
"""The `state`, `why`, `blocked_until_ms` and `paced_ms` of a target that has no row yet."""


def _priority_case(priority: Priority) -> str:
    """Return the SQL `WHEN` clause that maps the notice kinds of this priority to their lane prefix."""
    kinds = (kind.value for kind in NoticeKind if not kind.spec.stored_as and lane_priority(kind) is priority)
    return f"WHEN kind IN {tuple(sorted(kinds))} THEN '{priority} '"


# While a notice is 'attempting', `due_ms` is the end of its lease. After that it is 'unknown' whether the
# notice arrived, so it is either retried or held (without a due time) for an operator.
_EXPIRED_LEASES: Final = f"""
SELECT place, {TARGET}, attempts, tried_ms FROM notices WHERE status = 'attempting' AND due_ms <= ?
"""
_MARK_UNKNOWN: Final = "UPDATE notices SET status = 'unknown' WHERE place = ?"
_MARK_UNKNOWN_AND_HOLD: Final = """
UPDATE notices SET status = 'unknown', due_ms = NULL, detail = ?, fence = fence + 1 WHERE place = ?
"""
_EXPIRING: Final = f"""
SELECT place, status FROM notices WHERE expires_ms > 0 AND expires_ms <= ? AND {WAITING}
"""
_EXPIRE: Final = "UPDATE notices SET status = 'expired', due_ms = NULL, fence = fence + 1 WHERE place = ?"
# A lane's name: its priority, target and organizer. This is the expression of the index `notices_by_lane`.
# '2 ' is the prefix of `Priority.NORMAL`.
_LANE: Final = f"""
CASE {_priority_case(Priority.URGENT)} {_priority_case(Priority.TICKET)} {_priority_case(Priority.BULK)}
ELSE '2 ' END || {TARGET} || ' ' || organizer
"""
_NEXT_LANE: Final = f"""
SELECT due_ms, place, {_LANE}, {TARGET} FROM notices
WHERE {_LANE} > ? AND {WAITING} AND due_ms IS NOT NULL ORDER BY 3, due_ms, place LIMIT 1
"""
_ANNOUNCEMENTS: Final = ", ".join(f"'{kind}'" for kind in ANNOUNCEMENTS)
# Keeps the mails of an order in sequence, so that a cancellation does not overtake the confirmation. This
# query finds a mail that the mail `n` at place ?1 must wait for: the one that is due last, or the oldest if
# none is due after now (?2). ?3 is `Lane.announcement_wait_ms`. `n` waits for each mail `a` that:
# 1. Is about the same order: the same `thread` (the key of an order with several registrations), or else the
# same registration. The unary `+` keeps SQLite from using that term for an index.
# 2. Is older and uses the same channel.
# 3. Has the same recipient, unless one of the two mails has a thread.
# 4. Is being sent or due soon, and was not claimed too often (a claim and its result add 2 to `fence`). A
# mail that waits for the account's sending budget blocks without these limits, except that an announcement,
# such as a reminder, then blocks only other announcements.
_BLOCKER: Final = f"""
SELECT a.place, a.status, iif(a.status = 'attempting', ?2, max(a.due_ms, ?2)) AS until_ms
FROM notices n CROSS JOIN notices a
WHERE n.place = ?1 AND n.channel <> 'webhook' AND (n.registration <> '' OR n.thread <> '')
    AND (a.registration = coalesce(nullif(n.thread, ''), n.registration) AND +a.thread = ''
        OR a.thread = coalesce(nullif(n.thread, ''), n.registration) AND a.thread <> '')
    AND a.place <> n.place AND (a.created_ms, a.place) < (n.created_ms, n.place) AND a.channel = n.channel
    AND (a.recipient = n.recipient OR a.thread <> '' OR n.thread <> '')
    AND CASE WHEN a.status = 'pending' AND a.detail = '{OVER_BUDGET}'
        THEN a.kind NOT IN ({_ANNOUNCEMENTS}) OR n.kind IN ({_ANNOUNCEMENTS})
        ELSE a.fence < {2 * limits.MAIL_ORDER_CLAIMS_MAX} AND (a.status = 'attempting'
            OR a.status IN ('pending', 'unknown')
            AND a.due_ms <= ?2 + iif(a.kind IN ({_ANNOUNCEMENTS}), ?3, {limits.MAIL_ORDER_WAIT_MS}))
    END
ORDER BY until_ms DESC, a.created_ms, a.place LIMIT 1
"""
_DUE: Final = f"""
SELECT place, ordered AND status = 'pending', event, seq FROM notices
WHERE {_LANE} = ? AND due_ms <= ? AND {WAITING} ORDER BY due_ms, place
"""
_SELECT_CLAIMED: Final = f"""
SELECT status, attempts, fence, tried_before, {NOTICE_COLUMNS}
FROM (SELECT value AS wanted FROM json_each(?)) CROSS JOIN notices ON place = wanted
"""
# Held notices have no due time, and are left for the operator.
_END_DISABLED: Final = f"""
UPDATE notices SET status = 'dead', due_ms = NULL, detail = ?, fence = fence + 1
WHERE {TARGET} = ? AND status = ? AND (status = 'pending' OR due_ms > 0) AND {WAITING}
"""
_HAS_PREDECESSOR: Final = f"""
SELECT count(*) FROM (
    SELECT 1 FROM notices WHERE {TARGET} = ? AND event = ? AND seq < ? AND ordered = 1 AND {OPEN} LIMIT 1
)
"""
_CLAIM: Final = """
UPDATE notices SET status = 'attempting', due_ms = ?, tried_ms = ?, attempts = attempts + 1, fence = fence + 1
WHERE place IN (SELECT value FROM json_each(?))
"""
# Sets `paced_ms` of target ?1 to ?3. A new target is inserted as healthy since ?2, with no failures.
_UPDATE_RATE_LIMITER: Final = """
INSERT INTO targets VALUES (?1, 'closed', ?2, '', 0, 0, 0, 1, ?3)
ON CONFLICT DO UPDATE SET paced_ms = ?3
"""
_START_TRIAL: Final = """
UPDATE targets SET state = 'half_open', blocked_until_ms = ?, version = version + 1
WHERE name = ? AND state IN ('open', 'half_open')
"""
"""Blocks a failing target while a single trial notice tests whether it works again."""
_CORRECT_NOTICE_TIMES: Final = f"""
UPDATE notices
SET due_ms = CASE WHEN attempts = coalesce(tried_before, 0) THEN ?1 ELSE ?1 + max(0, due_ms - tried_ms) END,
    tried_ms = min(tried_ms, ?1), created_ms = min(created_ms, ?1)
WHERE due_ms > ?1
    AND ((attempts = coalesce(tried_before, 0) AND partition > {FOLLOW_UP_PARTITION_BASE}) OR tried_ms > ?1)
    AND """
"""Moves future times back to now (?1), keeping retry delays. The caller appends a status condition.

`tried_before` is the attempt count when the notice was last reopened. Scheduled mails, whose partition is at
most `FOLLOW_UP_PARTITION_BASE`, are meant to be due in the future.
"""
# ?1 is now, and ?2 the longest time for which a target may be blocked.
_CORRECT_TARGET_TIMES: Final = """
UPDATE targets SET since_ms = min(since_ms, ?1), blocked_until_ms = 0, version = version + 1
WHERE since_ms > ?1 OR blocked_until_ms > ?1 + ?2
"""
_CORRECT_PACING: Final = "UPDATE targets SET paced_ms = ?1 WHERE paced_ms > ?1"
_SELECT_UNFINISHED: Final = """
SELECT n.id, n.place, n.status, n.fence, n.attempts, n.ordered
FROM (SELECT value AS wanted FROM json_each(?)) CROSS JOIN notices n ON n.id = wanted
WHERE n.status IN ('pending', 'attempting', 'unknown')
"""
# A VALUES list goes between prefix and suffix. SQLite names its columns `column1`, `column2` and so on.
# `NONE` is a number that stands for NULL, because binding None is slow.
_SAVE_RESULTS_PREFIX: Final = f"""
UPDATE notices
SET status = column2, due_ms = nullif(column3, {NONE}), detail = column4, tried_ms = column5,
    attempts = column6, fence = fence + 1
FROM (
"""
_SAVE_RESULTS_SUFFIX: Final = ") WHERE place = column1"
# The columns are place, number, started_ms, ended_ms, outcome, code, detail and excerpt.
_ATTEMPT_VALUES: Final = (
    f"column1, column2, column3, column4, column5, nullif(column6, {NONE}), column7, column8"
)
_DELETE_OLD_ATTEMPTS: Final = "DELETE FROM attempts WHERE place = ? AND number <= ?"
_INSERT_BOUNCE: Final = """
INSERT INTO bounces SELECT organizer, ?, ?, ? FROM notices WHERE place = ? ON CONFLICT DO NOTHING
"""
_QUEUE_OF: Final = f"SELECT {TARGET}, event FROM notices WHERE place = ?"
_BLOCKED_QUEUES: Final = f"""
SELECT DISTINCT {TARGET}, event FROM notices
WHERE ordered = 1 AND {OPEN} AND status = 'pending' AND due_ms IS NULL
"""
_QUEUE_HEAD: Final = f"""
SELECT place, status, due_ms FROM notices
WHERE {TARGET} = ? AND event = ? AND ordered = 1 AND {OPEN} ORDER BY seq LIMIT 1
"""
_SET_DUE: Final = "UPDATE notices SET due_ms = ? WHERE place = ?"


def claim(
    connection: sqlite3.Connection,
    now_ms: int,
    limit: int,
    lease_ms: int,
    allowed: ConcurrencyLimits,
    turns: Turns,
    deltas: StatusDeltas,
    defer: Defer,
) -> tuple[list[ClaimedNotice], bool]:
    """Claim up to `limit` due notices. Return them, and whether anything was written."""
    changes_before = connection.total_changes
    _expire_leases(connection, now_ms, allowed, deltas)
    _expire(connection, now_ms, deltas)
    targets = {
        name: row
        for name, *row in connection.execute(
            "SELECT name, state, why, blocked_until_ms, paced_ms FROM targets"
        )
    }
    for target, (state, reason, *_) in targets.items():
        if state == TargetState.DISABLED:
            _end_disabled(connection, target, reason, deltas)
    selected: dict[int, Lane] = {}
    for target, lanes in turns.order(list(_due_lanes(connection, now_ms))).items():
        state, _, blocked_until_ms, paced_ms = targets.get(target, _HEALTHY_TARGET)
        if blocked_until_ms > now_ms:
            continue
        max_selected = min(limit, len(selected) + _claim_limit(allowed.of(target), state, paced_ms, now_ms))
        for lane in lanes:
            if len(selected) < max_selected:
                _select_from_lane(connection, lane, now_ms, selected, max_selected)
    if not selected:
        return [], connection.total_changes > changes_before
    turns.served(list(selected.values()))
    places = json_of(list(selected))
    claimed: list[ClaimedNotice] = []
    for row in connection.execute(_SELECT_CLAIMED, (places,)):
        status, attempts, fence, attempts_before_reopening, *fields = row
        deltas[status] -= 1
        attempt_number = attempts + 1 - (attempts_before_reopening or 0)
        claimed.append(ClaimedNotice(notice_of(fields), attempt_number, fence + 1))
    deltas["attempting"] += len(selected)
    defer(lambda connection: connection.execute(_CLAIM, (now_ms + lease_ms, now_ms, places)))
    for name, count in Counter(item.notice.target for item in claimed).items():
        state, _, _, paced_ms = targets.get(name, _HEALTHY_TARGET)
        target_limit = allowed.of(name)
        if target_limit.rate_per_s:
            connection.execute(
                _UPDATE_RATE_LIMITER,
                (name, now_ms, advance_pacing(paced_ms, now_ms, target_limit.rate_per_s, count)),
            )
        if state != TargetState.CLOSED:
            connection.execute(_START_TRIAL, (now_ms + lease_ms, name))
    return claimed, True


def _claim_limit(target_limit: ConcurrencyLimit, state: str, paced_ms: float, now_ms: int) -> int:
    """Return how many notices a target may be sent now. A failing target gets at most one, as a trial."""
    max_count = (
        target_limit.max_concurrent if state == TargetState.CLOSED else min(target_limit.max_concurrent, 1)
    )
    if target_limit.rate_per_s:
        max_count = min(
            max_count, send_allowance(paced_ms, now_ms, target_limit.rate_per_s, target_limit.burst)
        )
    return max_count


def _due_lanes(connection: sqlite3.Connection, now_ms: int) -> Iterator[Lane]:
    """Yield the lanes that have a due notice, stepping through the index from one lane to the next."""
    name = ""
    while row := connection.execute(_NEXT_LANE, (name,)).fetchone():
        lane = Lane(*row)
        name = lane.name
        if lane.due_ms <= now_ms:
            yield lane


def _select_from_lane(
    connection: sqlite3.Connection, lane: Lane, now_ms: int, selected: dict[int, Lane], total: int
) -> None:
    """Add the places of a lane's due notices to `selected`, until that has `total` entries.

    A notice that waits for an earlier one is postponed, and so leaves the range that the cursor reads.
    """
    with closing(connection.execute(_DUE, (lane.name, now_ms))) as due:
        for place, is_ordered, event, seq in due:
            if is_ordered and connection.execute(_HAS_PREDECESSOR, (lane.target, event, seq)).fetchone()[0]:
                connection.execute(_SET_DUE, (None, place))
            elif first := _first_in_sequence(connection, place, lane, now_ms):
                selected.setdefault(first, lane)
                if len(selected) == total:
                    return


def _first_in_sequence(connection: sqlite3.Connection, place: int, lane: Lane, now_ms: int) -> int | None:
    """Return the place of the notice, or of the earlier mail that must leave first; None if neither can."""
    while blocker := connection.execute(_BLOCKER, (place, now_ms, lane.announcement_wait_ms)).fetchone():
        earlier_place, status, until_ms = blocker
        if until_ms > now_ms:
            connection.execute(_SET_DUE, (until_ms, place))
        if until_ms > now_ms or status == "attempting":
            return None
        place = earlier_place
    return place


def _expire_leases(
    connection: sqlite3.Connection, now_ms: int, allowed: ConcurrencyLimits, deltas: StatusDeltas
) -> None:
    """End the attempts whose lease has expired.

    The notice may have been sent, so the outcome is unknown (`services/notification/retry.py`).
    """
    expired = connection.execute(_EXPIRED_LEASES, (now_ms,)).fetchall()
    attempt_rows = []
    for place, target, attempts, tried_ms in expired:
        started_ms = now_ms if tried_ms is None else tried_ms
        attempt_rows.append(
            (place, attempts, started_ms, now_ms, SendOutcome.UNKNOWN.value, NONE, LEASE_LOST, "")
        )
        if allowed.of(target).hold:
            connection.execute(_MARK_UNKNOWN_AND_HOLD, (HELD_UNKNOWN, place))
        else:
            connection.execute(_MARK_UNKNOWN, (place,))
    _save_attempts(connection, attempt_rows)
    deltas["attempting"] -= len(expired)
    deltas["unknown"] += len(expired)


def _expire(connection: sqlite3.Connection, now_ms: int, deltas: StatusDeltas) -> None:
    expired = connection.execute(_EXPIRING, (now_ms,)).fetchall()
    for place, status in expired:
        connection.execute(_EXPIRE, (place,))
        deltas[status] -= 1
        deltas["expired"] += 1
    if expired:
        advance_queues(connection, now_ms)


def _end_disabled(connection: sqlite3.Connection, target: str, reason: str, deltas: StatusDeltas) -> None:
    """Mark the notices that wait for a disabled target as dead."""
    for status in ("pending", "unknown"):
        ended = connection.execute(_END_DISABLED, (disabled_detail(reason), target, status)).rowcount
        deltas[status] -= ended
        deltas["dead"] += ended


def correct_times(connection: sqlite3.Connection, now_ms: int) -> tuple[int, int]:
    """Correct future times set by a wrong clock. Return the numbers of changed notices and targets."""
    targets = connection.execute(
        _CORRECT_TARGET_TIMES, (now_ms, round(limits.THROTTLED_MAX_S * 1000))
    ).rowcount
    targets += connection.execute(_CORRECT_PACING, (now_ms,)).rowcount
    conditions = (WAITING, "status = 'attempting'")  # run separately, so that each uses its index
    notices = sum(
        connection.execute(_CORRECT_NOTICE_TIMES + condition, (now_ms,)).rowcount for condition in conditions
    )
    return notices, targets


def finish(
    connection: sqlite3.Connection, results: Sequence[Result], deltas: StatusDeltas, defer: Defer
) -> int:
    """Record the results whose `fence` still matches their notice's, and return how many were recorded."""
    ids = json_of([result.notice for result in results])
    states = {row[0]: row[1:] for row in connection.execute(_SELECT_UNFINISHED, (ids,))}
    notice_rows: list[tuple[Any, ...]] = []
    attempts: list[tuple[Any, ...]] = []
    finished_ordered: list[tuple[int, int]] = []
    for result in results:
        if result.notice not in states:  # the notice is already finished
            continue
        place, status, fence, attempt_count, ordered = states[result.notice]
        if fence != result.fence:
            continue
        del states[result.notice]
        new_status = result.status.value
        at_ms = result.at_ms
        deltas[status] -= 1
        deltas[new_status] += 1
        if result.outcome:
            started_ms = at_ms if result.started_ms is None else result.started_ms
            code = NONE if result.code is None else result.code
            outcome_columns = (result.outcome, code, result.detail, result.excerpt)
            attempts.append((place, attempt_count, started_ms, at_ms, *outcome_columns))
        next_ms = NONE if result.next_ms is None else result.next_ms
        # A result without an outcome is not an attempt, so undo the claim's increment.
        attempts_made = attempt_count if result.outcome else attempt_count - 1
        notice_rows.append((place, new_status, next_ms, result.detail, at_ms, attempts_made))
        if ordered and new_status not in ("pending", "attempting", "unknown"):
            finished_ordered.append((place, at_ms))
        if result.bounced:
            connection.execute(_INSERT_BOUNCE, (result.bounced, at_ms, result.detail, place))

    def record(connection: sqlite3.Connection) -> None:
        for statement, values in bulk_inserts(_SAVE_RESULTS_PREFIX, notice_rows, _SAVE_RESULTS_SUFFIX):
            connection.execute(statement, values)
        _save_attempts(connection, attempts)

    if finished_ordered:  # do not defer: `_advance_queue` reads the new statuses
        record(connection)
    elif notice_rows:
        defer(record)
    for place, at_ms in finished_ordered:
        _advance_queue(connection, connection.execute(_QUEUE_OF, (place,)).fetchone(), at_ms)
    return len(notice_rows)


def _save_attempts(connection: sqlite3.Connection, rows: Sequence[tuple[Any, ...]]) -> None:
    for statement, values in bulk_inserts("INSERT OR REPLACE INTO attempts", rows, columns=_ATTEMPT_VALUES):
        connection.execute(statement, values)
    for place, number, *_ in rows:
        if number > limits.ATTEMPTS_KEPT_MAX:
            connection.execute(_DELETE_OLD_ATTEMPTS, (place, number - limits.ATTEMPTS_KEPT_MAX))


def advance_queues(connection: sqlite3.Connection, now_ms: int) -> None:
    """Make the first notice of each queue due if it was waiting for an earlier one."""
    for queue in connection.execute(_BLOCKED_QUEUES).fetchall():
        _advance_queue(connection, queue, now_ms)


def _advance_queue(connection: sqlite3.Connection, queue: tuple[str, str], now_ms: int) -> None:
    """Make the first notice of a (target, event) queue due, if it is pending and has no due time."""
    head = connection.execute(_QUEUE_HEAD, queue).fetchone()
    if head is None:
        return
    place, status, due_ms = head
    if status == "pending" and due_ms is None:
        connection.execute(_SET_DUE, (now_ms, place))
