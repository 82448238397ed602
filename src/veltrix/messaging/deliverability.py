"""What keeps mail from reaching somebody, as far as it is known."""

from __future__ import annotations

import asyncio
from enum import StrEnum
from typing import Final

from veltrix.commands.settings import LiveSettings
from veltrix.domain.credentials import Signer
from veltrix.messaging.suppressions import hashes_of, suppressions_of
from veltrix.ports.errors import PortError
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason
from veltrix.ports.registration import NotificationPorts

_GATHERED_S: Final = 0.05


class MailTrouble(StrEnum):
    """`returned`: mail to the address came back. `off`: the organizer or its owner stopped all mail to it.
    `unsent`: this server sends no mail."""

    NONE = ""
    RETURNED = "returned"
    OFF = "off"
    UNSENT = "unsent"


class MailReach:
    """Whether an organizer's mail reaches addresses. `reaches` gathers the questions of many requests."""

    def __init__(
        self, settings: LiveSettings, signer: Signer, notification: NotificationPorts | None
    ) -> None:
        self._settings = settings
        self._signer = signer
        self._notification = notification
        self._asked: dict[tuple[str, str], None] = {}
        self._answer: asyncio.Task[set[tuple[str, str]]] | None = None

    async def reaches(self, organizer: str, email: str) -> bool:
        """Whether nothing is known that keeps mail from this address."""
        if self._notification is None or not self._settings.current.mail_leaves:
            return False
        addresses = hashes_of(self._signer, organizer, email)
        if not addresses:
            return False
        asked = organizer, addresses[0]
        self._asked[asked] = None
        if self._answer is None:
            self._answer = asyncio.create_task(
                self._kept(self._notification), name="registration/mail reaches"
            )
        try:
            return asked not in await asyncio.shield(self._answer)
        except PortError:
            return False

    async def _kept(self, ports: NotificationPorts) -> set[tuple[str, str]]:
        """The addresses that get no mail, of those that are asked for in the next moment."""
        await asyncio.sleep(_GATHERED_S)
        asked, self._asked, self._answer = list(self._asked), {}, None
        suppressed = await ports.notification_settings.suppressed(asked)
        stopped = {each for each, categories in suppressed.items() if EVERY_CATEGORY in categories}
        return stopped | await ports.deliveries.bounced(asked)

    async def mail_trouble(self, organizer: str, email: str) -> MailTrouble:
        """What is wrong with an organizer's mail to this address."""
        ports = self._notification
        if ports is None or not self._settings.current.mail_leaves:
            return MailTrouble.UNSENT
        addresses = hashes_of(self._signer, organizer, email)
        if not addresses:
            return MailTrouble.RETURNED
        asked = organizer, addresses[0]
        if asked in await ports.deliveries.bounced([asked]):
            return MailTrouble.RETURNED
        if asked not in await ports.notification_settings.suppressed([asked]):
            return MailTrouble.NONE
        reasons = {
            each.reason
            for each in await suppressions_of(ports, organizer, addresses[:1])
            if each.category == EVERY_CATEGORY
        }
        if Reason.BOUNCE in reasons:
            return MailTrouble.RETURNED
        return MailTrouble.OFF if reasons else MailTrouble.NONE
