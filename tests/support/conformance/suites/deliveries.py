"""Conformance tests for `Deliveries` and `ActionExecutor`: delivery attempts, rate limits and admin actions.

A notice is a queued mail or webhook, which a worker claims under a lease. A target is a webhook endpoint or a
mail server, with its circuit breaker. A held notice waits for an operator to release or drop it. An admin
action is a queued instruction, such as "send again".

`mail(seq)` and `webhook_notice(seq)` build numbered notices. `attempt_result` describes an attempt that took
20 ms and has the detail "said so". Without an outcome, the notice was requeued untried.
"""

from __future__ import annotations

import asyncio
import time

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, NoticeStoreAdapter
from tests.support.conformance.delivery_examples import (
    AMPLE_LIMITS,
    LEASE_MS,
    attempt_result,
    enqueue_notices,
    mail,
    webhook_notice,
)
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced
from veltrix.ports.notification.admin_actions import (
    AdminAction,
    AdminActionKind,
    Progress,
)
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notice_partitions import (
    ACTION_PARTITION,
    FOLLOW_UP_PARTITION_BASE,
    MESSAGE_PARTITION,
)
from veltrix.ports.notification.notices import (
    HELD_UNKNOWN,
    LEASE_LOST,
    WRITTEN_TO_FILE,
    AttemptRow,
    Backlog,
    Bounce,
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    NoticeFilter,
    NoticeStatus,
    account_target,
)


async def claim(
    store: NoticeStoreAdapter, now_ms: int = 1_000, concurrency_limits: ConcurrencyLimits = AMPLE_LIMITS
) -> list[ClaimedNotice]:
    """Claim all notices that are due."""
    return await store.claim(now_ms, 100, LEASE_MS, concurrency_limits)


async def claim_and_finish(
    store: NoticeStoreAdapter, status: NoticeStatus = NoticeStatus.ACCEPTED, now_ms: int = 1_000
) -> list[int]:
    """Claim all due notices, finish them with `status`, and return their sequence numbers."""
    claimed = await claim(store, now_ms)
    await store.finish(
        [
            attempt_result(lease, status, now_ms, next_ms=None, outcome=SendOutcome.ACCEPTED)
            for lease in claimed
        ]
    )
    return [lease.notice.seq for lease in claimed]


async def test_attempts_are_recorded_unless_the_notice_was_requeued_untried(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, mail(1))
    (first,) = await claim(deliveries.adapter)
    await deliveries.adapter.finish(
        [
            attempt_result(
                first, NoticeStatus.PENDING, at_ms=1_030, next_ms=2_000, outcome=SendOutcome.NOT_SENT
            )
        ]
    )
    (second,) = await claim(deliveries.adapter, now_ms=2_000)
    await deliveries.adapter.finish(
        [attempt_result(second, NoticeStatus.PENDING, at_ms=2_010, next_ms=3_000)]
    )
    (third,) = await claim(deliveries.adapter, now_ms=3_000)
    await deliveries.adapter.finish(
        [
            attempt_result(
                third, NoticeStatus.ACCEPTED, at_ms=3_040, next_ms=None, outcome=SendOutcome.ACCEPTED
            )
        ]
    )
    assert [lease.attempt for lease in (first, second, third)] == [1, 2, 2]
    rows = await deliveries.adapter.attempts(mail(1).id)
    assert rows == [
        AttemptRow(
            number=1,
            started_ms=1_010,
            ended_ms=1_030,
            outcome="not_sent",
            code=200,
            detail="said so",
            excerpt="hello",
        ),
        AttemptRow(
            number=2,
            started_ms=3_020,
            ended_ms=3_040,
            outcome="accepted",
            code=200,
            detail="said so",
            excerpt="hello",
        ),
    ]
    assert rows[0].latency_ms == 20
    (stored,) = await deliveries.adapter.search(NoticeFilter(ids=(mail(1).id,)), before=None, limit=5)
    assert (stored.attempts, stored.status, stored.tried_ms) == (2, NoticeStatus.ACCEPTED, 3_040)


