"""Tests webhook delivery to unreliable HTTP receivers, with the queue in a real database (`stores`).

`publish_three_registrations` causes five webhooks: two for creating and opening the event, and one per
registration. `FlakyHandler` fails the first two attempts of each; `takes` says whether it processes them
anyway. A webhook may be duplicated only after an attempt whose outcome is unknown.
"""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.webhook import receiver as behaviours
from tests.support.webhook.delivering import delivering
from tests.support.webhook.scenes import (
    FlakyHandler,
    assert_delivered,
    fake_clock_receiver,
    publish_three_registrations,
)
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import OnUnknown

REJECTIONS = [
    behaviours.respond_with(500), behaviours.respond_with(404), behaviours.respond_with(307, location="/"),
    behaviours.respond_with(429, retry_after="7"),
    behaviours.respond_with(503, retry_after="Wed, 21 Oct 2099 07:28:00 GMT"),
]  # fmt: skip
DISCONNECTS = [behaviours.reset, behaviours.close_after_body]
ACCEPTING = [behaviours.truncated_response, behaviours.drip(status_line=False)]


@pytest.mark.parametrize("behaviour", REJECTIONS)
async def test_rejected_webhook_is_retried_without_duplicates(stores, behaviour):
    flaky = FlakyHandler(behaviour, takes=False)
    async with fake_clock_receiver(flaky) as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url)
        await publish_three_registrations(harness)
        await assert_delivered(harness, receiver, flaky, 5)
        assert await harness.count_unknown() == 0
        assert set(flaky.attempts.values()) == {3}
        first = (await harness.webhooks())[0]
        assert [row.outcome for row in await harness.attempts(first)] == ["not_sent", "not_sent", "accepted"]


@pytest.mark.parametrize("behaviour", DISCONNECTS)
async def test_disconnect_after_the_body_counts_as_unknown_and_is_retried(stores, behaviour):
    flaky = FlakyHandler(behaviour, takes=True)
    async with fake_clock_receiver(flaky) as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url)
        await publish_three_registrations(harness)
        await assert_delivered(harness, receiver, flaky, 5)
        assert await harness.count_unknown() == 10  # two failed attempts for each of five webhooks


@pytest.mark.parametrize("behaviour", [*ACCEPTING, "endless"])
async def test_status_200_counts_as_accepted_whatever_the_body(stores, behaviour):
    async with fake_clock_receiver() as receiver, delivering(*stores) as harness:
        receiver.behaviour = receiver.endless if behaviour == "endless" else behaviour
        await harness.endpoint(receiver.url)
        await publish_three_registrations(harness)
        deliveries = await harness.until_finished(5)
        assert {delivery.status for delivery in deliveries} == {NoticeStatus.ACCEPTED}
        assert len(receiver.ids) == len(set(receiver.ids)) == 5


async def test_status_410_disables_the_endpoint_until_it_is_enabled_again(stores):
    async with fake_clock_receiver(behaviours.respond_with(410)) as receiver, delivering(*stores) as harness:
        endpoint = await harness.endpoint(receiver.url, ordered=True)
        await publish_three_registrations(harness)
        statuses = Counter(delivery.status for delivery in await harness.until_finished(5))
        assert statuses == {NoticeStatus.DEAD: 5}
        assert len(receiver.ids) == 1
        (target,) = await harness.notices.targets([endpoint.id])
        assert (target.state, target.why) == (TargetState.DISABLED, "answered 410")
        receiver.behaviour = behaviours.accept
        await harness.action(AdminActionKind.ENABLE, target=endpoint.id)
        await harness.action(
            AdminActionKind.REPLAY, wanted=NoticeFilter(statuses=frozenset({NoticeStatus.DEAD}))
        )

        async def delivered():
            deliveries = await harness.webhooks()
            return [delivery.status for delivery in deliveries].count(NoticeStatus.ACCEPTED) == 5

        await harness.until(delivered)
        assert len(set(receiver.ids)) == 5
        assert len(receiver.ids) == 6, "only the webhook that got status 410 is sent twice"


async def test_hold_policy_retries_an_unknown_attempt_only_after_release(stores):
    async with fake_clock_receiver(behaviours.reset) as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url, on_unknown=OnUnknown.HOLD, kinds=frozenset({"event.created"}))
        await harness.fact_source.event()
        await harness.fact_source.publish()

        async def is_held():
            deliveries = await harness.webhooks()
            return bool(deliveries) and deliveries[0].held

        await harness.until(is_held)
        later_ms = harness.fact_source.clock.ms + 10 * limits.DAY_MS

        async def ten_days_have_passed():
            return harness.fact_source.clock.ms >= later_ms and harness.idle

        await harness.until(ten_days_have_passed)
        assert len(receiver.ids) == 1
        receiver.behaviour = behaviours.accept
        await harness.action(AdminActionKind.RELEASE, wanted=NoticeFilter())
        (delivery,) = await harness.until_finished(1)
        assert delivery.status is NoticeStatus.ACCEPTED
        assert receiver.ids == [delivery.notice.id] * 2


async def test_a_replay_sends_the_same_id_again(stores):
    async with fake_clock_receiver() as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url)
        await publish_three_registrations(harness)
        deliveries = await harness.until_finished(5)
        replayed_id = deliveries[2].notice.id
        receiver.request_arrived.clear()
        await harness.action(AdminActionKind.REPLAY, wanted=NoticeFilter(ids=(replayed_id,)))
        async with asyncio.timeout(HANG_TIMEOUT_S):
            await receiver.request_arrived.wait()
        await harness.until_finished(5)
        assert Counter(receiver.ids)[replayed_id] == 2
        assert sum(Counter(receiver.ids).values()) == 6
        assert receiver.requests[-1][1] == next(
            body for headers, body in receiver.requests if headers["webhook-id"] == replayed_id
        )


async def test_a_restart_sends_nothing_twice(stores):
    async with fake_clock_receiver() as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url)
        event = await publish_three_registrations(harness)
        await harness.until_finished(5)
        await harness.stop()
        await harness.start()
        await harness.fact_source.register(event, "Mary")
        await harness.fact_source.publish()
        await harness.until_finished(6)
        assert len(receiver.ids) == len(set(receiver.ids)) == 6


async def test_ordered_endpoint_gets_the_next_webhook_without_waiting_for_a_poll(stores, monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.dispatcher.NOTICE_POLL_S", 3_600.0)
    async with fake_clock_receiver() as receiver, delivering(*stores) as harness:
        await harness.endpoint(receiver.url, ordered=True)
        await publish_three_registrations(harness)
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while len(receiver.ids) < 5:
                receiver.request_arrived.clear()
                await receiver.request_arrived.wait()
    assert [fact["id"] for fact in receiver.facts()] == [f"0-{n}" for n in range(2, 7)]
