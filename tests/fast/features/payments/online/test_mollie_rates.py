"""Veltrix follows the rate limit in Mollie's headers, instead of the configured one."""

import asyncio

import pytest

from tests.payment_doubles.double import Fault
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.payments.shop import start_online_payment
from veltrix.adapters.payment_providers.mollie_rates import MollieRates
from veltrix.ports.payment_provider import RateLimit

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("policy", "limit"),
    [
        ('"get-v2-payments";q=20;w=3;mollie-burst=60', RateLimit(40, 20)),
        ('"get-v2-payments"; w=1; q=7', RateLimit(14, 7)),
        ('"get-v2-payments";q=100000', RateLimit(500, 250)),
        *((policy, None) for policy in ("", '"a";q=0', '"a";q=-1', '"a";q=2x', f'"a";q={"9" * 5000}')),
    ],
)
def test_the_policy_names_requests_per_second(policy, limit):
    rates = MollieRates()
    rates.note("live_1", "GET", {"ratelimit-policy": policy})
    assert (rates.limit("live_1"), rates.limit("live_2")) == (limit, None)


def test_the_lower_of_the_latest_rates_for_reads_and_writes_counts():
    rates = MollieRates()
    for method, rate in (("POST", 2), ("POST", 10), ("GET", 30)):
        rates.note("live_1", method, {"ratelimit-policy": f'"payments";q={rate};w=1'})
    assert rates.limit("live_1") == RateLimit(20, 10)


@in_simulated_time
async def test_checkouts_keep_to_the_reported_rate():
    async with restorable_shop("mollie") as shop:
        shop.double.headers_for = lambda _: {"ratelimit-policy": '"post-v2-payments";q=2;w=3'}
        first, *orders = [await shop.order(f"Buyer{number}") for number in range(7)]
        await shop.check_out(first)
        times_s = []
        shop.double.on_step = lambda request, step: (
            (request.method, step) == ("POST", "before") and times_s.append(shop.clock.now_s())
        )
        await asyncio.gather(*(start_online_payment(shop.platform, order.link) for order in orders))
        await asyncio.sleep(30)
    assert len(times_s) == 6
    assert all(later - earlier >= 1 for earlier, later in zip(times_s, times_s[2:], strict=False))


@in_simulated_time
async def test_nothing_is_sent_until_retry_after_has_passed():
    async with restorable_shop("mollie") as shop:
        shop.double.headers_for = lambda status: {"retry-after": "8"} if status == 429 else {}
        ada, bo = [await shop.order(name) for name in ("Ada", "Bo")]
        shop.double.faults.append(Fault.BUSY)
        await start_online_payment(shop.platform, ada.link)
        requests = len(shop.double.received_requests)
        await start_online_payment(shop.platform, bo.link)
        await asyncio.sleep(4)
        assert len(shop.double.received_requests) == requests
        await asyncio.sleep(30)
        assert len(shop.double.payments) == 2
