"""The time by the store's clock, whatever this process' own one says."""

from __future__ import annotations

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.stage import NOW_MS
from veltrix.domain import limits
from veltrix.notification.shared_clock import SharedClock
from veltrix.ports.errors import Unavailable

MINUTE_MS = 60_000
FRESH_MS = round(limits.NOTICE_CLOCK_FRESH_S * 1000)
ANSWER_MS = round(limits.NOTICE_CLOCK_ANSWER_S * 1000)


class Store:
    """A store whose clock is `ahead_ms` of the process' own; its answers take a while each way."""

    def __init__(self, ahead_ms: int = 0) -> None:
        self.own = ManualClock()
        self.ahead_ms = ahead_ms
        self.ways_ms = (0, 0)
        self.away = False
        self.asked = 0
        self.clock = SharedClock(self.own, self.now_ms)

    async def now_ms(self) -> int:
        """Its time, at the moment when the question is there."""
        self.asked += 1
        if self.away:
            raise Unavailable("the store is away")
        there_ms, back_ms = self.ways_ms
        self.own.ms += there_ms
        told_ms = self.own.ms + self.ahead_ms
        self.own.ms += back_ms
        return told_ms

    async def off_ms(self) -> int:
        """How far the shared clock is from the store's, once that was asked again."""
        self.own.ms += FRESH_MS
        await self.clock.agree()
        return self.clock.now_ms() - self.own.ms - self.ahead_ms


@pytest.mark.parametrize("ahead_ms", [0, 3 * MINUTE_MS, -3 * MINUTE_MS])
async def test_the_store_is_right(ahead_ms):
    """Minutes ahead or behind: the time is the store's, and goes on between two questions."""
    store = Store(ahead_ms)
    await store.clock.agree()
    assert store.clock.now_ms() == NOW_MS + ahead_ms
    store.own.ms += 1_000
    assert store.clock.now_ms() == NOW_MS + ahead_ms + 1_000
    assert store.clock.monotonic_s() == store.own.monotonic_s()


async def test_it_is_asked_now_and_then():
    """Who agrees before each claim asks every few seconds, and then follows a clock that was put forward."""
    store = Store()
    for _ in range(3):
        await store.clock.agree()
    assert store.asked == 1
    store.ahead_ms = MINUTE_MS
    assert await store.off_ms() == 0
    assert store.asked == 2


async def test_it_is_as_exact_as_answers_are_quick():
    """Off by no more than a slow answer took, whichever way was slow; the next quick one puts that right."""
    store = Store(MINUTE_MS)
    for ways_ms in ((900, 0), (0, 900), (500, 400)):
        store.ways_ms = ways_ms
        assert abs(await store.off_ms()) <= sum(ways_ms)
    store.ways_ms = (2, 0)
    assert abs(await store.off_ms()) <= 2


async def test_jitter_does_not_move_it():
    """While answers fit what is known, the time goes on like the own clock, no faster and no slower."""
    store = Store(MINUTE_MS)
    off_ms = {await store.off_ms()}
    for ways_ms in ((5, 0), (0, 7), (300, 20), (1, 400)):
        store.ways_ms = ways_ms
        off_ms.add(await store.off_ms())
    assert off_ms == {0}


async def test_an_answer_that_comes_too_late_tells_nothing():
    """It is trouble like any other, and the store is asked again; but not where it fits what is known."""
    store = Store(MINUTE_MS)
    store.ways_ms = (ANSWER_MS, 1)
    with pytest.raises(Unavailable, match="to say what time it is"):
        await store.clock.agree()
    store.ways_ms = (0, 0)
    await store.clock.agree()
    assert store.clock.now_ms() == store.own.ms + MINUTE_MS
    store.ways_ms = (ANSWER_MS, 1)
    assert await store.off_ms() == 0
    store.ahead_ms *= 2
    with pytest.raises(Unavailable):
        await store.off_ms()


async def test_it_waits_for_a_clock_that_was_put_back_a_little():
    """It never runs backward by some seconds, but stands still until the store's clock is there again."""
    back_ms = limits.TIME_BACK_MIN_MS
    store = Store(back_ms)
    await store.clock.agree()
    before_ms, store.clock.set_back = store.clock.now_ms(), False
    store.ahead_ms = 0
    assert await store.off_ms() == back_ms - FRESH_MS
    assert (store.clock.now_ms(), store.clock.set_back) == (before_ms, False)
    store.own.ms += back_ms
    assert store.clock.now_ms() == store.own.ms


async def test_it_follows_a_clock_that_was_wrong():
    """Where the store's clock was a day ahead, the right time counts with the next answer; and somebody must
    look after what was to wait until tomorrow."""
    store = Store(24 * 60 * MINUTE_MS)
    assert store.clock.set_back, "before the start a clock may have been wrong"
    await store.clock.agree()
    assert store.clock.now_ms() == store.own.ms + store.ahead_ms
    store.clock.set_back = False
    store.ahead_ms = 0
    assert await store.off_ms() == 0
    assert store.clock.set_back


async def test_the_own_clock_does_not_matter():
    """Between two questions time goes on by the monotonic clock, whatever becomes of the time of day."""
    store = Store()
    await store.clock.agree()
    store.own.wrong_ms = -MINUTE_MS
    assert store.clock.now_ms() == NOW_MS


async def test_there_is_no_time_before_the_store_was_asked():
    """While it is away at the start, agreeing fails, and nobody gets this process' own time instead."""
    store = Store(MINUTE_MS)
    store.away = True
    with pytest.raises(Unavailable):
        await store.clock.agree()
    with pytest.raises(AssertionError):
        store.clock.now_ms()
    store.away = False
    await store.clock.agree()
    assert store.clock.now_ms() == NOW_MS + MINUTE_MS
