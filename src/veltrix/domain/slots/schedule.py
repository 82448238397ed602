"""Computes when a ticket is valid, for pages, mails, documents, calendars and check-in.

Suppose that somebody buys a Saturday ticket for a weekend festival, and an add-on for the workshop at 14:00.
The ticket's schedule then has two entries: the day (Saturday) and the slot (the booked workshop time). All
times at which the workshop is offered, such as 13:00, 14:00 and 15:00, form a slot row.

An add-on's `addon.ticket` is the number of the ticket that it belongs to.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from veltrix.domain.events.event import CheckInList, Day, EventSpec, TicketType
from veltrix.domain.events.local_times import local_time
from veltrix.domain.events.times import is_reached
from veltrix.domain.orders.registration import AddOnStatus, Registration, Ticket
from veltrix.domain.slots.timetable import Slot, find_slot
from veltrix.domain.values import replace


class ScheduleEntry(NamedTuple):
    """One period in which a ticket is valid."""

    period: Day
    """The start and end. A `Day` also represents a slot, or the whole event if its key is empty."""
    ticket: Ticket
    """The ticket or add-on that grants admission in this period."""
    slot: Slot | None = None

    @property
    def day(self) -> str | None:
        """The key of the day on which the period lies; None or "" if the event has no separate days."""
        return self.period.key if self.slot is None else self.slot.row.day


def ticket_schedule(spec: EventSpec, registration: Registration, ticket: Ticket) -> list[ScheduleEntry]:
    """Return the ticket's own periods, followed by the slots of its granted or held add-ons.

    The ticket's own periods are its slot if it has one, otherwise its days, otherwise the whole event.
    """
    ticket_type = spec.ticket_type(ticket.ticket_type)
    if own_entry := slot_entry(spec, ticket):
        entries = [own_entry]
    elif ticket.donation or (ticket_type is not None and ticket_type.valid_days == ()):
        # A donation admits nobody. A ticket type without valid days admits only to booked slots.
        entries = []
    elif spec.days:
        # A day may require an add-on, so the types of the ticket's add-ons count too.
        type_keys = {ticket.ticket_type, *registration.admitted_to(ticket.number)}
        days = filter(ticket.keeps, spec.days)
        entries = [ScheduleEntry(day, ticket) for day in days if spec.day_admits(day.key, type_keys)]
    else:
        entries = [ScheduleEntry(Day("", spec.starts_local, spec.ends_local), ticket)]
    for item in sorted_by_slot(spec, registration.items):
        is_own_addon = item.addon and item.addon.ticket == ticket.number
        if is_own_addon and item.has_place and (addon_entry := slot_entry(spec, item)):
            entries.append(addon_entry)
    return entries


def sorted_by_slot(spec: EventSpec, tickets: Iterable[Ticket]) -> list[Ticket]:
    """Sort tickets by the start of their slot. Tickets without a slot come first, in their given order."""

    def slot_start_ms(ticket: Ticket) -> int:
        slot = find_slot(spec, ticket.slot)
        return slot.planned_start_ms if slot else 0

    return sorted(tickets, key=slot_start_ms)


def slot_entry(spec: EventSpec, ticket: Ticket) -> ScheduleEntry | None:
    if (slot := find_slot(spec, ticket.slot)) is None:
        return None
    starts, ends = (local_time(at_ms, spec.time_zone) for at_ms in slot.planned_times_ms)
    day = spec.day(slot.row.day)
    took_place = day is not None and day.took_place
    return ScheduleEntry(Day(slot.key, starts, ends, slot.is_closed, took_place=took_place), ticket, slot)


def party_schedule(
    spec: EventSpec, registration: Registration, numbers: Collection[int] = ()
) -> list[ScheduleEntry]:
    """Return the merged, sorted schedule of the tickets with these numbers, by default of all active ones."""
    entries: dict[str, ScheduleEntry] = {}
    selected = [ticket for ticket in registration.items if ticket.number in numbers]
    for ticket in selected or registration.tickets():
        for entry in ticket_schedule(spec, registration, ticket):
            entries.setdefault(entry.period.key, entry)
    return sorted(entries.values(), key=lambda entry: entry.period.starts_local)


def attends_day(spec: EventSpec, day: Day, registration: Registration) -> bool:
    return any(entry.day == day.key for entry in party_schedule(spec, registration))


def slots_span(entries: Sequence[ScheduleEntry]) -> Day | None:
    """Return the period from the first to the last entry, if the schedule has only slots."""
    if not entries or not all(entry.slot for entry in entries):
        return None
    periods = [entry.period for entry in entries]
    return Day(
        "",
        min(period.starts_local for period in periods),
        max(period.ends_local for period in periods),
        took_place=all(period.took_place for period in periods),
    )


def as_scheduled(spec: EventSpec, entries: Sequence[ScheduleEntry]) -> EventSpec:
    """Return a copy of the event that starts and ends with this schedule, as its attendee sees the event.

    For a Saturday ticket, a weekend festival becomes an event on Saturday, even if Saturday is cancelled.
    """
    if span := slots_span(entries):
        return spec.on_day(span)
    day_keys = {entry.day for entry in entries}
    days = [day for day in spec.days if day.key in day_keys]
    if len(days) in (0, len(spec.days)):
        return spec
    if all(day.took_place for day in days):
        spec = spec.as_planned()
    return replace(spec, starts_local=days[0].starts_local, ends_local=days[-1].ends_local).with_days(days)


def scheduled_for(registration: Registration, spec: EventSpec, numbers: Collection[int] = ()) -> EventSpec:
    """Return the event spec narrowed to the times of the tickets in `numbers`, by default all active ones."""
    return as_scheduled(spec, party_schedule(spec, registration, numbers))


def has_only_cancelled_days(scheduled: EventSpec) -> bool:
    """Whether all days of a ticket are cancelled. `scheduled` is the event as narrowed by `as_scheduled`."""
    return bool(scheduled.days) and not scheduled.scheduled_days()


def allowed_check_ins(
    spec: EventSpec, check_in_list: CheckInList, registration: Registration, ticket: Ticket
) -> int | None:
    """Return how often a check-in list admits the ticket: None for never, and 0 for unlimited.

    The check-in list of a day or a slot row has the same key as that day or row. A row's list admits the
    ticket once for each slot that it has booked in the row.
    """
    if not check_in_list.admits(registration.admitted_to(ticket.number)):
        return None
    entries = ticket_schedule(spec, registration, ticket)
    if any(row.key == check_in_list.key for row in spec.slot_rows):
        return sum(entry.slot.row.key == check_in_list.key for entry in entries if entry.slot) or None
    is_other_day = spec.day(check_in_list.key) is not None and all(
        entry.day != check_in_list.key for entry in entries
    )
    return None if is_other_day else check_in_list.times


def is_attended(spec: EventSpec, registration: Registration, item: Ticket) -> bool:
    """Whether an add-on's slot was checked in. Scans on a row's list use up its booked slots in order."""
    if not (item.addon and (slot := find_slot(spec, item.slot))):
        return False
    ticket = next(ticket for ticket in registration.items if ticket.number == item.addon.ticket)
    scans = sum(visits.times for visits in ticket.visits or () if visits.list_key == slot.row.key)
    entries = ticket_schedule(spec, registration, ticket) if scans else []
    booked = [entry.ticket.number for entry in entries if entry.slot and entry.slot.row.key == slot.row.key]
    return item.number in booked[:scans]


def ticket_type_days(spec: EventSpec, ticket_type: TicketType | None) -> list[Day] | None:
    """Return the days, including cancelled days, on which the ticket type or any of its add-ons is valid.

    Return None where days do not apply: to add-ons, donations and slot-only tickets, and at events that sell
    no day tickets.
    """
    if (
        not ticket_type
        or ticket_type.addon_to is not None
        or ticket_type.valid_days == ()
        or not spec.has_day_tickets
    ):
        return None
    if ticket_type.is_donation:
        return None
    type_keys = [
        ticket_type.key,
        *(addon.key for addon in spec.ticket_types if addon.adds_to(ticket_type.key)),
    ]
    return [day for day in spec.days if spec.day_admits(day.key, type_keys)]


def has_no_day_left(spec: EventSpec, ticket_type: TicketType, now_ms: int) -> bool:
    """Return whether the event has upcoming days, but the ticket type is valid on none of them."""
    days = ticket_type_days(spec, ticket_type)
    coming = spec.coming_days(now_ms)
    return days is not None and bool(coming) and set(coming).isdisjoint(days)


def overlapping_slots(spec: EventSpec, registration: Registration, ticket: Ticket) -> list[Slot]:
    """Return the slots of the same ticket's other add-ons that overlap the slot of the add-on `ticket`.

    Such overlaps arise when the organizer reschedules slots that are already booked.
    """
    if not (ticket.active and ticket.addon and (own_slot := find_slot(spec, ticket.slot))):
        return []
    other_slots = (
        find_slot(spec, other.slot)
        for other in registration.active_tickets()
        if other.addon and other.addon.ticket == ticket.addon.ticket and other.number != ticket.number
    )
    return [slot for slot in other_slots if slot and slot.overlaps(own_slot)]


def closed_slots(spec: EventSpec, registration: Registration) -> set[str]:
    """The keys of the registration's slots that do not take place."""
    slots = (find_slot(spec, ticket.slot) for ticket in registration.items)
    return {slot.key for slot in slots if slot and slot.is_closed}


