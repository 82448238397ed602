"""The ports `Deliveries` and `ActionExecutor`: attempts, targets, ordered notices, admin actions."""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace

import pytest

from tests.support.conformance.adapters import Subject, WholeNotices
from tests.support.conformance.delivery_examples import FREE, LEASE_MS, hook, mail, plan, result
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.admin_actions import (
    AdminAction,
    AdminActionKind,
    Progress,
)
from veltrix.ports.notification.channel import Sent
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION, FOLLOW_UPS, MESSAGE_PARTITION
from veltrix.ports.notification.notices import (
    HELD_UNKNOWN,
    LEASE_LOST,
    WRITTEN_TO_FILE,
    AttemptRow,
    Backlog,
    Bounce,
    Claimed,
    ConcurrencyLimit,
    ConcurrencyLimits,
    NoticeStatus,
    Wanted,
    account_target,
)


async def claim(store: WholeNotices, now_ms: int = 1_000, allowed: ConcurrencyLimits = FREE) -> list[Claimed]:
    """Everything that may go."""
    return await store.claim(now_ms, 100, LEASE_MS, allowed)


async def ended(
    store: WholeNotices, status: NoticeStatus = NoticeStatus.ACCEPTED, now_ms: int = 1_000
) -> list[int]:
    """Claim what may go and let it end like this; returns the sequence numbers."""
    claimed = await claim(store, now_ms)
    await store.finish([result(each, status, now_ms, None, Sent.ACCEPTED) for each in claimed])
    return [each.notice.seq for each in claimed]


async def test_every_attempt_is_a_row(deliveries: Subject[WholeNotices]):
    """With its number, times, outcome, code and answer; what was put back without a try is none."""
    await plan(deliveries.it, mail(1))
    (first,) = await claim(deliveries.it)
    await deliveries.it.finish([result(first, NoticeStatus.PENDING, 1_030, 2_000, Sent.NOT_SENT)])
    (second,) = await claim(deliveries.it, 2_000)
    await deliveries.it.finish([result(second, NoticeStatus.PENDING, 2_010, 3_000)])
    (third,) = await claim(deliveries.it, 3_000)
    await deliveries.it.finish([result(third, NoticeStatus.ACCEPTED, 3_040, None, Sent.ACCEPTED)])
    assert [each.attempt for each in (first, second, third)] == [1, 2, 2]
    rows = await deliveries.it.attempts(mail(1).id)
    assert rows == [
        AttemptRow(1, 1_010, 1_030, "not_sent", 200, "said so", "hello"),
        AttemptRow(2, 3_020, 3_040, "accepted", 200, "said so", "hello"),
    ]
    assert rows[0].latency_ms == 20
    (found,) = await deliveries.it.search(Wanted(ids=(mail(1).id,)), None, 5)
    assert (found.attempts, found.status, found.tried_ms) == (2, NoticeStatus.ACCEPTED, 3_040)


async def test_the_notices_of_a_message_are_counted(deliveries: Subject[WholeNotices]):
    """By status, for the number of the action that began it; also the notices of one fact."""
    people = [
        replace(mail(7), id=f"ntc_{name}", partition=MESSAGE_PARTITION, recipient=name) for name in "abc"
    ]
    action = AdminAction(AdminActionKind.MESSAGE, "org", 100, seq=1)
    await deliveries.it.carry_out(action, Progress(), 100, [*people, people[0]])
    await plan(deliveries.it, mail(1))
    claimed = await deliveries.it.claim(1_000, 2, LEASE_MS, FREE)
    await deliveries.it.finish([result(claimed[0], NoticeStatus.ACCEPTED)])
    counted = await deliveries.it.statuses(MESSAGE_PARTITION, 7)
    assert counted == {NoticeStatus.ACCEPTED: 1, NoticeStatus.ATTEMPTING: 1, NoticeStatus.PENDING: 1}
    assert await deliveries.it.statuses(0, 1) == {NoticeStatus.PENDING: 1}
    assert await deliveries.it.statuses(0, 7) == {}


