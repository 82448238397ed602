"""Processes that do not know each other share what a payment provider takes."""

from collections import deque

import pytest

from tests.support.conformance.adapters import HandClock
from tests.support.payments.shop import a_shop, begun, bought
from veltrix.domain import limits
from veltrix.payments.online.throttle import ProviderThrottle

TAKES_PER_S = 25
SECONDS = 120


def test_processes_come_to_equal_shares():
    """Of the provider's limit they use most, few requests are refused, and nobody is left behind."""
    clock = HandClock()
    paces = [ProviderThrottle(clock) for _ in range(4)]
    due_ms = [clock.ms] * len(paces)
    done, refused, lately = [0] * len(paces), 0, deque()
    end_ms = clock.ms + SECONDS * 1000
    while (now_ms := min(due_ms)) < end_ms:
        clock.ms, number = now_ms, due_ms.index(now_ms)
        while lately and lately[0] <= now_ms - 1000:
            lately.popleft()
        if len(lately) >= TAKES_PER_S:
            refused += 1
            paces[number].slow_down()
        else:
            lately.append(now_ms)
            done[number] += 1
        due_ms[number] = now_ms + max(1, round(paces[number].take() * 1000))
    assert sum(done) > 0.7 * TAKES_PER_S * SECONDS
    assert refused < 0.1 * sum(done)
    assert min(done) > 0.5 * max(done)


def test_one_process_stays_below_the_limit():
    """It is never refused, and after one refusal it is soon as fast as before."""
    clock = HandClock()
    pace = ProviderThrottle(clock)
    assert pace.per_s == limits.PROVIDER_REQUESTS_PER_S < TAKES_PER_S
    pace.slow_down()
    pace.slow_down()
    assert pace.per_s == limits.PROVIDER_REQUESTS_PER_S / 2
    clock.ms += 60_000
    assert pace.per_s == limits.PROVIDER_REQUESTS_PER_S


def test_everybody_in_line_knows_how_long_it_takes():
    """As long as the provider needs for those before them. On a slow machine it is what it took lately."""
    clock = HandClock()
    pace = ProviderThrottle(clock)
    each_s = 2 / limits.PROVIDER_REQUESTS_PER_S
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
        house.freeze_clock()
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
