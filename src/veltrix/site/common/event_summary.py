"""When and where an event is, as its page shows it at a glance."""

from __future__ import annotations

import re
from collections.abc import Collection
from datetime import date, timedelta
from typing import Final, NamedTuple
from urllib.parse import quote_plus

from veltrix.domain.event import EventSpec, Text
from veltrix.formatting.formats import (
    clock_time,
    day_and_hours,
    local_time,
    long_day,
    short_month,
    zone_label,
)

_MAP: Final = "https://www.google.com/maps/search/?api=1&query="
"""Finds places by name and by address, and opens the map program of phones."""
_ONLINE: Final = re.compile(r"\bonline\b|\bweb(?:inar|cast)?\b|\blive-?stream\b|\bzoom\b|://", re.IGNORECASE)


class EventFacts(NamedTuple):
    """The leaf of a calendar (`month`, `day`), the time in two lines, and the place with its address.

    `zone` is there for people elsewhere: it is empty if everybody comes to a place. `map` leads there.
    """

    month: str
    day: int
    date: str
    hours: str
    zone: str
    place: str
    address: str
    map: str


def event_facts(spec: EventSpec, language: str) -> EventFacts:
    """The facts in one language."""
    times = spec.starts_ms(), spec.ends_ms(), spec.time_zone
    venue = spec.venue.best(language) if spec.venue else ""
    place, _, address = venue.partition(", ")
    elsewhere = is_elsewhere(spec.venue)
    return EventFacts(
        *short_month(spec.starts_ms(), spec.time_zone, language),
        *day_and_hours(*times, language),
        zone=zone_label(*times) if elsewhere else "",
        place=place,
        address=address,
        map="" if elsewhere else _MAP + quote_plus(venue),
    )


class TicketDay(NamedTuple):
    """When a ticket is valid, in words. `day` is empty if that is several days, and `clock` if it is all
    day."""

    day: str
    clock: str
    words: str


def ticket_day(spec: EventSpec, categories: Collection[str], language: str) -> TicketDay:
    """When a ticket of these categories is valid. Of a longer event, it may be for one day, as the check-in
    lists say that admit it."""
    times = spec.starts_ms(), spec.ends_ms(), spec.time_zone
    first, last = day_and_hours(*times, language)
    if not last.startswith("– "):
        clock = clock_time(spec.starts_ms(), spec.time_zone, language)
        return TicketDay(spec.starts_local[:10], clock, f"{first}, {clock}")
    opens = {
        None if each.window is None or each.window.opens_ms is None
        else local_time(each.window.opens_ms, spec.time_zone)[:10]
        for each in spec.check_in_lists if each.admits(categories)
    }  # fmt: skip
    day = opens.pop() if len(opens) == 1 else None
    if day is None:
        return TicketDay("", "", f"{first} {last}")
    return TicketDay(day, "", long_day(date.fromisoformat(day), language))


class ProgrammeDay(NamedTuple):
    """A day's part of the programme: time, title and details. `name` is empty if there is only one day."""

    name: str
    items: list[tuple[str, str, str]]


def programme(spec: EventSpec, language: str) -> list[ProgrammeDay]:
    """The programme in one language, in the organizer's order."""
    days: dict[int, list[tuple[str, str, str]]] = {}
    for each in spec.programme:
        details = each.details.best(language) if each.details else ""
        days.setdefault(each.day, []).append((each.time, each.title.best(language), details))
    first = date.fromisoformat(spec.starts_local[:10])
    return [
        ProgrammeDay(long_day(first + timedelta(days=day - 1), language) if len(days) > 1 else "", items)
        for day, items in days.items()
    ]


def is_elsewhere(venue: Text | None) -> bool:
    """Whether people may take part from other time zones."""
    return venue is None or is_online(venue.best())


def is_online(venue: str) -> bool:
    """Whether people need not go anywhere."""
    return _ONLINE.search(venue) is not None
