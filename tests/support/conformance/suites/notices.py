"""Conformance tests for `Notices`, the queue of outgoing mails and webhooks.

A planner turns facts into notices. It stores them with
`record(partition, old_position, new_position, planned)`, which raises `Fenced` if the old position is stale.
Dispatchers lease due notices with `claim(now_ms, limit, lease_ms)`. A held notice waits for an operator to
release or drop it. A `FanOut` is a job that notifies everyone registered for an event.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices, notice
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced, Unavailable
from veltrix.ports.notification.notices import (
    HELD,
    FanOut,
    Notice,
    Notices,
    NoticeStatus,
    PlannedNotices,
    Result,
)

ZERO_COUNTS = dict.fromkeys(NoticeStatus, 0)


async def status_of(store: Notices, wanted: Notice) -> tuple[NoticeStatus, int, str]:
    """Return a notice's status, number of attempts and detail text."""
    rows = await store.of_registration(wanted.registration)
    return next(
        (status, attempts, detail) for stored, status, attempts, detail in rows if stored.id == wanted.id
    )


async def test_notices_and_position_are_recorded_together_per_partition(notices: AdapterUnderTest[Notices]):
    assert await notices.adapter.position(0) == 0
    assert (
        await notices.adapter.record(
            0, after_seq=0, upto_seq=5, planned=PlannedNotices([notice(3), notice(5)])
        )
        == []
    )
    assert (await notices.adapter.position(0), await notices.adapter.position(1)) == (5, 0)
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.PENDING: 2}
    await notices.adapter.record(1, after_seq=0, upto_seq=2, planned=PlannedNotices())
    assert await notices.adapter.position(1) == 2
    assert await notices.adapter.positions() == {0: 5, 1: 2}


async def test_planner_with_a_stale_position_is_fenced(notices: AdapterUnderTest[Notices]):
    await notices.adapter.record(0, after_seq=0, upto_seq=5, planned=PlannedNotices())
    for after in (0, 4, 6):
        with pytest.raises(Fenced):
            await notices.adapter.record(
                0,
                after,
                after + 1,
                PlannedNotices([notice(9)], [FanOut(partition=0, seq=9, organizer="o", event="e", kind="k")]),
            )
    with pytest.raises(Fenced):
        await notices.adapter.record(7, after_seq=1, upto_seq=2, planned=PlannedNotices([notice(9)]))
    assert (await notices.adapter.position(0), await notices.adapter.position(7)) == (5, 0)
    assert await notices.adapter.counts() == ZERO_COUNTS
    assert await notices.adapter.jobs(limit=10) == []


async def test_only_one_concurrent_planner_advances_the_position(notices: AdapterUnderTest[Notices]):
    writes = [
        notices.adapter.record(0, after_seq=0, upto_seq=1, planned=PlannedNotices([notice(1, f"person-{n}")]))
        for n in range(5)
    ]
    results = await asyncio.gather(*writes, return_exceptions=True)
    assert sum(isinstance(outcome, Fenced) for outcome in results) == 4
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.PENDING: 1}


async def test_duplicate_notice_is_neither_stored_nor_retried(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1))
    (claimed,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    await notices.adapter.finish([attempt_result(claimed, NoticeStatus.ACCEPTED)])
    await enqueue_notices(notices.adapter, notice(1), replace(notice(1), id="ntc_other"), notice(2))
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.ACCEPTED: 1, NoticeStatus.PENDING: 1}
    assert [
        lease.notice.seq for lease in await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    ] == [2]


