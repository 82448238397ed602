"""A harness for testing the messages that organizers send to an event's attendees."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

from tests.support.clock import within
from tests.support.notification.mails import parse_mail
from tests.support.platform import POLL_S, order_body, running_platform
from veltrix.adapters.memory import MemoryMailbox
from veltrix.features.messaging.message_barriers import MessageBarrierStore
from veltrix.features.news.readers import StoredReaders
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.withheld_mails import WithheldMailStore
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores

MESSAGE_TEXTS = {
    "en": {"subject": "News: {{ title }}", "text": "Hello {{ name }}, bring a cup.\n\n{{ link }}"},
    "de": {"subject": "Neues: {{ title }}", "text": "Hallo {{ name }}, bitte eine Tasse mitbringen."},
}
SUBJECT_PREFIXES = ("News", "Neues", "New:")
"""These tell the tests' messages from other mails."""
SEND_NOW = {"when": "now"}


class MessageHarness:
    """An event with a notification service that delivers to an in-memory mailbox."""

    def __init__(self, platform: Any, event: str) -> None:
        self.platform = platform
        self.event = event
        self.mailbox = MemoryMailbox()
        self.path = f"/v1/events/{event}/messages"
        self.notification = NotificationService(
            notices=platform.notices,
            queries=platform.ledger,
            feed=platform.feed,
            vault=platform.vault,
            mail=[self.mailbox],
            clock=platform.clock,
            entropy=platform.entropy,
            settings=NotificationConfig(
                "http://house", "Acme <acme@example.org>", platform.signer, partitions=1
            ),
            presentations=PresentationStore(
                platform.documents, platform.signer, platform.entropy, platform.clock
            ),
            withheld=WithheldMailStore(platform.documents, platform.signer, platform.entropy),
            barriers=MessageBarrierStore(
                platform.documents, platform.signer, platform.entropy, platform.clock
            ),
            stores=NotificationStores(
                platform.notification_settings,
                deliveries=platform.notices,
                action_executor=platform.notices,
                webhook_transport=Any,  # a placeholder, since these tests send no webhooks
                secret_key=b"t" * 32,
                news_readers=StoredReaders(
                    platform.documents,
                    platform.ledger,
                    platform.vault,
                    platform.signer,
                    platform.entropy,
                    platform.clock,
                ),
            ),
        )

    async def register(self, name: str, **fields: Any) -> str:
        """Register a person and return the registration's id."""
        response = await self.platform.register(self.event, order_body(name, **fields))
        return response.json()["registration"]["id"]

    async def create_message(self, status: int = 201, **body: Any) -> dict[str, Any]:
        """Create a message, assert the response's status, and return its JSON."""
        response = await self.platform.organizer.post(self.path, json={"texts": MESSAGE_TEXTS, **body})
        assert response.status_code == status, response.text
        return response.json()

    async def wait_until_ended(self, message: str, waiting: int = 0) -> dict[str, Any]:
        """Return the message once it has ended and at most `waiting` mails are pending."""
        state: dict[str, Any] = {}

        async def has_ended() -> bool:
            state.update((await self.platform.organizer.get(f"{self.path}/{message}")).json())
            return bool(state["message"]["ended_at"]) and state["deliveries"]["waiting"] <= waiting

        await self.until(has_ended)
        return state

    async def until(self, condition: Callable[[], Awaitable[bool]]) -> None:
        """Poll until the condition holds."""
        async with within(30):
            while not await condition():  # noqa: ASYNC110 - there is no event to await
                await asyncio.sleep(POLL_S)

    def received_texts(self) -> dict[str, str]:
        """Return the text of each delivered message, keyed by the local part of the address.

        Other mails, such as order confirmations, are left out.
        """
        mails = [(sent.recipient, parse_mail(sent.content)) for sent in self.mailbox.sent.values()]
        messages = [
            (to, mail) for to, mail in mails if str(mail.message["subject"]).startswith(SUBJECT_PREFIXES)
        ]
        assert len(dict(messages)) == len(messages), "nobody gets a message twice"
        return {to.partition("@")[0]: mail.text for to, mail in messages}


@asynccontextmanager
async def message_harness(sending: bool = True, start_platform: Any = running_platform, **changes: Any):
    """Yield a harness with an open event of capacity three."""
    async with start_platform() as platform:
        harness = MessageHarness(platform, await platform.open_event(**changes))
        if sending:
            await harness.notification.start()
        try:
            yield harness
        finally:
            await harness.notification.stop()
