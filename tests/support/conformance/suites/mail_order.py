"""Tests that notice stores hand out the mails about one purchase in chronological order.

A notice is a queued mail or webhook. `claim` leases those that are due, and `finish` records the results. A
`thread` orders a mail together with those of a given registration. The later tests cover the mail budget (a
sending quota) and bounces.
"""

from __future__ import annotations

import asyncio

from tests.support.conformance import notice_examples
from tests.support.conformance.adapters import AdapterUnderTest, NoticeStoreAdapter
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices
from veltrix.domain import limits
from veltrix.domain.mail.budget import ANNOUNCEMENTS
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, Progress
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import (
    OVER_BUDGET,
    Notice,
    Notices,
    NoticeStatus,
    PlannedNotices,
    Result,
)


def notice(seq: int, recipient: str = "anna", created_ms: int = 100, event: str = "evt") -> Notice:
    """Return a mail notice. All notices to one recipient are about the same registration."""
    return replace(notice_examples.notice(seq, recipient, created_ms, event), registration=f"reg_{recipient}")


async def claimed_at(store: Notices, now_ms: int, limit: int = 10) -> list[Notice]:
    return [claim.notice for claim in await store.claim(now_ms, limit, LEASE_MS)]


async def sent_in_rounds(store: Notices, now_ms: int) -> list[list[Notice]]:
    """Claim and send until nothing is due, and return the notices of each claim."""
    rounds = []
    while claims := await store.claim(now_ms, limit=10, lease_ms=LEASE_MS):
        rounds.append([claim.notice for claim in claims])
        await store.finish([attempt_result(claim, NoticeStatus.ACCEPTED) for claim in claims])
    return rounds


async def test_mail_in_flight_blocks_only_later_mails_to_the_same_recipient(
    notices: AdapterUnderTest[Notices],
):
    first, second, third = notice(1), notice(2), notice(3)
    guest = replace(notice(4, "guest"), registration=first.registration)
    await enqueue_notices(notices.adapter, first, second, third, guest, notice(5, "ben"))
    (claim,) = await notices.adapter.claim(now_ms=200, limit=1, lease_ms=LEASE_MS)
    assert await claimed_at(notices.adapter, now_ms=200, limit=2) == [guest, notice(5, "ben")]
    assert await claimed_at(notices.adapter, now_ms=200) == []
    await notices.adapter.finish([attempt_result(claim, NoticeStatus.REFUSED)])
    assert await sent_in_rounds(notices.adapter, now_ms=600) == [[second], [third]]


async def test_concurrent_dispatchers_claim_only_the_first_mail_of_an_order(
    notices: AdapterUnderTest[Notices],
):
    await enqueue_notices(notices.adapter, *(notice(seq) for seq in range(1, 9)))
    claims = await asyncio.gather(*(claimed_at(notices.adapter, now_ms=200, limit=1) for _ in range(4)))
    assert [mail for mails in claims for mail in mails] == [notice(1)]


async def test_mail_retried_within_the_wait_limit_is_not_overtaken(notices: AdapterUnderTest[Notices]):
    """At time 600, the retry is exactly `MAIL_ORDER_WAIT_MS` away, so the second mail still waits."""
    await enqueue_notices(notices.adapter, notice(1), notice(2))
    (claim,) = await notices.adapter.claim(now_ms=200, limit=10, lease_ms=LEASE_MS)
    await notices.adapter.finish(
        [attempt_result(claim, NoticeStatus.PENDING, limits.MAIL_ORDER_WAIT_MS + 600)]
    )
    assert await claimed_at(notices.adapter, now_ms=600) == []
    assert await sent_in_rounds(notices.adapter, limits.MAIL_ORDER_WAIT_MS + 600) == [
        [notice(1)],
        [notice(2)],
    ]


