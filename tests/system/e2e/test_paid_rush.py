"""Load test in which 2,000 people buy at once while a fake Stripe accepts only 25 requests per second.

Buyers wait on a page that refreshes itself and must show an estimate if the wait is long.
"""

import asyncio
import json
import os
import re
import sys
import time
from contextlib import asynccontextmanager
from functools import partial

import psutil
import pytest

from tests.payment_doubles import stripe
from tests.support.e2e.running import ServerProcess, key_of, person
from veltrix.lab.load.client import HttpClient, Target

PEOPLE = int(os.environ.get("TESTS_BUYERS", "2000"))
CONNECTIONS = 50
UNANNOUNCED_WAIT_MAX_S = 20.0
FORM_HEADERS = {"Content-Type": "application/x-www-form-urlencoded"}
REFRESH = re.compile(r'http-equiv="refresh" content="(\d+);url=([^"]+)"')
WAIT_ESTIMATE = re.compile(r"about (\d+) (second|minute)")


class Browsers:
    """Simulated browsers that share a few lightweight connections.

    A full HTTP client would use more CPU than the platform.
    """

    def __init__(self, url):
        self._semaphore = asyncio.Semaphore(CONNECTIONS)  # FIFO, so that all buyers advance together
        self._idle_clients = [HttpClient(Target.of(url), timeout_s=120) for _ in range(CONNECTIONS)]

    async def request(self, method, path, body=None, headers=None):
        """Send a request as soon as a connection is free."""
        async with self._semaphore:
            client = self._idle_clients.pop()
            try:
                return await client.request(method, path, body, headers)
            finally:
                self._idle_clients.append(client)

    async def close(self):
        for client in self._idle_clients:
            await client.close()


async def timed_register(client, event, number):
    """Register one person, and return the link and the duration in seconds."""
    began_s = time.monotonic()
    body = json.dumps(person(number)).encode()
    headers = {"idempotency-key": key_of(number)}
    register = partial(client.request, "POST", f"/v1/events/{event}/registrations", body, headers)
    response = await register()
    while response.status == 202:  # still queued after ten seconds, as happens on a busy machine
        response = await register()
    assert response.status == 201, response.body
    return json.loads(response.body)["link"], time.monotonic() - began_s


async def buy_ticket(browsers, fake_stripe, event, number):
    """Order, wait for the payment page and pay. Return the actual and the first announced wait in seconds."""
    link, _ = await timed_register(browsers, event, number)
    began_s = time.monotonic()
    estimate_s = 0
    page = await browsers.request(
        "POST", f"/r/{link}/pay?lang=en", b"key=" + key_of(number).encode(), FORM_HEADERS
    )
    waited_s = 0  # as the pages demand, without the wait for one of the test's shared connections
    while True:
        assert page.status == 200, page.body
        refresh_s, next_url = REFRESH.search(page.body.decode()).groups()
        if next_url.startswith(fake_stripe.url):
            break
        if estimate := WAIT_ESTIMATE.search(page.body.decode()):
            estimate_s = estimate_s or int(estimate[1]) * (60 if estimate[2] == "minute" else 1)
        waited_s += int(refresh_s)
        await asyncio.sleep(int(refresh_s))
        page = await browsers.request("GET", next_url)
    took_s = time.monotonic() - began_s
    assert estimate_s or waited_s < UNANNOUNCED_WAIT_MAX_S, (
        f"somebody waited {waited_s:.0f} s and was not told how long"
    )
    assert fake_stripe.pay(next_url.rpartition("/")[2])
    return_response = await browsers.request("GET", f"/r/{link}/paid?lang=en")
    assert return_response.status == 303
    return took_s, estimate_s


async def median_registration_s(browsers, event, first_number, until):
    """Register repeatedly until the future `until` is done, and return the median duration."""
    times_s = []
    number = first_number
    while not until.done():
        times_s.append((await timed_register(browsers, event, number))[1])
        number += 1
        await asyncio.sleep(0.5)
    return sorted(times_s)[len(times_s) // 2]


@asynccontextmanager
async def rate_limited_shop(platform):
    """Connect the platform to a rate-limited fake Stripe, and yield the fake and an API key."""
    fake_stripe = stripe.StripeDouble(per_second=25, prompt=True)
    await platform.stop()
    platform.settings |= {"VELTRIX_PAYMENTS_STRIPE_URL": fake_stripe.url}
    await platform.start()
    fake_stripe.endpoint = f"{platform.url}/payment-notices/stripe/acme"
    key = await platform.key()
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": fake_stripe.signing_secret}
    async with platform.organizer(key) as organizer:
        assert (await organizer.put("/v1/payment-account", json=account)).status_code == 200
    yield fake_stripe, key
    fake_stripe.close()


@pytest.mark.slow
async def test_all_buyers_in_a_rush_pay_while_few_requests_hit_the_providers_limit(
    platform: ServerProcess,
) -> None:
    """The latency of another event during the rush is printed, but not asserted."""
    async with rate_limited_shop(platform) as (fake_stripe, key):
        pools = [{"key": "main", "capacity": PEOPLE}]
        event = await platform.open_event(key, slug="paid", pools=pools, payment={"online": {}})
        other_event = await platform.open_event(key, slug="other", pools=pools)
        browsers, other_browsers = Browsers(platform.url), Browsers(platform.url)
        before_s = await median_registration_s(
            other_browsers, other_event, 50_000, asyncio.ensure_future(asyncio.sleep(5))
        )
        began_s = time.monotonic()
        rush = asyncio.gather(
            *(buy_ticket(browsers, fake_stripe, event, number) for number in range(1, PEOPLE + 1))
        )
        during_s = await median_registration_s(other_browsers, other_event, 60_000, rush)
        waits = sorted(await rush)
        took_s = time.monotonic() - began_s
        cpu = psutil.Process(platform.process.pid).cpu_times()
        rows = []
        while sum(row["status"] == "confirmed" for row in rows) < PEOPLE:
            await asyncio.sleep(1)
            rows = await platform.export(key, event)
        await browsers.close()
        await other_browsers.close()
        paid_checkouts = [
            checkout for checkout in fake_stripe.payments.values() if checkout.state == "complete"
        ]
    median_wait_s, _ = waits[PEOPLE // 2]
    longest_wait_s, announced_wait_s = waits[-1]
    sys.stdout.write(
        f"{PEOPLE} paid in {took_s:.0f} s; payment page after {median_wait_s:.0f} s (median), "
        f"{longest_wait_s:.0f} s (longest, {announced_wait_s} s were announced); "
        f"refused as too many: {fake_stripe.rate_limited_count}; "
        f"CPU of the platform: {cpu.user + cpu.system:.0f} s; "
        f"another event: {before_s * 1000:.0f} ms before, {during_s * 1000:.0f} ms meanwhile\n"
    )
    assert len(paid_checkouts) == len(fake_stripe.payments) == PEOPLE
    assert fake_stripe.rate_limited_count < PEOPLE / 10
