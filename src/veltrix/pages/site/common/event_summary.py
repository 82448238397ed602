"""Formats an event's venue and programme for its public page, for tickets and for posters."""

from __future__ import annotations

from datetime import date
from typing import Final, NamedTuple
from urllib.parse import quote_plus

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.slots.timetable import item_date, item_slots, item_start
from veltrix.formats.formatting.formats import abandoned_text, local_day
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.venues import Attendance, attendance_of, may_attend_remotely, place_or_online

_MAP_SEARCH_URL: Final = "https://www.google.com/maps/search/?api=1&query="
"""A map search that finds venues by name or address, and opens the map app on phones."""


class EventVenue(NamedTuple):
    """An event's venue, formatted for display.

    `map` is a map link if people may attend in person. `title` is `place`, plus a note if the event is
    online.
    """

    place: str
    address: str
    map: str
    is_remote: bool
    title: str


def event_venue(spec: EventSpec, language: str) -> EventVenue:
    venue = spec.venue.best(language) if spec.venue else ""
    place, _, address = venue.partition(", ")
    has_place = venue and attendance_of(spec) is not Attendance.ONLINE
    map_url = _MAP_SEARCH_URL + quote_plus(venue) if has_place else ""
    return EventVenue(
        place, address, map_url, may_attend_remotely(spec), place_or_online(place, spec, language)
    )


class RemoteTimes(NamedTuple):
    """The start and end times of an online event's days, for display in the visitor's own time zone."""

    zone: str
    zone_name: str
    periods_ms: list[tuple[int, int]]


def remote_times(spec: EventSpec, fmt: Formatter) -> RemoteTimes | None:
    if not (may_attend_remotely(spec) and spec.has_date()):
        return None
    days = [spec.on_day(day) for day in spec.coming_days(fmt.now_ms) or spec.scheduled_days()] or [spec]
    periods = [(day.planned_start_ms(), day.planned_end_ms()) for day in days]
    first, *later = (time for period in periods for time in period)
    return RemoteTimes(spec.time_zone, fmt.zone(first, spec.time_zone, *later), periods)


def with_zone(when: str, spec: EventSpec, fmt: Formatter) -> str:
    """Add the time zone to a formatted time of the event, if attendees may be elsewhere."""
    remote = remote_times(spec, fmt)
    return f"{when} · {remote.zone_name}" if remote else when


class ProgrammeDay(NamedTuple):
    """One day of an event's programme."""

    name: str
    """The formatted date; empty if the programme has only one day."""
    items: list[tuple[str, str, str, int]]
    """The programme items as (time, title, details, start in ms)."""


def programme(spec: EventSpec, fmt: Formatter) -> list[ProgrammeDay]:
    """The programme in one language, in the organizer's order."""
    language = fmt.language
    days: dict[date, list[tuple[str, str, str, int]]] = {}
    for item in spec.programme:
        if item.slots:
            # Only the checkout shows slots to choose from, and a cancelled slot is not listed at all.
            is_choice = item.slots.count > 1 or not spec.is_addon_row(item.slots)
            if is_choice or item_slots(spec, item)[0].is_closed:
                continue
        parts = (item.details, item.slots.place if item.slots else None)
        details = " · ".join(part.best(language) for part in parts if part)
        day = item_date(spec, item)
        starts_ms = instant_ms(item_start(spec, item).isoformat(), spec.time_zone)
        days.setdefault(day, []).append((item.time, item.title.best(language), details, starts_ms))
    shows_dates = (
        len(days) > 1 or len(spec.days) > 1 or spec.planned_end_ms() - spec.planned_start_ms() > limits.DAY_MS
    )
    # While an event has no date, as after a postponement, its days are marked as no longer applying, except
    # for those that have already taken place.
    completed_dates = {
        local_day(day.planned_start_ms(spec.time_zone), spec.time_zone) for day in spec.held_days()
    }

    def heading(day: date) -> str:
        text = fmt.day(day, weekday=True)
        return text if spec.has_date() or day in completed_dates else abandoned_text(text, language)

    return [ProgrammeDay(heading(day) if shows_dates else "", items) for day, items in days.items()]
