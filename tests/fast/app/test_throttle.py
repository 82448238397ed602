"""Notification gives way to those who wait for an answer, and does not give way for ever."""

from __future__ import annotations

import asyncio

from veltrix.adapters.system import SystemClock
from veltrix.app.throttle import CALM_S, MailThrottle
from veltrix.domain import limits


class Moved(SystemClock):
    """Time that passes only when a test says so."""

    ahead_s = 0.0

    def monotonic_s(self) -> float:
        """Seconds since some moment."""
        return self.ahead_s


class Crowd:
    """So many people wait for their answers."""

    waiting = limits.CROWD_HELD

    def held(self) -> int:
        """How many."""
        return self.waiting


async def _sends(throttle: MailThrottle) -> bool:
    """Whether sending may begin soon."""
    try:
        async with asyncio.timeout(0.3):
            await throttle.before_sending()
    except TimeoutError:
        return False
    return True


async def test_a_crowd_is_answered_before_anything_is_sent() -> None:
    """Sending begins when fewer wait, and not only for a moment."""
    crowd, clock = Crowd(), Moved()
    throttle = MailThrottle(clock, crowd.held)
    async with asyncio.timeout(2):
        await throttle.between()
    assert not await _sends(throttle)
    crowd.waiting -= 1
    assert throttle.requests_first()
    clock.ahead_s += 2 * CALM_S
    assert await _sends(throttle)


async def test_a_crowd_that_stays_does_not_keep_mails_back_for_ever() -> None:
    """After a while both have their share; another crowd, later, goes first again."""
    crowd, clock = Crowd(), Moved()
    throttle = MailThrottle(clock, crowd.held)
    assert not await _sends(throttle)
    clock.ahead_s += limits.RUSH_DELAY_S
    assert await _sends(throttle)
    assert await _sends(throttle)
    crowd.waiting = 0
    clock.ahead_s += 2 * CALM_S
    assert await _sends(throttle)
    crowd.waiting = limits.CROWD_HELD
    assert not await _sends(throttle)
