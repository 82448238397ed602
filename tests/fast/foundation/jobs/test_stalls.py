"""Unit tests of stall detection, with a manual clock.

Background work is a stored document with a due time. It is stalled while it is overdue or failing, but not
while it waits for that time. `stalls.record` records a failure and returns the number of failures so far.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from veltrix.adapters.memory.documents import MemoryDocuments
from veltrix.adapters.system import SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.jobs.due_times import DueTimes
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import OVERDUE, Stalls, WorkKind
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Document
from veltrix.ports.errors import Unavailable


class Store:
    """An in-memory document store with a stall tracker, which uses this object as its clock."""

    def __init__(self):
        self.time_ms = 1_000_000
        self.documents = MemoryDocuments()
        self.stalls = Stalls(self.documents, Signer(b"s" * 32), SystemEntropy(), self)

    def now_ms(self):
        return self.time_ms

    async def schedule_payment(self, due_in_s):
        """Store the payment `pay_1`, or change when it is due."""
        due_ms = self.time_ms + due_in_s * 1000
        await self.documents.add(
            [Document("acme", "online_payment", "pay_1", b"", created_ms=1, event="evt_1")]
        )
        document = await self.documents.document("acme", "online_payment", "pay_1")
        await self.documents.change(replace(document, due_ms=due_ms))
        return document

    async def stall_ages_s(self):
        return {kind: age_s for kind, age_s in (await self.stalls.oldest_ages_s()).items() if age_s}


@pytest.fixture
def store():
    return Store()


async def test_work_is_stalled_once_it_is_overdue(store):
    """The age counts at once, but the organizer sees the stall only after `STALLED_AFTER_S`."""
    await store.schedule_payment(due_in_s=3600)
    store.time_ms += 3_599_000
    assert await store.stall_ages_s() == {}
    store.time_ms += 11_000
    assert await store.stall_ages_s() == {WorkKind.PAYMENT: 10}
    assert await store.stalls.of_organizer("acme") == []
    store.time_ms += limits.STALLED_AFTER_S * 1000
    (stall,) = await store.stalls.of_organizer("acme")
    assert (stall.id, stall.event, stall.problem) == ("pay_1", "evt_1", OVERDUE)
    assert await store.stalls.of_organizer("other") == []


async def test_stall_age_counts_from_the_first_failure_until_success(store):
    for count in range(1, 21):
        payment = await store.schedule_payment(due_in_s=20)
        assert await store.stalls.record(WorkKind.REFUND, payment, "unavailable") == count
        store.time_ms += 15_000
    assert await store.stall_ages_s() == {WorkKind.REFUND: 300}
    (stall,) = await store.stalls.of_organizer("acme")
    assert (stall.kind, stall.problem) == (WorkKind.REFUND, "unavailable")
    await store.stalls.clear(payment)
    assert await store.stall_ages_s() == {}


async def test_work_that_was_finished_elsewhere_is_not_stalled(store):
    """Uncleared failures are ignored once the record is scheduled for much later or deleted."""
    await store.stalls.record(WorkKind.PAYMENT, await store.schedule_payment(due_in_s=20), "unavailable")
    await store.schedule_payment(due_in_s=24 * 3600)
    store.time_ms += 600_000
    assert await store.stall_ages_s() == {}
    await store.documents.remove("acme", "online_payment", "pay_1")
    assert await store.stalls.of_organizer("acme") == []


async def test_recorded_failures_survive_server_downtime(store):
    """On startup, a server deletes expired documents before it retries anything."""
    await store.stalls.record(WorkKind.REFUND, await store.schedule_payment(due_in_s=20), "unavailable")
    store.time_ms += 5 * 3_600_000
    await store.documents.expire(store.time_ms, limit=100)
    await store.stalls.record(WorkKind.REFUND, await store.schedule_payment(due_in_s=20), "unavailable")
    assert await store.stall_ages_s() == {WorkKind.REFUND: 5 * 3600}


async def test_old_failures_do_not_count_when_finished_work_is_due_again(store):
    await store.stalls.record(WorkKind.PAYMENT, await store.schedule_payment(due_in_s=20), "unavailable")
    await store.schedule_payment(due_in_s=24 * 3600)
    assert await store.stall_ages_s() == {}
    store.time_ms += (24 * 3600 - 10) * 1000
    assert await store.stall_ages_s() == {}


async def test_overdue_work_keeps_its_age_when_it_first_fails(store):

    async def fail(_):
        raise Unavailable("the provider is down")

    records = RecordStore(store.documents, Signer(b"s" * 32), SystemEntropy(), "online_payment", int)
    await records.add(records.new("acme", "pay_1", value=0, created_ms=store.time_ms, due_ms=store.time_ms))
    store.time_ms += 5 * 3_600_000
    retries = Retries(store.stalls, DueTimes(store.documents, store), store, SystemEntropy())
    await DueWork(WorkKind.PAYMENT, records, fail, retries).run_round()
    (stall,) = await store.stalls.of_organizer("acme")
    assert (store.time_ms - stall.since_ms, stall.problem) == (5 * 3_600_000, "unavailable")
