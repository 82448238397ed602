"""Tests of webhook delivery from the notification service to a local HTTP receiver.

Each fact creates one notice (outgoing message) per endpoint, which is duplicated only if an attempt's outcome
is unknown. `publish_three_registrations` publishes five facts: the event's creation and opening, and three
confirmations. `acts` provides the behaviours of the receiver.
"""

from __future__ import annotations

from collections import Counter

import pytest

from tests.support.webhook import receiver as acts
from tests.support.webhook.delivering import delivering
from tests.support.webhook.scenes import (
    FlakyHandler,
    assert_delivered,
    fake_clock_receiver,
    publish_three_registrations,
)
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite import OutreachFile, SqliteNotices
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus

pytestmark = pytest.mark.extended

SLOW_BEHAVIOURS = [acts.hang, acts.drip(status_line=True)]


@pytest.fixture
async def sqlite_stores(tmp_path):
    """SQLite stores for notices and settings, for tests that do not depend on the database."""
    notices = await SqliteNotices.open(tmp_path / "notices.db")
    notification_settings = SqlNotificationSettings(await OutreachFile.open(tmp_path / "outreach.db"))
    yield notices, notification_settings
    await notices.close()
    await notification_settings.close()


@pytest.mark.parametrize("behaviour", SLOW_BEHAVIOURS)
async def test_webhook_is_retried_after_receiver_timeout(sqlite_stores, behaviour):
    """Each of the five webhooks is processed but times out twice, which gives ten unknown outcomes."""
    flaky = FlakyHandler(behaviour, takes=True)
    async with fake_clock_receiver(flaky) as receiver, delivering(*sqlite_stores, timeout_s=2.0) as harness:
        await harness.endpoint(receiver.url)
        await publish_three_registrations(harness)
        await assert_delivered(harness, receiver, flaky, 5)
        assert await harness.count_unknown() == 10


async def test_webhook_carries_cloud_event_without_personal_data(sqlite_stores):
    async with fake_clock_receiver() as receiver, delivering(*sqlite_stores) as harness:
        await harness.endpoint(receiver.url, kinds=frozenset({"registration.confirmed"}))
        await publish_three_registrations(harness)
        webhooks = await harness.until_finished(3)
        assert {fact["type"] for fact in receiver.facts()} == {"veltrix.registration.confirmed.v1"}
        assert sorted(receiver.ids) == sorted(webhook.notice.id for webhook in webhooks)
        text = " ".join(body.decode().lower() for _, body in receiver.requests)
        for word in ("ada", "grace", "example.org", "box", "sealed"):
            assert word not in text
        registration = receiver.facts()[0]["data"]["registration"]
        assert registration["status"] == "confirmed"
        assert registration["url"].endswith(f"/v1/registrations/{registration['id']}")


async def test_replay_delivers_dead_letter_once_after_receiver_recovers(sqlite_stores):
    async with fake_clock_receiver(acts.respond_with(500)) as receiver, delivering(*sqlite_stores) as harness:
        await harness.endpoint(receiver.url, kinds=frozenset({"event.created"}))
        await harness.fact_source.event()
        await harness.fact_source.publish()
        (dead,) = await harness.until_finished(1)
        assert dead.status is NoticeStatus.DEAD
        assert len(receiver.ids) == 10  # every attempt of the retry schedule
        receiver.behaviour = acts.accept
        await harness.action(
            AdminActionKind.REPLAY, wanted=NoticeFilter(statuses=frozenset({NoticeStatus.DEAD}))
        )

        async def accepted():
            return (await harness.webhooks())[0].status is NoticeStatus.ACCEPTED

        await harness.until(accepted)
        assert len(receiver.ids) == 11


async def test_ping_is_signed_delivered_and_recorded(sqlite_stores):
    async with fake_clock_receiver() as receiver, delivering(*sqlite_stores) as harness:
        endpoint = await harness.endpoint(receiver.url)
        await harness.action(AdminActionKind.PING, target=endpoint.id)
        (ping,) = await harness.until_finished(1)
        (fact,) = receiver.facts()
        assert fact["type"] == "veltrix.endpoint.ping.v1"
        assert fact["data"]["endpoint"] == endpoint.id
        assert receiver.ids == [ping.notice.id]
        assert receiver.invalid_signatures == 0
        (row,) = await harness.attempts(ping)
        assert (row.code, row.outcome) == (204, "accepted")


async def test_failing_endpoint_does_not_affect_other_endpoint(sqlite_stores):
    async with (
        fake_clock_receiver() as healthy,
        fake_clock_receiver(acts.respond_with(503)) as down,
        delivering(*sqlite_stores) as harness,
    ):  # fmt: skip
        await harness.endpoint(healthy.url, "ep_" + "1" * 32)
        await harness.endpoint(down.url, "ep_" + "2" * 32)
        await publish_three_registrations(harness)

        async def healthy_endpoint_received_all():
            webhooks = await harness.webhooks(target="ep_" + "1" * 32)
            return len(webhooks) == 5 and {webhook.status for webhook in webhooks} == {NoticeStatus.ACCEPTED}

        await harness.until(healthy_endpoint_received_all)
        assert len(healthy.ids) == len(set(healthy.ids)) == 5
        assert len({webhook.notice.id for webhook in await harness.webhooks()}) == 10


async def test_ordered_endpoint_receives_facts_in_order_despite_retries(sqlite_stores):
    accepted = []

    async def refuse_first_attempt(request):
        request_id = request.headers["webhook-id"]
        refusals[request_id] += 1
        if refusals[request_id] == 1:
            return await acts.respond_with(500)(request)
        accepted.append((await request.json())["id"])
        return await acts.accept(request)

    refusals: Counter[str] = Counter()
    async with fake_clock_receiver(refuse_first_attempt) as receiver, delivering(*sqlite_stores) as harness:
        await harness.endpoint(receiver.url, ordered=True)
        await publish_three_registrations(harness)
        await harness.until_finished(5)
    assert accepted == [f"0-{n}" for n in range(2, 7)]
