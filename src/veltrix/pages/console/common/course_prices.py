"""Describes the total prices of a course, a series whose occurrences (`dates`) are sold only together.

Organizers enter prices per occurrence and easily mistake them for the total, so the console also shows the
sum.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain import limits
from veltrix.domain.identifiers import SERIES
from veltrix.features.series.running_updates import running_updates
from veltrix.features.series.schemas import SeriesDatePage, SeriesOut
from veltrix.foundation.schemas.events import EventOut, EventPage
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.common.whole_series import are_being_created


async def course_prices(visitor: Visitor, event: EventOut) -> list[str]:
    """Describe each ticket type's total price for the event's course; empty if it is not in a course."""
    series = event.id if event.id.startswith(SERIES) else event.series
    # The event that sells a series' passes (`pass_terms`) is not one of its occurrences.
    if not series or event.ticket_types[0].pass_terms:
        return []
    if not (await visitor.api.read(SeriesOut, f"/v1/series/{series}")).only_together:
        return []
    events = await events_of_course(visitor, series)
    # Put this event first, because `prices_for` takes the ticket types from the first occurrence.
    dates = sorted(events.values(), key=lambda occurrence: occurrence.id != event.id)
    return prices_for(visitor, dates) if dates else []


async def events_of_course(visitor: Visitor, series: str) -> dict[str, EventOut]:
    """Return a course's events, including past ones, by planned start time.

    Occurrences that were removed from the schedule (`extra`) are left out.

    The result is empty while events are being created or updated, because their total would be wrong.
    """
    if await running_updates(visitor.console.jobs, visitor.member.organizer, series):
        return {}
    course = await visitor.api.read(SeriesOut, f"/v1/series/{series}")
    page = await visitor.api.read(SeriesDatePage, f"/v1/series/{series}/dates", limit=limits.PAGE_MAX_ROWS)
    if are_being_created(course, page.items):
        return {}
    event_page = await visitor.api.read(EventPage, "/v1/events", series=series, limit=limits.PAGE_MAX_ROWS)
    events = {event.id: event for event in event_page.items if event.status != "cancelled"}
    return {
        date.planned_at: events[date.event] for date in page.items if date.event in events and not date.extra
    }


def prices_for(visitor: Visitor, dates: Sequence[EventOut]) -> list[str]:
    """Describe the total price over all `dates` for each ticket type of the first one."""
    template = visitor.text["series"]["course_price"]
    lines = []
    for ticket_type in dates[0].ticket_types:
        prices = [
            candidate.price.amount_minor
            for date in dates
            for candidate in date.ticket_types
            if candidate.key == ticket_type.key
        ]
        if ticket_type.addon_to is None and any(prices):
            total = visitor.fmt.money(sum(prices), ticket_type.price.currency)
            lines.append(
                template.format(ticket=text_of(ticket_type.title, visitor), sum=total, count=len(prices))
            )
    return lines
