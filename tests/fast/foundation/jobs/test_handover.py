"""Tests that a process which cannot reach a store does not keep due work from the healthy processes."""

import asyncio
from dataclasses import dataclass
from itertools import pairwise
from random import Random

import pytest

from tests.support.money_stories.in_process import SeededEntropy
from tests.support.outages import in_simulated_time
from veltrix.adapters.memory.documents import MemoryDocuments
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.jobs.due_times import JOB_POLL_S, DueTimes
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import Stalls, WorkKind
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

START_MS = 1_000_000
SIGNER = Signer(b"s" * 32)


@dataclass
class SkewedClock:
    ahead_s: int

    def now_ms(self):
        return START_MS + round((asyncio.get_running_loop().time() + self.ahead_s) * 1000)


class Workers:
    """Processes with separate clocks that work on one store of payments."""

    def __init__(self, seed=1):
        self._documents = MemoryDocuments()
        self._entropy = SeededEntropy(seed)
        self._tasks = []
        self.records = RecordStore(self._documents, SIGNER, self._entropy, "online_payment", int)
        self.finished = []
        self.failure_times_s = []

    async def add(self, *ids, due_ms=START_MS):
        await self.records.add(*(self.records.new("acme", id_, 0, START_MS, due_ms=due_ms) for id_ in ids))

    def start(self, step, ahead_s=0, kind=WorkKind.PAYMENT):
        """Start a process, and return its view of the stalled work."""
        clock = SkewedClock(ahead_s)
        stalls = Stalls(self._documents, SIGNER, self._entropy, clock)
        due_times = DueTimes(self._documents, clock)
        work = DueWork(kind, self.records, step, Retries(stalls, due_times, clock, self._entropy))
        self._tasks += [asyncio.create_task(work.run()), asyncio.create_task(due_times.run())]
        return stalls

    async def finish(self, record):
        self.finished.append(record.id)
        await self.records.change(record, 0, due_ms=0)

    async def fail(self, _record):
        self.failure_times_s.append(asyncio.get_running_loop().time())
        raise Unavailable("the log is unreachable")

    async def save_and_fail(self, record):
        await self.fail(await self.records.change(record, record.value + 1))


@pytest.mark.parametrize("seed", range(12))
@in_simulated_time
async def test_healthy_process_finishes_the_work_of_a_failing_process_whose_clock_is_ahead(seed):
    random = Random(seed)
    workers = Workers(seed)
    ids = [f"pay_{number:03}" for number in range(random.choice([1, 30, 150]))]
    await workers.add(*ids)
    workers.start(random.choice([workers.fail, workers.save_and_fail]), ahead_s=random.choice([2, 5, 170]))
    await asyncio.sleep(random.random())
    workers.start(workers.finish)
    await asyncio.sleep(600)
    assert sorted(workers.finished) == ids


@in_simulated_time
async def test_single_process_keeps_its_backoff_and_reports_a_stalled_refund_only_as_a_refund():
    workers = Workers()
    await workers.add("pay_1")
    stalls = workers.start(workers.fail, kind=WorkKind.REFUND)
    await asyncio.sleep(limits.STALLED_AFTER_S)
    workers.failure_times_s.clear()
    for _ in range(100):
        await asyncio.sleep(3)
        ages_s = await stalls.oldest_ages_s()
        assert ages_s[WorkKind.PAYMENT] < limits.STALLED_AFTER_S < ages_s[WorkKind.REFUND]
    pauses_s = [later - earlier for earlier, later in pairwise(workers.failure_times_s)]
    assert min(pauses_s) >= limits.RETRY_OUTAGE_MAX_S / 2
    assert max(pauses_s) <= limits.RETRY_OUTAGE_MAX_S + JOB_POLL_S


@in_simulated_time
async def test_offered_work_does_not_delay_new_work():
    workers = Workers()

    async def step(record):
        await (workers.fail if record.id.startswith("bad") else workers.finish)(record)

    await workers.add(*(f"bad_{number}" for number in range(150)))
    workers.start(step)
    await asyncio.sleep(limits.STALLED_AFTER_S)
    for number in range(60):
        await workers.add(f"new_{number}", due_ms=SkewedClock(0).now_ms())
        await asyncio.sleep(2 * JOB_POLL_S)
        assert f"new_{number}" in workers.finished