async def test_a_notice_says_when_it_was_planned(deliveries: Subject[WholeNotices]):
    """By the clock of its store, whether it may go at once or is held."""
    await deliveries.it.hold(0, 1)
    before_ms = time.time() * 1000
    await plan(deliveries.it, mail(1), mail(2))
    after_ms = time.time() * 1000
    found = await deliveries.it.search(Wanted(), None, 5)
    assert len(found) == 2
    for each in found:
        assert each.planned_ms is not None
        assert before_ms - 2 <= each.planned_ms <= after_ms + 2


async def test_a_lost_lease_is_an_unknown_attempt(deliveries: Subject[WholeNotices]):
    """It counts as one, and is tried again, or held where that is chosen; a late result takes its place."""
    await plan(deliveries.it, mail(1), hook(2))
    first, other = await claim(deliveries.it)
    hold = ConcurrencyLimits(ConcurrencyLimit(100), {"ep_1": ConcurrencyLimit(100, hold=True)})
    (again,) = await claim(deliveries.it, 1_000 + LEASE_MS, hold)
    assert (again.notice.id, again.attempt) == (mail(1).id, 2)
    assert await deliveries.it.finish([result(first, NoticeStatus.ACCEPTED, 1, None, Sent.ACCEPTED)]) == 0
    (row,) = await deliveries.it.attempts(mail(1).id)
    assert (row.number, row.started_ms, row.outcome, row.detail) == (1, 1_000, "unknown", LEASE_LOST)
    (held,) = await deliveries.it.search(Wanted(held=True), None, 5)
    assert (held.notice.id, held.detail, held.held) == (hook(2).id, HELD_UNKNOWN, True)
    assert await deliveries.it.finish([result(other, NoticeStatus.ACCEPTED, 1, None, Sent.ACCEPTED)]) == 0


async def test_what_may_have_come_twice_is_counted_and_listed(deliveries: Subject[WholeNotices]):
    """Each unknown attempt counts, and its notice is found by it, also once a later attempt was accepted."""
    await plan(deliveries.it, mail(1), mail(2), hook(3), hook(4))
    assert await deliveries.it.unknown_attempts() == 0
    lost = await claim(deliveries.it)
    await deliveries.it.finish([result(lost[0], NoticeStatus.ACCEPTED, 1_010, None, Sent.ACCEPTED)])
    await deliveries.it.finish([result(lost[1], NoticeStatus.UNKNOWN, 1_010, 2_000, Sent.UNKNOWN)])
    assert await ended(deliveries.it, now_ms=1_000 + LEASE_MS) == [2, 3, 4]
    assert (await deliveries.it.counts())[NoticeStatus.ACCEPTED] == 4
    assert await deliveries.it.unknown_attempts() == 3
    found = await deliveries.it.search(Wanted(outcome=Sent.UNKNOWN), None, 10)
    assert [each.notice.seq for each in found] == [4, 3, 2]
    mails = await deliveries.it.search(Wanted(outcome=Sent.UNKNOWN, channel="email"), None, 10)
    assert [each.notice.seq for each in mails] == [2]
    assert len(await deliveries.it.search(Wanted(outcome=Sent.ACCEPTED), None, 10)) == 4


async def test_attempts_are_bounded(deliveries: Subject[WholeNotices]):
    """Of very many, the last ones are kept."""
    await plan(deliveries.it, hook(1))
    for number in range(limits.ATTEMPTS_KEPT_MAX + 3):
        (claimed,) = await claim(deliveries.it, 1_000 + number)
        await deliveries.it.finish(
            [result(claimed, NoticeStatus.PENDING, 1_000 + number, 1_001 + number, Sent.NOT_SENT)]
        )
    numbers = [row.number for row in await deliveries.it.attempts(hook(1).id)]
    assert numbers == list(range(4, limits.ATTEMPTS_KEPT_MAX + 4))


