"""Computes how much later a ticket's deadlines fall because its entry slot begins after the event.

Refund terms are stored as if they counted from the event's start. If a club opens at 08:00, a court at 20:00
has an entry delay of twelve hours, which is added to each deadline. An add-on has the delay of its ticket,
whatever its own slot.
"""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.payment import EntryDelay
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.slots.timetable import event_slots, find_slot
from veltrix.domain.values import replace


def slot_delay_ms(spec: EventSpec, ticket: Ticket) -> int:
    """Return how long after the event's start the ticket's slot begins; 0 without a slot."""
    slot = find_slot(spec, ticket.slot)
    return 0 if slot is None else max(0, slot.planned_start_ms - spec.planned_start_ms())


def longest_delay_ms(spec: EventSpec) -> int:
    """Return how long after the event's start its last entry slot begins."""
    entry_rows = {row.key for row in spec.slot_rows if not spec.is_addon_row(row)}
    starts_ms = spec.planned_start_ms()
    delays = [slot.planned_start_ms - starts_ms for slot in event_slots(spec) if slot.row.key in entry_rows]
    return max([0, *delays])


def entry_delay_ms(spec: EventSpec, order: Registration, item: Ticket | None = None) -> int:
    """Return the delay of the event's current deadlines for an item, or for the order's earliest ticket."""
    delays = (
        stored.delay_ms if (stored := ticket.entry_delay) and stored.is_fixed else slot_delay_ms(spec, ticket)
        for ticket in _entry_tickets(order, item)
    )
    return min(delays, default=0)


def promised_delay_ms(spec: EventSpec, order: Registration, item: Ticket | None = None) -> int:
    """Like `entry_delay_ms`, for the deadlines that were promised at the purchase."""
    delays = (
        ticket.entry_delay.delay_ms if ticket.entry_delay else slot_delay_ms(spec, ticket)
        for ticket in _entry_tickets(order, item)
    )
    return min(delays, default=0)


def record_entry_delays(spec: EventSpec, before: Registration | None, after: Registration) -> None:
    """Store the delay on each new ticket of `after`, so that moving its slot takes back no promise."""
    known_numbers = {item.number for item in before.items} if before else ()
    after.items = tuple(
        replace(item, entry_delay=EntryDelay(slot_delay_ms(spec, item)))
        if item.slot and item.admits and item.entry_delay is UNSET and item.number not in known_numbers
        else item
        for item in after.items
    )


def _entry_tickets(order: Registration, item: Ticket | None) -> list[Ticket]:
    if item is None:
        return order.tickets() or order.tickets(with_ended=True)
    if item.addon:
        return [ticket for ticket in order.items if ticket.number == item.addon.ticket]
    return [item]
