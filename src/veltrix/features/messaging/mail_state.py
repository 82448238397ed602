"""Determines whether an organizer's outgoing mail is working, failing or not set up.

Pages and API operations show this state. It is derived from the circuit breaker that the notification service
stores for each target (an organizer's mail account, or the deployment's mail server). A closed breaker means
that mail works.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.cache import FallbackCache
from veltrix.ports.errors import PortError
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.notification.notices import EMAIL, SPOOL, TRANSPORT, account_target
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_MAIL_STATE_FRESH_S: Final = 1.0

_SERVER_RESPONSE: Final = re.compile(r"\w+: [45]\d\d\b|bounce: ")  # a detail such as "RCPT: 450 4.7.1"

ANY_ORGANIZER: Final = ""
"""A placeholder for pages that belong to no organizer. Its mail works if any organizer's mail does."""


class MailStates:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        accounts: MailAccountStore,
        notification: NotificationPorts,
    ) -> None:
        self._settings = settings
        self._accounts = accounts
        self._notification = notification
        self._cache = FallbackCache(self._read, clock, _MAIL_STATE_FRESH_S, limits.BRANDINGS_CACHED)

    async def of(self, organizer: str) -> MailState:
        """Return the organizer's mail state, cached for about `_MAIL_STATE_FRESH_S`.

        While it cannot be read, return the last known state.
        """
        try:
            return await self._cache.get(organizer)
        except PortError:
            return MailState.WORKING if self._settings.current.mail_leaves else MailState.NOT_SET_UP

    def invalidate(self, organizer: str) -> None:
        self._cache.invalidate(organizer)
        self._cache.invalidate(ANY_ORGANIZER)

    async def deployment_state(self) -> MailState:
        """Return the state of the deployment's own mail server. Raises `PortError`.

        The notification service reports in the pseudo-target `TRANSPORT` whether it only writes mails to
        files (`SPOOL`). Without that report, this process's settings decide.
        """
        targets = await self._notification.deliveries.targets([EMAIL, TRANSPORT])
        transport = next((target for target in targets if target.name == TRANSPORT), None)
        sends_mail = self._settings.current.mail_leaves if transport is None else transport.why != SPOOL
        if not sends_mail:
            return MailState.NOT_SET_UP
        is_paused = any(target.state is not TargetState.CLOSED for target in targets)
        return MailState.FAILING if is_paused else MailState.WORKING

    async def count_deferred(self, organizer: str) -> int:
        """Count the mails that the server has refused and that will be retried.

        A few such mails do not change the mail state.
        """
        target = account_target(organizer) if await self.has_account(organizer) else EMAIL
        details = await self._notification.deliveries.pending_details(target, organizer)
        return sum(count for detail, count in details.items() if _SERVER_RESPONSE.match(detail))

    async def has_account(self, organizer: str) -> bool:
        return await self._accounts.find(organizer) is not None

    async def _read(self, organizer: str) -> MailState:
        if organizer != ANY_ORGANIZER:
            if await self.has_account(organizer):
                return await self._accounts_state([organizer])
            return await self.deployment_state()
        state = await self.deployment_state()
        if state is MailState.WORKING:
            return state
        organizers = await self._accounts.organizers(limits.PAGE_DEFAULT_ROWS)
        return await self._accounts_state(organizers) if organizers else state

    async def _accounts_state(self, organizers: list[str]) -> MailState:
        """Return `FAILING` if the accounts of all these organizers are paused, and otherwise `WORKING`."""
        targets = await self._notification.deliveries.targets([account_target(name) for name in organizers])
        paused = sum(target.state is not TargetState.CLOSED for target in targets)
        return MailState.FAILING if paused == len(organizers) else MailState.WORKING
