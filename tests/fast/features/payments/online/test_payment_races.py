"""Regression tests for race conditions in online payments.

A hold is the seat reservation of an unpaid €25 order. `provider.busy = n` makes the simulated provider refuse
its next n requests, and `advance` runs the background worker's next step for one payment.
"""

import asyncio
from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
)
from veltrix.features.payments.online import purchases


async def test_checkout_is_not_opened_after_the_hold_was_released():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        provider.busy = 1
        payment = await start_online_payment(platform, link)
        assert (payment["state"], provider.pages) == ("waiting", {})
        released = await platform.organizer.post(f"/v1/registrations/{registration}/release", json={})
        assert released.status_code == 200

        async def closed():
            service = platform.service.features.online_payments
            record = await service.advance(await service.records.get("acme", payment["id"]))
            return record.value.stage == "closed"

        await eventually(closed)
        assert provider.pages == {}


async def test_a_delayed_request_reads_the_order_again_before_it_opens_the_checkout():
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payments = platform.service.features.online_payments
        advance = payments.advance

        async def advance_after_release(*arguments):
            await platform.organizer.post(f"/v1/registrations/{registration}/release", json={})
            await asyncio.sleep(1.5)
            return await advance(*arguments)

        payments.advance = advance_after_release
        page = await platform.public.get(f"/r/{link}/checkout")
        assert (page.headers["location"].partition("?")[0], provider.pages) == (f"/r/{link}", {})


@pytest.mark.parametrize("has_webhook", [False, True])
async def test_the_order_is_read_after_the_provider_has_answered(has_webhook):
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment, look = (await start_online_payment(platform, link))["id"], provider.look
        provider.pay(payment)
        orders = platform.service.features.online_payments.purchases
        orders.record_paid = AsyncMock(wraps=orders.record_paid)

        async def look_during_release(*arguments):
            provider.look = look
            await platform.organizer.post(f"/v1/registrations/{registration}/release", json={})
            return await look(*arguments)

        provider.look = look_during_release
        await (
            send_payment_webhook(platform, payment) if has_webhook else platform.public.get(f"/r/{link}/paid")
        )
        await asyncio.sleep(5)
        assert orders.record_paid.await_args.args[1][0].status != "held"
        assert provider.page_of(payment).refunded_minor == 2500


async def test_a_buyer_who_returns_just_before_the_webhook_shares_its_poll():
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment, look = (await start_online_payment(platform, link))["id"], provider.look
        provider.pay(payment)

        async def distant_look(*arguments):
            return await asyncio.sleep(0.3, await look(*arguments))

        provider.look = AsyncMock(wraps=distant_look)
        page = asyncio.create_task(platform.public.get(f"/r/{link}/paid"))
        await asyncio.sleep(0.01)
        await send_payment_webhook(platform, payment)
        assert "done=paid" in (await page).headers["location"]
        await asyncio.sleep(5)
        assert provider.look.await_count == 1


async def test_hold_is_extended_while_the_provider_is_unavailable(monkeypatch):
    monkeypatch.setattr(purchases, "_LONG_WAIT_MS", 0)
    monkeypatch.setattr(purchases, "_EXTEND_INTERVAL_MS", 1)
    async with online_shop(payment={"online": {"minutes": 5}}) as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        provider.busy = 3
        payment = await start_online_payment(platform, link)
        service = platform.service.features.online_payments
        deadlines = []
        for _ in range(2):
            wall_clock.advance(2)
            await service.advance(await service.records.get("acme", payment["id"]))
            view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
            deadlines.append(view["hold_deadline"])
        assert deadlines[0] < deadlines[1]


async def test_manual_refund_racing_an_automatic_refund_does_not_refund_twice():
    """The organizer refunds one cent just as the payment for a released ticket arrives."""
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.organizer.post(f"/v1/registrations/{registration}/release", json={})
        purchases = platform.service.features.online_payments.purchases
        record_paid = purchases.record_paid

        async def paid_and_refunded(*args, **options):
            recorded, purchases.record_paid = await record_paid(*args, **options), record_paid
            body = {"payment": payment, "amount_minor": 1}
            response = await platform.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
            assert response.status_code == 200, response.text
            return recorded

        purchases.record_paid = paid_and_refunded
        await send_payment_webhook(platform, payment)

        async def is_fully_refunded():
            return provider.page_of(payment).refunded_minor == 2500

        await eventually(is_fully_refunded)
        problems = await platform.organizer.get(f"/v1/events/{event}/online-payment-problems")
        assert problems.json()["items"] == []


async def test_no_worker_claims_a_refund_that_a_request_is_sending():
    """Otherwise the response would lack the refund's result."""
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        refund = provider.refund

        async def refund_after_a_round(*args):
            provider.refund = refund
            await platform.service.features.online_payments.work.run_round()
            return await refund(*args)

        provider.refund = refund_after_a_round
        body = {"payment": payment, "amount_minor": 500}
        response = await platform.organizer.post(f"/v1/registrations/{registration}/refunds", json=body)
        assert [item["state"] for item in response.json()["refunds"]] == ["on_its_way"]