async def test_what_expires_is_over(deliveries: Subject[WholeNotices]):
    """Waiting past its time it ends as expired, untried; one that is in hand is left to its attempt."""
    await plan(deliveries.it, mail(1, expires_ms=900), mail(2, expires_ms=1_001), mail(3))
    assert [each.notice.seq for each in await claim(deliveries.it)] == [2, 3]
    counts = await deliveries.it.counts()
    assert (counts[NoticeStatus.EXPIRED], counts[NoticeStatus.ATTEMPTING]) == (1, 2)
    (found,) = await deliveries.it.search(Wanted(statuses=frozenset({NoticeStatus.EXPIRED})), None, 5)
    assert (found.notice, found.attempts, found.due_ms) == (mail(1, expires_ms=900), 0, None)


async def test_a_share_bounds_what_is_taken_of_a_target(deliveries: Subject[WholeNotices]):
    """Of each target its share, the oldest first, whatever waits for others."""
    await plan(deliveries.it, *(hook(seq, "ep_1") for seq in range(1, 9)), *(hook(9, "ep_2"), mail(10, 300)))
    allowed = ConcurrencyLimits(ConcurrencyLimit(3), {"ep_2": ConcurrencyLimit(0)})
    taken = await claim(deliveries.it, 1_000, allowed)
    assert [(each.notice.target, each.notice.seq) for each in taken] == [
        *(("ep_1", seq) for seq in (1, 2, 3)),
        ("email", 10),
    ]
    assert [each.notice.seq for each in await claim(deliveries.it)] == [4, 5, 6, 7, 8, 9]


async def test_a_rate_is_kept_by_all_claims_together(lasting_deliveries: Subject[WholeNotices]):
    """A burst at once, then as fast as the rate says, also after a restart."""
    await plan(lasting_deliveries.it, *(hook(seq) for seq in range(1, 12)))
    allowed = ConcurrencyLimits(ConcurrencyLimit(100, 2.0, 3))
    assert len(await claim(lasting_deliveries.it, 10_000, allowed)) == 3
    assert await claim(lasting_deliveries.it, 10_000, allowed) == []
    again = await lasting_deliveries.reopen()
    assert await claim(again, 10_499, allowed) == []
    assert len(await claim(again, 10_500, allowed)) == 1
    assert len(await claim(again, 12_000, allowed)) == 3
    assert len(await claim(again, 99_000, allowed)) == 3


async def test_an_open_target_gets_one_probe_at_a_time(lasting_deliveries: Subject[WholeNotices]):
    """Nothing before its pause is over, then one; the next one only after that lease, and attempts of those
    that are passed over are not spent. All of that outlives a restart."""
    await plan(lasting_deliveries.it, hook(1), hook(2), hook(3, "ep_2"))
    down = Target("ep_1", TargetState.OPEN, 900, "connection refused", 5, 1, 5_000)
    assert await lasting_deliveries.it.change_target(down)
    again = await lasting_deliveries.reopen()
    assert [each.notice.seq for each in await claim(again)] == [3]
    (probe,) = await claim(again, 5_000)
    assert (probe.notice.seq, probe.attempt) == (1, 1)
    assert await claim(again, 5_001) == []
    (standing,) = await again.targets(["ep_1"])
    assert (standing.state, standing.blocked_until_ms) == (TargetState.HALF_OPEN, 5_000 + LEASE_MS)
    assert not await again.change_target(down), "it changed since"
    assert await again.change_target(replace(standing, state=TargetState.CLOSED, blocked_until_ms=0))
    assert [each.notice.seq for each in await claim(again, 5_002)] == [2]
    assert [each.name for each in await again.targets()] == ["ep_1"]


async def test_of_two_who_change_a_target_one_does(deliveries: Subject[WholeNotices]):
    """From the same state; the other one is told, and reads it again."""
    changes = [deliveries.it.change_target(Target("ep_1", failures=n)) for n in range(1, 6)]
    assert sum(await asyncio.gather(*changes)) == 1
    (standing,) = await deliveries.it.targets()
    assert standing.version == 1


