"""Tests for dispatching notices (queued webhooks and mails) to targets (webhook endpoints and the mail
relay): circuit breakers, throttling, concurrency limits, ordering and suppressions.

`WebhookHarness.build` takes a function that answers each POST, and the endpoints, by default `ep_1`.
`register(n)` registers n people, `dispatch(s)` advances the clock by s seconds and sends what is due, and
`hooks()` returns the webhook deliveries. An admin action is a queued task such as a ping or replay.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from unittest.mock import DEFAULT, Mock

import msgspec
import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.harness import SIGNER
from tests.support.notification.webhooks import DOWN, OK, WebhookHarness, endpoint
from veltrix.adapters.memory import MemoryMailbox, MemoryNotices, MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.ports.errors import Unavailable
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome, WebhookPost
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.services.notification import admin_actions
from veltrix.services.notification.admin_actions import ACTION_POLLS_PER_PROGRESS_READ, AdminActionRunner
from veltrix.services.notification.circuit_breaker import CircuitBreakers
from veltrix.services.notification.dispatcher import NOTICE_POLL_S

pytestmark = pytest.mark.extended


async def test_webhook_goes_to_subscribed_endpoints_without_personal_data():
    webhooks = await WebhookHarness.build(
        lambda post: OK, endpoint(), endpoint("ep_2", "event.cancelled"), endpoint("ep_3")
    )
    await webhooks.register(1)
    await webhooks.dispatch()
    [first, second] = webhooks.poster.posts
    assert {first.url, second.url} == {"https://example.org/ep_1", "https://example.org/ep_3"}
    assert first.secrets == ("whsec_c2VjcmV0",)
    body = msgspec.json.decode(first.body)
    assert body["type"] == "veltrix.registration.confirmed.v1"
    registration = webhooks.notifications.facts[-1].fact.registration
    assert registration is not None
    assert body["data"]["registration"]["id"] == registration.id
    for secret in (registration.person, registration.payload.key_id, "example.org", "P0"):
        assert secret not in first.body.decode()
    assert [delivery.notice.id for delivery in await webhooks.hooks()] == [first.notice, second.notice]


async def test_breaker_opens_on_failures_and_closes_after_a_successful_probe():
    is_up = False
    webhooks = await WebhookHarness.build(lambda post: OK if is_up else DOWN, endpoint(), endpoint("ep_2"))
    await webhooks.register(12)
    await webhooks.dispatch()
    attempts = {delivery.notice.id: delivery.attempts for delivery in await webhooks.hooks(target="ep_1")}
    assert await webhooks.state() is TargetState.OPEN
    assert sum(attempts.values()) == limits.WEBHOOKS_PER_ENDPOINT, (
        "only those in flight when the breaker opened"
    )
    before = len(webhooks.poster.posts)
    await webhooks.dispatch(limits.BREAKER_PAUSE_S)
    assert len(webhooks.poster.posts) == before + 2, "one probe for each of the two endpoints"
    is_up = True
    await webhooks.dispatch(2 * limits.BREAKER_PAUSE_S)
    assert await webhooks.state() is TargetState.CLOSED
    await webhooks.dispatch(300 * 1.2)  # a retry delay of five minutes, plus jitter
    assert {delivery.status for delivery in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}
    assert max(delivery.attempts for delivery in await webhooks.hooks()) <= 4


async def test_retry_after_pauses_the_whole_endpoint_up_to_a_cap():
    busy = Attempt(SendOutcome.NOT_SENT, "answered 429", retry_after_s=90.0, code=429)
    webhooks = await WebhookHarness.build(
        lambda post: busy if len(webhooks.poster.posts) == 1 else OK, endpoint()
    )
    await webhooks.register(1)
    await webhooks.dispatch()
    await webhooks.register(3)
    await webhooks.dispatch(89)
    assert len(webhooks.poster.posts) == 1
    await webhooks.dispatch(1)
    assert len(webhooks.poster.posts) == 5
    assert await webhooks.state() is TargetState.CLOSED
    busy = replace(busy, retry_after_s=10.0**9)
    webhooks.poster.posts.clear()
    await webhooks.register(1)
    await webhooks.dispatch()
    [target] = await webhooks.store.targets()
    assert target.blocked_until_ms - webhooks.notifications.clock.ms == limits.THROTTLED_MAX_S * 1000


async def test_410_disables_the_endpoint_until_it_is_enabled_and_replayed():
    gone = Attempt(SendOutcome.REFUSED, "answered 410", code=410, gone=True)
    webhooks = await WebhookHarness.build(lambda post: gone, endpoint())
    await webhooks.register(1)
    await webhooks.dispatch()
    assert await webhooks.state() is TargetState.DISABLED
    await webhooks.register(2)
    await webhooks.dispatch()
    assert [delivery.status for delivery in await webhooks.hooks()] == ["dead"] * 3
    assert {delivery.detail for delivery in await webhooks.hooks()} == {
        "the endpoint is disabled: answered 410"
    }
    webhooks.poster.answer = lambda post: OK
    for kind in (AdminActionKind.ENABLE, AdminActionKind.REPLAY):
        dead_notices = NoticeFilter(target="ep_1", statuses=frozenset({NoticeStatus.DEAD}))
        await webhooks.notification_settings.add_action(
            AdminAction(kind, webhooks.organizer, webhooks.notifications.clock.ms, dead_notices, "ep_1")
        )
    runner = AdminActionRunner(
        webhooks.notification_settings,
        webhooks.store,
        webhooks.components.dispatcher.clock,
        webhooks.components.dispatcher.wake,
    )
    while await runner.step():
        pass
    await webhooks.dispatch()
    assert {delivery.status for delivery in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}
    assert len({post.notice for post in webhooks.poster.posts}) == 3, "replayed under their own ids"


async def test_an_idle_runner_rarely_reads_its_progress_and_finds_an_action_with_the_next_poll():
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint())
    store, wake = Mock(wraps=webhooks.store), Mock()
    runner = AdminActionRunner(
        webhooks.notification_settings, store, webhooks.components.dispatcher.clock, wake
    )
    running = asyncio.create_task(runner.run())
    await asyncio.sleep((ACTION_POLLS_PER_PROGRESS_READ + 1.5) * admin_actions.ACTION_POLL_S)
    assert store.progress.call_count == 2
    await webhooks.notification_settings.add_action(
        AdminAction(AdminActionKind.PING, webhooks.organizer, webhooks.notifications.clock.ms, target="ep_1")
    )
    await asyncio.sleep(admin_actions.ACTION_POLL_S)
    wake.assert_called_once()
    runner.stop()
    await running


async def test_a_failed_check_for_a_restore_is_repeated_with_the_next_poll():
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint())
    settings = Mock(wraps=webhooks.notification_settings)
    settings.counts.side_effect = [Unavailable("down"), DEFAULT]
    runner = AdminActionRunner(settings, webhooks.store, webhooks.components.dispatcher.clock, Mock())
    running = asyncio.create_task(runner.run())
    await asyncio.sleep(5 * admin_actions.ACTION_POLL_S)
    runner.stop()
    await running
    assert settings.counts.call_count == 2


async def test_a_ping_goes_to_its_endpoint_alone():
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint(), endpoint("ep_2"))
    await webhooks.notification_settings.add_action(
        AdminAction(AdminActionKind.PING, webhooks.organizer, webhooks.notifications.clock.ms, target="ep_2")
    )
    runner = AdminActionRunner(
        webhooks.notification_settings,
        webhooks.store,
        webhooks.components.dispatcher.clock,
        webhooks.components.dispatcher.wake,
    )
    assert await runner.step()
    assert not await runner.step()
    await webhooks.dispatch()
    [post] = webhooks.poster.posts
    assert (post.endpoint, msgspec.json.decode(post.body)["type"]) == ("ep_2", "veltrix.endpoint.ping.v1")


async def test_admin_actions_run_after_a_restore_reuses_their_sequence_numbers():
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint())
    restored = MemoryNotificationSettings()
    runners = []
    for notification_settings, pings in ((webhooks.notification_settings, 2), (restored, 1)):
        for _ in range(pings):
            await notification_settings.add_action(
                AdminAction(
                    AdminActionKind.PING, webhooks.organizer, webhooks.notifications.clock.ms, target="ep_1"
                )
            )
        dispatcher = webhooks.components.dispatcher
        runners.append(
            AdminActionRunner(notification_settings, webhooks.store, dispatcher.clock, dispatcher.wake)
        )
        while await runners[-1].step():
            pass
    assert (await webhooks.store.progress()).seq == 1
    await restored.add_action(
        AdminAction(AdminActionKind.UNBOUNCE, webhooks.organizer, webhooks.notifications.clock.ms)
    )
    assert await runners[-1].step()
    assert (await webhooks.store.progress()).seq == 2


async def test_removed_or_disabled_endpoint_gets_no_planned_webhooks():
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint(), endpoint("ep_2"))
    await webhooks.register(1)
    await webhooks.notification_settings.remove_endpoint("ep_1")
    second_endpoint = await webhooks.notification_settings.endpoint("ep_2")
    assert second_endpoint is not None
    await webhooks.notification_settings.put_endpoint(replace(second_endpoint, enabled=False))
    await webhooks.dispatch()
    assert webhooks.poster.posts == []
    assert {delivery.status for delivery in await webhooks.hooks()} == {NoticeStatus.SUPPRESSED}
    assert {delivery.attempts for delivery in await webhooks.hooks()} == {0}


async def test_ordered_endpoint_gets_webhooks_one_at_a_time():
    in_flight, max_in_flight = 0, 0

    async def respond_slowly(post: WebhookPost) -> Attempt:
        nonlocal in_flight, max_in_flight
        in_flight += 1
        max_in_flight = max(max_in_flight, in_flight)
        await asyncio.sleep(0)
        in_flight -= 1
        return OK if len(webhooks.poster.posts) != 2 else DOWN

    webhooks = await WebhookHarness.build(respond_slowly, endpoint(ordered=True))
    await webhooks.register(4)
    await webhooks.dispatch()
    await webhooks.dispatch(10)
    assert max_in_flight == 1
    ids = [delivery.notice.id for delivery in await webhooks.hooks()]
    assert [post.notice for post in webhooks.poster.posts] == [ids[0], ids[1], ids[1], ids[2], ids[3]]


async def test_a_slow_endpoint_does_not_slow_the_others():
    released = asyncio.Event()

    async def hang(post: WebhookPost) -> Attempt:
        await released.wait()
        return OK

    webhooks = await WebhookHarness.build(
        lambda post: hang(post) if post.endpoint == "ep_slow" else OK,
        endpoint("ep_slow"),
        endpoint("ep_fast"),
    )
    await webhooks.register(300)
    while len([post for post in webhooks.poster.posts if post.endpoint == "ep_fast"]) < 300:
        await webhooks.components.dispatcher.step()
        await webhooks.components.dispatcher.flush()
        await asyncio.sleep(0)
    assert len(webhooks.poster.posts) - 300 <= limits.WEBHOOKS_PER_ENDPOINT
    released.set()
    await webhooks.dispatch()
    assert {delivery.status for delivery in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}


@pytest.mark.parametrize(
    ("latency_s", "expected_limit"),
    [
        (0.001, limits.WEBHOOKS_PER_ENDPOINT_MAX),
        (0.1, limits.WEBHOOKS_PER_ENDPOINT_MAX // 2),
        (10.0, limits.WEBHOOKS_PER_SLOW_ENDPOINT),
    ],
)
async def test_faster_endpoint_gets_a_higher_concurrency_limit(latency_s: float, expected_limit: int):
    store = MemoryNotices()
    breakers = CircuitBreakers(store, store, ManualClock())
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint())
    await webhooks.register(1)
    [hook] = await webhooks.hooks()
    for _ in range(30):
        breakers.record(hook.notice, OK, latency_s)
    concurrency = breakers.concurrency_limits(
        relay_capacity={"email": 3}, webhook_capacity=10_000, in_flight={"ep_1": 1}, endpoints={}
    )
    assert concurrency.of("ep_1").max_concurrent == expected_limit - 1  # one webhook is already in flight
    assert concurrency.of("email").max_concurrent == 3
    assert concurrency.of("ep_new").max_concurrent == limits.WEBHOOKS_PER_ENDPOINT


@pytest.mark.parametrize(
    ("latency_s", "hold", "expected_limit"),
    [(0.01, False, limits.NOTICE_CLAIM_MAX), (2.0, False, 4), (0.01, True, 4)],
)
async def test_fast_mail_relay_gets_larger_claims(latency_s: float, hold: bool, expected_limit: int):
    """Larger claims spread the cost of claiming.

    Claims stay small if mails would wait for a connection, or in hold mode, where each lost mail needs an
    operator.
    """
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint(), hold=hold)
    dispatcher = webhooks.components.dispatcher
    dispatcher.base_mail_limit = 4
    await webhooks.register(1)
    notice = replace((await webhooks.hooks())[0].notice, channel="email")
    assert dispatcher.breakers is not None
    in_use, current_limit = dispatcher.bounded()["mails_in_flight"]
    assert (in_use(), current_limit()) == (0, 4)
    for _ in range(30):
        dispatcher.breakers.record(notice, Attempt(SendOutcome.ACCEPTED, code=250), latency_s)
    assert current_limit() == expected_limit
    await webhooks.register(100)
    await dispatcher.step()
    attempting = await webhooks.store.search(
        NoticeFilter(channel="email", statuses=frozenset({NoticeStatus.ATTEMPTING})), before=None, limit=1_000
    )
    assert len(attempting) == expected_limit


async def test_failure_counts_of_two_workers_are_merged():
    store = MemoryNotices()
    clock = ManualClock()
    webhooks = await WebhookHarness.build(lambda post: OK, endpoint())
    await webhooks.register(1)
    [hook] = await webhooks.hooks()
    workers = [CircuitBreakers(store, store, clock), CircuitBreakers(store, store, clock)]
    for breakers in workers:
        for _ in range(2):
            breakers.record(hook.notice, DOWN, seconds=0.1)
    for breakers in workers:
        await breakers.flush()
    [target] = await store.targets()
    assert target.failures == 4
    workers[0].record(hook.notice, DOWN, seconds=0.1)
    await workers[0].flush()
    [target] = await store.targets()
    assert (target.state, target.failures) == (TargetState.OPEN, limits.BREAKER_FAILURES)


async def test_suppressions_are_checked_by_category_at_send_time():
    webhooks = await WebhookHarness.build(lambda post: OK)
    for name in ("Ada", "Bob", "Cleo"):
        await webhooks.notifications.register(webhooks.event, name)
    await webhooks.notifications.publish()
    await webhooks.components.plan()
    hashes = AddressHashes.from_secret(SIGNER.secret)
    ada, bob = (hashes.of(webhooks.organizer, f"{name}@example.org") for name in ("ada", "bob"))
    await webhooks.notification_settings.suppress(
        [
            Suppression(webhooks.organizer, ada, "*", Reason.COMPLAINT, created_ms=1),
            Suppression(webhooks.organizer, bob, "reminder", Reason.UNSUBSCRIBE, created_ms=1),
        ]
    )
    await webhooks.dispatch()
    assert sorted(mail.recipient for mail in webhooks.notifications.mails()) == [
        "bob@example.org",
        "cleo@example.org",
    ]
    [suppressed] = await webhooks.store.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.SUPPRESSED})), before=None, limit=5
    )
    assert (suppressed.detail, suppressed.attempts) == ("the address is suppressed", 0)


async def test_manual_suppression_under_the_old_spelling_applies_but_reports_do_not():
    """Release 0.1 stored straße.de as strasse.de, so its bounces and complaints concern another mailbox."""
    webhooks = await WebhookHarness.build(lambda post: OK)
    hashes = AddressHashes.from_secret(SIGNER.secret)
    for name, reason in (("ada", Reason.MANUAL), ("bob", Reason.BOUNCE), ("cleo", Reason.COMPLAINT)):
        await webhooks.notifications.register(webhooks.event, name, email=f"{name}@straße.de")
        old_hash = hashes.of(webhooks.organizer, f"{name}@strasse.de")
        await webhooks.notification_settings.suppress(
            [Suppression(webhooks.organizer, old_hash, "*", reason, created_ms=1)]
        )
    await webhooks.notifications.publish()
    await webhooks.components.plan()
    await webhooks.dispatch()
    recipients = sorted(mail.recipient for mail in webhooks.notifications.mails())
    assert recipients == ["bob@xn--strae-oqa.de", "cleo@xn--strae-oqa.de"]


async def test_bounce_suppresses_the_next_notice_to_that_address():
    """The three notices are Ada's confirmation, Bob's ticket, and the mail to Ada about the transfer."""
    webhooks = await WebhookHarness.build(lambda post: OK)
    bounced = Attempt(SendOutcome.REFUSED, "RCPT: 550 5.1.1", code=550, bounced=True)
    assert isinstance(webhooks.notifications.mailbox, MemoryMailbox)
    webhooks.notifications.mailbox.script(bounced)
    registration = await webhooks.notifications.register(webhooks.event, "Ada")
    await webhooks.notifications.publish()
    await webhooks.components.run()
    await webhooks.notifications.transfer(registration, "Bob")
    await webhooks.notifications.publish()
    await webhooks.components.run()
    assert [status for *_, status in await webhooks.notifications.notices_of(registration)] == [
        "refused",
        "accepted",
        "suppressed",
    ]
    assert [
        bounce.detail for bounce in await webhooks.store.bounces(webhooks.organizer, after="", limit=5)
    ] == ["RCPT: 550 5.1.1"]


@pytest.mark.parametrize(
    "failure",
    [
        Attempt(SendOutcome.NOT_SENT, "cannot connect: Connection refused", is_server_unavailable=True),
        Attempt(SendOutcome.NOT_SENT, "connect: 535 5.7.8", code=535, is_server_unavailable=True),
        Attempt(SendOutcome.NOT_SENT, "MAIL: 550 5.7.1", code=550, is_server_unavailable=True),
    ],
    ids=["not there", "no login", "not this sender"],
)
@pytest.mark.alike
async def test_relay_outage_of_days_uses_no_attempts_and_loses_no_mail(monkeypatch, failure: Attempt):
    webhooks = await WebhookHarness.build(lambda post: OK)
    attempted: list[Mail] = []

    async def failing_send(mail: Mail) -> Attempt:
        attempted.append(mail)
        return failure

    with monkeypatch.context() as patch:
        patch.setattr(webhooks.notifications.mailbox, "send", failing_send)
        await webhooks.register(3)
        minutes = 3 * 24 * 60
        for _ in range(minutes):
            await webhooks.dispatch(60)
    assert minutes / 2 < len(attempted) <= minutes + 2 * limits.BREAKER_FAILURES
    assert [
        delivery.attempts
        for delivery in await webhooks.store.search(NoticeFilter(channel="email"), before=None, limit=9)
    ] == [0] * 3
    await webhooks.dispatch(limits.RELAY_PAUSE_MAX_S)  # the probe
    await webhooks.dispatch(NOTICE_POLL_S)
    assert len(webhooks.notifications.mails()) == 3
