"""What an organizer said earlier reaches each person earlier, although a message is queued in batches."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from random import Random
from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock
from tests.support.messaging.harness import SEND_NOW, MessageHarness, message_harness
from tests.support.notification.mails import parse_mail
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.adapters.memory import MemoryNotices
from veltrix.domain import limits
from veltrix.features.messaging import message_barriers, message_sending
from veltrix.features.messaging.message_sending import MessageSender
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.channel import Attempt, SendOutcome

pytestmark = pytest.mark.extended

NAMES = ("Ada", "Bob", "Cy", "Dan", "Eve", "Fay")


@pytest.fixture(autouse=True)
def _small_batches(monkeypatch):
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MIN", 1)
    monkeypatch.setattr(limits, "MESSAGE_PORTION_MAX", 2)
    monkeypatch.setattr("veltrix.features.messaging.message_sending.MESSAGE_BACKDATING_MS", 20_000)
    monkeypatch.setattr(limits, "READ_WAIT_S", 1)


class Organizer:
    """Tells an event's attendees the news, and remembers in `said` which mails they should get."""

    def __init__(self, harness: MessageHarness) -> None:
        self.harness = harness
        self.client = harness.platform.organizer
        self.said: list[str] = []
        self._orders: list[str] = []

    async def fill(self, mail_s: float) -> None:
        """Register everybody. After their confirmations, each mail takes `mail_s`."""
        self._orders = [await self.harness.register(name) for name in NAMES]
        await self._wait_for_mails(len(NAMES))
        mailbox, send = self.harness.mailbox, self.harness.mailbox.send

        async def send_slowly(mail):
            await asyncio.sleep(mail_s)
            return await send(mail)

        mailbox.sent.clear()
        mailbox.send = send_slowly

    async def write(self, send=SEND_NOW, **options) -> str:
        self.said.append(f"Message {len(self.said)}")
        texts = {"en": {"subject": self.said[-1], "text": "See you tomorrow."}}
        return (await self.harness.create_message(texts=texts, send=send, **options))["message"]["id"]

    async def reschedule(self, start: datetime | None = None) -> None:
        self.said.append("event_changed")
        start = start or datetime(2031, 6, len(self.said), tzinfo=UTC)
        times = {"starts_at": f"{start:%FT%H:%M}", "ends_at": f"{start + timedelta(hours=1):%FT%H:%M}"}
        (await self.client.patch(f"/v1/events/{self.harness.event}", json=times)).raise_for_status()

    async def cancel(self) -> None:
        self.said.append("event_cancelled")
        (await self.client.post(f"/v1/events/{self.harness.event}/cancel")).raise_for_status()

    async def heard(self) -> dict[str, list[str]]:
        """Return each person's mails in order: a message's subject, or else the mail's kind."""
        kinds = {
            notice.id: notice.kind
            for order in self._orders
            for notice, *_ in await self.harness.platform.notices.of_registration(order)
        }
        heard: dict[str, list[str]] = {name: [] for name in NAMES}
        for mail in self.harness.mailbox.sent.values():
            kind = kinds.get(mail.notice, "direct mail")
            label = str(parse_mail(mail.content).message["subject"]) if kind == "message" else kind
            heard[mail.recipient.partition("@")[0].title()].append(label)
        return heard

    async def assert_heard_in_order(self) -> None:
        await self._wait_for_mails(len(NAMES) * len(self.said))
        assert await self.heard() == dict.fromkeys(NAMES, self.said)

    async def _wait_for_mails(self, count: int) -> None:
        """Give up before the end of a barrier's lease could hide a deadlock."""
        for _ in range(280):
            if len(self.harness.mailbox.sent) < count:
                await asyncio.sleep(1)


@asynccontextmanager
async def full_event(mail_s: float = 0, **event):
    async with message_harness(
        pools=[{"key": "main", "capacity": 9}], **{"time_zone": "UTC"} | event
    ) as harness:
        organizer = Organizer(harness)
        await organizer.fill(mail_s)
        yield organizer


@pytest.mark.alike(every=5)
@pytest.mark.parametrize("seed", range(30))
async def test_everybody_hears_all_news_in_the_order_in_which_it_was_said(seed):
    random = Random(seed)
    async with full_event(mail_s=random.choice((0, 1, 8))) as organizer:
        steps = [organizer.write, *random.choices((organizer.write, organizer.reschedule), k=2)]
        for step in steps + [organizer.cancel, organizer.write][: random.randrange(3)]:
            await step()
            await asyncio.sleep(random.choice((0.002, 0.5, 2, 6)))
        await organizer.assert_heard_in_order()