async def test_nothing_waits_for_a_disabled_target(deliveries: Subject[WholeNotices]):
    """What was and what comes for it is dead, with the reason, until an action enables and replays it."""
    await plan(deliveries.it, hook(1), hook(2), mail(3))
    gone = Target("ep_1", TargetState.DISABLED, 900, "410 Gone")
    await deliveries.it.change_target(gone)
    assert [each.notice.seq for each in await claim(deliveries.it)] == [3]
    dead = await deliveries.it.search(Wanted(statuses=frozenset({NoticeStatus.DEAD})), None, 5)
    assert [(each.notice.seq, each.detail, each.attempts) for each in dead] == [
        (2, "the endpoint is disabled: 410 Gone", 0),
        (1, "the endpoint is disabled: 410 Gone", 0),
    ]
    enable = AdminAction(AdminActionKind.ENABLE, "org", 2_000, target="ep_1", seq=1)
    replay = AdminAction(AdminActionKind.REPLAY, "org", 2_000, Wanted(target="ep_1"), seq=2)
    await deliveries.it.carry_out(enable, Progress(), 2_000)
    await deliveries.it.carry_out(replay, Progress(1), 2_000)
    assert await ended(deliveries.it, now_ms=2_000) == [1, 2]


async def test_a_line_goes_one_by_one(deliveries: Subject[WholeNotices]):
    """To an ordered endpoint a notice goes when the one before it of the same event is over, however that
    ended; other events and endpoints do not wait for it."""
    await plan(deliveries.it, *(hook(seq, ordered=True) for seq in (1, 2, 3)))
    await plan(deliveries.it, hook(4, event="other", ordered=True), hook(2, "ep_2"))
    assert await ended(deliveries.it, NoticeStatus.REFUSED) == [1, 2, 4]  # of ep_1, ep_2 and the other event
    (second,) = await claim(deliveries.it)
    assert (second.notice.target, second.notice.seq) == ("ep_1", 2)
    await deliveries.it.finish([result(second, NoticeStatus.PENDING, 1_000, 9_000, Sent.NOT_SENT)])
    await plan(deliveries.it, hook(5, ordered=True))
    assert await claim(deliveries.it, 8_999) == []
    assert await ended(deliveries.it, now_ms=9_000) == [2]
    assert await ended(deliveries.it, now_ms=9_000) == [3]
    assert await ended(deliveries.it, now_ms=9_000) == [5]
    assert await ended(deliveries.it, now_ms=9_000) == []


@pytest.mark.parametrize("by_action", [False, True])
async def test_held_notices_of_a_line_go_one_by_one(deliveries: Subject[WholeNotices], by_action: bool):
    """Also when all are released at once, after a restore or by an organizer."""
    await plan(deliveries.it, *(hook(seq, ordered=True) for seq in (1, 2, 3)), hook(4))
    assert await deliveries.it.hold(0, 4) == 4
    if by_action:
        release = AdminAction(AdminActionKind.RELEASE, "org", 1_000, Wanted(), seq=1)
        await deliveries.it.carry_out(release, Progress(), 1_000)
    else:
        assert await deliveries.it.release(send=True) == 4
    await plan(deliveries.it, hook(5, ordered=True))
    assert (await deliveries.it.counts())[NoticeStatus.PENDING] == 4
    assert sorted(await ended(deliveries.it, now_ms=1_000)) == [1, 4]  # 4 is not ordered
    for seq in (2, 3, 5):
        assert await ended(deliveries.it, now_ms=1_000) == [seq]


async def test_a_held_notice_holds_its_line(deliveries: Subject[WholeNotices]):
    """Until an operator drops it."""
    await plan(deliveries.it, hook(1, ordered=True), hook(2, ordered=True))
    (first,) = await claim(deliveries.it)
    await deliveries.it.finish([result(first, NoticeStatus.UNKNOWN, 1_000, None, Sent.UNKNOWN)])
    assert await claim(deliveries.it, 2_000) == []
    drop = AdminAction(AdminActionKind.DROP, "org", 3_000, Wanted(ids=(hook(1).id,)), seq=1)
    await deliveries.it.carry_out(drop, Progress(), 3_000)
    assert await ended(deliveries.it, now_ms=3_000) == [2]


