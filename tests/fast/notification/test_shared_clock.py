"""Tests for `SharedClock`, which follows the notice store's time instead of the local clock.

`agree()` synchronizes it with the store.
"""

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
    """A store whose clock is `ahead_ms` ahead of the local one, with configurable request and response
    latency.
    """

    def __init__(self, ahead_ms: int = 0) -> None:
        self.own = ManualClock()
        self.ahead_ms = ahead_ms
        self.ways_ms = (0, 0)
        self.away = False
        self.asked = 0
        self.clock = SharedClock(self.own, self.now_ms)

    async def now_ms(self) -> int:
        """Return the store's time at the moment the request arrives."""
        self.asked += 1
        if self.away:
            raise Unavailable("the store is away")
        request_ms, response_ms = self.ways_ms
        self.own.ms += request_ms
        store_ms = self.own.ms + self.ahead_ms
        self.own.ms += response_ms
        return store_ms

    async def off_ms(self) -> int:
        """Synchronize again, and return the shared clock's offset from the store's clock."""
        self.own.ms += FRESH_MS
        await self.clock.agree()
        return self.clock.now_ms() - self.own.ms - self.ahead_ms


@pytest.mark.parametrize("ahead_ms", [0, 3 * MINUTE_MS, -3 * MINUTE_MS])
async def test_clock_follows_the_store_and_advances_between_syncs(ahead_ms):
    store = Store(ahead_ms)
    await store.clock.agree()
    assert store.clock.now_ms() == NOW_MS + ahead_ms
    store.own.ms += 1_000
    assert store.clock.now_ms() == NOW_MS + ahead_ms + 1_000
    assert store.clock.monotonic_s() == store.own.monotonic_s()


async def test_store_is_queried_only_when_the_last_sync_is_stale():
    store = Store()
    for _ in range(3):
        await store.clock.agree()
    assert store.asked == 1
    store.ahead_ms = MINUTE_MS
    assert await store.off_ms() == 0
    assert store.asked == 2


async def test_error_is_bounded_by_the_round_trip_time():
    store = Store(MINUTE_MS)
    for latencies_ms in ((900, 0), (0, 900), (500, 400)):
        store.ways_ms = latencies_ms
        assert abs(await store.off_ms()) <= sum(latencies_ms)
    store.ways_ms = (2, 0)
    assert abs(await store.off_ms()) <= 2


async def test_latency_jitter_does_not_move_the_clock():
    store = Store(MINUTE_MS)
    errors_ms = {await store.off_ms()}
    for latencies_ms in ((5, 0), (0, 7), (300, 20), (1, 400)):
        store.ways_ms = latencies_ms
        errors_ms.add(await store.off_ms())
    assert errors_ms == {0}


async def test_slow_response_raises_unless_it_matches_the_known_offset():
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


async def test_clock_pauses_instead_of_following_a_small_step_back():
    back_ms = limits.TIME_BACK_MIN_MS
    store = Store(back_ms)
    await store.clock.agree()
    before_ms, store.clock.set_back = store.clock.now_ms(), False
    store.ahead_ms = 0
    assert await store.off_ms() == back_ms - FRESH_MS
    assert (store.clock.now_ms(), store.clock.set_back) == (before_ms, False)
    store.own.ms += back_ms
    assert store.clock.now_ms() == store.own.ms


async def test_clock_follows_a_large_step_back_and_flags_it():
    """The flag tells callers to revisit work that was scheduled by the wrong time."""
    store = Store(24 * 60 * MINUTE_MS)
    assert store.clock.set_back, "before the start a clock may have been wrong"
    await store.clock.agree()
    assert store.clock.now_ms() == store.own.ms + store.ahead_ms
    store.clock.set_back = False
    store.ahead_ms = 0
    assert await store.off_ms() == 0
    assert store.clock.set_back


async def test_local_wall_clock_changes_are_ignored():
    store = Store()
    await store.clock.agree()
    store.own.wrong_ms = -MINUTE_MS
    assert store.clock.now_ms() == NOW_MS


async def test_clock_is_unreadable_until_the_first_successful_sync():
    store = Store(MINUTE_MS)
    store.away = True
    with pytest.raises(Unavailable):
        await store.clock.agree()
    with pytest.raises(AssertionError):
        store.clock.now_ms()
    store.away = False
    await store.clock.agree()
    assert store.clock.now_ms() == NOW_MS + MINUTE_MS