async def test_notices_are_claimed_in_order_of_due_time(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(
        notices.adapter, notice(1, created_ms=300), notice(2, created_ms=100), notice(3, created_ms=200)
    )
    await enqueue_notices(notices.adapter, notice(4, created_ms=100))
    assert await notices.adapter.claim(now_ms=99, limit=10, lease_ms=LEASE_MS) == []
    first = await notices.adapter.claim(now_ms=250, limit=2, lease_ms=LEASE_MS)
    second = await notices.adapter.claim(now_ms=250, limit=2, lease_ms=LEASE_MS)
    assert [lease.notice for lease in (*first, *second)] == [
        notice(2, created_ms=100),
        notice(4, created_ms=100),
        notice(3, created_ms=200),
    ]
    assert {lease.attempt for lease in (*first, *second)} == {1}
    assert await notices.adapter.counts() == ZERO_COUNTS | {
        NoticeStatus.PENDING: 1,
        NoticeStatus.ATTEMPTING: 3,
    }


@pytest.mark.parametrize("kind", ["invitation", "letter", "sign_in"])
async def test_urgent_mails_are_claimed_before_older_mails(notices: AdapterUnderTest[Notices], kind: str):
    urgent = replace(notice(9, created_ms=3_000), kind=kind)
    await enqueue_notices(notices.adapter, *(notice(number, created_ms=2_000) for number in range(5)), urgent)
    assert [
        lease.notice for lease in await notices.adapter.claim(now_ms=3_000, limit=1, lease_ms=LEASE_MS)
    ] == [urgent]


async def test_concurrent_claims_get_different_notices(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, *(notice(1, f"person-{number}") for number in range(30)))
    claims = await asyncio.gather(
        *(notices.adapter.claim(now_ms=100, limit=7, lease_ms=LEASE_MS) for _ in range(6))
    )
    ids = [lease.notice.id for claim in claims for lease in claim]
    assert len(ids) == len(set(ids)) == 30


async def test_result_finishes_a_notice_or_schedules_a_retry(notices: AdapterUnderTest[Notices]):
    first, second, third = (notice(seq) for seq in (1, 2, 3))
    await enqueue_notices(notices.adapter, first, second, third)
    claimed = {
        lease.notice.seq: lease
        for lease in await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    }
    recorded = await notices.adapter.finish(
        [
            attempt_result(claimed[1], NoticeStatus.ACCEPTED, detail="250 ok"),
            attempt_result(claimed[2], NoticeStatus.PENDING, next_ms=900, detail="421 busy"),
            attempt_result(claimed[3], NoticeStatus.UNKNOWN, next_ms=800, detail="no answer"),
        ]
    )
    assert recorded == 3
    assert await status_of(notices.adapter, first) == (NoticeStatus.ACCEPTED, 1, "250 ok")
    assert await status_of(notices.adapter, second) == (NoticeStatus.PENDING, 1, "421 busy")
    assert await status_of(notices.adapter, third) == (NoticeStatus.UNKNOWN, 1, "no answer")
    assert await notices.adapter.claim(now_ms=799, limit=10, lease_ms=LEASE_MS) == []
    retries = await notices.adapter.claim(now_ms=900, limit=10, lease_ms=LEASE_MS)
    assert [(lease.notice.seq, lease.attempt) for lease in retries] == [(3, 2), (2, 2)]
    ended = [attempt_result(retries[0], NoticeStatus.DEAD), attempt_result(retries[1], NoticeStatus.REFUSED)]
    assert await notices.adapter.finish(ended) == 2
    assert await notices.adapter.claim(now_ms=10**12, limit=10, lease_ms=LEASE_MS) == []
    assert await notices.adapter.counts() == ZERO_COUNTS | {
        NoticeStatus.ACCEPTED: 1,
        NoticeStatus.DEAD: 1,
        NoticeStatus.REFUSED: 1,
    }


async def test_notice_is_reclaimed_after_lease_expiry_and_old_result_is_ignored(
    notices: AdapterUnderTest[Notices],
):
    """A claim with the limit 0 takes nothing, but marks expired leases as unknown."""
    await enqueue_notices(notices.adapter, notice(1))
    (first,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    assert await notices.adapter.claim(now_ms=100 + LEASE_MS - 1, limit=10, lease_ms=LEASE_MS) == []
    assert await notices.adapter.claim(now_ms=100 + LEASE_MS, limit=0, lease_ms=LEASE_MS) == []
    assert await status_of(notices.adapter, notice(1)) == (NoticeStatus.UNKNOWN, 1, "")
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.UNKNOWN: 1}
    (second,) = await notices.adapter.claim(now_ms=100 + LEASE_MS, limit=10, lease_ms=LEASE_MS)
    assert second.attempt == 2
    assert second.fence > first.fence
    assert await notices.adapter.finish([attempt_result(first, NoticeStatus.REFUSED)]) == 0
    assert await notices.adapter.finish([attempt_result(second, NoticeStatus.ACCEPTED)]) == 1
    assert await status_of(notices.adapter, notice(1)) == (NoticeStatus.ACCEPTED, 2, "")


async def test_late_result_counts_if_the_notice_was_not_reclaimed(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1))
    (first,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    await notices.adapter.claim(now_ms=100 + LEASE_MS, limit=0, lease_ms=LEASE_MS)
    assert await notices.adapter.finish([attempt_result(first, NoticeStatus.ACCEPTED)]) == 1
    assert await notices.adapter.finish([attempt_result(first, NoticeStatus.DEAD)]) == 0
    assert (
        await notices.adapter.finish(
            [Result("ntc_none", fence=1, status=NoticeStatus.DEAD, detail="", at_ms=1)]
        )
        == 0
    )
    assert await notices.adapter.finish([]) == 0
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.ACCEPTED: 1}


