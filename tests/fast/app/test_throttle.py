"""Tests of `MailThrottle`, which pauses mail sending while many HTTP requests wait for a response.

The pause starts at `RUSH_OPEN_REQUESTS` waiting requests. It ends after `RUSH_CALM_S` seconds below that
threshold, or after `RUSH_DELAY_S` seconds at the latest.
"""

from __future__ import annotations

import asyncio

from veltrix.adapters.system import SystemClock
from veltrix.app.throttle import MailThrottle
from veltrix.domain import limits


class ManualClock(SystemClock):
    """A clock that advances only when a test sets `elapsed_s`."""

    elapsed_s = 0.0

    def monotonic_s(self) -> float:
        return self.elapsed_s


class WaitingRequests:
    """The number of waiting requests, initially just enough to pause mail."""

    waiting = limits.RUSH_OPEN_REQUESTS

    def held(self) -> int:
        return self.waiting


async def _may_send(throttle: MailThrottle) -> bool:
    """Return whether the throttle allows sending within 0.3 seconds."""
    try:
        async with asyncio.timeout(0.3):
            await throttle.before_sending()
    except TimeoutError:
        return False
    return True


async def test_mail_waits_until_load_stays_below_threshold() -> None:
    requests = WaitingRequests()
    clock = ManualClock()
    throttle = MailThrottle(clock, requests.held)
    async with asyncio.timeout(2):
        # This method waits only for a slow event loop, so waiting requests must not block it.
        await throttle.wait_while_busy()
    assert not await _may_send(throttle)
    requests.waiting -= 1
    assert throttle.requests_first(), "requests keep their priority over mail until the calm has lasted"
    clock.elapsed_s += 2 * limits.RUSH_CALM_S
    assert await _may_send(throttle)


async def test_sustained_load_delays_mail_only_for_a_limited_time() -> None:
    """A later burst pauses mail again."""
    requests = WaitingRequests()
    clock = ManualClock()
    throttle = MailThrottle(clock, requests.held)
    assert not await _may_send(throttle)
    clock.elapsed_s += limits.RUSH_DELAY_S
    assert await _may_send(throttle)
    assert await _may_send(throttle)
    requests.waiting = 0
    clock.elapsed_s += 2 * limits.RUSH_CALM_S
    assert await _may_send(throttle)
    requests.waiting = limits.RUSH_OPEN_REQUESTS
    assert not await _may_send(throttle)