def tickets_in_slots(registration: Registration, slot_keys: Collection[str]) -> set[int]:
    """Return the numbers of the active tickets and add-ons in these slots, and of those tickets' add-ons."""
    tickets = registration.active_tickets()
    numbers = {ticket.number for ticket in tickets if ticket.slot in slot_keys}
    return numbers | {ticket.number for ticket in tickets if ticket.addon and ticket.addon.ticket in numbers}


def tickets_without_slot(spec: EventSpec, registration: Registration) -> list[Ticket]:
    """The unused tickets that are valid only for their slots, and have none."""
    tickets = []
    for ticket in registration.tickets():
        ticket_type = spec.ticket_type(ticket.ticket_type)
        is_slot_only = ticket_type is not None and ticket_type.valid_days == ()
        if is_slot_only and ticket.checked_in_ms is None and not ticket_schedule(spec, registration, ticket):
            tickets.append(ticket)
    return tickets


def stranded_tickets(spec: EventSpec, registration: Registration) -> set[int]:
    """Return the numbers of the slot-only tickets that a cancelled slot has left without any slot."""
    closed = closed_slots(spec, registration)
    if not closed:
        return set()
    affected = {
        ticket.addon.ticket for ticket in registration.items if ticket.addon and ticket.slot in closed
    }
    return affected & {ticket.number for ticket in tickets_without_slot(spec, registration)}


def has_begun_slot(spec: EventSpec, tickets: Iterable[Ticket], now_ms: int) -> bool:
    slots = (find_slot(spec, ticket.slot) for ticket in tickets if ticket.has_place)
    return any(is_reached(slot.starts_ms, now_ms) for slot in slots if slot)


def addons_without_slot(registration: Registration) -> list[Ticket]:
    """Return the add-ons whose slot was full: those on its waitlist, and those that were turned down."""
    return [
        ticket
        for ticket in registration.items
        if ticket.slot
        and ticket.addon
        and ticket.addon.status is (AddOnStatus.WAITING if ticket.active else AddOnStatus.FULL)
    ]
