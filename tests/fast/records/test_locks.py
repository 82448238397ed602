"""Named locks across processes: mutual exclusion, and expiry when the holder stops renewing its lease."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.imports.files import CAPACITY_100, TWO_ATTENDEES_CSV, import_file
from tests.support.imports.sheets import column
from tests.support.platform import running_platform, until
from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.errors import Unavailable
from veltrix.records import locks
from veltrix.records.locks import Locks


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
