"""Decides whether a mail goes through its organizer's own account or the deployment's transport.

Each account is a target with a queue, a circuit breaker and a limit of its own, so it delays no other mail.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from veltrix.ports.notification.accounts import MailAccount, MailAccounts, MailServers
from veltrix.ports.notification.admin_actions import ActionExecutor
from veltrix.ports.notification.notices import Notice


@dataclass(slots=True)
class MailRouter:
    """Assigns mails to queues.

    Accounts are not cached, because no mail may be written to a file once its organizer has added an account.
    """

    accounts: MailAccounts
    servers: MailServers
    action_executor: ActionExecutor
    has_seen_account: bool = False

    async def accounts_for(self, notices: Sequence[Notice]) -> list[MailAccount | None]:
        """The account that each notice goes through now."""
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
