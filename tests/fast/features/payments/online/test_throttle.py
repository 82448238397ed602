"""`ProviderThrottle` shares a payment provider's rate limit among processes, and estimates how long queued
buyers wait.
"""

import asyncio
from collections import Counter, defaultdict, deque
from functools import partial
from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock
from tests.support.manual_clock import ManualClock
from tests.support.money_stories.in_process import VirtualClock
from tests.support.outages import in_simulated_time, simulated_platform
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    create_held_order,
    fetch_status,
    online_shop,
    send_payment_webhook,
    start_online_payment,
)
from veltrix.domain import limits
from veltrix.features.payments.online.senders import ProviderSenders
from veltrix.features.payments.online.throttle import SENDER_LEASE_S, Endpoint, ProviderThrottle
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import Unavailable
from veltrix.ports.payment_provider import RateLimit

pytestmark = pytest.mark.extended

DURATION_S = 120


async def alone(waiting_requests):
    return 1


def senders_of(platform):
    """Return the `claim_share` of a further process."""
    foundation = platform.service.foundation
    return partial(ProviderSenders(foundation.ports, foundation.signer).claim_share, "acme")


async def saturate(limit, endpoints, joins=(alone,), duration_s=DURATION_S):
    """Send as fast as the throttles allow to a provider that enforces `limit`, with a process for each join.

    Return the accepted requests by process and endpoint, and the number of refusals.
    """
    clock = VirtualClock(asyncio.get_running_loop())
    accepted = Counter()
    refused = []
    recent = defaultdict(deque)

    def is_full(key, maximum):
        return len(recent[key]) >= maximum and recent[key][-maximum] > clock.monotonic_s() - 1

    async def send(process, endpoint):
        while clock.monotonic_s() < end_s:
            await throttles[process].acquire(endpoint)
            if is_full("total", limit.total) or is_full(endpoint, limit.endpoint):
                refused.append(endpoint)
                throttles[process].slow_down()
            else:
                accepted[process, endpoint] += 1
                for key in ("total", endpoint):
                    recent[key].append(clock.monotonic_s())

    throttles = [ProviderThrottle(clock, join) for join in joins]
    end_s = clock.monotonic_s() + duration_s
    for throttle in throttles:
        throttle.limit = limit
    await asyncio.gather(
        *(send(process, endpoint) for process in range(len(joins)) for endpoint in endpoints)
    )
    return accepted, len(refused)


@pytest.mark.parametrize(
    "limit",
    [
        RateLimit(),
        RateLimit(total=100, endpoint=25),
        RateLimit(total=100, endpoint=37),
        RateLimit(total=7, endpoint=7),
    ],
)
@in_simulated_time
async def test_one_process_uses_90_percent_of_the_limit_without_refusals(limit):
    accepted, refused = await saturate(limit, [Endpoint.CHECKOUT, Endpoint.STATUS])
    assert refused == 0
    assert min(accepted.values()) > 0.9 * min(limit.endpoint, limit.total / 2) * DURATION_S


@in_simulated_time
async def test_confirmations_come_first_and_nothing_starves():
    """Checkouts and refunds still get more than one request a second."""
    accepted, refused = await saturate(RateLimit(), [*Endpoint] * 10)
    assert refused == 0
    assert accepted[0, Endpoint.STATUS] > accepted.total() / 2
    assert min(accepted[0, endpoint] for endpoint in Endpoint) > DURATION_S


@pytest.mark.parametrize("processes", [2, 4])
@in_simulated_time
async def test_programs_that_do_not_know_each_other_converge_to_fair_shares(processes):
    accepted, refused = await saturate(RateLimit(), [Endpoint.CHECKOUT], [alone] * processes)
    assert accepted.total() > 0.85 * RateLimit().total * DURATION_S
    assert refused < 0.1 * accepted.total()
    assert min(accepted.values()) > 0.5 * max(accepted.values())


@pytest.mark.parametrize("processes", [2, 3, 4, 8])
@in_simulated_time
async def test_processes_divide_the_limit_from_the_start_of_each_rush(processes):
    async with simulated_platform() as platform:
        joins = [senders_of(platform) for _ in range(processes)]
        for _ in range(2):
            accepted, refused = await saturate(RateLimit(), [Endpoint.CHECKOUT], joins, duration_s=20)
            assert refused <= 2
            assert accepted.total() > 0.9 * RateLimit().total * 20
            assert min(accepted.values()) > 0.8 * max(accepted.values())
            await asyncio.sleep(120)


@in_simulated_time
async def test_shares_follow_the_backlogs():
    async with simulated_platform() as platform:
        first, second = senders_of(platform), senders_of(platform)
        assert await first(9) == 1
        assert await second(3) == 0.25
        assert await first(9) == 0.75
        assert await first(1) == 0.25
        assert await second(3) == 0.75


@in_simulated_time
async def test_a_process_gets_the_shares_of_those_that_have_stopped():
    async with simulated_platform() as platform:
        joins = [senders_of(platform) for _ in range(4)]
        await saturate(RateLimit(), [Endpoint.CHECKOUT], joins, duration_s=5)
        await asyncio.sleep(SENDER_LEASE_S)
        accepted, _ = await saturate(RateLimit(), [Endpoint.CHECKOUT], joins[:1], duration_s=20)
    assert accepted.total() > 0.9 * RateLimit().total * 20


