"""Webhooks through the dispatcher: endpoints that fail, throttle, are gone or slow."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import msgspec
import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.stage import SIGNER
from tests.support.notification.webhooks import DOWN, OK, WebhookStage, endpoint
from veltrix.adapters.memory import MemoryMailbox, MemoryNotices, MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.encoding.encryption import AddressHashes
from veltrix.notification.admin_actions import AdminActionRunner
from veltrix.notification.circuit_breaker import CircuitBreakers
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Attempt, Mail, Post, Sent
from veltrix.ports.notification.notices import NoticeStatus, Wanted
from veltrix.ports.notification.settings import Reason, Suppression


async def test_a_fact_is_posted_without_personal_data():
    """To each endpoint that asked for its kind, under the notice's id, signed with its secrets; no name, no
    address, no key and no hash of anybody is in it."""
    webhooks = await WebhookStage.build(
        lambda post: OK, endpoint(), endpoint("ep_2", "event.cancelled"), endpoint("ep_3")
    )
    await webhooks.register(1)
    await webhooks.dispatch()
    [first, second] = webhooks.poster.posts
    assert {first.url, second.url} == {"https://example.org/ep_1", "https://example.org/ep_3"}
    assert first.secrets == ("whsec_c2VjcmV0",)
    body = msgspec.json.decode(first.body)
    assert body["type"] == "veltrix.registration.confirmed.v1"
    registration = webhooks.stage.facts[-1].fact.registration
    assert registration is not None
    assert body["data"]["registration"]["id"] == registration.id
    for secret in (registration.person, registration.box.key_id, "example.org", "P0"):
        assert secret not in first.body.decode()
    assert [each.notice.id for each in await webhooks.hooks()] == [first.notice, second.notice]


async def test_an_endpoint_that_fails_is_left_alone():
    """After some failures in a row its breaker opens: the others of its notices wait and spend no attempt,
    one at a time probes, and when that is answered all go out."""
    up = False
    webhooks = await WebhookStage.build(lambda post: OK if up else DOWN, endpoint(), endpoint("ep_2"))
    await webhooks.register(12)
    await webhooks.dispatch()
    tried = {each.notice.id: each.attempts for each in await webhooks.hooks(target="ep_1")}
    assert await webhooks.state() is TargetState.OPEN
    assert sum(tried.values()) == limits.WEBHOOKS_PER_ENDPOINT, "what was under way when it opened"
    before = len(webhooks.poster.posts)
    await webhooks.dispatch(limits.BREAKER_PAUSE_S)
    assert len(webhooks.poster.posts) == before + 2, "one probe for each of the two endpoints"
    up = True
    await webhooks.dispatch(2 * limits.BREAKER_PAUSE_S)
    assert await webhooks.state() is TargetState.CLOSED
    await webhooks.dispatch(300 * 1.2)
    assert {each.status for each in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}
    assert max(each.attempts for each in await webhooks.hooks()) <= 4


async def test_an_endpoint_that_throttles_is_waited_for():
    """`Retry-After` blocks the endpoint, not only the notice, and opens no breaker; up to a cap."""
    busy = Attempt(Sent.NOT_SENT, "answered 429", retry_after_s=90.0, code=429)
    webhooks = await WebhookStage.build(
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
    assert target.blocked_until_ms - webhooks.stage.clock.ms == limits.THROTTLED_MAX_S * 1000


async def test_an_endpoint_that_is_gone_is_disabled():
    """410 ends its notices as dead, the one that was answered so too, with the reason; an action enables it
    again, and a replay of dead letters brings back every one."""
    gone = Attempt(Sent.REFUSED, "answered 410", code=410, gone=True)
    webhooks = await WebhookStage.build(lambda post: gone, endpoint())
    await webhooks.register(1)
    await webhooks.dispatch()
    assert await webhooks.state() is TargetState.DISABLED
    await webhooks.register(2)
    await webhooks.dispatch()
    assert [each.status for each in await webhooks.hooks()] == ["dead"] * 3
    assert {each.detail for each in await webhooks.hooks()} == {"the endpoint is disabled: answered 410"}
    webhooks.poster.answer = lambda post: OK
    for kind in (AdminActionKind.ENABLE, AdminActionKind.REPLAY):
        wanted = Wanted(target="ep_1", statuses=frozenset({NoticeStatus.DEAD}))
        await webhooks.notification_settings.add_action(
            AdminAction(kind, webhooks.organizer, webhooks.stage.clock.ms, wanted, "ep_1")
        )
    runner = AdminActionRunner(
        webhooks.notification_settings,
        webhooks.store,
        webhooks.parts.dispatcher.clock,
        webhooks.parts.dispatcher.wake,
    )
    while await runner.step():
        pass
    await webhooks.dispatch()
    assert {each.status for each in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}
    assert len({post.notice for post in webhooks.poster.posts}) == 3, "replayed under their own ids"


async def test_a_ping_goes_to_its_endpoint_alone():
    """A ping is a notice that an admin action creates."""
    webhooks = await WebhookStage.build(lambda post: OK, endpoint(), endpoint("ep_2"))
    await webhooks.notification_settings.add_action(
        AdminAction(AdminActionKind.PING, webhooks.organizer, webhooks.stage.clock.ms, target="ep_2")
    )
    runner = AdminActionRunner(
        webhooks.notification_settings,
        webhooks.store,
        webhooks.parts.dispatcher.clock,
        webhooks.parts.dispatcher.wake,
    )
    assert await runner.step()
    assert not await runner.step()
    await webhooks.dispatch()
    [post] = webhooks.poster.posts
    assert (post.endpoint, msgspec.json.decode(post.body)["type"]) == ("ep_2", "veltrix.endpoint.ping.v1")


async def test_orders_are_carried_out_after_a_restore_of_theirs():
    """Their numbers come again; what is given then is not mistaken for what was done under them."""
    webhooks = await WebhookStage.build(lambda post: OK, endpoint())
    restored = MemoryNotificationSettings()
    runners = []
    for notification_settings, pings in ((webhooks.notification_settings, 2), (restored, 1)):
        for _ in range(pings):
            await notification_settings.add_action(
                AdminAction(AdminActionKind.PING, webhooks.organizer, webhooks.stage.clock.ms, target="ep_1")
            )
        dispatcher = webhooks.parts.dispatcher
        runners.append(
            AdminActionRunner(notification_settings, webhooks.store, dispatcher.clock, dispatcher.wake)
        )
        while await runners[-1].step():
            pass
    assert (await webhooks.store.progress()).seq == 1
    await restored.add_action(
        AdminAction(AdminActionKind.UNBOUNCE, webhooks.organizer, webhooks.stage.clock.ms)
    )
    assert await runners[-1].step()
    assert (await webhooks.store.progress()).seq == 2


async def test_what_an_organizer_took_back_is_not_posted():
    """An endpoint that was removed or disabled since a notice was planned gets nothing."""
    webhooks = await WebhookStage.build(lambda post: OK, endpoint(), endpoint("ep_2"))
    await webhooks.register(1)
    await webhooks.notification_settings.remove_endpoint("ep_1")
    breakers = await webhooks.notification_settings.endpoint("ep_2")
    assert breakers is not None
    await webhooks.notification_settings.put_endpoint(replace(breakers, enabled=False))
    await webhooks.dispatch()
    assert webhooks.poster.posts == []
    assert {each.status for each in await webhooks.hooks()} == {NoticeStatus.SUPPRESSED}
    assert {each.attempts for each in await webhooks.hooks()} == {0}


async def test_an_ordered_endpoint_gets_one_after_the_other():
    """Of one event, and the next only when the one before it is over."""
    under_way, most = 0, 0

    async def slowly(post: Post) -> Attempt:
        nonlocal under_way, most
        under_way += 1
        most = max(most, under_way)
        await asyncio.sleep(0)
        under_way -= 1
        return OK if len(webhooks.poster.posts) != 2 else DOWN

    webhooks = await WebhookStage.build(slowly, endpoint(ordered=True))
    await webhooks.register(4)
    await webhooks.dispatch()
    await webhooks.dispatch(10)
    assert most == 1
    ids = [each.notice.id for each in await webhooks.hooks()]
    assert [post.notice for post in webhooks.poster.posts] == [ids[0], ids[1], ids[1], ids[2], ids[3]]


async def test_a_slow_endpoint_does_not_slow_the_others():
    """While each of its posts hangs, an endpoint that answers gets all of its own."""
    released = asyncio.Event()

    async def hang(post: Post) -> Attempt:
        await released.wait()
        return OK

    webhooks = await WebhookStage.build(
        lambda post: hang(post) if post.endpoint == "ep_slow" else OK,
        endpoint("ep_slow"),
        endpoint("ep_fast"),
    )
    await webhooks.register(300)
    while len([post for post in webhooks.poster.posts if post.endpoint == "ep_fast"]) < 300:
        await webhooks.parts.dispatcher.step()
        await webhooks.parts.dispatcher.flush()
        await asyncio.sleep(0)
    assert len(webhooks.poster.posts) - 300 <= limits.WEBHOOKS_PER_ENDPOINT
    released.set()
    await webhooks.dispatch()
    assert {each.status for each in await webhooks.hooks()} == {NoticeStatus.ACCEPTED}


@pytest.mark.parametrize(
    ("latency_s", "most"),
    [
        (0.001, limits.WEBHOOKS_PER_ENDPOINT_MAX),
        (0.1, limits.WEBHOOKS_PER_ENDPOINT_MAX // 2),
        (10.0, limits.WEBHOOKS_PER_SLOW_ENDPOINT),
    ],
)
async def test_who_answers_quickly_gets_more_at_once(latency_s: float, most: int):
    """The limit of an endpoint depends on how fast it answers, minus what is in flight."""
    store = MemoryNotices()
    breakers = CircuitBreakers(store, store, ManualClock())
    webhooks = await WebhookStage.build(lambda post: OK, endpoint())
    await webhooks.register(1)
    [hook] = await webhooks.hooks()
    for _ in range(30):
        breakers.record(hook.notice, OK, latency_s)
    shares = breakers.concurrency_limits({"email": 3}, 10_000, {"ep_1": 1}, {})
    assert shares.of("ep_1").most == most - 1
    assert shares.of("email").most == 3
    assert shares.of("ep_new").most == limits.WEBHOOKS_PER_ENDPOINT


@pytest.mark.parametrize(
    ("latency_s", "hold", "most"),
    [(0.01, False, limits.NOTICE_CLAIM_MAX), (2.0, False, 4), (0.01, True, 4)],
)
async def test_a_relay_that_takes_mails_at_once_gets_more(latency_s: float, hold: bool, most: int):
    """A claim for a few mails costs as much as they do. Few are claimed where they would wait for a
    connection, and where each that is lost waits for an operator."""
    webhooks = await WebhookStage.build(lambda post: OK, endpoint(), hold=hold)
    dispatcher = webhooks.parts.dispatcher
    dispatcher.in_flight = 4
    await webhooks.register(1)
    notice = replace((await webhooks.hooks())[0].notice, channel="email")
    assert dispatcher.breakers is not None
    in_use, bound = dispatcher.bounded()["mails_in_flight"]
    assert (in_use(), bound()) == (0, 4)
    for _ in range(30):
        dispatcher.breakers.record(notice, Attempt(Sent.ACCEPTED, code=250), latency_s)
    assert bound() == most
    await webhooks.register(100)
    await dispatcher.step()
    attempting = await webhooks.store.search(
        Wanted(channel="email", statuses=frozenset({NoticeStatus.ATTEMPTING})), None, 1_000
    )
    assert len(attempting) == most


async def test_of_two_workers_who_saw_failures_both_count():
    """The second of two workers that change a target reads it again and adds its changes."""
    store, clock = MemoryNotices(), ManualClock()
    webhooks = await WebhookStage.build(lambda post: OK, endpoint())
    await webhooks.register(1)
    [hook] = await webhooks.hooks()
    workers = [CircuitBreakers(store, store, clock), CircuitBreakers(store, store, clock)]
    for breakers in workers:
        for _ in range(2):
            breakers.record(hook.notice, DOWN, 0.1)
    for breakers in workers:
        await breakers.flush()
    [target] = await store.targets()
    assert target.failures == 4
    workers[0].record(hook.notice, DOWN, 0.1)
    await workers[0].flush()
    [target] = await store.targets()
    assert (target.state, target.failures) == (TargetState.OPEN, limits.BREAKER_FAILURES)


async def test_suppressions_are_heeded_when_a_mail_is_sent():
    """Also those that came after it was planned: an address, in every category or in the notice's own."""
    webhooks = await WebhookStage.build(lambda post: OK)
    for name in ("Ada", "Bob", "Cleo"):
        await webhooks.stage.register(webhooks.event, name)
    await webhooks.stage.publish()
    await webhooks.parts.plan()
    hashes = AddressHashes.from_secret(SIGNER.secret)
    ada, bob = (hashes.of(webhooks.organizer, f"{name}@example.org") for name in ("ada", "bob"))
    await webhooks.notification_settings.suppress(
        [
            Suppression(webhooks.organizer, ada, "*", Reason.COMPLAINT, 1),
            Suppression(webhooks.organizer, bob, "reminder", Reason.UNSUBSCRIBE, 1),
        ]
    )
    await webhooks.dispatch()
    assert sorted(mail.recipient for mail in webhooks.stage.mails()) == [
        "bob@example.org",
        "cleo@example.org",
    ]
    [gone] = await webhooks.store.search(Wanted(statuses=frozenset({NoticeStatus.SUPPRESSED})), None, 5)
    assert (gone.detail, gone.attempts) == ("the address is suppressed", 0)