async def test_claimers_of_lines_do_not_pass_each_other(deliveries: Subject[WholeNotices]):
    """With many who claim and end notices at once, each event's come in order and none is left behind."""
    events, each_has = 4, 6
    for seq in range(1, events * each_has + 1):
        await plan(deliveries.it, hook(seq, event=f"evt{seq % events}", ordered=True))
    told: list[tuple[str, int]] = []

    async def work() -> None:
        for _ in range(events * each_has * 3):
            claimed = await deliveries.it.claim(1_000, 2, LEASE_MS, FREE)
            told.extend((each.notice.event, each.notice.seq) for each in claimed)
            await deliveries.it.finish(
                [result(each, NoticeStatus.ACCEPTED, 1_000, None, Sent.ACCEPTED) for each in claimed]
            )
            if len(told) == events * each_has:
                return

    await asyncio.gather(*(work() for _ in range(4)))
    by_event = [[seq for event, seq in told if event == f"evt{number}"] for number in range(events)]
    assert by_event == [sorted(seqs) for seqs in by_event]
    assert sum(map(len, by_event)) == events * each_has


async def test_search_goes_from_the_newest(deliveries: Subject[WholeNotices]):
    """By each of its conditions, and on from the last one that was seen."""
    await plan(deliveries.it, mail(1), mail(2, 200), hook(3), hook(4, "ep_2", "other"))
    store = deliveries.it

    async def seqs(wanted: Wanted, before: int | None = None, limit: int = 10) -> list[int]:
        return [each.notice.seq for each in await store.search(wanted, before, limit)]

    assert await seqs(Wanted()) == [4, 3, 2, 1]
    page = await store.search(Wanted("org"), None, 2)
    assert [each.notice.seq for each in page] == [4, 3]
    assert await seqs(Wanted("org"), page[-1].place) == [2, 1]
    assert await seqs(Wanted("nobody")) == []
    assert await seqs(Wanted(event="evt")) == [3, 2, 1]
    assert await seqs(Wanted(channel="email")) == [2, 1]
    assert await seqs(Wanted(registration="reg_2", channel="email")) == [2]
    assert await seqs(Wanted(target="ep_2")) == [4]
    assert await seqs(Wanted(target="email", kind="confirmed")) == [2, 1]
    assert await seqs(Wanted(since_ms=103, until_ms=200)) == [4, 3]
    assert await seqs(Wanted(ids=(mail(1).id, hook(3).id))) == [3, 1]
    assert await seqs(Wanted(statuses=frozenset({NoticeStatus.DEAD}))) == []
    assert await seqs(Wanted(held=True)) == []


