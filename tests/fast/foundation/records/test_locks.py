"""Named locks across processes: mutual exclusion, and expiry when the holder stops renewing its lease."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from unittest.mock import AsyncMock

import pytest

from tests.support.imports.files import CAPACITY_100, TWO_ATTENDEES_CSV, import_file
from tests.support.imports.sheets import column
from tests.support.platform import running_platform, until
from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records import locks
from veltrix.foundation.records.locks import Locks
from veltrix.ports.errors import Unavailable

HOUR_MS = 3_600_000
LEASE_MS = round(limits.JOB_LEASE_S * 1000)


@pytest.fixture
def processes(monkeypatch):
    """Return two lock managers that share one store, like two processes."""
    monkeypatch.setattr(locks, "_POLL_INTERVAL_S", 0.001)
    documents = MemoryDocuments()
    return [Locks(documents, Signer(b"s" * 32), SystemEntropy(), SystemClock()) for _ in range(2)]


async def test_lock_is_exclusive_across_processes(processes):
    working, peak = 0, 0

    async def work(process):
        nonlocal working, peak
        async with process.hold("acme", "list") as lease:
            assert not lease.lost
            working += 1
            peak = max(peak, working)
            await asyncio.sleep(0)
            working -= 1

    async with asyncio.timeout(30):
        await asyncio.gather(*(work(processes[number % 2]) for number in range(10)))
    assert peak == 1


async def test_locks_with_different_names_are_independent(processes):
    async with asyncio.timeout(30), processes[0].hold("acme", "a"), processes[1].hold("acme", "b") as other:
        assert not other.lost


@pytest.mark.parametrize("deleted", [False, True])
async def test_expired_lock_is_taken_over_and_its_holder_notices(processes, monkeypatch, deleted):
    now_ms = SystemClock().now_ms
    async with asyncio.timeout(30), processes[0].hold("acme", "list") as first:
        successor = processes[1]
        monkeypatch.setattr(successor._clock, "now_ms", lambda: now_ms() + 60_000)
        if deleted:
            assert await successor._records._documents.expire(successor._clock.now_ms(), limit=1) == 1
        monkeypatch.setattr(limits, "JOB_RENEW_S", 0.01)
        async with successor.hold("acme", "list") as second:
            await until(lambda: first.lost)
            assert not second.lost


async def test_import_fails_every_row_if_the_lock_store_is_unavailable(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)

        async def fail(*_):
            raise Unavailable("documents.db is gone")

        monkeypatch.setattr(platform.documents, "document", fail)
        rows, last = await import_file(platform, event, TWO_ATTENDEES_CSV)
        assert column(rows, "result") == ["failed"] * 2, rows
        assert last["summary"]["failed"] == 2


@pytest.fixture
def set_clocks_back(processes, monkeypatch):
    def set_back():
        for process in processes:
            monkeypatch.setattr(process._clock, "now_ms", lambda: SystemClock().now_ms() - HOUR_MS)

    monkeypatch.setattr(locks, "_POLL_INTERVAL_S", 0.1)
    return set_back


async def is_taken_within(process, virtual_s):
    with suppress(TimeoutError):
        async with asyncio.timeout(virtual_s), process.hold("acme", "list") as lock:
            return not lock.lost
    return False


async def store_as_1_1_0(process, lease_ms):
    """Take, renew or, with a lease of 0, release the lock as that release does on a clock that is ahead."""
    now_ms = SystemClock().now_ms()
    await process._records.update("acme", "list", lambda _: b"", now_ms, expires_ms=now_ms + lease_ms)


async def test_released_lock_is_free_after_the_clock_is_set_back(processes, set_clocks_back):
    assert await is_taken_within(processes[0], 1)
    set_clocks_back()
    record = await processes[1]._records.get("acme", "list")
    assert 0 < record.document.expires_ms <= processes[1]._clock.now_ms(), "free for 1.1.0 too"
    assert await is_taken_within(processes[1], 1)


@pytest.mark.parametrize("lease_ms", [0, LEASE_MS], ids=["released by 1.1.0", "abandoned"])
async def test_lock_that_nobody_renews_is_free_after_a_lease(processes, set_clocks_back, lease_ms):
    await store_as_1_1_0(processes[0], lease_ms)
    set_clocks_back()
    assert not await is_taken_within(processes[1], limits.JOB_LEASE_S - 1)
    assert await is_taken_within(processes[1], limits.JOB_LEASE_S + 1)


async def test_renewed_lock_stays_held_after_the_clock_is_set_back(processes, set_clocks_back):
    async with processes[0].hold("acme", "list") as lock:
        set_clocks_back()
        assert not await is_taken_within(processes[1], 3 * limits.JOB_LEASE_S)
        assert not lock.lost


async def test_lock_that_1_1_0_renews_stays_held(processes, set_clocks_back):
    set_clocks_back()
    waiter = asyncio.create_task(is_taken_within(processes[1], 3 * limits.JOB_LEASE_S))
    while not waiter.done():
        await store_as_1_1_0(processes[0], LEASE_MS)
        await asyncio.sleep(limits.JOB_RENEW_S)
    assert not waiter.result()


async def test_holder_that_cannot_renew_gives_up_before_a_waiter_takes_over(processes, set_clocks_back):
    async with processes[0].hold("acme", "list") as lock:
        set_clocks_back()
        processes[0]._records.change = AsyncMock(side_effect=Unavailable("no connection"))
        assert await is_taken_within(processes[1], limits.JOB_LEASE_S + 1)
        assert lock.lost


async def test_lock_that_is_released_during_a_renewal_is_free(processes):
    change, is_renewing = processes[0]._records.change, asyncio.Event()

    async def slow_change(*arguments, **fields):
        is_renewing.set()
        await asyncio.sleep(0.1)
        return await change(*arguments, **fields)

    async with processes[0].hold("acme", "list"):
        processes[0]._records.change = slow_change
        await is_renewing.wait()
    assert await is_taken_within(processes[1], 1)