async def test_a_result_given_twice_in_one_call_counts_once(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1))
    (claimed,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    both = [attempt_result(claimed, NoticeStatus.ACCEPTED), attempt_result(claimed, NoticeStatus.DEAD)]
    assert await notices.adapter.finish(both) == 1
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.ACCEPTED: 1}


async def test_erasure_suppresses_a_persons_unsent_notices(notices: AdapterUnderTest[Notices]):
    to_anna = [notice(seq) for seq in (1, 2, 3)]
    others = [notice(1, "berta"), replace(notice(4, event="evt_2"), registration="reg_other")]
    await enqueue_notices(notices.adapter, to_anna[0])
    (sent,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    await notices.adapter.finish([attempt_result(sent, NoticeStatus.ACCEPTED)])
    await enqueue_notices(notices.adapter, to_anna[1])
    (in_flight,) = await notices.adapter.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)
    await enqueue_notices(notices.adapter, to_anna[2], *others)
    forgotten = await notices.adapter.record(
        0, after_seq=3, upto_seq=4, planned=PlannedNotices(erased=[("evt", "anna"), ("evt", "nobody")])
    )
    assert forgotten == [mail.id for mail in to_anna]
    assert [(await status_of(notices.adapter, mail))[0] for mail in to_anna] == [
        NoticeStatus.ACCEPTED,
        NoticeStatus.SUPPRESSED,
        NoticeStatus.SUPPRESSED,
    ]
    assert await notices.adapter.finish([attempt_result(in_flight, NoticeStatus.ACCEPTED)]) == 0
    assert [
        lease.notice.id for lease in await notices.adapter.claim(now_ms=10**12, limit=10, lease_ms=LEASE_MS)
    ] == [mail.id for mail in others]


async def test_erasure_can_be_repeated_without_advancing_the_position(notices: AdapterUnderTest[Notices]):
    assert (
        await notices.adapter.record(
            0, after_seq=0, upto_seq=0, planned=PlannedNotices(erased=[("evt", "anna")])
        )
        == []
    )
    await enqueue_notices(notices.adapter, notice(1))
    for _ in range(2):
        assert await notices.adapter.record(
            0, after_seq=1, upto_seq=1, planned=PlannedNotices(erased=[("evt", "anna")])
        ) == [notice(1).id]
        assert await notices.adapter.position(0) == 1
    with pytest.raises(Fenced):
        await notices.adapter.record(
            0, after_seq=0, upto_seq=0, planned=PlannedNotices(erased=[("evt", "anna")])
        )


async def test_erasure_suppresses_notices_of_the_same_batch(notices: AdapterUnderTest[Notices]):
    planned = PlannedNotices([notice(1), notice(2, "berta")], erased=[("evt", "anna")])
    assert await notices.adapter.record(0, after_seq=0, upto_seq=2, planned=planned) == [notice(1).id]
    assert await notices.adapter.counts() == ZERO_COUNTS | {
        NoticeStatus.PENDING: 1,
        NoticeStatus.SUPPRESSED: 1,
    }


