"""Formats an event's date, time, venue and programme for its public page, for tickets and for posters."""

from __future__ import annotations

from datetime import date, timedelta
from typing import Final, NamedTuple
from urllib.parse import quote_plus

from veltrix.domain.event import EventSpec
from veltrix.formatting.formats import (
    format_day_and_hours,
    short_month,
    zone_label,
)
from veltrix.formatting.formatter import Formatter
from veltrix.formatting.venues import Attendance, attendance_at, may_attend_remotely

_MAP_SEARCH_URL: Final = "https://www.google.com/maps/search/?api=1&query="
"""A map search that finds venues by name or address, and opens the map app on phones."""


class EventTimeAndVenue(NamedTuple):
    """When and where an event is: a calendar icon (`month`, `day`), the time in two lines, and the venue.

    `zone` is set if people may attend remotely, and `map` is a map link if they may attend in person.
    """

    month: str
    day: int
    date: str
    hours: str
    zone: str
    place: str
    address: str
    map: str


def event_time_and_venue(spec: EventSpec, language: str) -> EventTimeAndVenue:
    times = spec.starts_ms(), spec.ends_ms(), spec.time_zone
    venue = spec.venue.best(language) if spec.venue else ""
    place, _, address = venue.partition(", ")
    has_place = venue and attendance_at(spec.venue) is not Attendance.ONLINE
    remote = may_attend_remotely(spec.venue)
    return EventTimeAndVenue(
        *short_month(spec.starts_ms(), spec.time_zone, language),
        *format_day_and_hours(*times, language),
        zone=zone_label(*times) if remote else "",
        place=place,
        address=address,
        map=_MAP_SEARCH_URL + quote_plus(venue) if has_place else "",
    )


class ProgrammeDay(NamedTuple):
    """A day's part of the programme: time, title and details. `name` is empty if there is only one day."""

    name: str
    items: list[tuple[str, str, str]]


def programme(spec: EventSpec, fmt: Formatter) -> list[ProgrammeDay]:
    """The programme in one language, in the organizer's order."""
    language = fmt.language
    days: dict[int, list[tuple[str, str, str]]] = {}
    for item in spec.programme:
        details = item.details.best(language) if item.details else ""
        days.setdefault(item.day, []).append((item.time, item.title.best(language), details))
    first_day = date.fromisoformat(spec.starts_local[:10])
    return [
        ProgrammeDay(
            fmt.day(first_day + timedelta(days=day - 1), weekday=True) if len(days) > 1 else "", items
        )
        for day, items in days.items()
    ]
