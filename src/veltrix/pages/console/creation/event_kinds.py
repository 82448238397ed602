"""Converts the "new event" forms for appointments, performances, tours and courses into API requests.

The API knows no kinds of events, only general settings. The creation page first builds the request body of a
plain event, with one ticket type and one capacity limit. The `_set_up_*` function of the chosen kind then
edits that body, or raises `Problem` for an invalid field. "Appointments of 15 minutes from 16:00 to 18:00",
for example, becomes an event whose `programme` has eight bookable slots.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import date, datetime, timedelta
from itertools import islice
from math import prod
from typing import Any, Final, NamedTuple

from dateutil.rrule import rrulestr

from veltrix.domain import limits
from veltrix.domain.events.local_times import existing_times, local_time
from veltrix.domain.seats.hall import parse_hall
from veltrix.formats.formatting.date_parsing import parse_date
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT, WEEKDAY_CODES
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.text_edits import edited_text
from veltrix.pages.console.setup.event_presets import standard_text
from veltrix.pages.console.tickets.form_values import Row
from veltrix.pages.console.tickets.hall_edits import hall_errors_at, parse_bounded_count, with_rows
from veltrix.pages.console.tickets.slot_forms import largest_party, parse_row_titles, row_settings
from veltrix.pages.console.tickets.slot_times import RowTimes, times_on

NEW_HALL: Final = "new"
"""The option of the `hall` field that creates a seating plan instead of reusing one."""
_OVERNIGHT: Final = "overnight"
"""The option for a course that runs without a break, and so needs no list of days."""
_COURSE_RULES: Final = {
    "weekdays": "FREQ=DAILY;BYDAY=MO,TU,WE,TH,FR",
    "daily": "FREQ=DAILY",
    "weekly": "FREQ=WEEKLY",
}
_REBOOKING_DEADLINE_H: Final = 24
"""The deadline for rebooking a tour to another date, in hours before its start."""
_Body = dict[str, Any]


class Blueprint(NamedTuple):
    """The request bodies for a new event and, if it repeats, its series."""

    event: _Body
    summary: str = ""
    """The totals shown to the organizer, such as "3 dates × 100 seats = 300 tickets"."""
    series: _Body | None = None
    needs_days: bool = False
    """Whether the organizer chooses the days of a course on the next page."""
    times: RowTimes | None = None
    """The time slots of each room or host."""
    presentation: _Body | None = None


class KindForm(Row):
    """The submitted fields. `halls` are the organizer's seating plans, by the value of their option."""

    def __init__(self, fields: Fields, halls: Mapping[str, str]) -> None:
        super().__init__(fields, {})
        self.fields = fields
        self.halls = halls

    def count(self, name: str, maximum: int) -> int:
        return parse_bounded_count(name, self.text(name), maximum)

    @property
    def first_day(self) -> date:
        day = parse_date(self.text("begins"), self.language)
        if day is None or day.year > limits.SERIES_YEAR_MAX:
            raise invalid_body(FieldFault("/begins", "no_day"))
        return day

    def local_time(self, name: str) -> datetime:
        moment = parse_local_time(self.text(name))
        if moment is None or moment.year > limits.SERIES_YEAR_MAX:
            raise invalid_body(FieldFault(f"/{name}", "no_local_time", {"given": self.text(name)}))
        return moment

    def period(self, start: datetime, end: datetime) -> _Body:
        starts_at, ends_at = existing_times(start, end, self.text("time_zone"))
        return {"starts_at": starts_at, "ends_at": ends_at}

    def summary(self, pattern: str, **counts: int) -> str:
        """Fills each placeholder of the pattern with its count and noun, such as "3 days"."""
        nouns = texts(self.language, "console")["new_event"]["counts"]
        return pattern.format_map({name: nouns[name].format(count=count) for name, count in counts.items()})

    def product(self, result: str, **factors: int) -> str:
        """Return a summary that multiplies the factors. It omits a single host, room or place."""
        shown = (f"{{{name}}}" for name, count in factors.items() if count > 1 or name in ("days", "times"))
        pattern = " × ".join(shown) + " = {" + result + "}"  # each name in braces is a placeholder
        counts = {**factors, result: prod(factors.values())}
        return self.summary(pattern, **counts)


def date_fields(fields: Fields) -> list[str]:
    """The names of the fields with the dates of performances."""
    return ["begins", *(name for name in fields if name.startswith("begins."))]


