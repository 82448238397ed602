"""Laws of time slots. `seats.py` checks their capacities and waitlists like those of any pool."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from veltrix.domain.event import EventSpec
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.outcomes import Decision
from veltrix.domain.registration import Registration, Seat


def slot_capacities(spec: EventSpec) -> dict[str, int]:
    return {
        f"{row.key}/{number}": 0 if number in row.closed else row.capacity
        for row in spec.slot_rows
        for number in range(1, row.count + 1)
    }


def wrong_slots(
    spec: EventSpec, fact: Fact, before: Registration | None, after: Registration
) -> Iterator[str]:
    """Find new slots that overlap, seats that lack their slot, and swaps that change more than a slot."""
    had, seats = {seat.number: seat for seat in before.active_seats()} if before else {}, after.active_seats()
    if fact.kind in (FactKind.ADDON_CHOSEN, FactKind.REGISTRATION_MOVED):
        expected = len(had) + (fact.kind is FactKind.ADDON_CHOSEN)
        if len(seats) != expected:
            yield f"has {len(seats)} seats instead of {expected}: a slot was lost"
    for seat in seats if fact.kind is not FactKind.REGISTRATION_RECEIVED else ():
        old = had.get(seat.number)
        if old is not None and old.slot == seat.slot:
            continue
        if bool(seat.slot) != (seat.category in spec.timed_categories):
            yield f"seat {seat.number} of {seat.category} has the slot {seat.slot}"
        if old is not None and old.category == seat.category and old.price_minor != seat.price_minor:
            yield f"a swap changed the price of seat {seat.number}"
        for other in seats:
            is_sibling = seat.addon and other.addon and seat.addon.ticket == other.addon.ticket
            if is_sibling and other is not seat and _minutes(spec, seat) & _minutes(spec, other):
                yield f"slots {seat.slot} and {other.slot} of one ticket overlap"


def _minutes(spec: EventSpec, seat: Seat) -> set[tuple[object, int]]:
    key, _, number = (seat.slot or "").partition("/")
    for item in spec.programme:
        if (row := item.slots) and row.key == key and int(number) not in row.closed:
            first = int(item.time[:2]) * 60 + int(item.time[3:]) + row.position(int(number)) * row.minutes
            return {(row.day or item.day, minute) for minute in range(first, first + row.minutes)}
    return set()


def check_swaps(decisions: Iterable[Decision], facts: Iterable[NumberedFact]) -> Iterator[str]:
    """A refused swap leaves every seat where it was."""
    refused = {(decision.partition, decision.offset) for decision in decisions if decision.refusal}
    for numbered in facts:
        if (
            numbered.fact.kind is FactKind.REGISTRATION_MOVED
            and (numbered.partition, numbered.offset) in refused
        ):
            yield f"fact {numbered.partition}-{numbered.seq}: a refused swap moved a seat"