async def test_notices_of_a_message_or_fact_are_counted_by_status(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    message_mails = [
        replace(mail(7), id=f"ntc_{name}", partition=MESSAGE_PARTITION, recipient=name) for name in "abc"
    ]
    action = AdminAction(AdminActionKind.MESSAGE, "org", created_ms=100, seq=1)
    await deliveries.adapter.carry_out(
        action, Progress(), now_ms=100, notices=[*message_mails, message_mails[0]]
    )
    await enqueue_notices(deliveries.adapter, mail(1))
    claimed = await deliveries.adapter.claim(1_000, 2, LEASE_MS, AMPLE_LIMITS)
    await deliveries.adapter.finish([attempt_result(claimed[0], NoticeStatus.ACCEPTED)])
    counts = await deliveries.adapter.statuses(MESSAGE_PARTITION, seq=7)
    assert counts == {NoticeStatus.ACCEPTED: 1, NoticeStatus.ATTEMPTING: 1, NoticeStatus.PENDING: 1}
    assert await deliveries.adapter.statuses(0, seq=1) == {NoticeStatus.PENDING: 1}
    assert await deliveries.adapter.statuses(0, seq=7) == {}


async def test_held_and_pending_notices_record_when_they_were_planned(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await deliveries.adapter.hold(0, upto_seq=1)
    before_ms = time.time() * 1000
    await enqueue_notices(deliveries.adapter, mail(1), mail(2))
    after_ms = time.time() * 1000
    stored = await deliveries.adapter.search(NoticeFilter(), before=None, limit=5)
    assert len(stored) == 2
    for delivery in stored:
        assert delivery.planned_ms is not None
        assert before_ms - 2 <= delivery.planned_ms <= after_ms + 2


async def test_expired_lease_counts_as_unknown_attempt_and_is_retried_or_held(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, mail(1), webhook_notice(2))
    mail_claim, webhook_claim = await claim(deliveries.adapter)
    holding_limits = ConcurrencyLimits(ConcurrencyLimit(100), {"ep_1": ConcurrencyLimit(100, hold=True)})
    (retry,) = await claim(deliveries.adapter, now_ms=1_000 + LEASE_MS, concurrency_limits=holding_limits)
    assert (retry.notice.id, retry.attempt) == (mail(1).id, 2)
    assert (
        await deliveries.adapter.finish(
            [
                attempt_result(
                    mail_claim, NoticeStatus.ACCEPTED, at_ms=1, next_ms=None, outcome=SendOutcome.ACCEPTED
                )
            ]
        )
        == 0
    )
    (row,) = await deliveries.adapter.attempts(mail(1).id)
    assert (row.number, row.started_ms, row.outcome, row.detail) == (1, 1_000, "unknown", LEASE_LOST)
    (held,) = await deliveries.adapter.search(NoticeFilter(held=True), before=None, limit=5)
    assert held.notice.id == webhook_notice(2).id
    assert held.detail == HELD_UNKNOWN
    assert held.held is True
    assert (
        await deliveries.adapter.finish(
            [
                attempt_result(
                    webhook_claim, NoticeStatus.ACCEPTED, at_ms=1, next_ms=None, outcome=SendOutcome.ACCEPTED
                )
            ]
        )
        == 0
    )


async def test_unknown_attempts_stay_searchable_after_a_successful_retry(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    """Notice 2 reports an unknown outcome, and the leases of notices 3 and 4 expire."""
    await enqueue_notices(deliveries.adapter, mail(1), mail(2), webhook_notice(3), webhook_notice(4))
    assert await deliveries.adapter.unknown_attempts() == 0
    claims = await claim(deliveries.adapter)
    await deliveries.adapter.finish(
        [
            attempt_result(
                claims[0], NoticeStatus.ACCEPTED, at_ms=1_010, next_ms=None, outcome=SendOutcome.ACCEPTED
            )
        ]
    )
    await deliveries.adapter.finish(
        [
            attempt_result(
                claims[1], NoticeStatus.UNKNOWN, at_ms=1_010, next_ms=2_000, outcome=SendOutcome.UNKNOWN
            )
        ]
    )
    assert await claim_and_finish(deliveries.adapter, now_ms=1_000 + LEASE_MS) == [2, 3, 4]
    assert (await deliveries.adapter.counts())[NoticeStatus.ACCEPTED] == 4
    assert await deliveries.adapter.unknown_attempts() == 3
    stored = await deliveries.adapter.search(NoticeFilter(outcome=SendOutcome.UNKNOWN), before=None, limit=10)
    assert [delivery.notice.seq for delivery in stored] == [4, 3, 2]
    mails = await deliveries.adapter.search(
        NoticeFilter(outcome=SendOutcome.UNKNOWN, channel="email"), before=None, limit=10
    )
    assert [delivery.notice.seq for delivery in mails] == [2]
    assert (
        len(
            await deliveries.adapter.search(NoticeFilter(outcome=SendOutcome.ACCEPTED), before=None, limit=10)
        )
        == 4
    )


async def test_only_the_latest_attempts_are_kept(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    await enqueue_notices(deliveries.adapter, webhook_notice(1))
    for number in range(limits.ATTEMPTS_KEPT_MAX + 3):
        (claimed,) = await claim(deliveries.adapter, now_ms=1_000 + number)
        await deliveries.adapter.finish(
            [
                attempt_result(
                    claimed,
                    NoticeStatus.PENDING,
                    at_ms=1_000 + number,
                    next_ms=1_001 + number,
                    outcome=SendOutcome.NOT_SENT,
                )
            ]
        )
    numbers = [row.number for row in await deliveries.adapter.attempts(webhook_notice(1).id)]
    assert numbers == list(range(4, limits.ATTEMPTS_KEPT_MAX + 4))


async def test_expired_notice_is_not_claimed(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    await enqueue_notices(deliveries.adapter, mail(1, expires_ms=900), mail(2, expires_ms=1_001), mail(3))
    assert [lease.notice.seq for lease in await claim(deliveries.adapter)] == [2, 3]
    counts = await deliveries.adapter.counts()
    assert (counts[NoticeStatus.EXPIRED], counts[NoticeStatus.ATTEMPTING]) == (1, 2)
    (stored,) = await deliveries.adapter.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.EXPIRED})), before=None, limit=5
    )
    assert (stored.notice, stored.attempts, stored.due_ms) == (mail(1, expires_ms=900), 0, None)


async def test_claim_respects_the_concurrency_limit_of_each_target(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(
        deliveries.adapter,
        *(webhook_notice(seq, "ep_1") for seq in range(1, 9)),
        *(webhook_notice(9, "ep_2"), mail(10, created_ms=300)),
    )
    concurrency_limits = ConcurrencyLimits(ConcurrencyLimit(3), {"ep_2": ConcurrencyLimit(0)})
    taken = await claim(deliveries.adapter, now_ms=1_000, concurrency_limits=concurrency_limits)
    assert [(lease.notice.target, lease.notice.seq) for lease in taken] == [
        ("email", 10),
        *(("ep_1", seq) for seq in (1, 2, 3)),
    ]
    assert [lease.notice.seq for lease in await claim(deliveries.adapter)] == [9, 4, 5, 6, 7, 8]


async def test_rate_limit_applies_across_claims_and_restarts(
    persistent_deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(persistent_deliveries.adapter, *(webhook_notice(seq) for seq in range(1, 12)))
    concurrency_limits = ConcurrencyLimits(ConcurrencyLimit(max_concurrent=100, rate_per_s=2.0, burst=3))
    assert (
        len(await claim(persistent_deliveries.adapter, now_ms=10_000, concurrency_limits=concurrency_limits))
        == 3
    )
    assert (
        await claim(persistent_deliveries.adapter, now_ms=10_000, concurrency_limits=concurrency_limits) == []
    )
    reopened = await persistent_deliveries.reopen()
    assert await claim(reopened, now_ms=10_499, concurrency_limits=concurrency_limits) == []
    assert len(await claim(reopened, now_ms=10_500, concurrency_limits=concurrency_limits)) == 1
    assert len(await claim(reopened, now_ms=12_000, concurrency_limits=concurrency_limits)) == 3
    assert len(await claim(reopened, now_ms=99_000, concurrency_limits=concurrency_limits)) == 3


async def test_open_circuit_breaker_allows_one_probe_after_its_pause(
    persistent_deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(
        persistent_deliveries.adapter, webhook_notice(1), webhook_notice(2), webhook_notice(3, "ep_2")
    )
    open_breaker = Target(
        "ep_1",
        TargetState.OPEN,
        since_ms=900,
        why="connection refused",
        failures=5,
        opened=1,
        blocked_until_ms=5_000,
    )
    assert await persistent_deliveries.adapter.change_target(open_breaker)
    reopened = await persistent_deliveries.reopen()
    assert [lease.notice.seq for lease in await claim(reopened)] == [3]
    (probe,) = await claim(reopened, now_ms=5_000)
    assert (probe.notice.seq, probe.attempt) == (1, 1)
    assert await claim(reopened, now_ms=5_001) == []
    (target,) = await reopened.targets(["ep_1"])
    assert (target.state, target.blocked_until_ms) == (TargetState.HALF_OPEN, 5_000 + LEASE_MS)
    assert not await reopened.change_target(open_breaker), "the version is stale"
    assert await reopened.change_target(replace(target, state=TargetState.CLOSED, blocked_until_ms=0))
    assert [lease.notice.seq for lease in await claim(reopened, now_ms=5_002)] == [2]
    assert [stored.name for stored in await reopened.targets()] == ["ep_1"]


async def test_only_one_concurrent_target_update_succeeds(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    changes = [deliveries.adapter.change_target(Target("ep_1", failures=n)) for n in range(1, 6)]
    assert sum(await asyncio.gather(*changes)) == 1
    (target,) = await deliveries.adapter.targets()
    assert target.version == 1


async def test_notices_to_disabled_target_are_dead_until_enabled_and_replayed(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, webhook_notice(1), webhook_notice(2), mail(3))
    disabled = Target("ep_1", TargetState.DISABLED, since_ms=900, why="410 Gone")
    await deliveries.adapter.change_target(disabled)
    assert [lease.notice.seq for lease in await claim(deliveries.adapter)] == [3]
    dead = await deliveries.adapter.search(
        NoticeFilter(statuses=frozenset({NoticeStatus.DEAD})), before=None, limit=5
    )
    assert [(delivery.notice.seq, delivery.detail, delivery.attempts) for delivery in dead] == [
        (2, "the endpoint is disabled: 410 Gone", 0),
        (1, "the endpoint is disabled: 410 Gone", 0),
    ]
    enable = AdminAction(AdminActionKind.ENABLE, "org", created_ms=2_000, target="ep_1", seq=1)
    replay = AdminAction(
        AdminActionKind.REPLAY, "org", created_ms=2_000, wanted=NoticeFilter(target="ep_1"), seq=2
    )
    await deliveries.adapter.carry_out(enable, Progress(), now_ms=2_000)
    await deliveries.adapter.carry_out(replay, Progress(seq=1), now_ms=2_000)
    assert await claim_and_finish(deliveries.adapter, now_ms=2_000) == [1, 2]


async def test_ordered_notices_are_claimed_one_at_a_time_per_event_and_endpoint(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, *(webhook_notice(seq, ordered=True) for seq in (1, 2, 3)))
    await enqueue_notices(
        deliveries.adapter, webhook_notice(4, event="other", ordered=True), webhook_notice(2, "ep_2")
    )
    assert await claim_and_finish(deliveries.adapter, NoticeStatus.REFUSED) == [
        1,
        4,
        2,
    ]  # of ep_1, the other event and ep_2
    (second,) = await claim(deliveries.adapter)
    assert (second.notice.target, second.notice.seq) == ("ep_1", 2)
    await deliveries.adapter.finish(
        [
            attempt_result(
                second, NoticeStatus.PENDING, at_ms=1_000, next_ms=9_000, outcome=SendOutcome.NOT_SENT
            )
        ]
    )
    await enqueue_notices(deliveries.adapter, webhook_notice(5, ordered=True))
    assert await claim(deliveries.adapter, now_ms=8_999) == []
    assert await claim_and_finish(deliveries.adapter, now_ms=9_000) == [2]
    assert await claim_and_finish(deliveries.adapter, now_ms=9_000) == [3]
    assert await claim_and_finish(deliveries.adapter, now_ms=9_000) == [5]
    assert await claim_and_finish(deliveries.adapter, now_ms=9_000) == []


@pytest.mark.parametrize("by_action", [False, True])
async def test_ordered_notices_released_together_keep_their_order(
    deliveries: AdapterUnderTest[NoticeStoreAdapter], by_action: bool
):
    await enqueue_notices(
        deliveries.adapter, *(webhook_notice(seq, ordered=True) for seq in (1, 2, 3)), webhook_notice(4)
    )
    assert await deliveries.adapter.hold(0, upto_seq=4) == 4
    if by_action:
        release = AdminAction(AdminActionKind.RELEASE, "org", created_ms=1_000, wanted=NoticeFilter(), seq=1)
        await deliveries.adapter.carry_out(release, Progress(), now_ms=1_000)
    else:
        assert await deliveries.adapter.release(send=True) == 4
    await enqueue_notices(deliveries.adapter, webhook_notice(5, ordered=True))
    assert (await deliveries.adapter.counts())[NoticeStatus.PENDING] == 4
    assert sorted(await claim_and_finish(deliveries.adapter, now_ms=1_000)) == [1, 4]  # 4 is not ordered
    for seq in (2, 3, 5):
        assert await claim_and_finish(deliveries.adapter, now_ms=1_000) == [seq]


async def test_held_ordered_notice_blocks_later_ones_until_dropped(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(
        deliveries.adapter, webhook_notice(1, ordered=True), webhook_notice(2, ordered=True)
    )
    (first,) = await claim(deliveries.adapter)
    await deliveries.adapter.finish(
        [attempt_result(first, NoticeStatus.UNKNOWN, at_ms=1_000, next_ms=None, outcome=SendOutcome.UNKNOWN)]
    )
    assert await claim(deliveries.adapter, now_ms=2_000) == []
    drop = AdminAction(
        AdminActionKind.DROP, "org", created_ms=3_000, wanted=NoticeFilter(ids=(webhook_notice(1).id,)), seq=1
    )
    await deliveries.adapter.carry_out(drop, Progress(), now_ms=3_000)
    assert await claim_and_finish(deliveries.adapter, now_ms=3_000) == [2]


async def test_concurrent_workers_deliver_ordered_notices_in_order(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    events, per_event = 4, 6
    for seq in range(1, events * per_event + 1):
        await enqueue_notices(
            deliveries.adapter, webhook_notice(seq, event=f"evt{seq % events}", ordered=True)
        )
    delivered: list[tuple[str, int]] = []

    async def work() -> None:
        for _ in range(events * per_event * 3):
            claimed = await deliveries.adapter.claim(1_000, 2, LEASE_MS, AMPLE_LIMITS)
            delivered.extend((lease.notice.event, lease.notice.seq) for lease in claimed)
            await deliveries.adapter.finish(
                [
                    attempt_result(
                        lease, NoticeStatus.ACCEPTED, at_ms=1_000, next_ms=None, outcome=SendOutcome.ACCEPTED
                    )
                    for lease in claimed
                ]
            )
            if len(delivered) == events * per_event:
                return

    await asyncio.gather(*(work() for _ in range(4)))
    by_event = [[seq for event, seq in delivered if event == f"evt{number}"] for number in range(events)]
    assert by_event == [sorted(seqs) for seqs in by_event]
    assert sum(map(len, by_event)) == events * per_event


async def test_search_filters_and_pages_newest_first(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    await enqueue_notices(
        deliveries.adapter,
        mail(1),
        mail(2, created_ms=200),
        webhook_notice(3),
        webhook_notice(4, "ep_2", "other"),
    )
    store = deliveries.adapter

    async def seqs(notice_filter: NoticeFilter, before: int | None = None, limit: int = 10) -> list[int]:
        return [delivery.notice.seq for delivery in await store.search(notice_filter, before, limit)]

    assert await seqs(NoticeFilter()) == [4, 3, 2, 1]
    page = await store.search(NoticeFilter("org"), before=None, limit=2)
    assert [delivery.notice.seq for delivery in page] == [4, 3]
    assert await seqs(NoticeFilter("org"), page[-1].place) == [2, 1]
    assert await seqs(NoticeFilter("nobody")) == []
    assert await seqs(NoticeFilter(event="evt")) == [3, 2, 1]
    assert await seqs(NoticeFilter(channel="email")) == [2, 1]
    assert await seqs(NoticeFilter(registration="reg_2", channel="email")) == [2]
    assert await seqs(NoticeFilter(target="ep_2")) == [4]
    assert await seqs(NoticeFilter(target="email", kind="confirmed")) == [2, 1]
    assert await seqs(NoticeFilter(since_ms=103, until_ms=200)) == [4, 3]
    assert await seqs(NoticeFilter(ids=(mail(1).id, webhook_notice(3).id))) == [3, 1]
    assert await seqs(NoticeFilter(statuses=frozenset({NoticeStatus.DEAD}))) == []
    assert await seqs(NoticeFilter(held=True)) == []


async def test_replay_requeues_the_organizers_finished_notices_except_suppressed(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, webhook_notice(1), webhook_notice(2), webhook_notice(3))
    claimed = await claim(deliveries.adapter)
    statuses = (NoticeStatus.DEAD, NoticeStatus.ACCEPTED, NoticeStatus.SUPPRESSED)
    await deliveries.adapter.finish(
        [
            attempt_result(lease, status, at_ms=1_000, next_ms=None, outcome=SendOutcome.REFUSED)
            for lease, status in zip(claimed, statuses, strict=True)
        ]
    )
    replay_dead = AdminAction(
        AdminActionKind.REPLAY,
        "org",
        created_ms=2_000,
        wanted=NoticeFilter(statuses=frozenset({NoticeStatus.DEAD})),
        seq=1,
    )
    assert await deliveries.adapter.carry_out(replay_dead, Progress(), now_ms=2_000) == Progress(seq=1)
    (retry,) = await claim(deliveries.adapter, now_ms=2_000)
    assert (retry.notice, retry.attempt) == (webhook_notice(1), 1)
    await deliveries.adapter.finish(
        [
            attempt_result(
                retry, NoticeStatus.ACCEPTED, at_ms=2_000, next_ms=None, outcome=SendOutcome.ACCEPTED
            )
        ]
    )
    assert [row.number for row in await deliveries.adapter.attempts(webhook_notice(1).id)] == [1, 2]
    replay_all = AdminAction(
        AdminActionKind.REPLAY, "org", created_ms=3_000, wanted=NoticeFilter(since_ms=0), seq=2
    )
    await deliveries.adapter.carry_out(replay_all, Progress(seq=1), now_ms=3_000)
    assert await claim_and_finish(deliveries.adapter, now_ms=3_000) == [1, 2]
    foreign_replay = AdminAction(
        AdminActionKind.REPLAY, "another", created_ms=4_000, wanted=NoticeFilter(organizer="org"), seq=3
    )
    await deliveries.adapter.carry_out(foreign_replay, Progress(seq=2), now_ms=4_000)
    assert await claim_and_finish(deliveries.adapter, now_ms=4_000) == []
    suppressed = frozenset({NoticeStatus.SUPPRESSED})
    await deliveries.adapter.carry_out(
        AdminAction(
            AdminActionKind.REPLAY, "org", created_ms=5_000, wanted=NoticeFilter(statuses=suppressed), seq=4
        ),
        Progress(seq=3),
        now_ms=5_000,
    )
    assert await claim_and_finish(deliveries.adapter, now_ms=5_000) == []
    counts = await deliveries.adapter.counts()
    assert (counts[NoticeStatus.ACCEPTED], counts[NoticeStatus.SUPPRESSED]) == (2, 1)


async def test_each_page_of_an_admin_action_is_executed_once(
    persistent_deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    count = limits.ACTION_PAGE + 20
    await enqueue_notices(
        persistent_deliveries.adapter, *(webhook_notice(seq) for seq in range(1, count + 1))
    )
    while claimed := await persistent_deliveries.adapter.claim(
        1_000, 500, LEASE_MS, ConcurrencyLimits(ConcurrencyLimit(500))
    ):
        await persistent_deliveries.adapter.finish(
            [
                attempt_result(
                    lease, NoticeStatus.DEAD, at_ms=1_000, next_ms=None, outcome=SendOutcome.NOT_SENT
                )
                for lease in claimed
            ]
        )
    action = AdminAction(AdminActionKind.REPLAY, "org", created_ms=2_000, wanted=NoticeFilter(), seq=1)
    tries = [persistent_deliveries.adapter.carry_out(action, Progress(), now_ms=2_000) for _ in range(4)]
    results = await asyncio.gather(*tries, return_exceptions=True)
    (progress,) = [outcome for outcome in results if isinstance(outcome, Progress)]
    assert sum(isinstance(outcome, Fenced) for outcome in results) == 3
    assert progress.seq == 0
    reopened = await persistent_deliveries.reopen()
    assert await reopened.progress() == progress
    assert (await reopened.counts())[NoticeStatus.PENDING] == limits.ACTION_PAGE
    with pytest.raises(Fenced):
        await reopened.carry_out(replace(action, seq=3), progress, now_ms=2_000)
    assert await reopened.carry_out(action, progress, now_ms=2_000) == Progress(seq=1)
    assert (await reopened.counts())[NoticeStatus.PENDING] == count
    with pytest.raises(Fenced):
        await reopened.carry_out(action, progress, now_ms=2_000)


async def test_admin_action_progress_rewinds_only_from_its_current_value(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    ping = AdminAction(AdminActionKind.PING, "org", created_ms=100, target="ep_1", seq=1)
    await deliveries.adapter.carry_out(ping, Progress(), now_ms=200)
    assert not await deliveries.adapter.rewind(Progress(), seq=0)
    assert await deliveries.adapter.rewind(Progress(seq=1), seq=0)
    assert await deliveries.adapter.carry_out(ping, Progress(), now_ms=200) == Progress(seq=1)


async def test_admin_action_ignores_notices_created_after_it(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, mail(1), mail(2), mail(3, created_ms=5_000))
    await deliveries.adapter.hold(0, upto_seq=3)
    action = AdminAction(
        AdminActionKind.RELEASE,
        "org",
        created_ms=2_000,
        wanted=NoticeFilter(ids=(mail(1).id, mail(3).id)),
        seq=1,
    )
    await deliveries.adapter.carry_out(action, Progress(), now_ms=2_000)
    assert await deliveries.adapter.held() == 2
    assert await claim_and_finish(deliveries.adapter, now_ms=9_000) == [1]
    drop = AdminAction(AdminActionKind.DROP, "org", created_ms=6_000, wanted=NoticeFilter(event="evt"), seq=2)
    await deliveries.adapter.carry_out(drop, Progress(seq=1), now_ms=6_000)
    counts = await deliveries.adapter.counts()
    assert (counts[NoticeStatus.SUPPRESSED], counts[NoticeStatus.ACCEPTED]) == (2, 1)


async def test_ping_action_stores_its_notice(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    ping = replace(
        webhook_notice(1), id="ntc_ping", partition=ACTION_PARTITION, kind="ping", event="", registration=""
    )
    action = AdminAction(AdminActionKind.PING, "org", created_ms=100, target="ep_1", seq=1)
    assert await deliveries.adapter.carry_out(action, Progress(), now_ms=200, notices=[ping]) == Progress(
        seq=1
    )
    assert [lease.notice for lease in await claim(deliveries.adapter)] == [ping]


async def test_bounces_are_kept_by_organizer_and_address_until_cleared(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(deliveries.adapter, mail(1), mail(2))
    first, second = await claim(deliveries.adapter)
    await deliveries.adapter.finish(
        [
            replace(
                attempt_result(
                    first, NoticeStatus.REFUSED, at_ms=700, next_ms=None, outcome=SendOutcome.REFUSED
                ),
                bounced="a1",
            ),
            replace(
                attempt_result(
                    second, NoticeStatus.REFUSED, at_ms=800, next_ms=None, outcome=SendOutcome.REFUSED
                ),
                bounced="b2",
            ),
        ]
    )
    addresses = [("org", "a1"), ("org", "c3"), ("other", "a1")]
    assert await deliveries.adapter.bounced(addresses) == {("org", "a1")}
    assert await deliveries.adapter.bounces("org", "a1", limit=5) == [
        Bounce("org", "b2", created_ms=800, detail="said so")
    ]
    action = AdminAction(AdminActionKind.UNBOUNCE, "org", created_ms=900, addresses=("a1",), seq=1)
    await deliveries.adapter.carry_out(action, Progress(), now_ms=900)
    assert await deliveries.adapter.bounced(addresses) == set()
    assert [bounce.address for bounce in await deliveries.adapter.bounces("org", after="", limit=5)] == ["b2"]


async def test_backlog_is_reported_per_target(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    await enqueue_notices(
        deliveries.adapter, mail(1), mail(2, created_ms=200), webhook_notice(3), webhook_notice(4)
    )
    first, *_ = await deliveries.adapter.claim(150, 1, LEASE_MS, AMPLE_LIMITS)
    await deliveries.adapter.finish(
        [attempt_result(first, NoticeStatus.PENDING, at_ms=160, next_ms=900, outcome=SendOutcome.NOT_SENT)]
    )
    assert await deliveries.adapter.backlog() == [
        Backlog("email", "email", waiting=2, oldest_created_ms=100, oldest_due_ms=200),
        Backlog("ep_1", "webhook", waiting=2, oldest_created_ms=103, oldest_due_ms=103),
    ]
    await deliveries.adapter.hold(0, upto_seq=9)
    assert [queue.oldest_created_ms for queue in await deliveries.adapter.backlog()] == [None, None]
    assert [queue.held for queue in await deliveries.adapter.backlog()] == [2, 2]


async def test_reroute_moves_mails_to_organizers_account_except_sign_in_links(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    store = deliveries.adapter
    organizer = mail(1).organizer
    account = account_target(organizer)
    await enqueue_notices(
        store,
        mail(1),
        mail(2),
        replace(mail(3), kind=NoticeKind.SIGN_IN),
        webhook_notice(4),
        replace(mail(5), own_account=True),
    )
    await store.claim(
        2_000, 1, LEASE_MS, ConcurrencyLimits(ConcurrencyLimit(0), {account: ConcurrencyLimit(1)})
    )
    assert await store.reroute("other", own_account=True) == 0
    assert await store.reroute(organizer, own_account=True) == 2
    queues = [(backlog.target, backlog.channel, backlog.waiting) for backlog in await store.backlog()]
    assert queues == [("email", "email", 1), (account, "email", 2), ("ep_1", "webhook", 1)]
    mails = await store.search(NoticeFilter(channel="email"), before=None, limit=10)
    assert [delivery.notice.target for delivery in mails] == [account, "email", account, account]
    assert {delivery.notice.channel for delivery in mails} == {"email"}
    assert await store.reroute(organizer, own_account=False) == 3


async def test_mails_only_written_to_files_are_listed_as_unsent(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    store = deliveries.adapter
    organizer = mail(1).organizer
    await enqueue_notices(store, mail(1), mail(2), mail(3), replace(mail(4), kind="message"))
    results = [
        attempt_result(
            claimed, NoticeStatus.ACCEPTED, at_ms=1_000, next_ms=None, outcome=SendOutcome.ACCEPTED
        )
        for claimed in await claim(store)
    ]
    await store.finish([results[0], *(replace(later, detail=WRITTEN_TO_FILE) for later in results[1:])])
    third, second = await store.unsent(organizer, after=0, before=None, limit=10)
    assert third.notice.seq == 3
    assert second.notice.seq == 2
    assert third.told == "unsent"
    assert await store.unsent(organizer, second.place, before=None, limit=10) == [third]
    assert await store.unsent(organizer, after=0, before=third.place, limit=10) == [second]
    assert await store.unsent("other", after=0, before=None, limit=10) == []
    assert [await store.unsent_count(0, seq) for seq in (1, 2)] == [0, 1]


async def test_attempts_and_notice_fields_survive_reopening(
    persistent_deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    await enqueue_notices(
        persistent_deliveries.adapter, mail(1, expires_ms=5_000), webhook_notice(2, ordered=True)
    )
    claimed = await claim(persistent_deliveries.adapter)
    await persistent_deliveries.adapter.finish(
        [
            attempt_result(
                lease, NoticeStatus.PENDING, at_ms=1_000, next_ms=1_000, outcome=SendOutcome.NOT_SENT
            )
            for lease in claimed
        ]
    )
    reopened = await persistent_deliveries.reopen()
    assert [len(await reopened.attempts(lease.notice.id)) for lease in claimed] == [1, 1]
    assert [lease.notice for lease in await claim(reopened, now_ms=2_000)] == [
        mail(1, expires_ms=5_000),
        webhook_notice(2, ordered=True),
    ]


async def test_correct_times_resets_deadlines_set_by_a_fast_clock(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    """The clock was a day ahead. Untried notices become due now, and retry delays and leases restart now.

    Times that were written with the correct clock do not change.
    """
    store = deliveries.adapter
    now_ms = 1_000
    day_ms = 86_400_000
    reminder = replace(
        mail(5, created_ms=2 * day_ms), partition=FOLLOW_UP_PARTITION_BASE
    )  # rightly scheduled in the future
    await enqueue_notices(
        store, mail(1, day_ms), mail(2, day_ms), mail(3, created_ms=0), mail(4, day_ms), reminder
    )
    (old,) = await claim(store, now_ms=900)
    await store.finish(
        [attempt_result(old, NoticeStatus.PENDING, at_ms=900, next_ms=5_000, outcome=SendOutcome.NOT_SENT)]
    )
    first, second, third = await store.claim(day_ms, 3, LEASE_MS, AMPLE_LIMITS)
    assert [lease.notice.seq for lease in (first, second, third)] == [3, 1, 2]
    await store.finish(
        [attempt_result(first, NoticeStatus.PENDING, at_ms=900, next_ms=5_000, outcome=SendOutcome.NOT_SENT)]
    )
    await store.finish(
        [attempt_result(second, NoticeStatus.PENDING, day_ms, day_ms + 30_000, SendOutcome.NOT_SENT)]
    )
    paused = Target(
        "ep_1", TargetState.OPEN, day_ms, "no answer", failures=5, opened=1, blocked_until_ms=day_ms + 60_000
    )
    throttled = Target("ep_2", blocked_until_ms=now_ms + 600_000)
    assert await store.change_target(paused) and await store.change_target(throttled)
    assert await store.correct_times(now_ms) == 3
    due_ms = {
        delivery.notice.seq: delivery.due_ms
        for delivery in await store.search(NoticeFilter(), before=None, limit=10)
    }
    assert due_ms == {1: now_ms + 30_000, 2: now_ms + LEASE_MS, 3: 5_000, 4: now_ms, 5: 2 * day_ms}
    assert [lease.notice.seq for lease in await claim(store, now_ms)] == [4]
    resumed, waiting = await store.targets(["ep_1", "ep_2"])
    assert resumed.blocked_until_ms == 0
    assert resumed.since_ms == now_ms
    assert waiting == replace(throttled, version=1)
    assert await store.correct_times(now_ms) == 0
