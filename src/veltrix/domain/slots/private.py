"""Rules that protect the group in a private (exclusive) slot after its order was placed.

Suppose that Ada books a room for three to six people, which is then closed to others. She can move only her
whole group to another slot. She can return all her tickets, or so few that three people remain.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.slots.timetable import Slot, find_slot
from veltrix.domain.values import replace


def private_party(spec: EventSpec, order: Registration, ticket: Ticket) -> list[Ticket]:
    """Return the order's tickets in this ticket's slot, or an empty list if the slot is not private."""
    return next((party for slot, party in _parties(spec, order) if slot.key == ticket.slot), [])


def record_smallest_groups(spec: EventSpec, before: Registration | None, after: Registration) -> None:
    """Store the slot's minimum group size in the tickets that enter a private slot.

    The size is a term of their purchase. Visits with a pass are exempt, and so is an order that already had a
    private slot without that term.
    """
    old_parties = _parties(spec, before) if before else []
    if after.visit or any(not ticket.smallest_group for _, party in old_parties for ticket in party):
        return
    old_slots = {item.number: item.slot for item in before.items} if before else {}
    minimums = {slot.key: slot.row.min_people for slot, _ in _parties(spec, after)}
    after.items = tuple(
        item
        if item.slot == old_slots.get(item.number)
        else replace(item, smallest_group=minimums.get(item.slot or "", UNSET))
        for item in after.items
    )


def too_small_rest(spec: EventSpec, order: Registration, returned: Sequence[Ticket]) -> str:
    """Return the refusal's detail if a return would leave too few people in a private slot, or else ""."""
    numbers = {item.number for item in returned}
    for slot, party in _parties(spec, order):
        # A minimum that was raised after the purchase (`smallest_group`) does not bind the buyer.
        minimum = min(slot.row.min_people, *(ticket.smallest_group or 1 for ticket in party))
        staying = sum(ticket.number not in numbers for ticket in party)
        is_partial_return = 0 < staying < len(party)
        if is_partial_return and staying < minimum and not slot.is_closed:
            return f"slot {slot.key!r} needs {minimum} people; return all of its tickets together"
    return ""


def broken_group(spec: EventSpec, before: Registration, after: Registration) -> str:
    """Return the refusal's detail if a buyer's change breaks a private group, or else "".

    A change must neither split the group nor take a private slot for too few people.
    """
    for slot, party in _parties(spec, before):
        if len({after.item(ticket.number).slot for ticket in party}) > 1:
            return f"the group in slot {slot.key!r} moves only together"
    old_tickets = {ticket.number: ticket for ticket in before.tickets()}
    for slot, party in _parties(spec, after):
        tickets_before = [old_tickets.get(ticket.number) or replace(ticket, slot=UNSET) for ticket in party]
        if not may_enter(spec, tickets_before, slot):
            return f"slot {slot.key!r} needs {slot.row.min_people} people"
    return ""


def may_enter(spec: EventSpec, party: Sequence[Ticket], slot: Slot) -> bool:
    """Whether these tickets are enough for the slot, or already have a slot that needs as many people."""
    own_slots = filter(None, (find_slot(spec, ticket.slot) for ticket in party))
    return slot.row.min_people <= max(1, len(party), *(own.row.min_people for own in own_slots))


def _parties(spec: EventSpec, order: Registration) -> list[tuple[Slot, list[Ticket]]]:
    """Return each private slot of the order, with the order's tickets in that slot."""
    by_slot = dict[str, list[Ticket]]()
    for ticket in order.tickets():
        if ticket.slot:
            by_slot.setdefault(ticket.slot, []).append(ticket)
    slots = filter(None, (find_slot(spec, key) for key in by_slot))
    return [(slot, by_slot[slot.key]) for slot in slots if slot.row.exclusive]
