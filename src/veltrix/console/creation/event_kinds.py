"""Converts the "new event" forms for appointments, performances, tours and courses into API requests.

The API knows no kinds of events, only general settings. The creation page first builds the request body of a
plain event, with one ticket type (in `categories`) and one capacity limit (in `pools`). The `_set_up_*`
function of the chosen kind then edits that body, or raises `Problem` for an invalid field. "Appointments of
15 minutes from 16:00 to 18:00", for example, becomes an event whose `programme` has eight bookable slots.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from datetime import date, datetime, time, timedelta
from itertools import islice
from typing import Any, Final, NamedTuple

from dateutil.rrule import rrulestr

from veltrix.console.common.pages import Fields
from veltrix.console.common.text_edits import edited_text
from veltrix.console.setup.event_presets import standard_text
from veltrix.console.tickets.form_values import Row
from veltrix.console.tickets.hall_edits import hall_errors_at, parse_bounded_count, with_rows
from veltrix.console.tickets.slot_forms import parse_row_titles
from veltrix.domain import limits
from veltrix.domain.events.local_times import existing_times
from veltrix.domain.seats.hall import parse_hall
from veltrix.formatting.date_parsing import parse_clock, parse_date
from veltrix.formatting.time_parsing import parse_local_time, resolve_period
from veltrix.schemas.recurrence import LOCAL_TIME_FORMAT, WEEKDAY_CODES
from veltrix.texts import texts
from veltrix.web.problems import FieldFault, invalid_body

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


class KindForm(Row):
    """The submitted fields. `halls` are the organizer's seating plans, by the value of their option."""

    def __init__(self, fields: Fields, halls: Mapping[str, str]) -> None:
        super().__init__(fields, {})
        self.fields = fields
        self.halls = halls

    def count(self, name: str, maximum: int) -> int:
        return parse_bounded_count(name, self.text(name), maximum)

    @property
    def length(self) -> timedelta:
        return timedelta(minutes=self.count("minutes", limits.SLOT_ROW_MINUTES_MAX))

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


def date_fields(fields: Fields) -> list[str]:
    """The names of the fields with the dates of performances."""
    return ["begins", *(name for name in fields if name.startswith("begins."))]


def _set_up_appointments(form: KindForm, event: _Body) -> Blueprint:
    """Set up appointments, optionally with several hosts.

    Without hosts, a ticket is for one time slot. With hosts, such as the teachers at a parents' evening, each
    host has a row of slots, and one ticket can book a slot with each of them.
    """
    opens, closes = (_parse_time_field(name, form.text(name)) for name in ("time", "until"))
    period = resolve_period(form.first_day, opens, closes, form.text("time_zone"))
    minutes, slot_capacity = form.count("minutes", period.minutes), form.count("seats", limits.CAPACITY_MAX)
    slot_count = period.minutes // minutes
    ticket_type = event["categories"][0]
    language = event["title"]["default"]
    slot_settings: _Body = {"minutes": minutes, "count": slot_count, "capacity": slot_capacity}
    hosts = parse_row_titles(form.text("titles"), set())
    appointment_count = (len(hosts) or 1) * slot_count * slot_capacity
    event |= {"starts_at": period.starts_at, "ends_at": period.ends_at, "seats_per_registration": 1}
    event["pools"][0]["capacity"] = appointment_count
    if hosts:
        # The ticket admits to nothing by itself. Each appointment with a host is an add-on to it.
        ticket_type["days"] = []
        title = standard_text(event["languages"], "event_tickets", "appointment")
        event["pools"].append({"key": "slots", "capacity": appointment_count})
        event["categories"].append(
            {
                "key": "slots",
                "title": title,
                "pools": ["slots"],
                "addon_to": [],
                "price": ticket_type["price"],
            }
        )
        slot_settings |= {"categories": ["slots"], "once": True}
        event["programme"] = [
            _programme_item(
                opens,
                edited_text(None, name, language),
                key=key,
                place=edited_text(None, place, language),
                **slot_settings,
            )
            for key, name, place in hosts
        ]
    else:
        event["programme"] = [_entry_item(event, opens, **slot_settings)]
    factors = ("{hosts}" if hosts else "", "{times}", "{places}" if slot_capacity > 1 else "")
    pattern = " × ".join(filter(None, factors)) + " = {appointments}"
    return Blueprint(
        event,
        summary=form.summary(
            pattern, hosts=len(hosts), times=slot_count, places=slot_capacity, appointments=appointment_count
        ),
    )


def _set_up_performances(form: KindForm, event: _Body) -> Blueprint:
    """Set up performances with an optional reduced price and seating plan. Several dates make a series."""
    filled_date_fields = filter(form.text, date_fields(form.fields))
    first, *later = sorted(set(map(form.local_time, ("begins", *filled_date_fields))))
    event |= form.period(first, first + form.length)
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
    times = sorted(
        {_parse_time_field("times", text) for text in re.split("[,;]", form.text("times").strip(",;"))}
    )
    rule = f"FREQ=WEEKLY;BYDAY={','.join(weekdays)}"
    slot_capacity = form.count("seats", limits.CAPACITY_MAX)
    first = rrulestr(rule, dtstart=datetime.combine(form.first_day, times[0]))[0]
    event |= form.period(first, datetime.combine(first, times[-1]) + form.length)
    event["pools"][0]["capacity"] = len(times) * slot_capacity
    if len(times) > 1:
        minutes = form.integer("minutes")
        event["programme"] = [
            _entry_item(event, start, minutes=minutes, capacity=slot_capacity) for start in times
        ]
    summary = form.summary(
        "{days} × {times} = {weekly}", days=len(weekdays), times=len(times), weekly=len(weekdays) * len(times)
    )
    return Blueprint(event, summary=summary, series={"rule": rule, "changeable_until": _REBOOKING_DEADLINE_H})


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


def _parse_time_field(field: str, text: str) -> time:
    clock = parse_clock(text.strip())
    if clock is None:
        raise invalid_body(FieldFault(f"/{field}", "no_clock", {"given": text}))
    return clock


def _programme_item(start: time, title: object, **slot_settings: object) -> _Body:
    return {"time": f"{start:%H:%M}", "title": title, "slots": slot_settings}


def _entry_item(event: _Body, start: time, **slot_settings: object) -> _Body:
    """Return a programme item whose time slots are entry times for all of the event's ticket types."""
    type_keys = [ticket_type["key"] for ticket_type in event["categories"]]
    return _programme_item(
        start, event["title"], key=f"at-{start:%H%M}", categories=type_keys, **slot_settings
    )


class EventKind(NamedTuple):
    """A kind of event: its icon, initial form values and the function that completes its blueprint."""

    icon: str
    initial: Fields
    complete: Callable[[KindForm, _Body], Blueprint]


ONE_EVENT: Final = "event"
EVENT_KINDS: Final[Mapping[str, EventKind]] = {
    ONE_EVENT: EventKind("calendar", {}, lambda _, event: Blueprint(event)),
    "appointments": EventKind("clock", {"minutes": "15", "seats": "1"}, _set_up_appointments),
    "performances": EventKind(
        "ticket", {"hall": NEW_HALL, "minutes": "150", "begins.1": ""}, _set_up_performances
    ),
    "tours": EventKind("pin", {"minutes": "90", "seats": "15"}, _set_up_tours),
    "course": EventKind("people", {"meets": "weekdays"}, _set_up_course),
}