@in_simulated_time
async def test_single_buyers_cost_no_count_and_a_failed_count_stops_nobody():
    join = AsyncMock(side_effect=Unavailable("the database is down"))
    throttle = ProviderThrottle(VirtualClock(asyncio.get_running_loop()), join)
    for _ in range(20):
        await throttle.acquire(Endpoint.CHECKOUT)
        await asyncio.sleep(1)
    assert join.await_count == 0
    accepted, _ = await saturate(RateLimit(), [Endpoint.CHECKOUT], [join], duration_s=10)
    assert accepted.total() > 0.9 * RateLimit().total * 10
    assert 0 < join.await_count <= 5 * 10 + 1


@pytest.mark.parametrize(("retry_after_s", "pause_s"), [(4, 4), (86_400, limits.PROVIDER_RETRY_S)])
@in_simulated_time
async def test_all_requests_pause_for_as_long_as_the_provider_asks(retry_after_s, pause_s):
    clock = VirtualClock(asyncio.get_running_loop())
    throttle, began_s = ProviderThrottle(clock, alone), clock.monotonic_s()
    throttle.slow_down(retry_after_s)
    assert throttle.wait_s == pytest.approx(pause_s)
    for waiting in asyncio.as_completed(map(throttle.acquire, Endpoint)):
        await waiting
        assert clock.monotonic_s() - began_s == pytest.approx(pause_s, abs=0.1)


def test_simultaneous_refusals_slow_down_once_and_recover_within_a_minute():
    clock = ManualClock()
    throttle = ProviderThrottle(clock, alone)
    full = throttle.requests_per_s
    throttle.slow_down()
    slowed = throttle.requests_per_s
    throttle.slow_down()
    assert throttle.requests_per_s == slowed < full
    clock.ms += 60_000
    assert throttle.requests_per_s == full


@in_simulated_time
async def test_a_buyer_who_has_paid_does_not_wait_behind_checkouts():
    provider = SimulatedProvider()
    async with simulated_platform(payment_providers={"stripe": provider}) as platform:
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(**ONLINE_PAYMENT | {"pools": [{"key": "main", "capacity": 200}]})
        (first, link), *others = [
            await create_held_order(platform, event, f"Buyer{number}") for number in range(150)
        ]
        payment = (await start_online_payment(platform, link))["id"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(ProviderThrottle, "wait_s", 600)
            waiting = await asyncio.gather(*(waiting_payment(platform, link) for _, link in others))
        await asyncio.sleep(3)
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        redirect = await platform.public.get(f"/r/{link}/paid")
        assert redirect.headers["location"].endswith("done=paid")
        assert await fetch_status(platform, first) == "confirmed"
        records = platform.service.features.online_payments.records
        assert sum([not (await records.get("acme", record.id)).value.url for record in waiting]) > 50


def test_wait_estimate_follows_queue_position_and_observed_rate():
    """After 40 of 100 buyers were served at one per second, 60 remain, and 19 of them are ahead of
    `pay_59`.
    """
    clock = ManualClock()
    throttle = ProviderThrottle(clock, alone)
    per_buyer_s = 1 / RateLimit().buyers_per_s
    estimates_s = [throttle.enqueue(f"pay_{number}") for number in range(100)]
    assert estimates_s == pytest.approx([number * per_buyer_s for number in range(100)])
    for number in range(40):
        clock.ms += 1_000
        throttle.dequeue(f"pay_{number}")
    throttle.dequeue("pay_0")
    assert throttle.enqueue("pay_59") == pytest.approx(19, rel=0.1)
    assert throttle.wait_s == pytest.approx(60, rel=0.1)
    throttle.forget_until(clock.now_ms())
    assert throttle.wait_s == 0


def test_an_outage_does_not_count_as_the_slowness_of_the_provider():
    clock = ManualClock()
    throttle = ProviderThrottle(clock, alone)
    for number in range(40):
        throttle.enqueue(f"pay_{number}")
    clock.ms += 22_000
    for number in range(10):
        clock.ms += 100
        throttle.dequeue(f"pay_{number}")
    assert throttle.wait_s == pytest.approx(3, rel=0.2)


async def test_queue_keeps_payments_that_are_not_due_yet(monkeypatch):
    """No work is due in the first seconds of a rush, but wait estimates must still be right."""
    async with online_shop() as (platform, _, event):
        payments = platform.service.features.online_payments
        links = [(await create_held_order(platform, event, name))[1] for name in ("Ada", "Bo")]
        wall_clock.freeze()
        monkeypatch.setattr(ProviderThrottle, "wait_s", 600)
        first, second = [await waiting_payment(platform, link) for link in links]
        await payments.work.run_round()
        assert payments.wait_s(second) > payments.wait_s(first)


async def waiting_payment(platform, link):
    """Start a payment that has to queue, and return its record."""
    payment = await start_online_payment(platform, link)
    assert payment["url"] is None
    return await platform.service.features.online_payments.records.get("acme", payment["id"])


@in_simulated_time
async def test_simultaneous_buyers_need_one_request_each():
    """Workers do not repeat the checkouts that the buyers' own requests are opening."""
    provider = SimulatedProvider()
    requests = Counter()
    open_at_once = provider.open

    async def open_slowly(account, opening):
        requests[opening.id] += 1
        await asyncio.sleep(0.3)
        return await open_at_once(account, opening)

    async with simulated_platform(payment_providers={"stripe": provider}) as platform:
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(**ONLINE_PAYMENT | {"pools": [{"key": "main", "capacity": 200}]})
        links = [(await create_held_order(platform, event, f"Buyer{number}"))[1] for number in range(100)]
        provider.open = open_slowly
        await asyncio.gather(*(start_online_payment(platform, link) for link in links))
        await asyncio.sleep(20)
        assert list(requests.values()) == [1] * len(links)
