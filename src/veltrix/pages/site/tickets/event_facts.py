"""Formats an event's time and place for the order, ticket and invitation pages."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.events.event import EventSpec
from veltrix.domain.slots.schedule import has_only_cancelled_days
from veltrix.formats.formatting.formats import format_event_span
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.schedules import Schedule, describe_event_days
from veltrix.formats.formatting.venues import is_joined_by_link
from veltrix.formats.texts import texts
from veltrix.pages.site.common.event_summary import RemoteTimes, event_venue, remote_times


class EventFacts(NamedTuple):
    """An event's time and place, formatted.

    `month` and `day` fill the calendar tile. `hours` names the time zone for remote attendees. With a
    `schedule`, the times are those of the current or next day.
    """

    month: str
    day: int
    date: str
    hours: str
    place: str
    address: str
    map: str
    schedule: Schedule | None
    remote: RemoteTimes | None
    is_joined_by_link: bool
    has_only_cancelled_days: bool


def event_facts(spec: EventSpec, fmt: Formatter, *, is_cancelled: bool = False) -> EventFacts:
    venue = event_venue(spec, fmt.language)
    starts_ms = spec.planned_start_ms()
    ends_ms = spec.planned_end_ms()
    zone = spec.time_zone
    if day := spec.current_day(fmt.now_ms):
        starts_ms = day.planned_start_ms(zone)
        ends_ms = day.planned_end_ms(zone)
    date = fmt.days(starts_ms, ends_ms, zone, weekday=True)
    hours = fmt.hours(starts_ms, ends_ms, zone)
    if date != fmt.day(starts_ms, zone, weekday=True):  # the event spans several days
        hours = texts(fmt.language, "pages")["first_day_from"].format(time=fmt.time(starts_ms, zone))
    if venue.is_remote:
        hours += f" {fmt.zone(starts_ms, zone)}"
    facts = EventFacts(
        *fmt.tile(starts_ms, zone),
        date,
        hours,
        venue.title,
        venue.address,
        venue.map,
        describe_event_days(spec, fmt, is_cancelled=is_cancelled),
        remote_times(spec, fmt),
        is_joined_by_link(spec),
        has_only_cancelled_days(spec),
    )
    if not spec.has_date():
        return facts._replace(month="", date=format_event_span(spec, fmt.language), hours="")
    return facts