async def test_a_replay_opens_what_is_over(deliveries: Subject[WholeNotices]):
    """Under the same id, with all attempts of the schedule before it; the attempts go on counting."""
    await plan(deliveries.it, hook(1), hook(2), hook(3))
    claimed = await claim(deliveries.it)
    statuses = (NoticeStatus.DEAD, NoticeStatus.ACCEPTED, NoticeStatus.SUPPRESSED)
    await deliveries.it.finish(
        [
            result(each, status, 1_000, None, Sent.REFUSED)
            for each, status in zip(claimed, statuses, strict=True)
        ]
    )
    dead = AdminAction(
        AdminActionKind.REPLAY, "org", 2_000, Wanted(statuses=frozenset({NoticeStatus.DEAD})), seq=1
    )
    assert await deliveries.it.carry_out(dead, Progress(), 2_000) == Progress(1)
    (again,) = await claim(deliveries.it, 2_000)
    assert (again.notice, again.attempt) == (hook(1), 1)
    await deliveries.it.finish([result(again, NoticeStatus.ACCEPTED, 2_000, None, Sent.ACCEPTED)])
    assert [row.number for row in await deliveries.it.attempts(hook(1).id)] == [1, 2]
    everything = AdminAction(AdminActionKind.REPLAY, "org", 3_000, Wanted(since_ms=0), seq=2)
    await deliveries.it.carry_out(everything, Progress(1), 3_000)
    assert await ended(deliveries.it, now_ms=3_000) == [1, 2]
    others = AdminAction(AdminActionKind.REPLAY, "another", 4_000, Wanted(organizer="org"), seq=3)
    await deliveries.it.carry_out(others, Progress(2), 4_000)
    assert await ended(deliveries.it, now_ms=4_000) == []
    nothing = frozenset({NoticeStatus.SUPPRESSED})
    await deliveries.it.carry_out(
        AdminAction(AdminActionKind.REPLAY, "org", 5_000, Wanted(statuses=nothing), seq=4), Progress(3), 5_000
    )
    assert await ended(deliveries.it, now_ms=5_000) == []
    counts = await deliveries.it.counts()
    assert (counts[NoticeStatus.ACCEPTED], counts[NoticeStatus.SUPPRESSED]) == (2, 1)


async def test_an_order_is_carried_out_once(lasting_deliveries: Subject[WholeNotices]):
    """Page by page, each by one of those who try at once; also over a restart."""
    count = limits.ACTION_PAGE + 20
    await plan(lasting_deliveries.it, *(hook(seq) for seq in range(1, count + 1)))
    while claimed := await lasting_deliveries.it.claim(
        1_000, 500, LEASE_MS, ConcurrencyLimits(ConcurrencyLimit(500))
    ):
        await lasting_deliveries.it.finish(
            [result(each, NoticeStatus.DEAD, 1_000, None, Sent.NOT_SENT) for each in claimed]
        )
    action = AdminAction(AdminActionKind.REPLAY, "org", 2_000, Wanted(), seq=1)
    tries = [lasting_deliveries.it.carry_out(action, Progress(), 2_000) for _ in range(4)]
    done = await asyncio.gather(*tries, return_exceptions=True)
    (at,) = [each for each in done if isinstance(each, Progress)]
    assert sum(isinstance(each, Fenced) for each in done) == 3
    assert at.seq == 0
    again = await lasting_deliveries.reopen()
    assert await again.progress() == at
    assert (await again.counts())[NoticeStatus.PENDING] == limits.ACTION_PAGE
    with pytest.raises(Fenced):
        await again.carry_out(replace(action, seq=3), at, 2_000)
    assert await again.carry_out(action, at, 2_000) == Progress(1)
    assert (await again.counts())[NoticeStatus.PENDING] == count
    with pytest.raises(Fenced):
        await again.carry_out(action, at, 2_000)


async def test_orders_that_were_restored_go_on(deliveries: Subject[WholeNotices]):
    """From what they have; only who knows where the progress stands may say so."""
    ping = AdminAction(AdminActionKind.PING, "org", 100, target="ep_1", seq=1)
    await deliveries.it.carry_out(ping, Progress(), 200)
    assert not await deliveries.it.rewind(Progress(), 0)
    assert await deliveries.it.rewind(Progress(1), 0)
    assert await deliveries.it.carry_out(ping, Progress(), 200) == Progress(1)


async def test_an_order_touches_what_was_there(deliveries: Subject[WholeNotices]):
    """Held notices are let go or dropped; those of facts after the action are not looked at."""
    await plan(deliveries.it, mail(1), mail(2), mail(3, 5_000))
    await deliveries.it.hold(0, 3)
    action = AdminAction(AdminActionKind.RELEASE, "org", 2_000, Wanted(ids=(mail(1).id, mail(3).id)), seq=1)
    await deliveries.it.carry_out(action, Progress(), 2_000)
    assert await deliveries.it.held() == 2
    assert await ended(deliveries.it, now_ms=9_000) == [1]
    drop = AdminAction(AdminActionKind.DROP, "org", 6_000, Wanted(event="evt"), seq=2)
    await deliveries.it.carry_out(drop, Progress(1), 6_000)
    counts = await deliveries.it.counts()
    assert (counts[NoticeStatus.SUPPRESSED], counts[NoticeStatus.ACCEPTED]) == (2, 1)


