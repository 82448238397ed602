"""Tests the cost of waitlist positions in SQLite."""

from __future__ import annotations

from tests.support.conformance.batches import new_partition_owner
from tests.support.domain.partition import event_spec
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.domain.events.event import Waitlist
from veltrix.ports.queries import Filter


async def steps_for_all_positions(directory, people):
    ledger = await SqliteLedger.open(directory / f"{people}.db")
    owner = await new_partition_owner(ledger)
    event = await owner.create(event_spec(1, waitlist=Waitlist(people)))
    await owner.decide(*(owner.register(event) for _ in range(people)))
    registrations = await ledger.registrations(Filter(event), after=-1, limit=people)
    steps = []
    with ledger._snapshots.read() as connection:
        connection.set_progress_handler(lambda: steps.append(1), 100)
    for registration in reversed(registrations):
        await ledger.waiting_ahead(registration)
    await ledger.close()
    return len(steps)


async def test_reading_all_positions_takes_linear_work(tmp_path):
    short, long = [await steps_for_all_positions(tmp_path, people) for people in (200, 2_000)]
    assert long < 12 * short
