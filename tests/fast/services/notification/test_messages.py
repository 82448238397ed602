"""Tests how the notification service turns an organizer's message to attendees into mails.

A message arrives as queued tasks (`AdminAction`): one with the encrypted texts, then one per batch of
recipients. Planning creates a notice (queued mail) for each person. Stopping a message deletes its texts
(`forget_payload`).
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from tests.support.notification.harness import (
    ORGANIZER,
    SENDER,
    SIGNER,
    TEXTS,
    NotificationHarness,
    address_of,
    person_of,
)
from tests.support.notification.mails import notice_data, parse_mail, render_notice
from tests.support.webhook.delivering import KEY
from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import AddressHashes, encrypt_secret
from veltrix.ports.branding import Branding
from veltrix.ports.notification.admin_actions import (
    AdminAction,
    AdminActionKind,
    MessageContent,
    MessageText,
)
from veltrix.ports.notification.notice_partitions import MESSAGE_PARTITION
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.previews import Draft
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.services.notification.admin_actions import AdminActionRunner
from veltrix.services.notification.mail.branding import MailBrandings
from veltrix.services.notification.mail.messages import MessageTexts
from veltrix.services.notification.mail.renderer import Renderer
from veltrix.services.notification.stores import NotificationStores

MESSAGE_TEXTS = (
    MessageText("en", "News about {{ title }}", "Hello {{ name }},\n\nbring a <b>cup</b>.\n{{ link }}"),
    MessageText("de", "Neues: {{ title }}", "Hallo {{ name }}, bitte eine Tasse mitbringen."),
)


class MessageHarness:
    """A helper that queues messages for one event and collects the resulting mails."""

    def __init__(self, harness: NotificationHarness, event: str) -> None:
        self.notifications, self.event = harness, event
        self.settings = MemoryNotificationSettings()
        notices: Any = harness.notices
        stores = NotificationStores(
            self.settings,
            deliveries=notices,
            action_executor=notices,
            webhook_transport=Any,  # a placeholder, because no webhooks are sent
            secret_key=KEY,
        )
        self.process = harness.new_process(stores)
        self.runner = AdminActionRunner(
            self.settings, notices, self.process.dispatcher.clock, lambda: None, ("email",), harness.ledger
        )

    async def create_message(
        self, texts: tuple[MessageText, ...] = MESSAGE_TEXTS, expires_ms: int = 0
    ) -> int:
        """Store a message's texts, and return its number."""
        content = msgspec.msgpack.encode(MessageContent(texts, expires_ms))
        payload = encrypt_secret(content, KEY, nonce=b"n" * 12, owner=ORGANIZER, name=AdminActionKind.MESSAGE)
        action = AdminAction(
            AdminActionKind.MESSAGE,
            ORGANIZER,
            self.notifications.clock.ms,
            NoticeFilter(event=self.event),
            payload=payload,
        )
        return await self.settings.add_action(action)

    async def plan(self, message_number: int, people: dict[str, str]) -> None:
        """Plan the message for `people`, which maps names to registration ids."""
        wanted = NoticeFilter(event=self.event, ids=tuple(people.values()))
        hashes = tuple(map(person_of, people))
        action = AdminAction(
            AdminActionKind.MESSAGE,
            ORGANIZER,
            self.notifications.clock.ms,
            wanted,
            target=str(message_number),
            addresses=hashes,
        )
        await self.settings.add_action(action)
        while await self.runner.step():
            pass

    async def sent(self) -> dict[str, str]:
        """Send pending mails, and return their texts by recipient."""
        await self.process.dispatch()
        mails = [(mail.recipient, parse_mail(mail.content).text) for mail in self.notifications.mails()]
        assert len(mails) == len(dict(mails)), "nobody gets a message twice"
        return dict(mails)

    async def statuses(self, message_number: int) -> dict[NoticeStatus, int]:
        """Return the number of the message's notices in each status."""
        notices: Any = self.notifications.notices
        return await notices.statuses(MESSAGE_PARTITION, message_number)


@pytest.fixture
async def harness():
    harness = await NotificationHarness().begin()
    return MessageHarness(harness, await harness.event())


async def test_each_person_gets_a_message_once_in_their_language(harness):
    ada = await harness.notifications.register(harness.event, "Ada")
    ada_second = await harness.notifications.register(harness.event, "Ada")
    bob = await harness.notifications.register(harness.event, "Bob", locale="de-AT")
    await harness.notifications.register(harness.event, "Eve")
    message_number = await harness.create_message()
    await harness.plan(message_number, {"Ada": ada.id, "Bob": bob.id})
    await harness.plan(message_number, {"Ada": ada.id, "Bob": bob.id})
    await harness.plan(message_number, {"Ada": ada_second.id})
    sent = await harness.sent()
    assert sent.keys() == {address_of("Ada"), address_of("Bob")}
    assert "Hello Ada,\r\n\r\nbring a <b>cup</b>." in sent[address_of("Ada")]
    assert "/r/" in sent[address_of("Ada")]
    assert "Hallo Bob, bitte eine Tasse" in sent[address_of("Bob")]
    assert all("/u/org_1/message/u1" in text for text in sent.values())
    mail = parse_mail(harness.notifications.mails()[-1].content)
    assert mail.message["list-unsubscribe-post"] == "List-Unsubscribe=One-Click"
    assert not mail.pictures
    assert await harness.statuses(message_number) == {NoticeStatus.ACCEPTED: 2}


async def test_stopped_or_expired_message_is_suppressed(harness):
    ada = await harness.notifications.register(harness.event, "Ada")
    stopped = await harness.create_message()
    expired = await harness.create_message(expires_ms=harness.notifications.clock.ms)
    for message_number in (stopped, expired):
        await harness.plan(message_number, {"Ada": ada.id})
    await harness.settings.forget_payload(stopped)
    assert await harness.sent() == {}
    for message_number in (stopped, expired):
        assert await harness.statuses(message_number) == {NoticeStatus.SUPPRESSED: 1}


async def test_unsubscribing_after_planning_suppresses_the_message(harness):
    ada = await harness.notifications.register(harness.event, "Ada")
    message_number = await harness.create_message()
    await harness.plan(message_number, {"Ada": ada.id})
    address = AddressHashes.from_secret(SIGNER.secret).of(ORGANIZER, address_of("Ada"))
    await harness.settings.suppress(
        [Suppression(ORGANIZER, address, "message", Reason.UNSUBSCRIBE, created_ms=1)]
    )
    assert await harness.sent() == {}
    assert await harness.statuses(message_number) == {NoticeStatus.SUPPRESSED: 1}


async def test_message_starts_with_the_organizers_logo_or_name():
    branding = Branding("Tea & Co", "/images/a.png", logo_width=640, logo_height=160)

    class FakeBrandingStore:
        async def find(self, organizer, event=""):
            return branding

    data = notice_data(NoticeKind.MESSAGE)
    data.notice = replace(data.notice, seq=0)
    messages = MessageTexts.of([Draft(NoticeKind.MESSAGE, "en", "News", "Hello {{ name }}")])
    for logo, start in (("/images/a.png", '<img src="https://tickets.example/images/a.png"'), ("", "<b>")):
        branding = replace(branding, logo=logo)
        renderer = Renderer(
            SENDER, SIGNER, TEXTS, messages=messages, brandings=MailBrandings(FakeBrandingStore())
        )
        await renderer.brandings.prepare([data.notice])
        html = render_notice(data, renderer).html
        assert html.index(start) < html.index("Tea &amp; Co") < html.index("Hello")
