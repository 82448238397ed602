"""Rate limits for a mail account: how many mails it may send, and when the next mail is due.

Periods are rolling, so the budget also holds for a provider that counts by calendar days. Part of each limit
is reserved for mails of higher priority.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Priority

Usage = Sequence[tuple[int, int]]
"""When mails were sent, in ms, and how many; the oldest first."""

_PERIODS_MS: Final = tuple(ms + limits.MAIL_BUDGET_MARGIN_MS for ms in (60_000, 3_600_000, limits.DAY_MS))
"""A minute, an hour and a day, each with a safety margin."""
_BUCKETS_PER_PERIOD: Final = 100
_RESERVE_PERCENT: Final = {Priority.NORMAL: 10, Priority.BULK: 20}
"""The share of each limit that mails of this priority must leave for more urgent mails."""
ANNOUNCEMENTS: Final = (
    NoticeKind.MESSAGE,
    NoticeKind.REMINDER,
    NoticeKind.EVENT_CHANGED,
    NoticeKind.EVENT_CANCELLED,
    NoticeKind.DAY_MOVED,
    NoticeKind.DAY_CANCELLED,
    NoticeKind.SLOT_MOVED,
    NoticeKind.DRAW_MOVED,
    NoticeKind.DRAW_WAITLISTED,
)
"""The kinds of mail that go to many people at once. An order's other mails may overtake a delayed one."""


@dataclass(frozen=True, slots=True)
class MailBudget:
    """The most mails that an account may send in each period; 0 means no limit."""

    per_minute: int = 0
    per_hour: int = 0
    per_day: int = 0

    def __bool__(self) -> bool:
        return bool(self.per_minute or self.per_hour or self.per_day)

    @property
    def most_per_day(self) -> int:
        """The most mails that all limits together allow in a day; 0 means no limit."""
        return min(filter(None, (self.per_minute * 24 * 60, self.per_hour * 24, self.per_day)), default=0)

    def due_ms(self, usage: Usage, priority: Priority, now_ms: int, ahead: int = 0) -> int:
        """Return the earliest sending time for a mail with `ahead` mails queued before it."""
        reserve_percent = _RESERVE_PERCENT.get(priority, 0)
        per_day = self.per_day
        if priority is Priority.TICKET:
            # Tickets leave up to 5% of the daily limit for urgent mails, such as sign-in links.
            per_day -= min(per_day // 20, limits.MAIL_URGENT_RESERVE_MAX)
        period_limits = [
            (period_ms, max(1, limit * (100 - reserve_percent) // 100))
            for period_ms, limit in zip(_PERIODS_MS, (self.per_minute, self.per_hour, per_day), strict=True)
            if limit
        ]
        return _due_ms(period_limits, usage, now_ms, ahead)

    def is_backlogged(self, usage: Usage, waiting: int, now_ms: int) -> bool:
        """Return whether normal-priority mail is blocked now, and a queue of `waiting` mails would be
        overdue.
        """
        next_ms = self.due_ms(usage, Priority.NORMAL, now_ms, ahead=0)
        last_ms = self.due_ms(usage, Priority.NORMAL, now_ms, ahead=waiting)
        return next_ms > now_ms and last_ms > now_ms + limits.MAIL_OVERDUE_MS


UNLIMITED: Final = MailBudget()


def _due_ms(period_limits: list[tuple[int, int]], usage: Usage, now_ms: int, ahead: int) -> int:
    """Return the earliest time that satisfies every (period, limit) pair, given shortest period first."""
    if not period_limits:
        return now_ms
    *shorter_limits, (period_ms, limit) = period_limits
    # The mails ahead fill whole periods. The remainder, followed by this mail, needs room in one more
    # period, and must also satisfy the shorter limits from the time its first mail can be sent.
    full_periods, remainder = divmod(ahead, limit)
    room_for_first_ms = _below_limit_ms(usage, period_ms, limit, now_ms)
    room_for_last_ms = _below_limit_ms(usage, period_ms, limit - remainder, now_ms)
    remainder_sent_ms = _due_ms(shorter_limits, usage=(), now_ms=room_for_first_ms, ahead=remainder)
    due_ms = full_periods * period_ms + max(room_for_last_ms, remainder_sent_ms)
    return max(due_ms, _due_ms(shorter_limits, usage, now_ms, ahead))


def _below_limit_ms(usage: Usage, period_ms: int, limit: int, now_ms: int) -> int:
    """Return the earliest time at which the rolling period contains fewer than `limit` mails."""
    recent_count = 0
    for at_ms, count in reversed(usage):
        recent_count += count
        if recent_count >= limit:  # there is room once these mails have left the period
            return max(now_ms, at_ms + period_ms)
    return now_ms


def compact_usage(usage: Usage, now_ms: int) -> Usage:
    """Merge the usage into at most a few hundred entries, rounding times up.

    Times are capped at `now_ms`, so a clock that was ahead does not block sending for long.
    """
    buckets: dict[tuple[int, int], tuple[int, int]] = {}
    for at_ms, count in sorted((min(at_ms, now_ms), count) for at_ms, count in usage if count):
        # Older entries get coarser buckets. Those older than the longest period are dropped.
        period_ms = next((ms for ms in _PERIODS_MS if now_ms - at_ms < ms), None)
        if period_ms is not None:
            bucket = period_ms, at_ms * _BUCKETS_PER_PERIOD // period_ms
            _, earlier_count = buckets.get(bucket, (0, 0))
            buckets[bucket] = at_ms, earlier_count + count
    return list(buckets.values())


def uncount_mail(usage: Usage, counted_ms: int) -> Usage:
    """Return the usage without one mail that was counted at `counted_ms` but not sent."""
    for index, (at_ms, count) in enumerate(usage):
        if at_ms >= counted_ms and count:
            return [*usage[:index], (at_ms, count - 1), *usage[index + 1 :]]
    return usage