async def test_an_order_may_make_a_notice(deliveries: Subject[WholeNotices]):
    """A ping is one, and recorded with the progress."""
    ping = replace(hook(1), id="ntc_ping", partition=ACTION_PARTITION, kind="ping", event="", registration="")
    action = AdminAction(AdminActionKind.PING, "org", 100, target="ep_1", seq=1)
    assert await deliveries.it.carry_out(action, Progress(), 200, [ping]) == Progress(1)
    assert [each.notice for each in await claim(deliveries.it)] == [ping]


async def test_bounces_are_known_by_organizer_and_address(deliveries: Subject[WholeNotices]):
    """From a result on, until an action forgets them."""
    await plan(deliveries.it, mail(1), mail(2))
    first, second = await claim(deliveries.it)
    await deliveries.it.finish(
        [
            replace(result(first, NoticeStatus.REFUSED, 700, None, Sent.REFUSED), bounced="a1"),
            replace(result(second, NoticeStatus.REFUSED, 800, None, Sent.REFUSED), bounced="b2"),
        ]
    )
    asked = [("org", "a1"), ("org", "c3"), ("other", "a1")]
    assert await deliveries.it.bounced(asked) == {("org", "a1")}
    assert await deliveries.it.bounces("org", "a1", 5) == [Bounce("org", "b2", 800, "said so")]
    action = AdminAction(AdminActionKind.UNBOUNCE, "org", 900, addresses=("a1",), seq=1)
    await deliveries.it.carry_out(action, Progress(), 900)
    assert await deliveries.it.bounced(asked) == set()
    assert [each.address for each in await deliveries.it.bounces("org", "", 5)] == ["b2"]


async def test_the_backlog_is_told_by_target(deliveries: Subject[WholeNotices]):
    """How much waits for each, since when, and what of it is due first."""
    await plan(deliveries.it, mail(1), mail(2, 200), hook(3), hook(4))
    first, *_ = await deliveries.it.claim(150, 1, LEASE_MS, FREE)
    await deliveries.it.finish([result(first, NoticeStatus.PENDING, 160, 900, Sent.NOT_SENT)])
    assert await deliveries.it.backlog() == [
        Backlog("email", "email", 2, 100, 200),
        Backlog("ep_1", "webhook", 2, 103, 103),
    ]
    await deliveries.it.hold(0, 9)
    assert [each.oldest_created_ms for each in await deliveries.it.backlog()] == [None, None]
    assert [queue.held for queue in await deliveries.it.backlog()] == [2, 2]


async def test_an_account_has_a_queue_of_its_own(deliveries: Subject[WholeNotices]):
    """Open mails move there and back, also while they are claimed; sign-in links and webhooks never do."""
    store, organizer = deliveries.it, mail(1).organizer
    account = account_target(organizer)
    await plan(
        store,
        mail(1),
        mail(2),
        replace(mail(3), kind=NoticeKind.SIGN_IN),
        hook(4),
        replace(mail(5), own_account=True),
    )
    await store.claim(
        2_000, 1, LEASE_MS, ConcurrencyLimits(ConcurrencyLimit(0), {account: ConcurrencyLimit(1)})
    )
    assert await store.reroute("other", own_account=True) == 0
    assert await store.reroute(organizer, own_account=True) == 2
    queues = [(backlog.target, backlog.channel, backlog.waiting) for backlog in await store.backlog()]
    assert queues == [("email", "email", 1), (account, "email", 2), ("ep_1", "webhook", 1)]
    mails = await store.search(Wanted(channel="email"), None, 10)
    assert [delivery.notice.target for delivery in mails] == [account, "email", account, account]
    assert {delivery.notice.channel for delivery in mails} == {"email"}
    assert await store.reroute(organizer, own_account=False) == 3


