"""Computes and formats the day and time at which a ticket is valid, for display on the ticket."""

from __future__ import annotations

from collections.abc import Collection
from datetime import date
from typing import NamedTuple

from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import UnknownTime
from veltrix.domain.orders.registration import Registration
from veltrix.domain.slots.schedule import as_scheduled, has_only_cancelled_days, party_schedule
from veltrix.formats.formatting.formats import format_event_span, local_day
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts


class TicketValidity(NamedTuple):
    """The day and time at which a ticket is valid."""

    day: str
    """The ISO date; empty unless the ticket is valid on one particular day."""
    clock: str
    """The formatted start time; empty if there is no particular time."""
    words: str
    """The complete display text."""


def scheduled_validity(
    spec: EventSpec, registration: Registration, ticket: int, fmt: Formatter
) -> TicketValidity:
    schedule = party_schedule(spec, registration, [ticket])
    return ticket_validity(as_scheduled(spec, schedule), registration.ticket_types_of(ticket), fmt)


def ticket_validity(spec: EventSpec, type_keys: Collection[str], fmt: Formatter) -> TicketValidity:
    """Return when a ticket of these types is valid. `spec` must be narrowed to the ticket's schedule.

    With `spec.days`, that is the current or next day. At other multi-day events, it is a single day if all
    check-in lists that admit the ticket open on that day.
    """
    next_day = spec.current_day(fmt.now_ms)
    # If the event was postponed after some days, show the postponement once the last of those days is over.
    if not spec.has_date():
        next_day = next(iter(spec.coming_days(fmt.now_ms)), next_day)
    starts_ms = spec.starts_ms(next_day)
    zone = spec.time_zone
    if has_only_cancelled_days(spec):
        cancelled = texts(fmt.language, "formats")["days"]["cancelled"]
        return TicketValidity("", "", cancelled.format(day=fmt.when(starts_ms, zone, short=True)))
    if isinstance(starts_ms, UnknownTime):
        return TicketValidity("", "", format_event_span(spec, fmt.language))
    days = fmt.days(starts_ms, spec.ends_ms(), zone)
    if next_day or days == fmt.day(starts_ms, zone):
        words = fmt.when(starts_ms, zone, short=True)
        return TicketValidity(local_day(starts_ms, zone).isoformat(), fmt.time(starts_ms, zone), words)
    opening_days: set[date | None] = set()  # None stands for a list without an opening time
    for check_in_list in spec.check_in_lists:
        if check_in_list.admits(type_keys):
            opens_ms = None if check_in_list.window is None else check_in_list.window.opens_ms
            opening_days.add(None if opens_ms is None else local_day(opens_ms, zone))
    day = opening_days.pop() if len(opening_days) == 1 else None
    if day is None:
        return TicketValidity("", "", days)
    return TicketValidity(day.isoformat(), "", fmt.day(day, zone, weekday=True, short=True))