async def test_an_old_spelling_keeps_only_what_people_decided():
    """A suppression under the spelling of release 0.1 holds; a bounce there was about another mailbox."""
    webhooks = await WebhookStage.build(lambda post: OK)
    hashes = AddressHashes.from_secret(SIGNER.secret)
    for name, reason in (("ada", Reason.MANUAL), ("bob", Reason.BOUNCE), ("cleo", Reason.COMPLAINT)):
        await webhooks.stage.register(webhooks.event, name, email=f"{name}@straße.de")
        old = hashes.of(webhooks.organizer, f"{name}@strasse.de")
        await webhooks.notification_settings.suppress([Suppression(webhooks.organizer, old, "*", reason, 1)])
    await webhooks.stage.publish()
    await webhooks.parts.plan()
    await webhooks.dispatch()
    told = sorted(mail.recipient for mail in webhooks.stage.mails())
    assert told == ["bob@xn--strae-oqa.de", "cleo@xn--strae-oqa.de"]


async def test_a_bounced_address_gets_nothing_more():
    """Once a mail server said that a mailbox does not exist, the next notice to it is suppressed."""
    webhooks = await WebhookStage.build(lambda post: OK)
    bounced = Attempt(Sent.REFUSED, "RCPT: 550 5.1.1", code=550, bounced=True)
    assert isinstance(webhooks.stage.mailbox, MemoryMailbox)
    webhooks.stage.mailbox.script(bounced)
    registration = await webhooks.stage.register(webhooks.event, "Ada")
    await webhooks.stage.publish()
    await webhooks.parts.run()
    await webhooks.stage.transfer(registration, "Bob")
    await webhooks.stage.publish()
    await webhooks.parts.run()
    assert [status for *_, status in await webhooks.stage.of(registration)] == [
        "refused",
        "accepted",
        "suppressed",
    ]
    assert [each.detail for each in await webhooks.store.bounces(webhooks.organizer, "", 5)] == [
        "RCPT: 550 5.1.1"
    ]


