"""Tests at-least-once delivery of notices (queued mails and webhooks) when a notification worker is killed.

A killed worker never records its results, and the next worker starts from the store alone. A message may
arrive twice only if an attempt was recorded with an unknown outcome. Every scenario has six notices: a mail
and a webhook for each of three registrations. `worker.plan()` creates them.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, NoticeStoreAdapter
from tests.support.notification.harness import NotificationComponents, NotificationHarness
from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.facts import FactKind
from veltrix.formats.encoding.encryption import encrypt_secret
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome, WebhookPost
from veltrix.ports.notification.notices import OPEN, Delivery, NoticeFilter, NoticeStatus, PlannedNotices
from veltrix.ports.notification.settings import Endpoint, OnUnknown, Scheme, SigningSecret
from veltrix.services.notification.stores import NotificationStores

KEY = b"s" * 32
LEASE_MS = 60_000
ENDPOINT = Endpoint("ep_1", "org_1", "https://example.org/hook")
PEOPLE = ("Ada", "Bob", "Cleo")


@dataclass
class Sink:
    """A receiver of mails and webhooks.

    It returns `scripted_responses` first, and then accepts everything.

    Once `dies_after` messages have arrived, it stops responding, so that the test can kill the worker.
    """

    arrived: list[tuple[str, str]] = field(default_factory=list)
    dies_after: int | None = None
    scripted_responses: list[Attempt] = field(default_factory=list)
    hanging: asyncio.Event = field(default_factory=asyncio.Event)

    async def receive(self, channel: str, notice: str) -> Attempt:
        """Record a message, then respond or hang."""
        response = (
            self.scripted_responses.pop(0)
            if self.scripted_responses
            else Attempt(SendOutcome.ACCEPTED, code=200)
        )
        if response.sent is not SendOutcome.NOT_SENT:
            self.arrived.append((channel, notice))
        if self.dies_after is not None and len(self.arrived) >= self.dies_after:
            self.hanging.set()
            await asyncio.Event().wait()
        return response

    @property
    def duplicates(self) -> int:
        """The number of repeated deliveries."""
        return len(self.arrived) - len(set(self.arrived))


class SinkMail:
    """A mail transport that delivers to a `Sink`."""

    def __init__(self, sink: Sink) -> None:
        self._sink = sink

    @property
    def name(self) -> str:
        return "email"

    async def send(self, mail: Mail) -> Attempt:
        return await self._sink.receive("email", mail.notice)

    async def forget(self, notices: list[str]) -> None:
        """Do nothing: delivered mail cannot be deleted."""

    async def close(self) -> None:
        """Do nothing: there is no connection."""


class SinkPoster:
    """A webhook client that delivers to a `Sink`."""

    def __init__(self, sink: Sink) -> None:
        self._sink = sink

    async def post(self, post: WebhookPost) -> Attempt:
        assert post.secrets == ("whsec_c2VjcmV0",)
        return await self._sink.receive("webhook", post.notice)

    async def close(self) -> None:
        """Do nothing: there is no connection."""


@dataclass
class DeliveryScenario:
    """The stores and the sink that successive workers share."""

    harness: NotificationHarness
    store: NoticeStoreAdapter
    notification_settings: MemoryNotificationSettings
    sink: Sink

    @classmethod
    async def build(cls, store: NoticeStoreAdapter, endpoint: Endpoint = ENDPOINT) -> DeliveryScenario:
        """Create an event, an endpoint and three registrations, with no notices planned yet."""
        notification_settings = MemoryNotificationSettings()
        sink = Sink()
        harness = NotificationHarness(notices=store, mailbox=SinkMail(sink))
        await harness.begin()
        event = await harness.event()
        organizer = harness.facts[0].fact.organizer
        harness.facts.clear()
        await notification_settings.put_endpoint(Endpoint(**{**_fields(endpoint), "organizer": organizer}))
        sealed = encrypt_secret(b"whsec_c2VjcmV0", KEY, b"n" * 12, endpoint.id, "sec_1")
        await notification_settings.add_secret(
            SigningSecret("sec_1", endpoint.id, Scheme.V1, sealed, created_ms=1)
        )
        scenario = cls(harness, store, notification_settings, sink)
        position = harness.state.next_seq - 1
        await store.record(0, after_seq=0, upto_seq=position, planned=PlannedNotices())
        for name in PEOPLE:
            await harness.register(event, name)
        await harness.publish()
        return scenario

    def worker(self, **changes: Any) -> NotificationComponents:
        """Return a new worker that has only the stored state."""
        poster = SinkPoster(self.sink)
        notification_stores = NotificationStores(
            self.notification_settings, self.store, self.store, poster, KEY
        )
        return self.harness.new_process(stores=notification_stores, **changes)

    async def notices(self) -> list[Delivery]:
        return await self.store.search(NoticeFilter(), before=None, limit=1_000)

    async def unknown_attempts(self) -> int:
        """Count the attempts whose outcome is unknown."""
        rows = [await self.store.attempts(delivery.notice.id) for delivery in await self.notices()]
        return sum(row.outcome == SendOutcome.UNKNOWN for attempts in rows for row in attempts)

    async def drain(self) -> None:
        """Run new workers until no notice is left to deliver."""
        for _ in range(60):
            self.harness.clock.ms += LEASE_MS + 1
            await self.worker().run()
            counts = await self.store.counts()
            if not any(counts[status] for status in OPEN):
                return
        raise AssertionError(f"still to be done: {await self.store.counts()}")

    async def assert_all_delivered(self) -> None:
        """Assert that every notice exists once and arrived, with no more duplicates than unknown attempts."""
        stored = await self.notices()
        expected = {
            (fact.seq, channel)
            for fact in self.harness.facts
            if fact.fact.kind is FactKind.REGISTRATION_CONFIRMED
            for channel in ("email", "webhook")
        }
        keys = Counter((delivery.notice.seq, delivery.notice.channel) for delivery in stored)
        assert keys == Counter(dict.fromkeys(expected, 1))
        assert {delivery.status for delivery in stored} == {NoticeStatus.ACCEPTED}
        assert set(self.sink.arrived) == {
            (delivery.notice.channel, delivery.notice.id) for delivery in stored
        }
        assert self.sink.duplicates <= await self.unknown_attempts()


def _fields(endpoint: Endpoint) -> dict[str, Any]:
    return {name: getattr(endpoint, name) for name in endpoint.__dataclass_fields__}


async def store_after_restart(subject: AdapterUnderTest[NoticeStoreAdapter]) -> NoticeStoreAdapter:
    """Reopen a persistent store, or return an in-memory store as it is."""
    return await subject.reopen() if subject.entry.persistent else subject.adapter


async def kill(worker: NotificationComponents) -> None:
    """Cancel the worker's sends without recording their results."""
    tasks = [task for task in worker.dispatcher._sending.values() if task is not None]
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)