async def test_mails_that_were_only_written_to_files_are_found(deliveries: Subject[WholeNotices]):
    """By organizer and page, without messages, and by fact."""
    store, organizer = deliveries.it, mail(1).organizer
    await plan(store, mail(1), mail(2), mail(3), replace(mail(4), kind="message"))
    results = [
        result(claimed, NoticeStatus.ACCEPTED, 1_000, None, Sent.ACCEPTED) for claimed in await claim(store)
    ]
    await store.finish([results[0], *(replace(later, detail=WRITTEN_TO_FILE) for later in results[1:])])
    third, second = await store.unsent(organizer, 0, None, 10)
    assert (third.notice.seq, second.notice.seq, third.told) == (3, 2, "unsent")
    assert await store.unsent(organizer, second.place, None, 10) == [third]
    assert await store.unsent(organizer, 0, third.place, 10) == [second]
    assert await store.unsent("other", 0, None, 10) == []
    assert [await store.unsent_count(0, seq) for seq in (1, 2)] == [0, 1]


async def test_a_store_that_is_reopened_knows_it_all(lasting_deliveries: Subject[WholeNotices]):
    """Attempts, targets and expiries outlive a close."""
    await plan(lasting_deliveries.it, mail(1, expires_ms=5_000), hook(2, ordered=True))
    claimed = await claim(lasting_deliveries.it)
    await lasting_deliveries.it.finish(
        [result(each, NoticeStatus.PENDING, 1_000, 1_000, Sent.NOT_SENT) for each in claimed]
    )
    again = await lasting_deliveries.reopen()
    assert [len(await again.attempts(each.notice.id)) for each in claimed] == [1, 1]
    assert [each.notice for each in await claim(again, 2_000)] == [
        mail(1, expires_ms=5_000),
        hook(2, ordered=True),
    ]


async def test_nothing_waits_for_a_time_that_a_wrong_clock_had_set(deliveries: Subject[WholeNotices]):
    """The clock was a day ahead. What was never tried goes now; a pause, a lease and a resting destination
    last as long as they were to, from now on. What was written by the right clock stays as it is."""
    store, now_ms, day_ms = deliveries.it, 1_000, 86_400_000
    later = replace(mail(5, 2 * day_ms), partition=FOLLOW_UPS)  # a reminder, which is to be sent then
    await plan(store, mail(1, day_ms), mail(2, day_ms), mail(3, 0), mail(4, day_ms), later)
    (old,) = await claim(store, 900)
    await store.finish([result(old, NoticeStatus.PENDING, 900, 5_000, Sent.NOT_SENT)])
    first, second, third = await store.claim(day_ms, 3, LEASE_MS, FREE)
    assert [each.notice.seq for each in (first, second, third)] == [3, 1, 2]
    await store.finish([result(first, NoticeStatus.PENDING, 900, 5_000, Sent.NOT_SENT)])
    await store.finish([result(second, NoticeStatus.PENDING, day_ms, day_ms + 30_000, Sent.NOT_SENT)])
    resting = Target("ep_1", TargetState.OPEN, day_ms, "no answer", 5, 1, day_ms + 60_000)
    throttled = Target("ep_2", blocked_until_ms=now_ms + 600_000)
    assert await store.change_target(resting) and await store.change_target(throttled)
    assert await store.correct_times(now_ms) == 3
    due_ms = {each.notice.seq: each.due_ms for each in await store.search(Wanted(), None, 10)}
    assert due_ms == {1: now_ms + 30_000, 2: now_ms + LEASE_MS, 3: 5_000, 4: now_ms, 5: 2 * day_ms}
    assert [each.notice.seq for each in await claim(store, now_ms)] == [4]
    rested, waiting = await store.targets(["ep_1", "ep_2"])
    assert (rested.blocked_until_ms, rested.since_ms, waiting) == (0, now_ms, replace(throttled, version=1))
    assert await store.correct_times(now_ms) == 0
