"""Decides whether a mail is sent through its organizer's own mail account or the deployment's transport.

Each account has its own queue, circuit breaker and limit, so a failing account delays no other mail.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from veltrix.ports.notification.accounts import MailAccount, MailAccounts, MailServers
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.notices import Notice


@dataclass(slots=True)
class MailRouter:
    """Assigns notices (planned mails) to the queue of the organizer's account or to the shared queue.

    Accounts are not cached: the deployment's transport may only write mails to files, which must stop as soon
    as an organizer adds an account.
    """

    accounts: MailAccounts
    servers: MailServers
    action_executor: ActionExecutor
    has_seen_account: bool = False
    """Whether any lookup by this router has found an organizer's account."""

    async def accounts_for(self, notices: Sequence[Notice]) -> list[MailAccount | None]:
        """Return the organizer's account for each notice, or None where the deployment's transport
        applies.
        """
        organizers = dict.fromkeys(notice.organizer for notice in notices if notice.may_use_account)
        accounts = {organizer: await self.accounts.find(organizer) for organizer in organizers}
        self.has_seen_account |= any(accounts.values())
        return [accounts[notice.organizer] if notice.may_use_account else None for notice in notices]

    async def assign(self, notices: Sequence[Notice]) -> None:
        """Choose the queues of notices that are about to be recorded."""
        for notice, account in zip(notices, await self.accounts_for(notices), strict=True):
            notice.own_account = account is not None

    async def reroute(self, organizers: Iterable[str]) -> int:
        """Move these organizers' unsent mails to their current queue, and return how many were moved."""
        moved = 0
        for organizer in organizers:
            has_account = await self.accounts.find(organizer) is not None
            self.has_seen_account |= has_account
            moved += await self.action_executor.reroute(organizer, own_account=has_account)
        return moved