def _add_rooms(form: KindForm, event: _Body, times: RowTimes) -> dict[str, int]:
    """Give the event a row of entry times for each room or host, or one row if the form names none.

    Return the factors of the number of bookable places, by their nouns in the summary.
    """
    zone = form.text("time_zone")
    settings = row_settings(form, times) | {"categories": [event["categories"][0]["key"]]}
    rooms = parse_row_titles(form.text("titles"), set())
    language = event["title"]["default"]
    event["programme"] = [
        {
            **times.item_fields,
            "title": edited_text(None, name, language) or event["title"],
            "slots": settings | {"key": key, "place": edited_text(None, place, language)},
        }
        for key, name, place in rooms or [("entry", "", "")]
    ]
    event |= {"starts_at": local_time(times.starts_ms[0], zone), "ends_at": local_time(times.ends_ms, zone)}
    event["seats_per_registration"] = max(limits.TICKETS_PER_REGISTRATION, largest_party(event))
    event["pools"][0]["capacity"] = len(event["programme"]) * settings["count"] * settings["capacity"]
    return {
        "hosts": len(event["programme"]),
        "times": settings["count"],
        "places": 1 if form.text("exclusive") else settings["capacity"],
    }


def _set_up_appointments(form: KindForm, event: _Body) -> Blueprint:
    """Set up appointments on one day.

    A ticket is for one time slot. But with hosts whose slots are not exclusive, such as the teachers at a
    parents' evening, one ticket can book a slot with each host.
    """
    times = times_on(form.first_day, form.text("time_zone"), form)
    factors = _add_rooms(form, event, times)
    if not form.text("exclusive"):
        event["seats_per_registration"] = 1
        if form.text("titles"):
            _sell_slots_as_addons(event)
    return Blueprint(event, summary=form.product("appointments", **factors), times=times)


def _sell_slots_as_addons(event: _Body) -> None:
    """Make each appointment an add-on to a ticket that admits to nothing by itself."""
    ticket_type = event["categories"][0]
    ticket_type["days"] = []
    title = standard_text(event["languages"], "event_tickets", "appointment")
    event["pools"].append(event["pools"][0] | {"key": "slots"})
    event["categories"].append(
        {"key": "slots", "title": title, "pools": ["slots"], "addon_to": [], "price": ticket_type["price"]}
    )
    # `once` limits a ticket to one slot with each host.
    for item in event["programme"]:
        item["slots"] |= {"categories": ["slots"], "once": True}


def _set_up_performances(form: KindForm, event: _Body) -> Blueprint:
    """Set up performances with an optional reduced price and seating plan. Several dates make a series."""
    filled_date_fields = filter(form.text, date_fields(form.fields))
    first, *later = sorted(set(map(form.local_time, ("begins", *filled_date_fields))))
    length = timedelta(minutes=form.count("minutes", limits.SLOT_ROW_MINUTES_MAX))
    event |= form.period(first, first + length)
    if form.text("reduced"):
        regular = event["categories"][0]
        price = regular["price"] | {"amount_minor": form.amount("reduced", regular["price"]["currency"])}
        title = standard_text(event["languages"], "event_tickets", "reduced")
        event["categories"].append(regular | {"key": "reduced", "title": title, "price": price})
    seating_plan = form.halls.get(form.text("hall"))
    if form.text("hall") == NEW_HALL:
        row_length = form.count("row_seats", limits.ROW_CELLS_MAX)
        seating_plan = with_rows(None, {"rows": form.text("rows"), "seats": str(row_length)})
    if seating_plan:
        with hall_errors_at("rows"):
            seats_by_area = parse_hall(seating_plan).capacities
        event |= {
            "hall": seating_plan,
            "choose_spots": True,
            **_sale_by_area(event["categories"], seats_by_area),
        }
        seat_count = sum(seats_by_area.values())
    else:
        seat_count = form.count("seats", limits.CAPACITY_MAX)
    date_count = len(later) + 1
    return Blueprint(
        event,
        summary=form.summary(
            "{dates} × {seats} = {tickets}",
            dates=date_count,
            seats=seat_count,
            tickets=date_count * seat_count,
        ),
        series={"dates": [f"{start:{LOCAL_TIME_FORMAT}}" for start in later]} if later else None,
    )


