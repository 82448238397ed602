"""Tests that sleeping workers cost one query together, and find their work without being woken."""

import asyncio
from collections import Counter
from contextlib import asynccontextmanager
from unittest.mock import AsyncMock

import pytest

from tests.support.outages import in_simulated_time, simulated_platform
from veltrix.foundation.jobs import due_times
from veltrix.foundation.jobs.due_times import WORK_SLEEP_MAX_S
from veltrix.foundation.jobs.due_work import DueWork
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import REACTION_CURSOR_S
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.errors import Unavailable


@asynccontextmanager
async def sleeping_worker():
    """Yield a platform, and a store whose worker deletes each due record."""
    async with simulated_platform() as platform:
        records = RecordStore(platform.documents, platform.signer, platform.entropy, "test", int)

        async def step(record):
            await records.remove("acme", record.id)

        work = DueWork(WorkKind.BOOKING, records, step, platform.service.foundation.stores.retries)
        worker = asyncio.create_task(work.run())
        await asyncio.sleep(0.1)
        yield platform, records
        worker.cancel()


@in_simulated_time
async def test_record_that_another_process_stores_is_worked_on_at_its_due_time():
    async with sleeping_worker() as (platform, records):
        await records.add(records.new("acme", "one", 0, 1, due_ms=platform.clock.now_ms() + 5_000))
        await asyncio.sleep(4.9)
        assert await records.get("acme", "one")
        await asyncio.sleep(0.2 + due_times.JOB_POLL_S)
        assert not await records.get("acme", "one")


@pytest.mark.parametrize(
    ("poll", "longest_s"),
    [
        ({"return_value": {}}, WORK_SLEEP_MAX_S),
        ({"side_effect": Unavailable("away")}, due_times.JOB_POLL_S),
    ],
    ids=["wake-up is lost", "poll fails"],
)
@in_simulated_time
async def test_worker_never_sleeps_without_a_bound(poll, longest_s):
    async with sleeping_worker() as (platform, records):
        platform.documents.next_due = AsyncMock(**poll)
        await records.add(records.new("acme", "one", 0, 1, due_ms=1))
        await asyncio.sleep(longest_s + 0.1)
        assert not await records.get("acme", "one")


@in_simulated_time
async def test_idle_process_reads_its_records_less_than_twice_a_second():
    async with simulated_platform() as platform:
        await platform.open_event()
        await asyncio.sleep(2 * REACTION_CURSOR_S)
        calls = Counter()
        for name in ("add", "change", "document", "documents", "due", "next_due"):

            def counted(*arguments, name=name, method=getattr(platform.documents, name), **options):  # noqa: B008 - binds the loop's values
                calls[name] += 1
                return method(*arguments, **options)

            setattr(platform.documents, name, counted)
        await asyncio.sleep(WORK_SLEEP_MAX_S)
        assert calls["add"] == calls["change"] == 0
        assert calls.total() < 2 * WORK_SLEEP_MAX_S, calls
