"""Formats an event's venue and programme for its public page, for tickets and for posters."""

from __future__ import annotations

from datetime import date, timedelta
from typing import Final, NamedTuple
from urllib.parse import quote_plus

from veltrix.domain.event import EventSpec
from veltrix.formatting.formatter import Formatter
from veltrix.formatting.venues import Attendance, attendance_of, may_attend_remotely, place_or_online

_MAP_SEARCH_URL: Final = "https://www.google.com/maps/search/?api=1&query="
"""A map search that finds venues by name or address, and opens the map app on phones."""


class EventVenue(NamedTuple):
    """`map` is a map link if people may attend in person; `is_remote`: they may attend from elsewhere.
    `title` is the `place` for pages, and says if the event is online."""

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