def _sale_by_area(tickets: list[_Body], areas: Mapping[str, int]) -> _Body:
    """Return the settings that give each price area its own pool and its own copy of the ticket types.

    If there are several areas, each ticket title is prefixed with the area's name.
    """
    ticket_types = []
    for number, area in enumerate(areas, 1):
        for ticket in tickets:
            ticket_type = ticket | {"pools": [area]}
            if len(areas) > 1:
                name = area.replace("-", " ").title()
                titles = ticket["title"]["values"]
                values = {language: f"{name} · {title}" for language, title in titles.items()}
                ticket_type |= {
                    "key": f"{ticket['key']}-{number}",
                    "title": ticket["title"] | {"values": values},
                }
            ticket_types.append(ticket_type)
    pools = [{"key": area, "capacity": seats} for area, seats in areas.items()]
    return {"pools": pools, "categories": ticket_types}


def _set_up_tours(form: KindForm, event: _Body) -> Blueprint:
    """Set up tours as a weekly series without an end.

    Tours on Saturdays at 10:00 and 14:00 become one event per Saturday, with two time slots.
    """
    weekdays = [code for number, code in enumerate(WEEKDAY_CODES, 1) if form.text(f"weekday.{number}")]
    if not weekdays:
        raise invalid_body(FieldFault("/weekdays", "missing"))
    rule = f"FREQ=WEEKLY;BYDAY={','.join(weekdays)}"
    times = times_on(rrulestr(rule, dtstart=form.first_day)[0].date(), form.text("time_zone"), form)
    factors = _add_rooms(form, event, times)
    # `titles` names the rooms or guides, and an `exclusive` slot is booked as a whole by one order.
    if factors["times"] == 1 and not (form.text("titles") or form.text("exclusive")):
        del event["programme"]  # buyers have no time to choose
    summary = form.product("weekly", days=len(weekdays), rooms=factors["hosts"], times=factors["times"])
    return Blueprint(
        event, summary=summary, series={"rule": rule, "changeable_until": _REBOOKING_DEADLINE_H}, times=times
    )


def _set_up_course(form: KindForm, event: _Body) -> Blueprint:
    """Set up a course, using the start and end times as the hours of each day."""
    if form.text("children"):
        event |= _children_course_settings(form, event["languages"])
    start = form.local_time("begins")
    # `meets` is how often the course takes place, such as daily or weekly.
    rule = _COURSE_RULES.get(form.text("meets"))
    end = form.local_time("ends") if form.text("ends") else start
    # Without a regular schedule over several days, the days cannot be generated.
    if rule is None or end.date() <= start.date():
        return Blueprint(event, needs_days=form.text("meets") != _OVERNIGHT)
    if end.time() <= start.time():
        raise invalid_body(FieldFault("/ends", "course_hours"))
    # Generate at most one day too many, so that the API rejects an overlong course.
    starts = islice(rrulestr(rule, dtstart=start).replace(until=end), limits.EVENT_DAYS_MAX + 1)
    days = [form.period(day, datetime.combine(day, end.time())) for day in starts]
    if not days:
        raise invalid_body(FieldFault("/meets", "course_days"))
    event |= {"days": days, "starts_at": days[0]["starts_at"], "ends_at": days[-1]["ends_at"]}
    return Blueprint(event, summary=form.summary("{course_days}", course_days=len(days)))


def _children_course_settings(form: KindForm, languages: list[str]) -> _Body:
    """Return the settings of a children's course: questions for parents, and an optional sibling discount."""
    question_settings: dict[str, _Body] = {
        "born": {"kind": "date", "scope": "seat", "max_age": limits.ADULT_MIN_AGE - 1},
        "phone": {"kind": "phone"},
        "guardian": {"kind": "consent"},
    }
    questions = [
        {"key": key, "label": standard_text(languages, "event_questions", key), "required": True, **options}
        for key, options in question_settings.items()
    ]
    settings = {"attendee_names": True, "form": {"questions": questions}}
    if form.text("siblings"):
        settings["quantity_discounts"] = [{"min_tickets": 2, "percent": form.count("siblings", maximum=100)}]
    return settings


class EventKind(NamedTuple):
    """A kind of event: its icon, initial form values and the function that completes its blueprint."""

    icon: str
    initial: Fields
    complete: Callable[[KindForm, _Body], Blueprint]


ONE_EVENT: Final = "event"
EVENT_KINDS: Final[Mapping[str, EventKind]] = {
    ONE_EVENT: EventKind("calendar", {}, lambda _, event: Blueprint(event)),
    "appointments": EventKind("clock", {"minutes": "15", "capacity": "1"}, _set_up_appointments),
    "performances": EventKind(
        "ticket", {"hall": NEW_HALL, "minutes": "150", "begins.1": ""}, _set_up_performances
    ),
    "tours": EventKind("pin", {"minutes": "90", "capacity": "15"}, _set_up_tours),
    "course": EventKind("people", {"meets": "weekdays"}, _set_up_course),
}