async def test_fan_out_job_advances_page_by_page_and_is_then_removed(notices: AdapterUnderTest[Notices]):
    job = FanOut(partition=0, seq=7, organizer="org", event="evt", kind="event.cancelled", trace="t")
    await notices.adapter.record(
        0,
        after_seq=0,
        upto_seq=7,
        planned=PlannedNotices(
            jobs=[job, FanOut(partition=0, seq=8, organizer="org", event="evt", kind="event.changed")]
        ),
    )
    assert [pending.seq for pending in await notices.adapter.jobs(limit=10)] == [7, 8]
    assert await notices.adapter.jobs(limit=1) == [job]
    await notices.adapter.advance(job, upto_arrival=20, notices=[notice(7, "anna"), notice(7, "berta")])
    (advanced_job,) = await notices.adapter.jobs(limit=1)
    assert advanced_job == replace(job, after_arrival=20)
    await notices.adapter.advance(
        advanced_job, upto_arrival=None, notices=[notice(7, "carla"), notice(7, "anna")]
    )
    assert [pending.seq for pending in await notices.adapter.jobs(limit=10)] == [8]
    assert await notices.adapter.counts() == ZERO_COUNTS | {NoticeStatus.PENDING: 3}


async def test_advancing_a_stale_or_finished_job_is_fenced(notices: AdapterUnderTest[Notices]):
    job = FanOut(partition=0, seq=7, organizer="org", event="evt", kind="event.cancelled")
    await notices.adapter.record(0, after_seq=0, upto_seq=7, planned=PlannedNotices(jobs=[job]))
    await notices.adapter.advance(replace(job), upto_arrival=20, notices=[])
    for upto in (10, 30, None):
        with pytest.raises(Fenced):
            await notices.adapter.advance(replace(job), upto, [notice(7)])
    advanced_job = replace(job, after_arrival=20)
    await notices.adapter.advance(advanced_job, upto_arrival=None, notices=[])
    with pytest.raises(Fenced):
        await notices.adapter.advance(advanced_job, upto_arrival=None, notices=[notice(7)])
    assert await notices.adapter.counts() == ZERO_COUNTS


async def test_notices_of_a_registration_are_listed_oldest_first(notices: AdapterUnderTest[Notices]):
    later = replace(notice(3), registration=notice(2).registration)
    await enqueue_notices(notices.adapter, notice(2), notice(1, "berta"))
    await enqueue_notices(notices.adapter, later)
    assert await notices.adapter.of_registration(later.registration) == [
        (notice(2), NoticeStatus.PENDING, 0, ""),
        (later, NoticeStatus.PENDING, 0, ""),
    ]
    assert await notices.adapter.of_registration("reg_none") == []


async def test_counts_add_up_under_concurrency(notices: AdapterUnderTest[Notices]):
    """Notices are recorded five at a time, so every consistent total is a multiple of five."""

    async def planner() -> None:
        for seq in range(1, 21):
            await notices.adapter.record(
                0, seq - 1, seq, PlannedNotices([notice(seq, f"p{n}") for n in range(5)])
            )

    async def dispatcher() -> None:
        for _ in range(30):
            claimed = await notices.adapter.claim(now_ms=100, limit=4, lease_ms=LEASE_MS)
            await notices.adapter.finish(
                [attempt_result(lease, NoticeStatus.ACCEPTED) for lease in claimed[:3]]
            )

    async def watcher() -> None:
        for _ in range(50):
            assert sum((await notices.adapter.counts()).values()) % 5 == 0
            await asyncio.sleep(0)

    await asyncio.gather(planner(), dispatcher(), dispatcher(), watcher())
    counts = await notices.adapter.counts()
    assert sum(counts.values()) == 100
    assert counts[NoticeStatus.ACCEPTED] > 0
    assert counts[NoticeStatus.ATTEMPTING] > 0


async def test_closed_notice_store_raises_unavailable(notices: AdapterUnderTest[Notices]):
    await notices.adapter.close()
    await notices.adapter.close()
    for call in (
        notices.adapter.position(0),
        notices.adapter.record(0, after_seq=0, upto_seq=1, planned=PlannedNotices()),
        notices.adapter.claim(now_ms=1, limit=1, lease_ms=1),
        notices.adapter.finish([Result("ntc", fence=1, status=NoticeStatus.DEAD, detail="", at_ms=1)]),
        notices.adapter.jobs(limit=1),
        notices.adapter.counts(),
    ):
        with pytest.raises(Unavailable):
            await call


