"""Tests that a notification channel can be added, with SMS as the example.

A notice is one queued notification for one recipient on one channel. `harness.new_process()` builds an
in-memory notification process, here with the SMS sender in addition to e-mail.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from tests.support.notification.harness import NotificationHarness
from tests.support.notification.webhooks import ScriptedPoster
from veltrix.adapters.memory import MemoryNotices, MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import ClaimedNotice, NoticeFilter, NoticeStatus
from veltrix.services.notification.notice_data import NoticeData, NoticeDataLoader
from veltrix.services.notification.retry import MAIL_SCHEDULE, Schedule
from veltrix.services.notification.sender import NoMessage, PreparedMessage
from veltrix.services.notification.stores import NotificationStores

DOWN = Attempt(SendOutcome.NOT_SENT, "connection refused")


@dataclass
class FakeSmsGateway:
    """A fake SMS gateway that records messages unless it is down."""

    down: bool = False
    sent: list[tuple[str, str]] = field(default_factory=list)

    async def send(self, number: str, text: str) -> Attempt:
        if self.down:
            return DOWN
        self.sent.append((number, text))
        return Attempt(SendOutcome.ACCEPTED, code=200)


@dataclass
class SmsSender:
    """A sender that texts the number given as the answer to the event's `phone` question."""

    gateway: FakeSmsGateway
    data_loader: NoticeDataLoader
    schedule: Schedule = MAIL_SCHEDULE

    async def prepare(
        self, claimed: Sequence[ClaimedNotice]
    ) -> list[Callable[[], PreparedMessage | NoMessage]]:
        """Load the data of all notices at once."""
        return [partial(self._message, data) for data in await self.data_loader.load(claimed)]

    def holds_unknown(self, target: str) -> bool:
        """Return False, so that messages with an unknown outcome are retried."""
        return False

    async def forget(self, notices: list[str]) -> None:
        """Do nothing, because this sender stores no messages."""

    def _message(self, data: NoticeData | NoMessage) -> PreparedMessage | NoMessage:
        if isinstance(data, NoMessage):
            return data
        number = data.person.answers.get("phone")
        if not number:
            return NoMessage(NoticeStatus.SUPPRESSED, "no phone number")
        text = f"{data.person.name}: {data.event.spec.title.best('en')}, {data.notice.kind}"
        return PreparedMessage(partial(self.gateway.send, str(number), text))


async def test_adding_a_sender_sends_notices_on_its_channel_as_well():
    harness = await NotificationHarness().begin()
    gateway = FakeSmsGateway()
    event = await harness.event()
    ada = await harness.register(event, "Ada", answers={"phone": "+49301234"})
    bob = await harness.register(event, "Bob")
    await harness.publish()
    await harness.new_process(more=lambda loader: {"sms": SmsSender(gateway, loader)}).run()
    assert gateway.sent == [("+49301234", "Ada: Autumn Conference & Fair, confirmed")]
    assert len(harness.mails()) == 2
    for registration, expected in ((ada, NoticeStatus.ACCEPTED), (bob, NoticeStatus.SUPPRESSED)):
        rows = await harness.notices.of_registration(registration.id)
        statuses = {notice.channel: status for notice, status, *_ in rows}
        assert statuses == {"email": NoticeStatus.ACCEPTED, "sms": expected}


async def test_a_new_channel_has_retries_and_a_circuit_breaker():
    store = MemoryNotices()
    settings = MemoryNotificationSettings()
    gateway = FakeSmsGateway(down=True)
    harness = await NotificationHarness(notices=store).begin()
    event = await harness.event()
    people = limits.BREAKER_FAILURES + 2
    for number in range(people):
        await harness.register(event, f"P{number}", answers={"phone": f"+4930{number}"})
    await harness.publish()
    process = harness.new_process(
        NotificationStores(settings, store, store, ScriptedPoster(lambda post: DOWN), b"s" * 32),
        more=lambda loader: {"sms": SmsSender(gateway, loader)},
    )
    await process.run()
    [target] = await store.targets(["sms"])
    assert target.state is TargetState.OPEN
    assert len(harness.mails()) == people
    gateway.down = False
    for _ in range(4):
        harness.clock.ms += round(limits.BREAKER_PAUSE_MAX_S * 1000)
        await process.dispatch()
    assert len(gateway.sent) == people
    sms_notices = await store.search(NoticeFilter(channel="sms"), before=None, limit=100)
    assert {state.status for state in sms_notices} == {NoticeStatus.ACCEPTED}
