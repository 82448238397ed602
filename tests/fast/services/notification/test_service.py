"""Tests for starting, running and stopping the complete notification service.

The harness runs commands and publishes their facts. The service plans a notice (queued mail) for each
recipient and sends it. It is settled when nothing is left to plan or send.
"""

from __future__ import annotations

import asyncio
from email import message_from_string, policy
from typing import Any

import pytest

from tests.support.clock import within
from tests.support.notification.harness import (
    NotificationHarness,
    SeededRandomBytes,
    event_spec,
    settings,
    stores_of,
)
from veltrix.adapters.memory import MemoryMailbox
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.domain import limits
from veltrix.domain.commands import CancelEvent
from veltrix.domain.events.event import PoolSpec
from veltrix.ports.notification.channel import Attempt, Mail
from veltrix.services.notification.service import NotificationService


class SignallingMailbox(MemoryMailbox):
    """A mailbox that sets `all_sent` once the expected number of mails has been sent."""

    def __init__(self, expected: int) -> None:
        super().__init__()
        self.expected = expected
        self.all_sent = asyncio.Event()

    async def send(self, mail: Mail) -> Attempt:
        attempt = await super().send(mail)
        if len(self.sent) >= self.expected:
            self.all_sent.set()
        return attempt


def make_service(
    harness: NotificationHarness, requests_first=lambda: False, **changes
) -> NotificationService:
    """Return a service whose notice store uses the test environment's clock."""
    store: Any = harness.notices
    store.now_ms = harness.now_ms
    return NotificationService(
        notices=harness.notices,
        queries=harness.ledger,
        feed=harness.feed,
        vault=harness.vault,
        stores=stores_of(harness.notices),
        mail=[harness.mailbox],
        clock=harness.clock,
        entropy=SeededRandomBytes(),
        settings=settings(**changes),
        requests_first=requests_first,
    )


def _ready(service: NotificationService) -> bool:
    return service.ready


async def test_service_mails_published_facts_and_resumes_after_a_restart(tmp_path):
    mailbox = SignallingMailbox(expected=30)
    store = await SqliteNotices.open(tmp_path / "notices.db")
    harness = await NotificationHarness(notices=store, mailbox=mailbox).begin()
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=100),)))
    first = make_service(harness)
    await first.start()
    assert _ready(first)
    for number in range(30):
        await harness.register(event, f"P{number}")
    await harness.publish()
    async with within(10):
        await mailbox.all_sent.wait()
    await first.stop()
    await first.stop()
    assert not _ready(first)
    mailbox.all_sent.clear()
    mailbox.expected = 60
    await harness.submit(CancelEvent(), event)
    await harness.publish()
    second = make_service(harness)
    await second.start()
    async with within(10):
        await mailbox.all_sent.wait()
    await second.stop()
    assert await second.settled()
    assert len(mailbox.tries) == 60
    await store.close()


async def test_two_services_on_one_store_send_each_mail_once(tmp_path):
    mailbox = SignallingMailbox(expected=100)
    store = await SqliteNotices.open(tmp_path / "notices.db")
    harness = await NotificationHarness(notices=store, mailbox=mailbox).begin()
    event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=200),)))
    services = [make_service(harness), make_service(harness)]
    for instance in services:
        await instance.start()
    for number in range(100):
        await harness.register(event, f"P{number}")
        await harness.publish(harness.facts[-1:])
    async with within(10):
        await mailbox.all_sent.wait()
    for instance in services:
        await instance.stop()
    assert len(mailbox.tries) == 100
    await store.close()


@pytest.mark.parametrize("cache_full", [False, True], ids=["few", "too many to keep"])
async def test_planning_yields_to_requests_unless_the_fact_cache_is_full(monkeypatch, cache_full):
    """While `requests_first()` reports that HTTP requests need the CPU, the planner's position must not
    advance.

    With a full cache, the mail is sent although the server stays busy.
    """
    if cache_full:
        monkeypatch.setattr(limits, "NOTICE_RECENT_MAX", 1)
    mailbox = SignallingMailbox(expected=1)
    harness = await NotificationHarness(mailbox=mailbox).begin()
    event = await harness.event()
    await harness.publish()
    polled = asyncio.Event()
    is_busy = True

    def requests_first() -> bool:
        polled.set()
        return is_busy

    service = make_service(harness, requests_first)
    await service.start()
    async with within(10):
        await polled.wait()
    before = await harness.notices.position(0)
    await harness.register(event)
    await harness.publish()
    for _ in range(0 if cache_full else 3):
        polled.clear()
        async with within(10):
            await polled.wait()
        assert await harness.notices.position(0) == before
    is_busy = cache_full
    async with within(10):
        await mailbox.all_sent.wait()
    await service.stop()


async def test_service_is_not_settled_while_facts_are_unprocessed():
    harness = await NotificationHarness().begin()
    event = await harness.event()
    unstarted = make_service(harness)
    assert not await unstarted.settled()
    await harness.register(event)
    await harness.publish()
    mailbox = harness.mailbox = SignallingMailbox(expected=1)
    service = make_service(harness)
    await service.start()
    async with within(10):
        await mailbox.all_sent.wait()
    await service.stop()
    assert await service.settled()
    await harness.submit(CancelEvent(), event)
    assert not await service.settled()


@pytest.mark.parametrize(
    "invalid_setting",
    [{"sender": "nobody"}, {"sender": "A <a@b\r\nBcc: c@d>"}, {"reply_to": "not an address"}],
)
async def test_invalid_sender_or_reply_to_fails_at_construction(invalid_setting):
    harness = await NotificationHarness().begin()
    with pytest.raises(ValueError, match=r"not a valid (sender|address)"):
        make_service(harness, **invalid_setting)


@pytest.mark.parametrize("name", ["Box office", "Büro für Karten", ""])
def test_reply_to_keeps_its_display_name(name):
    header = settings(reply_to=f"{name} <office@example.org>").mail_sender().reply_to
    assert header is not None
    parsed = message_from_string(f"Reply-To: {header}\r\n\r\n", policy=policy.default)["reply-to"]
    (address,) = parsed.addresses
    assert (address.display_name, address.addr_spec) == (name, "office@example.org")