async def test_position_notices_jobs_and_leases_survive_reopening(
    persistent_notices: AdapterUnderTest[Notices],
):
    job = FanOut(partition=0, seq=7, organizer="org", event="evt", kind="event.cancelled")
    await persistent_notices.adapter.record(
        0, after_seq=0, upto_seq=7, planned=PlannedNotices([notice(1), notice(2), notice(3)], [job])
    )
    (first, *_) = await persistent_notices.adapter.claim(now_ms=100, limit=2, lease_ms=LEASE_MS)
    await persistent_notices.adapter.finish([attempt_result(first, NoticeStatus.ACCEPTED)])
    store = await persistent_notices.reopen()
    assert await store.position(0) == 7
    assert await store.jobs(limit=10) == [job]
    assert await store.counts() == ZERO_COUNTS | {
        NoticeStatus.ACCEPTED: 1,
        NoticeStatus.ATTEMPTING: 1,
        NoticeStatus.PENDING: 1,
    }
    assert [lease.notice.seq for lease in await store.claim(now_ms=100, limit=10, lease_ms=LEASE_MS)] == [3]
    assert [
        lease.attempt for lease in await store.claim(now_ms=100 + LEASE_MS, limit=10, lease_ms=LEASE_MS)
    ] == [2, 2]


async def test_notices_up_to_a_restore_point_are_held_until_released(notices: AdapterUnderTest[Notices]):
    """These notices may have been sent before the restore, even if they are recorded after it."""
    await enqueue_notices(notices.adapter, notice(1, "anna"), notice(1, "berta"))
    (sent, _) = await notices.adapter.claim(now_ms=1_000, limit=2, lease_ms=LEASE_MS)
    assert await notices.adapter.hold(0, upto_seq=3) == 2
    assert await notices.adapter.finish([attempt_result(sent, NoticeStatus.ACCEPTED)]) == 0
    position = await notices.adapter.position(0)
    await notices.adapter.record(
        0, position, position + 4, PlannedNotices([notice(3, "carla"), notice(4, "dora")])
    )
    assert [
        lease.notice.seq for lease in await notices.adapter.claim(now_ms=10**6, limit=10, lease_ms=LEASE_MS)
    ] == [4]
    assert await status_of(notices.adapter, notice(3, "carla")) == (NoticeStatus.UNKNOWN, 0, HELD)
    assert await notices.adapter.held() == 3
    assert (await notices.adapter.counts())[NoticeStatus.UNKNOWN] == 3
    assert await notices.adapter.hold(0, upto_seq=2) == 0
    assert await notices.adapter.release(send=True) == 3
    assert {
        lease.notice.recipient
        for lease in await notices.adapter.claim(now_ms=10**6, limit=10, lease_ms=LEASE_MS)
    } == {
        "anna",
        "berta",
        "carla",
    }
    assert await notices.adapter.held() == 0


async def test_held_notices_can_be_dropped(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1, "anna"))
    await notices.adapter.record(
        1,
        after_seq=0,
        upto_seq=1,
        planned=PlannedNotices([replace(notice(1, "berta"), partition=1, id="ntc_other")]),
    )
    assert await notices.adapter.hold(0, upto_seq=1) == 1
    assert await notices.adapter.release(send=False) == 1
    assert await notices.adapter.counts() == ZERO_COUNTS | {
        NoticeStatus.PENDING: 1,
        NoticeStatus.SUPPRESSED: 1,
    }
    assert await notices.adapter.release(send=True) == 0


async def test_notice_hold_survives_a_restart(persistent_notices: AdapterUnderTest[Notices]):
    await persistent_notices.adapter.hold(0, upto_seq=2)
    store = await persistent_notices.reopen()
    await enqueue_notices(store, notice(1, "anna"))
    assert await store.claim(now_ms=10**6, limit=10, lease_ms=LEASE_MS) == []


async def test_notice_store_clock_returns_epoch_milliseconds(notices: AdapterUnderTest[Notices]):
    times = [await notices.adapter.now_ms() for _ in range(5)]
    assert times == sorted(times)
    assert 1_700_000_000_000 < times[0] < 3_000_000_000_000
