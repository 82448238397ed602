"""Enforces each mail account's budget: its limit of mails per minute, hour and day.

The dispatcher calls `reserve` before sending and `settle` afterwards. A mail is counted in the database
before it is sent, so the budget holds across processes and crashes. The reservation is released if the mail
was certainly not sent. A notice is one queued mail, and its target is the account or server that sends it.
The arithmetic is in `domain/mail/budget.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from typing import Final

from veltrix.domain import limits
from veltrix.domain.mail.budget import UNLIMITED, MailBudget, Usage, compact_usage, uncount_mail
from veltrix.domain.mail.kinds import spec_of
from veltrix.domain.mail.spec import Priority
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.lanes import lane_of
from veltrix.ports.notification.notices import EMAIL, ClaimedNotice, Notice, Result
from veltrix.ports.system import Clock
from veltrix.services.notification.stores import NotificationStores

_PRIORITY_GAP_MS: Final = 500
"""The extra delay per priority level, so that more important mails become due first."""
_MAIL_BUDGET_WAIT_MAX_MS: Final = 3_600_000
"""The longest postponement of a mail. It is capped because the budget may be raised in the meantime."""


class MailBudgets:
    """Reserves sending budget for claimed mails. `budget` applies to the deployment's own mail server."""

    def __init__(self, stores: NotificationStores, clock: Clock, budget: MailBudget) -> None:
        self._stores = stores
        self._clock = clock
        self._budget = budget
        self._reservations: dict[str, tuple[str, int]] = {}
        """The target and the reservation time, for each mail in flight."""
        self._to_release: dict[str, list[int]] = {}
        """By target: the times of the reservations that the next `flush` releases."""
        self._postponed: dict[str, tuple[int, int]] = {}
        """The earliest due time and the number of the recently postponed mails, by lane.

        A lane is one of the queues of a target (see `ports/notification/lanes.py`).
        """

    async def reserve(self, claimed: Sequence[ClaimedNotice]) -> dict[str, int]:
        """Reserve budget for the mails that fit. Return the delay in ms of each other mail, by notice id."""
        by_target: dict[str, list[Notice]] = {}
        is_limited = bool(self._budget)  # a budget without any limit is false
        for claim in claimed:
            if claim.notice.own_account or (is_limited and claim.notice.channel == EMAIL):
                by_target.setdefault(claim.notice.target, []).append(claim.notice)
        waits: dict[str, int] = {}
        for target, notices in by_target.items():
            if budget := await self._budget_of(notices[0]):
                waits |= await self._reserve(target, budget, sorted(notices, key=_priority))
        return waits

    def settle(self, result: Result) -> None:
        """Record an attempt's result. If the mail was not sent, the next `flush` releases its reservation."""
        reservation = self._reservations.pop(result.notice, None)
        if reservation is not None and result.outcome not in (SendOutcome.ACCEPTED, SendOutcome.UNKNOWN):
            target, at_ms = reservation
            self._to_release.setdefault(target, []).append(at_ms)

    async def flush(self) -> None:
        """Release the reservations of unsent mails. After an error they stay reserved, which is safe."""
        while self._to_release:
            target, times = self._to_release.popitem()
            is_stored = False
            while not is_stored:
                usage, version = await self._stores.deliveries.mail_usage(target)
                usage = reduce(uncount_mail, times, usage)
                is_stored = await self._stores.action_executor.change_mail_usage(target, usage, version)

    async def _budget_of(self, notice: Notice) -> MailBudget:
        if not notice.own_account or self._stores.router is None:
            return self._budget
        account = await self._stores.router.accounts.find(notice.organizer)
        return UNLIMITED if account is None else account.budget

    async def _reserve(self, target: str, budget: MailBudget, notices: list[Notice]) -> dict[str, int]:
        while True:
            stored, version = await self._stores.deliveries.mail_usage(target)
            now_ms = self._clock.now_ms()
            usage = compact_usage(stored, now_ms)
            allowed_count = sum(
                budget.due_ms(usage, _priority(notice), now_ms, mails_ahead) <= now_ms
                for mails_ahead, notice in enumerate(notices)
            )
            if allowed_count:
                usage = [*usage, (now_ms, allowed_count)]
            if usage == stored:
                break
            # The write fails if another process has changed the usage since it was read.
            if await self._stores.action_executor.change_mail_usage(target, usage, version):
                break
        self._reservations |= {notice.id: (target, now_ms) for notice in notices[:allowed_count]}
        return {notice.id: self._wait_ms(notice, budget, usage, now_ms) for notice in notices[allowed_count:]}

    def _wait_ms(self, notice: Notice, budget: MailBudget, usage: Usage, now_ms: int) -> int:
        """Return how long to postpone a mail.

        Delays are staggered, so that the whole queue is not claimed again whenever one more mail fits.
        """
        priority = _priority(notice)
        # Mails that were counted just now may turn out not to be sent.
        settled_until_ms = now_ms - limits.MAIL_BUDGET_MARGIN_MS
        settled_usage = [(at_ms, count) for at_ms, count in usage if at_ms <= settled_until_ms]
        lane = lane_of(notice)
        first_due_ms, mails_ahead = self._postponed.get(lane, (0, 0))
        if first_due_ms <= now_ms:
            first_due_ms = now_ms + limits.MAIL_BUDGET_MARGIN_MS
            mails_ahead = 0
        self._postponed[lane] = first_due_ms, mails_ahead + 1
        due_ms = max(first_due_ms, budget.due_ms(settled_usage, priority, now_ms, mails_ahead))
        return min(due_ms - now_ms, _MAIL_BUDGET_WAIT_MAX_MS) + priority * _PRIORITY_GAP_MS


def _priority(notice: Notice) -> Priority:
    return spec_of(notice.kind).priority
