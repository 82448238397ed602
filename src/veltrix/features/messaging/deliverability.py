"""Checks whether an organizer's mail can reach an address.

The address may have bounced or be suppressed, or the organizer's mail may not work at all.
"""

from __future__ import annotations

import asyncio
from enum import StrEnum

from veltrix.domain.credentials import Signer
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.messaging.suppressions import email_hashes, suppressions_of
from veltrix.ports.errors import PortError
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason
from veltrix.ports.registration import NotificationPorts


class DeliveryProblem(StrEnum):
    """Why mail does not arrive. `returned`: the address bounced or is invalid. `off`: the organizer or the
    recipient stopped all mail to it. `unsent`: the organizer's mail does not work."""

    NONE = ""
    RETURNED = "returned"
    OFF = "off"
    UNSENT = "unsent"


class DeliverabilityChecker:
    """Checks addresses for bounces and suppressions, batching the lookups of concurrent requests."""

    def __init__(self, states: MailStates, signer: Signer, notification: NotificationPorts) -> None:
        self._states = states
        self._signer = signer
        self._notification = notification
        self._pending: dict[tuple[str, str], None] = {}
        self._lookup: asyncio.Task[set[tuple[str, str]]] | None = None
        self._read_lock = asyncio.Lock()

    async def is_deliverable(self, organizer: str, email: str) -> bool:
        """Return whether mail is expected to reach this address. Return False if the lookup fails."""
        if await self._states.of(organizer) is not MailState.WORKING:
            return False
        address_hashes = email_hashes(self._signer, organizer, email)
        try:
            return bool(address_hashes) and not await self._is_blocked((organizer, address_hashes[0]))
        except PortError:
            return False

    async def _is_blocked(self, recipient: tuple[str, str]) -> bool:
        self._pending[recipient] = None
        if self._lookup is None:
            self._lookup = asyncio.create_task(self._load_blocked(), name="registration/mail reaches")
        return recipient in await asyncio.shield(self._lookup)

    async def _load_blocked(self) -> set[tuple[str, str]]:
        """Return the (organizer, address hash) pairs of the pending batch that are suppressed or bounced.

        The pending batch keeps growing while the previous batch is read.
        """
        async with self._read_lock:
            batch, self._pending, self._lookup = list(self._pending), {}, None
            suppressed = await self._notification.notification_settings.suppressed(batch)
            bounced = await self._notification.deliveries.bounced(batch)
        return bounced | {
            recipient for recipient, categories in suppressed.items() if EVERY_CATEGORY in categories
        }

    async def delivery_problem(self, organizer: str, email: str) -> DeliveryProblem:
        """Return the reason, if any, why the organizer's mail does not reach this address."""
        if await self._states.of(organizer) is not MailState.WORKING:
            return DeliveryProblem.UNSENT
        address_hashes = email_hashes(self._signer, organizer, email)
        if not address_hashes:
            return DeliveryProblem.RETURNED
        recipient = organizer, address_hashes[0]
        if not await self._is_blocked(recipient):
            return DeliveryProblem.NONE
        if recipient in await self._notification.deliveries.bounced([recipient]):
            return DeliveryProblem.RETURNED
        reasons = {
            suppression.reason
            for suppression in await suppressions_of(self._notification, organizer, address_hashes[:1])
            if suppression.category == EVERY_CATEGORY
        }
        if Reason.BOUNCE in reasons:
            return DeliveryProblem.RETURNED
        return DeliveryProblem.OFF if reasons else DeliveryProblem.NONE
