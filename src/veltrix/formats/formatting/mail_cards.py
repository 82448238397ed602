"""Builds the summary box (card) with which mails show an event, or several dates of a series.

A date is an occurrence of a series, or one day of an event that has several days.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import date, datetime
from itertools import groupby
from typing import Final, Literal, NamedTuple

from veltrix.domain.events.event import EventSpec
from veltrix.formats.formatting.formats import format_event_span, local_datetime
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.schedules import describe_event_days
from veltrix.formats.formatting.venues import may_attend_remotely, place_or_online

_WEB_ADDRESS: Final = re.compile(r"https?://(?:www\.)?([^\s/?#]+)\S*", re.IGNORECASE)


class ListedDate(NamedTuple):
    """One date in a card's list. `url` links to its ticket and may be empty."""

    label: str
    url: str
    detail: str = ""


class EventCard(NamedTuple):
    """The content of the event summary box in a mail."""

    title: str
    when: str = ""
    venue: str = ""
    """The venue's name or, if the venue is a URL, its host name."""
    venue_url: str = ""
    month: str = ""
    """The month on the calendar icon, shown with `day`."""
    day: str = ""
    date_count: int = 1
    weekday: int = 0
    months: Sequence[tuple[str, Sequence[ListedDate]]] = ()
    """The dates grouped by month, if all have the same `weekday` (0 is Monday) and hours (`when`)."""
    dates: Sequence[ListedDate] = ()
    """The dates listed one by one, if they cannot be grouped in `months`."""

    @property
    def venue_name(self) -> str:
        return self.venue.partition(", ")[0]

    @property
    def venue_address(self) -> str:
        return self.venue.partition(", ")[2]


def event_card(spec: EventSpec, locale: str, fmt: Formatter, *, is_cancelled: bool = False) -> EventCard:
    """Return the card of one event. An event that sells passes is shown without a time."""
    venue = "" if spec.venue is None else spec.venue.best(locale)
    address = _WEB_ADDRESS.fullmatch(venue)
    place = address[1] if address else place_or_online(venue, spec, fmt.language)
    card = EventCard(spec.title.best(locale), "", place, venue if address else "")
    if spec.sells_passes:
        return card
    if not spec.has_date():
        return card._replace(when=format_event_span(spec, fmt.language))
    schedule = describe_event_days(spec, fmt, is_cancelled=is_cancelled)
    when = event_time(spec, fmt)
    starts_ms = spec.planned_start_ms()
    # Only an event with non-consecutive days has `tiles` (calendar icons). Show its first or next day.
    if schedule and schedule.tiles:
        days = spec.coming_days(fmt.now_ms) if schedule.has_begun else spec.scheduled_days()
        starts_ms = days[0].planned_start_ms(spec.time_zone)
        when = _with_zone(schedule.summary, spec, fmt, starts_ms)
    month, day = fmt.tile(starts_ms, spec.time_zone)
    return card._replace(when=when, month=month, day=str(day))


def days_card(spec: EventSpec, locale: str, fmt: Formatter) -> EventCard:
    """The card of an event with the list of its days. The lists are tuples, so the card is hashable."""
    if not spec.has_date():
        return event_card(spec, locale, fmt)
    card = dates_card([(spec.on_day(day), "") for day in spec.scheduled_days()], fmt)
    whole_event = event_card(spec, locale, fmt)
    months = tuple((month, tuple(days)) for month, days in card.months)
    return card._replace(
        title=whole_event.title,
        venue=whole_event.venue,
        venue_url=whole_event.venue_url,
        months=months,
        dates=tuple(card.dates),
    )


def dates_card(
    dates: Sequence[tuple[EventSpec, str]], fmt: Formatter, details: Sequence[str] = ()
) -> EventCard:
    """The card of one or more dates, each with its URL, the earliest first. `details` names the reserved
    seats and the add-ons of each date."""
    cards = [event_card(spec, fmt.language, fmt) for spec, _ in dates]
    first = cards[0]
    spec = dates[0][0]
    if len(cards) == 1 and not any(details):
        return first
    titles = dict.fromkeys(card.title for card in cards)
    venues = {card.venue for card in cards}
    shared = first._replace(title=", ".join(titles), date_count=len(cards))
    weekly_times = {_weekday_and_hours(other) for other, _ in dates}
    if len(titles) == len(venues) == len(weekly_times) == 1 and None not in weekly_times and not any(details):
        hours = _with_zone(
            fmt.hours(spec.planned_start_ms(), spec.planned_end_ms(), spec.time_zone),
            spec,
            fmt,
            spec.planned_start_ms(),
        )
        return shared._replace(when=hours, weekday=_start(spec).weekday(), months=_by_month(dates, fmt))
    listed = []
    for card, (_, url), detail in zip(cards, dates, details or [""] * len(dates), strict=True):
        differences = (card.title if len(titles) > 1 else "", card.venue if len(venues) > 1 else "", detail)
        listed.append(ListedDate(card.when, url, " · ".join(filter(None, differences))))
    shared = shared._replace(when="", month="", day="", dates=listed)
    return shared if len(venues) == 1 else shared._replace(venue="", venue_url="")


def event_time(spec: EventSpec, fmt: Formatter) -> str:
    """Format the event's time, with the time zone only if people may attend remotely."""
    is_one_day = spec.planned_start[:10] == spec.planned_end[:10]
    time = fmt.when(spec.starts_ms(), spec.time_zone, spec.ends_ms(), short=not is_one_day)
    return _with_zone(time, spec, fmt, spec.planned_start_ms())


def event_deadline(
    at_ms: int, spec: EventSpec, fmt: Formatter, word: Literal["until", "by"] = "until"
) -> str:
    """Format a deadline, with the time zone only if people may attend remotely."""
    return _with_zone(fmt.deadline(at_ms, spec.time_zone, word), spec, fmt, at_ms)


def event_moment(at_ms: int, spec: EventSpec, fmt: Formatter) -> str:
    return _with_zone(fmt.when(at_ms, spec.time_zone), spec, fmt, at_ms)


def _with_zone(time: str, spec: EventSpec, fmt: Formatter, at_ms: int) -> str:
    return f"{time} {fmt.zone(at_ms, spec.time_zone)}" if may_attend_remotely(spec) else time


def _start(spec: EventSpec) -> datetime:
    return local_datetime(spec.planned_start_ms(), spec.time_zone)


def _weekday_and_hours(spec: EventSpec) -> tuple[object, ...] | None:
    """Return a key that is equal for dates with the same weekday and hours, or None for a multi-day date."""
    start = _start(spec)
    end = local_datetime(spec.planned_end_ms(), spec.time_zone)
    offset = start.utcoffset() if may_attend_remotely(spec) else None
    return (
        (start.weekday(), start.time(), end.time(), offset)
        if start.date() == end.date() and spec.has_date()
        else None
    )


def _by_month(dates: Sequence[tuple[EventSpec, str]], fmt: Formatter) -> list[tuple[str, list[ListedDate]]]:
    """Group the dates by month. Month names include the year unless it is the current one."""
    starts = [(_start(spec), url) for spec, url in dates]
    return [
        (
            fmt.month(date(year, month, 1)).capitalize(),
            [ListedDate(str(start.day), url) for start, url in days],
        )
        for (year, month), days in groupby(starts, lambda pair: (pair[0].year, pair[0].month))
    ]