async def await_responses(worker: NotificationComponents) -> None:
    """Wait for the worker's sends without recording their results."""
    await asyncio.gather(*(task for task in worker.dispatcher._sending.values() if task is not None))


async def test_kill_between_claim_and_send_delivers_without_duplicates(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    worker = scenario.worker()
    await worker.plan()
    claimed = await scenario.store.claim(scenario.harness.clock.ms, limit=100, lease_ms=LEASE_MS)
    assert len(claimed) == 6
    scenario.store = scenario.harness.notices = await store_after_restart(deliveries)
    assert (await scenario.store.counts())[NoticeStatus.ATTEMPTING] == 6
    await scenario.drain()
    await scenario.assert_all_delivered()
    assert (scenario.sink.duplicates, await scenario.unknown_attempts()) == (0, 6)


@pytest.mark.parametrize("dies_after", [1, 2, 4, 6])
async def test_kill_after_transmitting_counts_as_unknown_and_redelivers(
    deliveries: AdapterUnderTest[NoticeStoreAdapter], dies_after: int
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    scenario.sink.dies_after = dies_after
    worker = scenario.worker()
    await worker.plan()
    await worker.dispatcher.step()
    await scenario.sink.hanging.wait()
    await kill(worker)
    scenario.store = scenario.harness.notices = await store_after_restart(deliveries)
    scenario.sink.dies_after = None
    await scenario.drain()
    await scenario.assert_all_delivered()
    assert scenario.sink.duplicates >= 1, "an unrecorded delivery must be repeated"


async def test_kill_before_recording_responses_delivers_twice(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    worker = scenario.worker()
    await worker.plan()
    await worker.dispatcher.step()
    await await_responses(worker)
    assert len(scenario.sink.arrived) == 6
    scenario.store = scenario.harness.notices = await store_after_restart(deliveries)
    await scenario.drain()
    await scenario.assert_all_delivered()
    assert (scenario.sink.duplicates, await scenario.unknown_attempts()) == (6, 6)


async def test_lost_response_while_planning_creates_each_notice_once(
    deliveries: AdapterUnderTest[NoticeStoreAdapter], monkeypatch
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    worker = scenario.worker()
    record = scenario.store.record

    async def lost(*arguments: Any) -> Any:
        await record(*arguments)
        raise Unavailable("the answer was lost")

    monkeypatch.setattr(scenario.store, "record", lost)
    worker.planner.sweep()
    with suppress(Unavailable):
        while await worker.planner.step():
            pass
    monkeypatch.undo()
    successors = [scenario.worker(), scenario.worker()]
    for successor in successors:
        await successor.plan()
    await scenario.drain()
    await scenario.assert_all_delivered()
    assert scenario.sink.duplicates == 0


async def test_results_of_a_worker_with_an_expired_lease_are_ignored(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    slow = scenario.worker()
    await slow.plan()
    await slow.dispatcher.step()
    await await_responses(slow)
    scenario.harness.clock.ms += LEASE_MS + 1
    scenario.sink.scripted_responses = [Attempt(SendOutcome.NOT_SENT, "answered 503", code=503)] * 6
    await scenario.worker().run()
    waiting = await scenario.store.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.PENDING})), before=None, limit=10
    )
    assert len(waiting) == 6
    await slow.dispatcher.flush()
    assert await scenario.store.search(NoticeFilter(), before=None, limit=10) == waiting, (
        "results of expired claims are ignored"
    )
    await scenario.drain()
    await scenario.assert_all_delivered()
    assert (scenario.sink.duplicates, await scenario.unknown_attempts()) == (6, 6)


async def test_hold_policy_leaves_unknown_outcomes_to_an_operator(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    scenario = await DeliveryScenario.build(
        deliveries.adapter, Endpoint("ep_1", "org", "https://x", on_unknown=OnUnknown.HOLD)
    )
    scenario.sink.dies_after = 6
    worker = scenario.worker(hold=True)
    await worker.plan()
    await worker.dispatcher.step()
    await scenario.sink.hanging.wait()
    await kill(worker)
    scenario.sink.dies_after = None
    scenario.harness.clock.ms += LEASE_MS + 1
    await scenario.worker(hold=True).run()
    held = await scenario.store.search(NoticeFilter(held=True), before=None, limit=10)
    assert len(held) == 6
    assert scenario.sink.duplicates == 0
    organizer = held[0].notice.organizer
    webhooks = NoticeFilter(channel="webhook")
    await scenario.notification_settings.add_action(
        AdminAction(AdminActionKind.RELEASE, organizer, scenario.harness.clock.ms, webhooks)
    )
    await scenario.notification_settings.add_action(
        AdminAction(AdminActionKind.DROP, organizer, scenario.harness.clock.ms, NoticeFilter(channel="email"))
    )
    progress = await scenario.store.progress()
    for action in await scenario.notification_settings.actions(after_seq=0, limit=5):
        progress = await scenario.store.carry_out(action, progress, scenario.harness.clock.ms)
    await scenario.worker(hold=True).run()
    counts = await scenario.store.counts()
    assert (counts[NoticeStatus.ACCEPTED], counts[NoticeStatus.SUPPRESSED]) == (3, 3)


async def test_exhausted_retries_become_dead_letters_that_can_be_replayed(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    scenario = await DeliveryScenario.build(deliveries.adapter)
    scenario.sink.scripted_responses = [Attempt(SendOutcome.NOT_SENT, "answered 500", code=500)] * 1_000
    worker = scenario.worker()
    await worker.plan()
    for _ in range(300):
        scenario.harness.clock.ms += 3_600_000
        await worker.dispatch()
        counts = await scenario.store.counts()
        if counts[NoticeStatus.DEAD] == 6:
            break
    dead = await scenario.store.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.DEAD})), before=None, limit=10
    )
    attempts_max = {"email": limits.MAIL_ATTEMPTS_MAX, "webhook": limits.WEBHOOK_ATTEMPTS_MAX}
    assert {(delivery.notice.channel, delivery.attempts) for delivery in dead} == set(attempts_max.items())
    scenario.sink.scripted_responses = []
    scenario.sink.arrived.clear()
    action = AdminAction(
        AdminActionKind.REPLAY, dead[0].notice.organizer, scenario.harness.clock.ms, NoticeFilter(), seq=1
    )
    await scenario.store.carry_out(action, await scenario.store.progress(), scenario.harness.clock.ms)
    scenario.harness.clock.ms += 3_600_000
    await scenario.worker().run()
    await scenario.assert_all_delivered()
