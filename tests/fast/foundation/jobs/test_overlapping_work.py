"""Tests of `DueWork.run_overlapping`, a background loop that processes several due records at a time.

The loop polls `records.due()` and calls a step function for each record. Sleeps take only simulated time.
"""

import asyncio

from tests.support.outages import in_simulated_time, simulated_platform
from veltrix.foundation.jobs.due_work import DueWork
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import RecordStore


@in_simulated_time
async def test_slow_step_or_failed_poll_does_not_block_other_records():
    """A record's value is its duration. Record 5 never starts, because records 0 and 4 occupy both slots."""
    async with simulated_platform() as platform:
        foundation = platform.service.foundation
        started = []
        records = RecordStore(
            foundation.ports.documents, foundation.signer, foundation.ports.entropy, "example", int
        )
        for number, seconds in enumerate([600, 1, 1, 1, 600, 1]):
            await records.add(records.new("acme", str(number), value=seconds, created_ms=1, due_ms=1))

        async def step(record):
            started.append(record.id)
            await asyncio.sleep(record.value)
            await records.remove("acme", record.id)

        async def fail_once(*_):
            del records.due  # removes this override, so the next poll calls the real method
            raise RuntimeError

        records.due = fail_once
        work = DueWork(WorkKind.PAYMENT, records, step, foundation.stores.retries, concurrency=2)
        worker = asyncio.create_task(work.run_overlapping())
        await asyncio.sleep(100)
        worker.cancel()
        await asyncio.wait([worker])
        assert started == ["0", "1", "2", "3", "4"]


@in_simulated_time
async def test_start_now_respects_the_concurrency_limit_and_leases_started_records():
    """Nothing starts before the loop runs. A lease is a future `due_ms`, which keeps other processes away."""
    async with simulated_platform() as platform:
        foundation = platform.service.foundation
        records = RecordStore(
            foundation.ports.documents, foundation.signer, foundation.ports.entropy, "example", int
        )
        urgent = [records.new("acme", str(number), value=number, created_ms=1) for number in range(3)]
        await records.add(*urgent)
        work = DueWork(
            WorkKind.PAYMENT, records, lambda _: asyncio.sleep(9), foundation.stores.retries, concurrency=2
        )
        assert not await work.start_now(urgent[0])
        worker = asyncio.create_task(work.run_overlapping())
        await asyncio.sleep(1)
        assert [await work.start_now(record) for record in urgent] == [True, True, False]
        stored = [await records.get("acme", record.id) for record in urgent]
        assert [record.document.due_ms > 0 for record in stored] == [True, True, False]
        worker.cancel()
        await asyncio.wait([worker])
