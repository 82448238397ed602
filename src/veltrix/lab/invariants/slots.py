"""Checks time slots, the bookable times within an event, against the facts of a test run.

A slot row defines a sequence of slots, whose keys are `<row key>/<number>`. A swap moves a ticket to another
slot. `before` and `after` are a registration's states around one fact. `capacity.py` checks the slots'
capacities and waitlists.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import SlotRow
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.outcomes import Decision


def slot_capacities(spec: EventSpec) -> dict[str, int]:
    """Return each slot's capacity by its key. A closed slot has the capacity 0."""
    return {
        f"{row.key}/{number}": 0 if number in row.closed else row.capacity
        for row in spec.slot_rows
        for number in range(1, row.count + 1)
    }


def wrong_slots(
    spec: EventSpec, fact: Fact, before: Registration | None, after: Registration
) -> Iterator[str]:
    """Report new slots that overlap, tickets without their slot, and swaps that change more than a slot."""
    old_tickets = {ticket.number: ticket for ticket in before.active_tickets()} if before else {}
    tickets = after.active_tickets()
    if fact.kind in (FactKind.ADDON_CHOSEN, FactKind.REGISTRATION_MOVED):
        added_count = 1 if fact.kind is FactKind.ADDON_CHOSEN else 0
        expected = len(old_tickets) + added_count
        if len(tickets) != expected:
            yield f"has {len(tickets)} seats instead of {expected}: a slot was lost"
    if fact.kind is FactKind.REGISTRATION_RECEIVED:  # transferred tickets bring their slots along
        return
    for ticket in tickets:
        old = old_tickets.get(ticket.number)
        if old is not None and old.slot == ticket.slot:
            continue
        if bool(ticket.slot) != (ticket.ticket_type in spec.timed_ticket_types):
            yield f"seat {ticket.number} of {ticket.ticket_type} has the slot {ticket.slot}"
        if (
            old is not None
            and old.ticket_type == ticket.ticket_type
            and old.price_minor != ticket.price_minor
        ):
            yield f"a swap changed the price of seat {ticket.number}"
        for other in tickets:
            is_sibling = ticket.addon and other.addon and ticket.addon.ticket == other.addon.ticket
            if is_sibling and other is not ticket and _minutes(spec, ticket) & _minutes(spec, other):
                yield f"slots {ticket.slot} and {other.slot} of one ticket overlap"


def _minutes(spec: EventSpec, ticket: Ticket) -> set[tuple[object, int]]:
    """Return the (day, minute of the day) pairs that the ticket's slot covers."""
    key, _, number = (ticket.slot or "").partition("/")
    for item in spec.programme:
        row = item.slots
        if row and row.key == key and int(number) not in row.closed:
            row_start = int(item.time[:2]) * 60 + int(item.time[3:])  # the time is "HH:MM"
            earlier_slot_count = row.position(int(number))
            first = row_start + row.offset_minutes(earlier_slot_count)
            return {(row.day or item.day, minute) for minute in range(first, first + row.minutes)}
    return set()


def check_private_slots(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Check the open private slots, which one order books exclusively.

    That order must have at least the row's minimum of people in the slot, and no tickets in another slot.
    This holds only if staff change no order.
    """
    rows = dict[tuple[str, str], SlotRow]()
    holders = dict[tuple[str, str], str]()
    for numbered in facts:
        fact, order = numbered.fact, numbered.fact.registration
        if fact.event_after:
            rows |= {(fact.event, row.key): row for row in fact.event_after.spec.slot_rows if row.exclusive}
        if order is None or not rows:
            continue
        holders = {slot: holder for slot, holder in holders.items() if holder != order.id}
        people_by_slot = Counter(
            ticket.slot for ticket in order.tickets() if ticket.slot and order.status in SEATED
        )
        for slot, count in people_by_slot.items():
            key, _, number = slot.partition("/")
            row = rows.get((fact.event, key))
            if row and int(number) not in row.closed:
                first_holder = holders.setdefault((fact.event, slot), order.id)
                has_other_slots = len(people_by_slot) > 1
                if first_holder != order.id or count < row.min_people or has_other_slots:
                    yield f"fact {numbered.partition}-{numbered.seq}: {slot} has no single whole group"


def check_swaps(decisions: Iterable[Decision], facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Check that a refused slot swap moves no ticket."""
    refused = {(decision.partition, decision.offset) for decision in decisions if decision.refusal}
    for numbered in facts:
        if (
            numbered.fact.kind is FactKind.REGISTRATION_MOVED
            and (numbered.partition, numbered.offset) in refused
        ):
            yield f"fact {numbered.partition}-{numbered.seq}: a refused swap moved a seat"
