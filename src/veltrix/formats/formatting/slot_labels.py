"""Formats labels for time slots, and for the tickets and add-ons that have one."""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.events.programme import split_ticket_kind_key
from veltrix.domain.naming import ticket_title
from veltrix.domain.slots.timetable import Slot, find_slot, item_slots
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts


def slot_time(spec: EventSpec, slot: Slot, fmt: Formatter) -> str:
    """Format a slot's time as `14:00 to 15:30`, with the day if the event has several."""
    if spec.planned_start[:10] == spec.planned_end[:10]:
        return fmt.hours(*slot.planned_times_ms, spec.time_zone)
    return fmt.when(slot.starts_ms, spec.time_zone, slot.ends_ms, short=True)


def slot_place(slot: Slot, language: str) -> str:
    return slot.row.place.best(language) if slot.row.place else ""


def slot_label(spec: EventSpec, slot: Slot, fmt: Formatter, title: str = "") -> str:
    """Label a slot as `Knots (14:00 to 15:30, Room 2)`."""
    details = fmt.comma.join(filter(None, (slot_time(spec, slot, fmt), slot_place(slot, fmt.language))))
    return f"{title or slot.title.best(fmt.language)} ({details})"


def slots_label(spec: EventSpec, keys: Iterable[str], fmt: Formatter) -> str:
    """The labels of the slots with these keys, each once."""
    slots = (find_slot(spec, key) for key in dict.fromkeys(keys))
    return fmt.comma.join(slot_label(spec, slot, fmt) for slot in slots if slot)


def addon_row_labels(spec: EventSpec, addon: TicketType, fmt: Formatter) -> dict[str, str]:
    """Label each slot row of an add-on as if the row were one long slot, by the row's key."""
    labels = {}
    for item in spec.programme:
        if item.slots and addon.addon_to is not None and addon.key in item.slots.ticket_types:
            slots = item_slots(spec, item)
            labels[item.slots.key] = slot_label(
                spec, slots[0]._replace(planned_end_ms=slots[-1].planned_end_ms), fmt
            )
    return labels


def short_addon_label(spec: EventSpec, kind: str, fmt: Formatter) -> str:
    """Label an add-on's `Ticket.kind`, without the time and place if no other slot has its title."""
    slot = find_slot(spec, split_ticket_kind_key(kind)[1])
    if slot:
        slots_with_title = sum(
            item.slots.count for item in spec.programme if item.slots and item.title == slot.title
        )
        if slots_with_title == 1:
            return slot.title.best(fmt.language)
    return ticket_kind_label(spec, kind, fmt)


def numbered_tickets_label(
    spec: EventSpec, tickets: Iterable[tuple[int, str]], fmt: Formatter, locale: str = ""
) -> str:
    """Label tickets by their position in the order and their `Ticket.kind`, as in "Ticket 2 · Regular"."""
    numbered = texts(fmt.language, "pages")["numbered_ticket"]
    return ", ".join(
        " · ".join(filter(None, (numbered.format(number=place), ticket_kind_label(spec, kind, fmt, locale))))
        for place, kind in tickets
    )


def ticket_kind_label(spec: EventSpec, kind: str, fmt: Formatter, locale: str = "") -> str:
    """Label a `Ticket.kind` with its title and, if it has a slot, its time and place."""
    key, slot_key = split_ticket_kind_key(kind)
    ticket_type = spec.ticket_type(key)
    slot = find_slot(spec, slot_key)
    if ticket_type is None:
        return key
    title = ticket_title(spec, ticket_type, slot, locale or fmt.language)
    return slot_label(spec, slot, fmt, title) if slot else title
