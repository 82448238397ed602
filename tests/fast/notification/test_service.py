"""Tests for starting, running and stopping the complete notification service."""

from __future__ import annotations

import asyncio
from email import message_from_string, policy
from typing import Any

import pytest

from tests.support.notification.stage import (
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
from veltrix.notification.service import NotificationService
from veltrix.ports.notification.channel import Attempt, Mail


class SignallingMailbox(MemoryMailbox):
    """A mailbox that sets `full` once the expected number of mails has been sent."""

    def __init__(self, expected: int) -> None:
        super().__init__()
        self.expected = expected
        self.full = asyncio.Event()

    async def send(self, mail: Mail) -> Attempt:
        attempt = await super().send(mail)
        if len(self.sent) >= self.expected:
            self.full.set()
        return attempt


def make_service(stage: NotificationHarness, requests_first=lambda: False, **changes) -> NotificationService:
    """Return a service whose notice store uses the test environment's clock."""
    store: Any = stage.notices
    store.now_ms = stage.now_ms
    return NotificationService(
        notices=stage.notices,
        queries=stage.ledger,
        feed=stage.feed,
        vault=stage.vault,
        stores=stores_of(stage.notices),
        mail=[stage.mailbox],
        clock=stage.clock,
        entropy=SeededRandomBytes(),
        settings=settings(**changes),
        requests_first=requests_first,
    )


def _ready(running: NotificationService) -> bool:
    return running.ready


async def test_service_mails_published_facts_and_resumes_after_a_restart(tmp_path):
    mailbox = SignallingMailbox(30)
    store = await SqliteNotices.open(tmp_path / "notices.db")
    stage = await NotificationHarness(notices=store, mailbox=mailbox).begin()
    event = await stage.event(event_spec(pools=(PoolSpec("main", 100),)))
    first = make_service(stage)
    await first.start()
    assert _ready(first)
    for number in range(30):
        await stage.register(event, f"P{number}")
    await stage.publish()
    await asyncio.wait_for(mailbox.full.wait(), 10)
    await first.stop()
    await first.stop()
    assert not _ready(first)
    mailbox.full.clear()
    mailbox.expected = 60
    await stage.ask(CancelEvent(), event)
    await stage.publish()
    second = make_service(stage)
    await second.start()
    await asyncio.wait_for(mailbox.full.wait(), 10)
    await second.stop()
    assert await second.settled()
    assert len(mailbox.tries) == 60
    await store.close()


async def test_two_services_on_one_store_send_each_mail_once(tmp_path):
    mailbox = SignallingMailbox(100)
    store = await SqliteNotices.open(tmp_path / "notices.db")
    stage = await NotificationHarness(notices=store, mailbox=mailbox).begin()
    event = await stage.event(event_spec(pools=(PoolSpec("main", 200),)))
    services = [make_service(stage), make_service(stage)]
    for instance in services:
        await instance.start()
    for number in range(100):
        await stage.register(event, f"P{number}")
        await stage.publish(stage.facts[-1:])
    await asyncio.wait_for(mailbox.full.wait(), 10)
    for instance in services:
        await instance.stop()
    assert len(mailbox.tries) == 100
    await store.close()


@pytest.mark.parametrize("cache_full", [False, True], ids=["few", "too many to keep"])
async def test_planning_yields_to_requests_unless_the_fact_cache_is_full(monkeypatch, cache_full):
    if cache_full:
        monkeypatch.setattr(limits, "NOTICE_RECENT_MAX", 1)
    mailbox = SignallingMailbox(1)
    stage = await NotificationHarness(mailbox=mailbox).begin()
    event = await stage.event()
    await stage.publish()
    polled, is_busy = asyncio.Event(), True

    def requests_first() -> bool:
        polled.set()
        return is_busy

    running = make_service(stage, requests_first)
    await running.start()
    await asyncio.wait_for(polled.wait(), 10)
    before = await stage.notices.position(0)
    await stage.register(event)
    await stage.publish()
    for _ in range(0 if cache_full else 3):
        polled.clear()
        await asyncio.wait_for(polled.wait(), 10)
        assert await stage.notices.position(0) == before
    is_busy = cache_full
    await asyncio.wait_for(mailbox.full.wait(), 10)
    await running.stop()


async def test_service_is_not_settled_while_facts_are_unprocessed():
    stage = await NotificationHarness().begin()
    event = await stage.event()
    unstarted = make_service(stage)
    assert not await unstarted.settled()
    await stage.register(event)
    await stage.publish()
    mailbox = stage.mailbox = SignallingMailbox(1)
    running = make_service(stage)
    await running.start()
    await asyncio.wait_for(mailbox.full.wait(), 10)
    await running.stop()
    assert await running.settled()
    await stage.ask(CancelEvent(), event)
    assert not await running.settled()


@pytest.mark.parametrize(
    "invalid_setting",
    [{"sender": "nobody"}, {"sender": "A <a@b\r\nBcc: c@d>"}, {"reply_to": "not an address"}],
)
async def test_invalid_sender_or_reply_to_fails_at_construction(invalid_setting):
    stage = await NotificationHarness().begin()
    with pytest.raises(ValueError, match=r"not a valid (sender|address)"):
        make_service(stage, **invalid_setting)


@pytest.mark.parametrize("name", ["EncryptedPayload office", "Büro für Karten", ""])
def test_reply_to_keeps_its_display_name(name):
    header = settings(reply_to=f"{name} <office@example.org>").mail_sender().reply_to
    assert header is not None
    parsed = message_from_string(f"Reply-To: {header}\r\n\r\n", policy=policy.default)["reply-to"]
    (address,) = parsed.addresses
    assert (address.display_name, address.addr_spec) == (name, "office@example.org")
