"""Backpressure for jobs that send bulk mail, so that a job can be stopped until its mails have left.

A job queues each batch as an admin action (a numbered task for the notification service), and asks
`MailBacklog` before it queues the next. A target is the mail account or server that sends the mail, and its
budget is the number of mails allowed per minute, hour and day.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.mail.budget import MailBudget
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.ports.notification.notices import EMAIL, OVER_BUDGET, account_target
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_POLL_MS: Final = 1_000
MAIL_BUDGET_POLL_MS: Final = 5_000


class MailBacklog:
    def __init__(self, clock: Clock, notification: NotificationPorts, accounts: MailAccountStore) -> None:
        self._clock = clock
        self._notification = notification
        self._accounts = accounts

    async def route(self, organizer: str) -> tuple[str, MailBudget]:
        """Return the name and sending budget of the mail account or server that the organizer uses."""
        account = await self._accounts.find(organizer)
        if account is None:
            return EMAIL, self._notification.mail_budget
        return account_target(organizer), account.budget

    async def is_over_limit(self, organizer: str) -> bool:
        """Return whether the sending budget causes long delays even for the organizer's non-bulk mail."""
        target, budget = await self.route(organizer)
        deliveries = self._notification.deliveries
        now_ms = self._clock.now_ms()
        if not budget or OVER_BUDGET not in await deliveries.pending_details(target, organizer):
            return False
        usage, _ = await deliveries.mail_usage(target)
        return budget.is_backlogged(usage, await deliveries.over_budget(target), now_ms)

    async def is_executed(self, action: int) -> bool:
        """Return whether the mails of this admin action are queued."""
        return (await self._notification.action_progress.progress()).seq >= action

    async def wait_ms(self, organizer: str, kind: str, last_action: int) -> int:
        """Return how long a job should wait before it checks again.

        Return 0 if the admin action `last_action` is done, and the organizer's mails of this kind have left.
        """
        if not await self.is_executed(last_action):
            return _POLL_MS
        target, budget = await self.route(organizer)
        if await self._notification.deliveries.has_backlog(target, organizer, kind, self._clock.now_ms()):
            is_over_budget = budget and await self._notification.deliveries.over_budget(target)
            return MAIL_BUDGET_POLL_MS if is_over_budget else _POLL_MS
        return 0