@pytest.fixture
def _endless_backlog(monkeypatch):
    """Keep a message from queueing its batches, as an exhausted sending limit does."""
    monkeypatch.setattr(MemoryNotices, "has_backlog", AsyncMock(return_value=True))


@pytest.mark.usefixtures("_endless_backlog")
async def test_a_change_ends_the_backpressure_of_a_scheduled_message_that_has_outlasted_its_lease(
    monkeypatch,
):
    monkeypatch.setattr("veltrix.features.messaging.message_barriers.MESSAGE_BARRIER_LEASE_MS", 30_000)
    async with full_event() as organizer:
        await organizer.write({"when": "at", "time": (datetime.now(UTC) + timedelta(seconds=5)).isoformat()})
        await asyncio.sleep(message_barriers.MESSAGE_BARRIER_LEASE_MS / 1000 + 20)
        assert not organizer.harness.mailbox.sent
        await organizer.cancel()
        await organizer.assert_heard_in_order()


@pytest.mark.usefixtures("_endless_backlog")
async def test_a_reminder_follows_an_earlier_message():
    async with full_event() as organizer:
        await organizer.reschedule(datetime.now(UTC) + timedelta(hours=24, minutes=2))
        await asyncio.sleep(1)
        await organizer.write()
        organizer.said.append("reminder")
        await organizer.assert_heard_in_order()


async def test_a_message_whose_job_has_not_begun_precedes_the_cancellation(monkeypatch):
    step = MessageSender.step

    async def late_step(self, context):
        await asyncio.sleep(3)
        return await step(self, context)

    monkeypatch.setattr(MessageSender, "step", late_step)
    async with full_event() as organizer:
        await organizer.write()
        await organizer.cancel()
        await organizer.assert_heard_in_order()


@pytest.mark.parametrize("is_stopped", [False, True])
async def test_a_stalled_message_delays_a_cancellation_until_it_is_stopped_or_its_lease_ends(
    monkeypatch, is_stopped
):
    monkeypatch.setattr("veltrix.features.messaging.message_barriers.MESSAGE_BARRIER_LEASE_MS", 60_000)
    select = message_sending.select_registration_ids
    search = AsyncMock(side_effect=Unavailable("no search"))
    monkeypatch.setattr(message_sending, "select_registration_ids", search)
    async with full_event() as organizer:
        message = await organizer.write()
        await organizer.cancel()
        await asyncio.sleep(20)
        assert not organizer.harness.mailbox.sent
        if is_stopped:
            await organizer.client.delete(f"{organizer.harness.path}/{message}")
        await asyncio.sleep(10 if is_stopped else 50)
        assert len(organizer.harness.mailbox.sent) == len(NAMES)
        search.side_effect = select
        await asyncio.sleep(limits.RETRY_OUTAGE_MAX_S)
        await organizer.harness.wait_until_ended(message)
        assert await organizer.heard() == {name: ["event_cancelled"] for name in NAMES}


async def test_a_message_that_the_mail_server_defers_for_long_does_not_follow_the_cancellation():
    async with full_event() as organizer:
        deferred = Attempt(SendOutcome.NOT_SENT, "try again later", code=451, retry_after_s=3_600)
        organizer.harness.mailbox.script(deferred, SendOutcome.ACCEPTED)
        message = await organizer.write()
        await organizer.cancel()
        await asyncio.sleep(30)
        wall_clock.advance(2 * 3_600_000)
        assert (await organizer.harness.wait_until_ended(message))["deliveries"]["suppressed"] == 1
        assert await organizer.heard() == dict.fromkeys(NAMES, organizer.said) | {"Ada": ["event_cancelled"]}


@pytest.mark.usefixtures("_endless_backlog")
async def test_the_cancellation_of_a_series_follows_a_message_that_was_sent_from_another_date():
    async with full_event(mail_s=1, **TIMES) as organizer:
        harness = organizer.harness
        series = await create_weekly_series(harness.platform, event=harness.event)
        harness.path = f"/v1/events/{(await fetch_dates(harness.platform, series))[1]['event']}/messages"
        await organizer.write(dates="all")
        await asyncio.sleep(3)
        change = {"event": harness.event, "what": "cancel"}
        (await organizer.client.post(f"/v1/series/{series}/changes", json=change)).raise_for_status()
        organizer.said.append("direct mail")
        await organizer.assert_heard_in_order()