@pytest.mark.parametrize(
    "away",
    [
        Attempt(Sent.NOT_SENT, "cannot connect: Connection refused", unreached=True),
        Attempt(Sent.NOT_SENT, "connect: 535 5.7.8", code=535, unreached=True),
        Attempt(Sent.NOT_SENT, "MAIL: 550 5.7.1", code=550, unreached=True),
    ],
    ids=["not there", "no login", "not this sender"],
)
@pytest.mark.alike
async def test_a_relay_that_was_away_for_days_gets_every_mail_once_it_is_back(monkeypatch, away: Attempt):
    """No mail spent an attempt meanwhile, for nobody said a word about any; all go out within a minute."""
    webhooks = await WebhookStage.build(lambda post: OK)
    asked: list[Mail] = []

    async def nobody(mail: Mail) -> Attempt:
        asked.append(mail)
        return away

    with monkeypatch.context() as patch:
        patch.setattr(webhooks.stage.mailbox, "send", nobody)
        await webhooks.register(3)
        minutes = 3 * 24 * 60
        for _ in range(minutes):
            await webhooks.dispatch(60)
    assert minutes / 2 < len(asked) <= minutes + 2 * limits.BREAKER_FAILURES
    assert [each.attempts for each in await webhooks.store.search(Wanted(channel="email"), None, 9)] == [
        0
    ] * 3
    await webhooks.dispatch(limits.RELAY_PAUSE_MAX_S)  # the probe
    await webhooks.dispatch(limits.NOTICE_POLL_S)
    assert len(webhooks.stage.mails()) == 3
