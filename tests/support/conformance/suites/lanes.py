"""Tests that notice stores hand out mails and webhooks by priority, and then by organizer in turn."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, NoticeStoreAdapter
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices, mails
from veltrix.domain.mail.budget import ANNOUNCEMENTS
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.ports.notification.lanes import NOTICE_BULK_EVERY, lane_priority
from veltrix.ports.notification.notices import OVER_BUDGET, Notice, Notices, NoticeStatus


async def send(store: Notices, claims: int, limit: int = 1) -> list[Notice]:
    """Make so many claims, accept the notices of each, and return all notices in order."""
    sent = []
    for _ in range(claims):
        claimed = await store.claim(1_000, limit, LEASE_MS)
        await store.finish([attempt_result(claim, NoticeStatus.ACCEPTED) for claim in claimed])
        sent += [claim.notice for claim in claimed]
    return sent


def following(earlier: Notice, kind: str) -> Notice:
    """Return a later mail about the same order."""
    return replace(earlier, id=f"{earlier.id}+", seq=earlier.seq + 1_000, kind=kind, created_ms=200)


def webhooks(organizer: str, count: int, *, ordered: bool = False) -> list[Notice]:
    return [
        replace(mail, channel="webhook", recipient=f"ep_{organizer}", ordered=ordered)
        for mail in mails(organizer, "registration.confirmed", count)
    ]


async def test_every_kind_of_mail_is_claimed_by_its_priority(notices: AdapterUnderTest[Notices]):
    """If this fails for a new kind, the databases' indexes `notices_by_lane` need that kind."""
    kinds = [kind.value for kind in NoticeKind if not kind.spec.stored_as]
    await enqueue_notices(notices.adapter, *(mails("acme", kind, 1)[0] for kind in kinds))
    sent = await send(notices.adapter, claims=1, limit=len(kinds))
    assert [mail.kind for mail in sent] == sorted(kinds, key=lane_priority)


@pytest.mark.parametrize("kind", ["confirmed", "sign_in", "promoted_held", "refunded"])
async def test_new_mail_is_next_at_any_point_of_an_announcement(
    notices: AdapterUnderTest[Notices], kind: str
):
    await enqueue_notices(notices.adapter, *mails("acme", "event_cancelled", 30))
    for mail in mails("acme", kind, NOTICE_BULK_EVERY, created_ms=900):
        await send(notices.adapter, claims=2)
        await enqueue_notices(notices.adapter, mail)
        assert await send(notices.adapter, claims=1) == [mail]


async def test_organizers_take_turns_within_a_priority(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(
        notices.adapter,
        *mails("a", "confirmed", 20),
        *mails("b", "confirmed", 6),
        *mails("c", "confirmed", 2),
    )
    sent = await send(notices.adapter, claims=8, limit=2)
    assert "".join(mail.organizer for mail in sent) == "aabbccaabbaabbaa"


async def test_bulk_mail_of_each_organizer_advances_during_a_rush(notices: AdapterUnderTest[Notices]):
    await enqueue_notices(
        notices.adapter, *mails("a", "message", 5), *mails("b", "reminder", 5), *mails("c", "confirmed", 50)
    )
    sent = await send(notices.adapter, claims=3 * NOTICE_BULK_EVERY)
    tickets = "c" * (NOTICE_BULK_EVERY - 1)
    assert "".join(mail.organizer for mail in sent) == f"{tickets}a{tickets}b{tickets}a"


async def test_endpoints_and_mail_take_turns_and_ordered_webhooks_keep_their_order(
    notices: AdapterUnderTest[Notices],
):
    ordered = webhooks("b", 4, ordered=True)
    await enqueue_notices(notices.adapter, *webhooks("a", 30), *reversed(ordered), *mails("c", "message", 30))
    sent = await send(notices.adapter, claims=12)
    assert "".join(notice.organizer for notice in sent) == "abc" * 4
    assert [notice for notice in sent if notice.ordered] == ordered


@pytest.mark.parametrize("kind", ["event_changed", "draw_waitlisted", "waitlisted"])
async def test_ticket_takes_the_earlier_mail_of_its_order_to_the_front(
    notices: AdapterUnderTest[Notices], kind: str
):
    backlog = mails("acme", kind, 30)
    ticket = following(backlog[-1], "promoted")
    await enqueue_notices(notices.adapter, *backlog, ticket)
    assert await send(notices.adapter, claims=3) == [backlog[-1], ticket, backlog[0]]


async def test_only_tickets_overtake_an_announcement_that_awaits_its_retry(
    notices: AdapterUnderTest[Notices],
):
    store = notices.adapter
    pairs = [mails("acme", kind.value, 2) for kind in ANNOUNCEMENTS]
    await enqueue_notices(store, *(mail for pair in pairs for mail in pair))
    claimed = await store.claim(now_ms=100, limit=100, lease_ms=LEASE_MS)
    await store.finish([attempt_result(claim, NoticeStatus.PENDING, next_ms=5_000) for claim in claimed])
    tickets = [following(first, "confirmed") for first, _ in pairs]
    await enqueue_notices(store, *tickets, *(following(second, "refunded") for _, second in pairs))
    assert await send(store, claims=2, limit=100) == tickets


@pytest.mark.parametrize(("detail", "is_backlog"), [(OVER_BUDGET, True), ("try again later", False)])
async def test_backlog_is_an_organizers_own_mail_that_is_due_or_over_budget(
    deliveries: AdapterUnderTest[NoticeStoreAdapter], detail: str, is_backlog: bool
):
    store = deliveries.adapter
    await enqueue_notices(store, *mails("acme", "message", 1))
    assert await store.has_backlog("email", "acme", "message", now_ms=100)
    assert not await store.has_backlog("email", "other", "message", now_ms=100)
    assert not await store.has_backlog("email", "acme", "event_invitation", now_ms=100)
    (claim,) = await store.claim(now_ms=100, limit=1, lease_ms=LEASE_MS)
    await store.finish([attempt_result(claim, NoticeStatus.PENDING, 5_000, detail)])
    assert await store.has_backlog("email", "acme", "message", now_ms=600) is is_backlog