async def test_mail_retried_beyond_the_wait_limit_is_overtaken(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1), notice(2))
    (claim,) = await notices.adapter.claim(now_ms=200, limit=10, lease_ms=LEASE_MS)
    await notices.adapter.finish(
        [attempt_result(claim, NoticeStatus.PENDING, limits.MAIL_ORDER_WAIT_MS + 601)]
    )
    assert await claimed_at(notices.adapter, now_ms=600) == [notice(2)]


async def test_repeatedly_requeued_mail_is_eventually_overtaken(notices: AdapterUnderTest[Notices]):
    """Requeuing uses up no attempts, so the mail could otherwise block later ones forever."""
    await enqueue_notices(notices.adapter, notice(1), notice(2))
    for _ in range(limits.MAIL_ORDER_CLAIMS_MAX):
        (claim,) = await notices.adapter.claim(now_ms=200, limit=10, lease_ms=LEASE_MS)
        await notices.adapter.finish(
            [Result(claim.notice.id, claim.fence, NoticeStatus.PENDING, detail="", at_ms=200, next_ms=200)]
        )
    assert notice(2) in await claimed_at(notices.adapter, now_ms=200)


async def test_held_mails_and_future_reminders_block_nothing(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(notices.adapter, notice(1), notice(2, created_ms=5_000), notice(3, created_ms=150))
    await notices.adapter.hold(0, upto_seq=1)
    assert await claimed_at(notices.adapter, now_ms=200) == [notice(3, created_ms=150)]


async def test_a_thread_orders_direct_mails_and_notices_of_all_partitions(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    """The mails are stored out of order, with the direct mail first."""
    bought = notice(1, created_ms=100)
    rebooked = replace(notice(1, "anna2", 110, "evt2"), partition=1, thread=bought.registration)
    direct = replace(
        notice(1, "test", 120, ""),
        partition=ACTION_PARTITION,
        kind=NoticeKind.LETTER,
        registration="",
        thread=bought.registration,
    )
    refunded = notice(2, created_ms=130)
    store = deliveries.adapter
    action = AdminAction(AdminActionKind.DIRECT_MAIL, "org", created_ms=120, seq=1)
    await store.carry_out(action, Progress(), now_ms=120, notices=[direct])
    await store.record(1, after_seq=0, upto_seq=1, planned=PlannedNotices([rebooked]))
    await enqueue_notices(store, bought, refunded)
    assert await sent_in_rounds(store, now_ms=200) == [[bought], [rebooked], [direct], [refunded]]


async def test_webhooks_and_mails_without_a_registration_are_not_ordered(notices: AdapterUnderTest[Notices]):
    webhooks = [replace(notice(seq), channel="webhook") for seq in (1, 2)]
    sign_ins = [replace(notice(seq, "test"), registration="") for seq in (3, 4)]
    await enqueue_notices(notices.adapter, *webhooks, *sign_ins, notice(5))
    assert len(await claimed_at(notices.adapter, now_ms=200)) == 5


async def test_only_announcements_are_overtaken_while_they_wait_for_the_budget(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    """Each recipient has three mails: one that the budget defers, a waitlist offer, and a message.

    The deferred mail is an announcement for all but the last recipient, so only that recipient's offer waits.
    Messages are announcements, which do not overtake each other. Resuming sends the rest in order.
    """
    store = deliveries.adapter
    kinds = [*ANNOUNCEMENTS, "held"]
    deferred, offers, messages = (
        [
            replace(notice(10 * batch + seq, kind), kind=kind_override or kind)
            for seq, kind in enumerate(kinds, 1)
        ]
        for batch, kind_override in enumerate(("", "promoted", "message"))
    )
    await enqueue_notices(store, *deferred, *offers, *messages)
    claims = await store.claim(now_ms=200, limit=10, lease_ms=LEASE_MS)
    await store.finish(
        [
            Result(
                claim.notice.id,
                claim.fence,
                NoticeStatus.PENDING,
                OVER_BUDGET,
                at_ms=200,
                next_ms=limits.DAY_MS,
            )
            for claim in claims
        ]
    )
    assert await sent_in_rounds(store, now_ms=600) == [offers[:-1]]
    assert await store.over_budget("email") == len(kinds)
    assert await store.pending_details("email", "org") == {OVER_BUDGET: len(kinds), "": len(messages) + 1}
    assert await store.pending_details("email", "other") == {}
    await store.resume("email", now_ms=700)
    assert await sent_in_rounds(store, now_ms=700) == [
        [deferred[-1], *deferred[:-1]],
        [offers[-1], *messages[:-1]],
        messages[-1:],
    ]


async def test_only_one_concurrent_mail_usage_update_succeeds(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    store = deliveries.adapter
    assert await store.mail_usage("email") == ([], 0)
    for version in (0, 1):
        stored = await asyncio.gather(
            *(store.change_mail_usage("email", [(5, count)], version) for count in range(3))
        )
        assert sum(stored) == 1
        assert await store.mail_usage("email") == ([(5, stored.index(True))], version + 1)


async def test_bounce_counts_once_and_only_for_a_sent_mail(deliveries: AdapterUnderTest[NoticeStoreAdapter]):
    store = deliveries.adapter
    await enqueue_notices(store, notice(1), notice(2))
    (claim,) = await store.claim(now_ms=200, limit=1, lease_ms=LEASE_MS)
    await store.finish([attempt_result(claim, NoticeStatus.ACCEPTED)])
    for seq in (1, 1, 2):
        await store.mark_returned(notice(seq).id, "it came back")
    assert {status: count for status, count in (await store.counts()).items() if count} == {
        "refused": 1,
        "pending": 1,
    }


async def test_early_bounce_is_not_undone_by_late_result_or_lease_expiry(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    store = deliveries.adapter
    await enqueue_notices(store, notice(1))
    (claim,) = await store.claim(now_ms=200, limit=1, lease_ms=LEASE_MS)
    await store.mark_returned(notice(1).id, "it came back")
    assert await store.finish([attempt_result(claim, NoticeStatus.ACCEPTED)]) == 0
    assert not await store.claim(now_ms=200 + 2 * LEASE_MS, limit=1, lease_ms=LEASE_MS)
    assert {status: count for status, count in (await store.counts()).items() if count} == {"refused": 1}


async def test_retry_after_a_bounce_is_not_cancelled_by_a_late_result(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    store = deliveries.adapter
    await enqueue_notices(store, notice(1), notice(2, "ben"))
    accepted, attempting = await store.claim(now_ms=200, limit=2, lease_ms=LEASE_MS)
    await store.finish([attempt_result(accepted, NoticeStatus.ACCEPTED)])
    for claim in accepted, attempting:
        await store.mark_returned(claim.notice.id, "bounce: sending limit", due_ms=900)
    assert await store.finish([attempt_result(attempting, NoticeStatus.ACCEPTED)]) == 0
    assert {status: count for status, count in (await store.counts()).items() if count} == {"pending": 2}
    assert not await store.claim(now_ms=899, limit=2, lease_ms=LEASE_MS)
    assert len(await store.claim(now_ms=900, limit=2, lease_ms=LEASE_MS)) == 2


async def test_backlog_age_ignores_mails_waiting_for_an_organizers_own_budget(
    deliveries: AdapterUnderTest[NoticeStoreAdapter],
):
    """The age triggers an operator alert, which is only wanted for the deployment's budget."""
    store = deliveries.adapter
    await enqueue_notices(store, notice(1), replace(notice(2, "ben"), own_account=True))
    for claim in await store.claim(now_ms=200, limit=10, lease_ms=LEASE_MS):
        await store.finish(
            [Result(claim.notice.id, claim.fence, NoticeStatus.PENDING, OVER_BUDGET, at_ms=200, next_ms=900)]
        )
    assert [backlog.oldest_created_ms for backlog in await store.backlog()] == [100, None]
