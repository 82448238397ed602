"""Tests of checkouts whose amount is outdated or whose hold (seat reservation) has expired.

Stripe can close a checkout page, but Mollie cannot. `shop.double` is a fake Stripe or Mollie, a buyer's
`page` is their checkout there, and `shop.settle()` lets webhooks and background work finish. A ticket costs
€25, of which a cancellation refunds €20.
"""

import asyncio

import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, restorable_shop
from tests.support.payments.shop import fetch_status
from tests.support.platform import new_idempotency_key, order_body

pytestmark = pytest.mark.extended

PROVIDERS = pytest.mark.parametrize("provider", ["stripe", "mollie"])
ONE_SEAT = {"pools": [{"key": "main", "capacity": 1}], "payment": {"online": {"minutes": 5}}}
HOLD_OVER_S = 5 * 60 + 10


async def outdated_checkout(shop):
    """Return a buyer who opened a checkout for two tickets and then cancelled one."""
    buyer = await shop.check_out(await shop.order("Ada", 2))
    await shop.cancel(buyer, last_ticket=True)
    return buyer


async def new_checkout(shop, buyer):
    return await shop.check_out(Buyer(buyer.id, buyer.link))


@PROVIDERS
@in_simulated_time
async def test_outdated_checkout_is_never_offered(provider):
    async with restorable_shop(provider) as shop:
        old = await outdated_checkout(shop)
        assert old.page not in (await shop.platform.public.get(f"/r/{old.link}/pay")).text
        listed = await shop.get(f"/v1/registrations/{old.id}/online-payments")
        assert [payment["url"] for payment in listed["items"]] == [None]
        new = await shop.pay(await new_checkout(shop, old))
        assert shop.double.minor(shop.double.payments[new.page]) == 2500
        assert await shop.balance(new) == ("confirmed", 2500)


@PROVIDERS
@in_simulated_time
async def test_an_outage_does_not_lead_to_an_outdated_amount(provider):
    """The old checkout may have been paid, so no new one opens until the provider responds."""
    async with restorable_shop(provider) as shop:
        old = await outdated_checkout(shop)
        shop.reachable = False
        path = f"/v1/registrations/{old.link}/online-payments"
        headers = {"idempotency-key": new_idempotency_key()}
        assert (await shop.platform.public.post(path, json={}, headers=headers)).status_code == 503
        shop.reachable = True
        assert (await new_checkout(shop, old)).page != old.page


@PROVIDERS
@in_simulated_time
async def test_hold_does_not_expire_during_a_provider_outage(provider):
    """The buyer may already have paid."""
    async with restorable_shop(provider, **ONE_SEAT) as shop:
        ada = await shop.check_out(await shop.order("Ada"))
        await shop.platform.register(shop.event, order_body("Bo"))
        shop.reachable = False
        await shop.pay(ada)
        await asyncio.sleep(HOLD_OVER_S)
        assert await shop.balance(ada) == ("held", 0)
        shop.reachable = True
        await shop.settle()
        assert await shop.balance(ada) == ("confirmed", 2500)


@pytest.mark.parametrize("pays_both", [False, True])
@in_simulated_time
async def test_overpayment_through_an_outdated_checkout_is_refunded(pays_both):
    """Mollie still accepts the old checkout, even after the new one was paid."""
    async with restorable_shop("mollie") as shop:
        old = await outdated_checkout(shop)
        new = await new_checkout(shop, old)
        if pays_both:
            await shop.pay(new)
        await shop.pay(old)
        assert await shop.balance(old) == ("confirmed", 2500)
        assert shop.refunds(old) == [5000 if pays_both else 2500]


@PROVIDERS
@in_simulated_time
async def test_a_hold_ends_on_time_while_its_page_is_open(provider):
    """The seat goes to the waitlist. A payment that Mollie accepts afterwards is refunded."""
    async with restorable_shop(provider, **ONE_SEAT) as shop:
        ada = await shop.check_out(await shop.order("Ada"))
        waiting = (await shop.platform.register(shop.event, order_body("Bo"))).json()["registration"]["id"]
        await asyncio.sleep(HOLD_OVER_S)
        assert [await fetch_status(shop.platform, ada.id), await fetch_status(shop.platform, waiting)] == [
            "expired",
            "held",
        ]
        assert shop.double.pay(ada.page) is (provider == "mollie")
        await shop.settle()
        assert await shop.balance(ada) == ("expired", 0)
        assert shop.refunds(ada) == ([2500] if provider == "mollie" else [])


@in_simulated_time
async def test_a_late_payment_gets_a_free_seat_even_without_a_webhook():
    """An abandoned checkout is still polled, at the usual intervals."""
    async with restorable_shop("mollie", **ONE_SEAT) as shop:
        ada = await shop.check_out(await shop.order("Ada"))
        await asyncio.sleep(HOLD_OVER_S + 60)
        assert await fetch_status(shop.platform, ada.id) == "expired"
        assert shop.double.pay(ada.page)
        await asyncio.sleep(200)
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert len(shop.double.received_requests) < 10


@in_simulated_time
async def test_second_equal_refund_waits_an_hour_without_polling():
    """Mollie rejects a refund of the same amount within an hour as a duplicate."""
    async with restorable_shop("mollie") as shop:
        ada = await shop.buy("Ada", 2)
        await shop.cancel(ada, last_ticket=True)
        await shop.cancel(ada)
        await asyncio.sleep(120)
        requests = len(shop.double.received_requests)
        await asyncio.sleep(120)
        assert (shop.refunds(ada), len(shop.double.received_requests)) == ([2000], requests)
        asyncio.get_running_loop().now_s += 3600
        await shop.settle()
        assert shop.refunds(ada) == await shop.reported_refunds(ada) == [2000, 2000]
        assert shop.double.duplicate_refunds == 1
