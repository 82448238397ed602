"""A harness for testing the messages that organizers send to an event's attendees."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from tests.support.house import POLL_S, a_house, person
from tests.support.notification.mails import opened
from veltrix.adapters.memory import MemoryMailbox
from veltrix.notification.config import NotificationConfig
from veltrix.notification.service import NotificationService
from veltrix.notification.stores import NotificationStores
from veltrix.records.withheld_mails import WithheldMailStore

WORDS = {
    "en": {"subject": "News: {{ title }}", "text": "Hello {{ name }}, bring a cup.\n\n{{ link }}"},
    "de": {"subject": "Neues: {{ title }}", "text": "Hallo {{ name }}, bitte eine Tasse mitbringen."},
}
NOW = {"when": "now"}


class Office:
    """An event with a notification service that delivers to an in-memory mailbox."""

    def __init__(self, house: Any, event: str) -> None:
        self.house, self.event, self.mailbox = house, event, MemoryMailbox()
        self.path = f"/v1/events/{event}/messages"
        self.notification = NotificationService(
            notices=house.notices,
            queries=house.ledger,
            feed=house.feed,
            vault=house.vault,
            mail=[self.mailbox],
            clock=house.clock,
            entropy=house.entropy,
            settings=NotificationConfig("http://house", "Acme <acme@example.org>", house.signer, 1),
            withheld=WithheldMailStore(house.documents, house.signer, house.entropy),
            stores=NotificationStores(
                house.notification_settings, house.notices, house.notices, Any, b"t" * 32
            ),
        )

    async def register(self, name: str, **fields: Any) -> str:
        """Register somebody; returns the registration's id."""
        response = await self.house.register(self.event, person(name, **fields))
        return response.json()["registration"]["id"]

    async def write(self, status: int = 201, **body: Any) -> dict[str, Any]:
        response = await self.house.organizer.post(self.path, json={"texts": WORDS, **body})
        assert response.status_code == status, response.text
        return response.json()

    async def ended(self, message: str, waiting: int = 0) -> dict[str, Any]:
        """Return the message once it has ended and at most `waiting` mails are pending."""
        state: dict[str, Any] = {}

        async def has_ended() -> bool:
            state.update((await self.house.organizer.get(f"{self.path}/{message}")).json())
            return bool(state["message"]["ended_at"]) and state["deliveries"]["waiting"] <= waiting

        await self.until(has_ended)
        return state

    async def until(self, condition: Callable[[], Awaitable[bool]]) -> None:
        """Give way to other tasks until the condition holds."""
        async with asyncio.timeout(30):
            while not await condition():  # noqa: ASYNC110 - there is no event to await
                await asyncio.sleep(POLL_S)

    def told(self) -> dict[str, str]:
        """Return the text of each delivered message, keyed by the local part of the address."""
        mails = [(sent.recipient, opened(sent.content)) for sent in self.mailbox.sent.values()]
        messages = [(to, mail) for to, mail in mails if str(mail.message["subject"]).startswith("Ne")]
        assert len(dict(messages)) == len(messages), "nobody gets a message twice"
        return {to.partition("@")[0]: mail.text for to, mail in messages}


@asynccontextmanager
async def an_office(sending: bool = True, **changes: Any):
    """Yield a harness with an open event of capacity three."""
    async with a_house() as house:
        office = Office(house, await house.open_event(**changes))
        if sending:
            await office.notification.start()
        try:
            yield office
        finally:
            await office.notification.stop()
