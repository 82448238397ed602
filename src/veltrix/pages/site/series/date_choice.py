"""The calendar and the entry times from which a ticket holder chooses another date of a series."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.series.rebooking.offers import Rebookings, entry_times, has_room_for
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.event_summary import with_zone
from veltrix.pages.site.common.month_calendar import MonthCalendar, month_calendar, requested_month
from veltrix.pages.site.common.slot_picker import SlotGroup, SlotPicker
from veltrix.ports.queries import EventView


class OfferedDate(NamedTuple):
    event: str
    when: str
    time: str
    free: int
    title_and_venue: str


class DateChoice(NamedTuple):
    month: str
    calendar: MonthCalendar
    by_day: dict[int, list[OfferedDate]]
    date: OfferedDate | None
    """The selected date; None if the month has none with room."""
    slots: list[SlotGroup]


async def date_choice(
    rebookings: Rebookings,
    request: HttpRequest,
    access: RegistrationAccess,
    earliest: EventView,
    fmt: Formatter,
) -> DateChoice:
    """Build the choice of dates for one month. `earliest` is the first date that the holder can move to.

    The month is the requested one. Without a request, it is that of the booked date or, if that month has no
    alternative, that of `earliest`.
    """
    registration, event = access.registration, access.cached_event.event
    month = requested_month(request) or event.spec.planned_start[:7]
    views = await rebookings.alternatives(registration, event, month=month) or []
    if not (views or requested_month(request)):
        month = earliest.event.spec.planned_start[:7]
        views = await rebookings.alternatives(registration, event, month=month) or []
    chosen_id = lenient_query(request.scope).get("date")
    # Select the requested date, else the first one after the booked date, else the month's first.
    chosen = max(
        views,
        key=lambda view: (
            view.event.id == chosen_id,
            view.event.spec.planned_start > event.spec.planned_start,
        ),
        default=None,
    )
    by_day: dict[int, list[OfferedDate]] = {}
    for view in views:
        day_of_month = int(view.event.spec.planned_start[8:10])  # DD of YYYY-MM-DD
        by_day.setdefault(day_of_month, []).append(_offered(view, registration, fmt))
    return DateChoice(
        month,
        month_calendar(month, await rebookings.months(event), fmt),
        by_day,
        _offered(chosen, registration, fmt) if chosen else None,
        _slot_groups(chosen, registration, fmt) if chosen else [],
    )


def _offered(view: EventView, registration: Registration, fmt: Formatter) -> OfferedDate:
    """Format a date for the calendar. `when` omits the time if the holder chooses an entry time."""
    spec = view.event.spec
    start = spec.planned_start_ms(), spec.time_zone  # a postponed date is not offered
    title_and_venue = " · ".join(text.best(fmt.language) for text in (spec.title, spec.venue) if text)
    has_slots = any(ticket.slot for ticket in registration.tickets())
    when = fmt.day(*start, weekday=True) if has_slots else fmt.when(*start)
    return OfferedDate(
        view.event.id, with_zone(when, spec, fmt), fmt.time(*start), view.places.bookable, title_and_venue
    )


def _slot_groups(view: EventView, registration: Registration, fmt: Formatter) -> list[SlotGroup]:
    """Return the date's entry times. Only those with room for the whole order can be selected."""
    timed = [ticket for ticket in registration.tickets() if ticket.slot]
    fitting = [
        slot.key
        for slot in entry_times(view.event.spec, registration)
        if has_room_for(view, registration, fmt.now_ms, slot.key)
    ]
    if not fitting:
        return []
    chosen = timed[0].slot if timed[0].slot in fitting else fitting[0]
    groups = SlotPicker(view, fmt, may_wait=False).entry_groups(
        {ticket.ticket_type for ticket in timed}, [chosen]
    )
    return [
        group._replace(
            options=[option._replace(is_offered=option.slot.key in fitting) for option in group.options]
        )
        for group in groups
    ]
