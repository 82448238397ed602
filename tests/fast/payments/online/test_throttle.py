"""Processes that do not know each other share what a payment provider takes."""

import asyncio
from collections import Counter, defaultdict, deque

import pytest

from tests.support.clock import wall_clock
from tests.support.manual_clock import ManualClock
from tests.support.money_stories.in_process import VirtualClock
from tests.support.outages import a_simulated_house, in_simulated_time
from tests.support.payments.shop import TERMS, a_shop, begun, bought, noticed, status
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.payments.online.throttle import Endpoint, ProviderThrottle
from veltrix.ports.payment_provider import RateLimit

SECONDS = 120


async def saturate(limit, endpoints, processes=1):
    """Send as much as the throttles allow to a provider that enforces `limit`. Returns the accepted requests
    by process and endpoint, and the number of refused ones."""
    clock = VirtualClock(asyncio.get_running_loop())
    accepted, refused, recent = Counter(), [], defaultdict(deque)

    def is_full(key, most):
        return len(recent[key]) >= most and recent[key][-most] > clock.monotonic_s() - 1

    async def send(process, endpoint):
        while clock.monotonic_s() < end_s:
            await throttles[process].turn(endpoint)
            if is_full("total", limit.total) or is_full(endpoint, limit.endpoint):
                refused.append(endpoint)
                throttles[process].slow_down()
            else:
                accepted[process, endpoint] += 1
                for key in ("total", endpoint):
                    recent[key].append(clock.monotonic_s())

    throttles, end_s = [ProviderThrottle(clock) for _ in range(processes)], clock.monotonic_s() + SECONDS
    for throttle in throttles:
        throttle.limit = limit
    await asyncio.gather(*(send(process, endpoint) for process in range(processes) for endpoint in endpoints))
    return accepted, len(refused)


@pytest.mark.parametrize("limit", [RateLimit(), RateLimit(100, 25), RateLimit(100, 37), RateLimit(7, 7)])
@in_simulated_time
async def test_one_process_uses_nine_tenths_and_is_never_refused(limit):
    """Whether the total limit or that of an endpoint is the lower one."""
    accepted, refused = await saturate(limit, [Endpoint.CHECKOUT, Endpoint.STATUS])
    assert refused == 0
    assert min(accepted.values()) > 0.9 * min(limit.endpoint, limit.total / 2) * SECONDS


@in_simulated_time
async def test_confirmations_come_first_and_nothing_starves():
    """Checkouts and refunds still get more than one request a second."""
    accepted, refused = await saturate(RateLimit(), [*Endpoint] * 10)
    assert refused == 0
    assert accepted[0, Endpoint.STATUS] > accepted.total() / 2
    assert min(accepted[0, endpoint] for endpoint in Endpoint) > SECONDS


@pytest.mark.parametrize("processes", [2, 4])
@in_simulated_time
async def test_processes_come_to_equal_shares(processes):
    """Of the provider's limit they use most, few requests are refused, and nobody is left behind."""
    accepted, refused = await saturate(RateLimit(), [Endpoint.CHECKOUT], processes)
    assert accepted.total() > 0.85 * RateLimit().total * SECONDS
    assert refused < 0.1 * accepted.total()
    assert min(accepted.values()) > 0.5 * max(accepted.values())


def test_simultaneous_refusals_slow_down_once_and_not_for_long():
    """A minute later, the process has its full rate again."""
    clock = ManualClock()
    throttle = ProviderThrottle(clock)
    full = throttle.per_s
    throttle.slow_down()
    slowed = throttle.per_s
    throttle.slow_down()
    assert throttle.per_s == slowed < full
    clock.ms += 60_000
    assert throttle.per_s == full


@in_simulated_time
async def test_a_buyer_who_has_paid_does_not_wait_behind_checkouts():
    """The buyer returns to a ticket while many checkouts are still waiting."""
    provider = SimulatedProvider()
    async with a_simulated_house(payment_providers={"stripe": provider}) as house:
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        event = await house.open_event(**TERMS | {"pools": [{"key": "main", "capacity": 200}]})
        (first, link), *others = [await bought(house, event, f"Buyer{number}") for number in range(150)]
        payment = (await begun(house, link))["id"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(ProviderThrottle, "wait_s", 600)
            waiting = await asyncio.gather(*(waiting_payment(house, link) for _, link in others))
        await asyncio.sleep(3)
        provider.pay(payment)
        await noticed(house, payment)
        back = await house.public.get(f"/r/{link}/paid")
        assert back.headers["location"].endswith("done=paid")
        assert await status(house, first) == "confirmed"
        records = house.service.features.online_payments.records
        assert sum([not (await records.get("acme", record.id)).value.url for record in waiting]) > 50


def test_everybody_in_line_knows_how_long_it_takes():
    """As long as the provider needs for those before them. On a slow machine it is what it took lately."""
    clock = ManualClock()
    pace = ProviderThrottle(clock)
    each_s = 1 / RateLimit().buyers_per_s
    told_s = [pace.joined(f"pay_{number}") for number in range(100)]
    assert told_s == pytest.approx([number * each_s for number in range(100)])
    for number in range(40):
        clock.ms += 1_000
        pace.left(f"pay_{number}")
    pace.left("pay_0")
    assert pace.joined("pay_59") == pytest.approx(19, rel=0.1)
    assert pace.wait_s == pytest.approx(60, rel=0.1)
    assert pace.waits("pay_99")
    pace.forget_until(clock.now_ms())
    assert (pace.waits("pay_99"), pace.wait_s) == (False, 0)


async def test_the_line_keeps_payments_that_are_not_due_yet(monkeypatch):
    """In the first seconds of a rush, no work is due. Whoever comes then is still told the whole wait."""
    async with a_shop() as (house, _, event):
        payments = house.service.features.online_payments
        links = [(await bought(house, event, name))[1] for name in ("Ada", "Bo")]
        wall_clock.freeze()
        monkeypatch.setattr(ProviderThrottle, "wait_s", 600)
        first, second = [await waiting_payment(house, link) for link in links]
        await payments.work.run_round()
        await payments._prepare_round()
        assert payments.wait_s(second) > payments.wait_s(first)


async def waiting_payment(house, link):
    """The record of a payment that has joined the line."""
    payment = await begun(house, link)
    assert payment["url"] is None
    return await house.service.features.online_payments.records.get("acme", payment["id"])


@in_simulated_time
async def test_simultaneous_buyers_need_one_request_each():
    """Workers do not repeat the checkouts that the buyers' own requests are opening."""
    provider, requests = SimulatedProvider(), Counter()
    open_at_once = provider.open

    async def open_slowly(account, opening):
        requests[opening.id] += 1
        await asyncio.sleep(0.3)
        return await open_at_once(account, opening)

    async with a_simulated_house(payment_providers={"stripe": provider}) as house:
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        event = await house.open_event(**TERMS | {"pools": [{"key": "main", "capacity": 200}]})
        links = [(await bought(house, event, f"Buyer{number}"))[1] for number in range(100)]
        provider.open = open_slowly
        await asyncio.gather(*(begun(house, link) for link in links))
        await asyncio.sleep(20)
        assert list(requests.values()) == [1] * len(links)
