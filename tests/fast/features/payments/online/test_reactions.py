"""Tests that money which becomes owed is refunded once, whatever happens to the fact that says so."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock, within
from tests.support.outages import stalled_kinds
from tests.support.payments.refunds import buy_online, wait_for_recorded_refund, wait_for_refund
from tests.support.payments.shop import TWO_DAYS, online_shop
from tests.support.platform import notices_of
from tests.support.restarts import disconnect_feed, restart_after
from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import REACTION_CURSOR_S
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.payment_provider import RefundOrder

pytestmark = pytest.mark.extended


async def let_payments_age():
    """Skip a month, after which the next poll of each payment is weeks away."""
    wall_clock.advance(30 * limits.DAY_MS)
    await asyncio.sleep(3)


async def test_refunds_of_a_cancelled_day_continue_after_a_restart():
    async with online_shop(**TWO_DAYS) as (platform, provider, event):
        payments = [(await buy_online(platform, provider, event, name))[2] for name in ("Ada", "Bo", "Cy")]
        await let_payments_age()
        request = platform.organizer.post(f"/v1/events/{event}/days/d2/cancel", json={"refund": True})
        await restart_after(platform, "refund_day", request)
        for payment in payments:
            await wait_for_refund(provider, payment, 1250)


@pytest.mark.parametrize("cause", ["given back", "paid again by transfer"])
@pytest.mark.parametrize("fault", ["facts are lost", "facts are not published"])
async def test_refund_is_sent_without_the_feed(cause, fault):
    async with online_shop() as (platform, provider, event):
        registration, _, payment = await buy_online(platform, provider, event)
        await asyncio.sleep(1)
        if fault == "facts are lost":
            disconnect_feed(platform)
        else:
            platform.feed.publish = AsyncMock(side_effect=Unavailable("no broker"))
        if cause == "given back":
            await cancel_with_refund(platform, registration)
        else:
            await platform.organizer.post(
                f"/v1/registrations/{registration}/payments", json={"amount_minor": 2500}
            )
        await asyncio.sleep(REACTION_CURSOR_S)
        await wait_for_refund(provider, payment, 2500)


async def cancel_with_refund(platform, registration):
    for action in ("cancel", "money-returns"):
        response = await platform.organizer.post(f"/v1/registrations/{registration}/{action}", json={})
        assert response.is_success, response.text


async def test_fact_whose_reaction_fails_delays_no_other_order_and_is_retried_after_a_restart():
    async with online_shop() as (platform, provider, event):
        ada, _, ada_payment = await buy_online(platform, provider, event)
        bo, _, bo_payment = await buy_online(platform, provider, event, "Bo")
        read = platform.documents.document

        async def fail_for_ada(organizer, kind, document):
            if document == ada_payment:
                raise ValueError("a defect")
            return await read(organizer, kind, document)

        platform.documents.document = fail_for_ada
        await cancel_with_refund(platform, ada)
        await asyncio.sleep(1)
        await cancel_with_refund(platform, bo)
        await wait_for_recorded_refund(platform, provider, bo_payment, 2500)
        wall_clock.advance(limits.STALLED_AFTER_S * 1000)
        assert await stalled_kinds(platform) == {WorkKind.REACTION}
        tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
        assert ("stalled", event) in [(task["kind"], task["event"]) for task in tasks]

        await platform.service.stop()
        platform.documents.document = read
        await platform.start_registration()
        await wait_for_recorded_refund(platform, provider, ada_payment, 2500)
        assert await stalled_kinds(platform) == set()


async def test_refund_does_not_wait_for_another_reaction():
    async with online_shop() as (platform, provider, event):
        ada, _, payment = await buy_online(platform, provider, event)
        hanging = asyncio.Event()

        async def hang(*_):
            hanging.set()
            await asyncio.Future()

        platform.service.foundation.stores.invitations.request_review = hang
        async with within(10):
            await hanging.wait()
        await cancel_with_refund(platform, ada)
        await wait_for_refund(provider, payment, 2500)


@pytest.mark.parametrize("cursor", [None, Cursor(3, "another fact"), Cursor(999, "a later fact")])
async def test_update_or_restore_sends_only_the_refunds_that_are_still_owed(cursor, monkeypatch):
    """Release 1.0.0 stored no cursor, and a restore may leave one that points to a lost fact.

    Ada was refunded, Bo was repaid in cash, Cy in the provider's dashboard, and Di was forgotten.
    """
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 5)
    async with online_shop(pools=[{"key": "main", "capacity": 4}]) as (platform, provider, event):
        ada, bo, cy, di = [
            await buy_online(platform, provider, event, name) for name in ("Ada", "Bo", "Cy", "Di")
        ]
        await cancel_with_refund(platform, ada[0])
        await wait_for_recorded_refund(platform, provider, ada[2], 2500)
        await let_payments_age()
        stores = platform.service.foundation.stores
        stores.payments.make_due = AsyncMock()
        for registration, _, _ in (bo, cy, di):
            await cancel_with_refund(platform, registration)
        path = f"/v1/registrations/{bo[0]}/payments"
        repaid = await platform.organizer.post(path, json={"amount_minor": -2500})
        assert repaid.is_success, repaid.text
        await asyncio.sleep(1)
        await platform.service.stop()
        await refund_in_dashboard(provider, (await stores.payments.get("acme", cy[2])).value.reference)
        for record in await stores.reactions.cursor_records.load_all(""):
            await stores.reactions.cursor_records.remove("", record.id)
            if cursor:
                await stores.reactions.move_cursor(record.document.about, 0, Cursor(), cursor)
        settled = [await stores.payments.get("acme", payment) for _, _, payment in (ada, bo)]
        mails = await notices_of(platform)

        await platform.start_registration()
        await wait_for_recorded_refund(platform, provider, di[2], 2500)
        await asyncio.sleep(5)
        assert [len(provider.page_of(payment).refunds) for _, _, payment in (ada, bo, cy, di)] == [1, 0, 1, 1]
        assert [await stores.payments.get("acme", record.id) for record in settled] == settled
        assert await notices_of(platform) - mails == {NoticeKind.REFUNDED: 1}
        assert not await stores.reactions.backlogs.due(platform.clock.now_ms() + limits.DAY_MS, 1)


async def refund_in_dashboard(provider, reference):
    await provider.refund(None, RefundOrder("by hand", 1, "", reference, 2500, "EUR"))
