"""Tests for `SharedClock`, which follows the time of the notification database (the store), so that all
processes agree on when leases expire and retries are due.
"""

from __future__ import annotations

import pytest

from tests.support.manual_clock import ManualClock
from tests.support.notification.harness import NOW_MS
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable
from veltrix.services.notification.shared_clock import NOTICE_CLOCK_FRESH_S, SharedClock

MINUTE_MS = 60_000
SYNC_INTERVAL_MS = round(NOTICE_CLOCK_FRESH_S * 1000)
ROUND_TRIP_MAX_MS = round(limits.NOTICE_CLOCK_ANSWER_S * 1000)


class FakeStore:
    """A store whose clock is `ahead_ms` ahead of the local one, with configurable request and response
    latency.
    """

    def __init__(self, ahead_ms: int = 0) -> None:
        self.local_clock = ManualClock()
        self.ahead_ms = ahead_ms
        self.latencies_ms = (0, 0)
        self.is_down = False
        self.queries = 0
        self.clock = SharedClock(self.local_clock, self.now_ms)

    async def now_ms(self) -> int:
        """Return the store's time at the moment the request arrives."""
        self.queries += 1
        if self.is_down:
            raise Unavailable("the store is away")
        request_ms, response_ms = self.latencies_ms
        self.local_clock.ms += request_ms
        store_ms = self.local_clock.ms + self.ahead_ms
        self.local_clock.ms += response_ms
        return store_ms

    async def error_after_sync_ms(self) -> int:
        """Synchronize again, and return the shared clock's offset from the store's clock."""
        self.local_clock.ms += SYNC_INTERVAL_MS
        await self.clock.synchronize()
        return self.clock.now_ms() - self.local_clock.ms - self.ahead_ms


@pytest.mark.parametrize("ahead_ms", [0, 3 * MINUTE_MS, -3 * MINUTE_MS])
async def test_clock_follows_the_store_and_advances_between_syncs(ahead_ms):
    store = FakeStore(ahead_ms)
    await store.clock.synchronize()
    assert store.clock.now_ms() == NOW_MS + ahead_ms
    store.local_clock.ms += 1_000
    assert store.clock.now_ms() == NOW_MS + ahead_ms + 1_000
    assert store.clock.monotonic_s() == store.local_clock.monotonic_s()


async def test_store_is_queried_only_when_the_last_sync_is_stale():
    store = FakeStore()
    for _ in range(3):
        await store.clock.synchronize()
    assert store.queries == 1
    store.ahead_ms = MINUTE_MS
    assert await store.error_after_sync_ms() == 0
    assert store.queries == 2


async def test_error_is_bounded_by_the_round_trip_time():
    store = FakeStore(MINUTE_MS)
    for latencies_ms in ((900, 0), (0, 900), (500, 400)):
        store.latencies_ms = latencies_ms
        assert abs(await store.error_after_sync_ms()) <= sum(latencies_ms)
    store.latencies_ms = (2, 0)
    assert abs(await store.error_after_sync_ms()) <= 2


async def test_latency_jitter_does_not_move_the_clock():
    store = FakeStore(MINUTE_MS)
    errors_ms = {await store.error_after_sync_ms()}
    for latencies_ms in ((5, 0), (0, 7), (300, 20), (1, 400)):
        store.latencies_ms = latencies_ms
        errors_ms.add(await store.error_after_sync_ms())
    assert errors_ms == {0}


async def test_slow_response_raises_unless_it_matches_the_known_offset():
    store = FakeStore(MINUTE_MS)
    store.latencies_ms = (ROUND_TRIP_MAX_MS, 1)
    with pytest.raises(Unavailable, match="to say what time it is"):
        await store.clock.synchronize()
    store.latencies_ms = (0, 0)
    await store.clock.synchronize()
    assert store.clock.now_ms() == store.local_clock.ms + MINUTE_MS
    store.latencies_ms = (ROUND_TRIP_MAX_MS, 1)
    assert await store.error_after_sync_ms() == 0
    store.ahead_ms *= 2
    with pytest.raises(Unavailable):
        await store.error_after_sync_ms()


async def test_clock_pauses_instead_of_following_a_small_step_back():
    back_ms = limits.TIME_BACK_MIN_MS
    store = FakeStore(back_ms)
    await store.clock.synchronize()
    before_ms, store.clock.needs_time_correction = store.clock.now_ms(), False
    store.ahead_ms = 0
    assert await store.error_after_sync_ms() == back_ms - SYNC_INTERVAL_MS
    assert (store.clock.now_ms(), store.clock.needs_time_correction) == (before_ms, False)
    store.local_clock.ms += back_ms
    assert store.clock.now_ms() == store.local_clock.ms


async def test_clock_follows_a_large_step_back_and_flags_it():
    """The flag tells callers to revisit work that was scheduled by the wrong time."""
    store = FakeStore(24 * 60 * MINUTE_MS)
    assert store.clock.needs_time_correction, "set initially, as the time may have been wrong before startup"
    await store.clock.synchronize()
    assert store.clock.now_ms() == store.local_clock.ms + store.ahead_ms
    store.clock.needs_time_correction = False
    store.ahead_ms = 0
    assert await store.error_after_sync_ms() == 0
    assert store.clock.needs_time_correction


async def test_local_wall_clock_changes_are_ignored():
    store = FakeStore()
    await store.clock.synchronize()
    store.local_clock.wrong_ms = -MINUTE_MS
    assert store.clock.now_ms() == NOW_MS


async def test_clock_is_unreadable_until_the_first_successful_sync():
    store = FakeStore(MINUTE_MS)
    store.is_down = True
    with pytest.raises(Unavailable):
        await store.clock.synchronize()
    with pytest.raises(AssertionError):
        store.clock.now_ms()
    store.is_down = False
    await store.clock.synchronize()
    assert store.clock.now_ms() == NOW_MS + MINUTE_MS
