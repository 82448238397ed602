"""Builds iCalendar files (RFC 5545) and their entries, for mail attachments and calendar feeds.

Times are in UTC, so a file needs no time zone rules.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

import icalendar

from veltrix.domain.events.event import Day, EventSpec, Text
from veltrix.domain.slots.schedule import ScheduleEntry, as_scheduled, slots_span
from veltrix.domain.values import replace
from veltrix.formats.formatting.formats import language_of, postponed_text

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
CANCELLED: Final = "CANCELLED"
CONFIRMED: Final = "CONFIRMED"


def new_calendar(method: str) -> icalendar.Calendar:
    calendar = icalendar.Calendar()
    calendar.add("prodid", "-//Veltrix//Veltrix//EN")
    calendar.add("version", "2.0")
    calendar.add("calscale", "GREGORIAN")
    calendar.add("method", method)
    return calendar


def build_calendar_entry(
    title: str,
    venue: str | None,
    times_ms: tuple[int, int],
    url: str,
    *,
    cancelled: bool,
    join_url: str = "",
    postponed: str = "",
) -> icalendar.Event:
    """The VEVENT of an event; `times_ms` is its start and end.

    `postponed` is the result of `postponement_label`. A cancelled or postponed event does not block the time.
    """
    entry = icalendar.Event()
    entry.add("summary", f"{postponed} · {title}" if postponed else title)
    if venue is not None or join_url:
        entry.add("location", venue or join_url)
    if join_url:
        entry.add("description", join_url)
    entry.add("dtstart", utc_datetime(times_ms[0]))
    entry.add("dtend", utc_datetime(times_ms[1]))
    if cancelled:
        entry.add("status", CANCELLED)
    else:
        entry.add("status", "TENTATIVE" if postponed else CONFIRMED)
    entry.add("transp", "TRANSPARENT" if cancelled or postponed else "OPAQUE")
    entry.add("url", url)
    return entry


def postponement_label(spec: EventSpec, locale: str) -> str:
    """Return the text that marks the calendar entry of a postponed event, or "" for other events."""
    return postponed_text(language_of(locale)) if spec.postponed_ms else ""


def calendar_days(spec: EventSpec, uid: str) -> list[tuple[str, EventSpec, bool]]:
    """Return (UID, spec limited to the day, is cancelled) for each day, or once for an event without days."""
    return [(day_uid(uid, day), spec.on_day(day), day.cancelled) for day in spec.days] or [(uid, spec, False)]


def calendar_slots(
    spec: EventSpec, uid: str, schedule: Sequence[ScheduleEntry]
) -> list[tuple[str, EventSpec, bool]]:
    """Return (UID, spec limited to the slot, is cancelled) for each time slot of a ticket schedule.

    UIDs derive from ticket numbers, so changing the slot replaces the calendar entry. If the schedule has
    only slots, the first ticket uses the event's own UID.
    """
    ticket_numbers = (entry.ticket.number for entry in schedule if not entry.ticket.addon)
    main_ticket_number = min(ticket_numbers, default=0) if slots_span(schedule) else 0
    entries = []
    for period, ticket, slot in schedule:
        if slot is not None:
            slot_spec = replace(
                spec.on_day(period),
                title=_join_translations(slot.title if ticket.addon else None, " · ", spec.title)
                or spec.title,
                venue=_join_translations(slot.row.place, ", ", spec.venue),
            )
            slot_uid = uid if ticket.number == main_ticket_number else f"{uid}.seat-{ticket.number}"
            entries.append((slot_uid, slot_spec, period.cancelled or not ticket.active))
    return entries


def calendar_periods(
    spec: EventSpec, uid: str, schedule: Sequence[ScheduleEntry]
) -> list[tuple[str, EventSpec, bool]]:
    """The UID, times and cancellation of each day and slot of a ticket's schedule."""
    # `slots_span` is None unless the schedule has only slots, in which case no whole day is entered.
    days = [] if slots_span(schedule) else calendar_days(as_scheduled(spec, schedule), uid)
    return days + calendar_slots(spec, uid, schedule)


def _join_translations(first: Text | None, separator: str, second: Text | None) -> Text | None:
    if first is None or second is None:
        return first or second
    return Text(
        first.default, {tag: text + separator + second.best(tag) for tag, text in first.values.items()}
    )


def day_uid(uid: str, day: Day) -> str:
    """Return a day's UID.

    `day-1` uses the event's UID, to replace the entry from before the event had days.
    """
    return uid if day.key == "day-1" else f"{uid}.{day.key}"


def utc_datetime(ms: int) -> datetime:
    return _EPOCH + timedelta(milliseconds=ms)
