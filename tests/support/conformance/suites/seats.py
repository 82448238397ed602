"""Tests that the ledger (the main database) stores reserved seats, and rejects two tickets on one seat.

`taken_seats` maps each seat to its ticket's number.
"""

from __future__ import annotations

import pytest

from tests.support.conformance.adapters import AdapterUnderTest, LedgerAdapter
from tests.support.conformance.batches import PartitionOwner, ledger_rows, new_partition_owner
from tests.support.conformance.ticketing_examples import register_with_addons, with_guest
from tests.support.domain.partition import event_spec
from veltrix.domain.commands import Cancel, ChangeSeats
from veltrix.domain.state import RequiredKeys
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced, Rejected


async def _create_theatre(ledger: LedgerAdapter) -> tuple[PartitionOwner, str]:
    """Create an event with two rows of two seats. Return the ledger's writer and the event's id."""
    owner = await new_partition_owner(ledger)
    return owner, await owner.create(event_spec(4, hall="[main]\nA-B: 1-2"))


async def test_seats_can_be_swapped_or_resold_within_a_batch(ledger: AdapterUnderTest[LedgerAdapter]):
    owner, event = await _create_theatre(ledger.adapter)
    first = await register_with_addons(owner, event, tickets=2)
    await owner.decide(owner.envelope(ChangeSeats(first.id, (1, 2), ("/A/2", "/A/1")), event))
    assert await ledger.adapter.taken_seats(event) == {"/A/1": 2, "/A/2": 1}
    await owner.decide(owner.envelope(Cancel(first.id), event), with_guest(owner, event, "anna", "gina"))
    stored = [row async for table, row in ledger.adapter.rows() if table == "spots"]
    assert stored == [(event, "/A/1", 3), (event, "/A/2", 4)]
    state = (await ledger.adapter.load(0, RequiredKeys(events={event}))).events[event]
    assert state is not None
    assert state.taken_seats == {"/A/1", "/A/2"}


async def test_batch_that_assigns_a_seat_twice_is_rejected(ledger: AdapterUnderTest[LedgerAdapter]):
    """Fencing is checked first, so a stale batch raises `Fenced` instead."""
    owner, event = await _create_theatre(ledger.adapter)
    first = await register_with_addons(owner, event)
    before = await ledger_rows(ledger.adapter)
    changes = await owner.prepare(owner.register(event), owner.register(event))
    second, third = changes.registrations
    for other in first, second:
        double_booked = replace(third, items=(replace(third.items[0], seat=other.items[0].seat),))
        invalid = replace(changes, registrations=[second, double_booked])
        with pytest.raises(Rejected, match="spot"):
            await ledger.adapter.commit(invalid)
        assert await ledger_rows(ledger.adapter) == before
    await ledger.adapter.commit(changes)
    with pytest.raises(Fenced):
        await ledger.adapter.commit(invalid)
