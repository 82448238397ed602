"""The dialogs that turn an event into a series, change how a series repeats, and add an occurrence.

Saving takes two steps. The organizer submits a rule such as "weekly, 10 times", and gets the form back with a
checkbox for each resulting occurrence. Only a rule that has been previewed in this way is saved. The same
form also plans the days of a single multi-day event.

An occurrence is identified by the start that the rule gave it (`planned_at`, a local ISO time), even if it
has since been moved.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.events.local_times import existing_times
from veltrix.features.series.schemas import SeriesDateOut, SeriesOut, recurrence_of
from veltrix.formats.formatting.formats import local_datetime
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.schemas.days import DayIn
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT, Recurrence, shift_local_time
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.course_prices import events_of_course, prices_for
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.whole_series import WholeSeries
from veltrix.pages.console.series.options import options_body
from veltrix.pages.console.series.recurrence_form import (
    RecurrencePlan,
    choice_groups,
    end_field,
    fields_of,
    plan_recurrence,
    position_labels,
)
from veltrix.ports.access import Scope

_DEFAULT_COUNT: Final = 10
"""The suggested number of occurrences of a new series."""
_DEFAULT_DAYS: Final = 8
"""The suggested number of days of a multi-day event."""
_DAY: Final = timedelta(days=1)
_LISTED_DATES_MAX: Final = 4


class DateChoice(NamedTuple):
    """The checkbox of an occurrence."""

    name: str
    label: str
    ticked: bool
    cancelled: bool


@dataclass(frozen=True, slots=True)
class _FormSubject:
    """The target of the recurrence form: either an `event` that is to repeat, or an existing `series`."""

    recurrence: Recurrence
    zone: str
    now: datetime
    occurrences: Mapping[str, SeriesDateOut]
    """The series' upcoming occurrences, by planned start time."""
    event: EventOut | None = None
    series: SeriesOut | None = None
    is_for_days: bool = False
    """Whether the form plans the days of one event instead of a series."""

    @property
    def moved_by(self) -> timedelta:
        """The offset by which the whole series was rescheduled from its planned times."""
        return timedelta(minutes=self.series.moved_minutes if self.series else 0)

    def plan(self, visitor: Visitor, fields: Fields) -> RecurrencePlan:
        return plan_recurrence(
            fields, self.recurrence, self.zone, self.now, visitor.text["series"], self.moved_by
        )

    def actual_start(self, planned_at: str) -> str:
        """Return the actual start time of the occurrence that was scheduled for `planned_at`."""
        return (
            self.occurrences[planned_at].starts_at
            if planned_at in self.occurrences
            else shift_local_time(planned_at, self.moved_by)
        )

    def is_cancelled(self, planned_at: str) -> bool:
        return planned_at in self.occurrences and self.occurrences[planned_at].status == "cancelled"

    @property
    def booked_starts(self) -> set[str]:
        """The planned starts of the upcoming occurrences for which people have tickets.

        Occurrences that were already removed from the schedule (`extra`) do not count.
        """
        now = f"{self.now:{LOCAL_TIME_FORMAT}}"
        return {
            planned_at
            for planned_at, occurrence in self.occurrences.items()
            if planned_at > now
            and occurrence.taken
            and not occurrence.extra
            and not self.is_cancelled(planned_at)
        }

    @property
    def is_booked_course(self) -> bool:
        """Whether the series is sold only as a whole (a course), and people have tickets for it."""
        return bool(self.booked_starts) and self.series is not None and self.series.only_together


class RecurrencePages(PageGroup):
    @console_page("GET", "/events/{event}/repeat", "newSeries", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        if event.series:
            return visitor.redirect(f"/console/series/{event.series}")
        subject = _event_subject(visitor, event)
        return await _form(visitor, subject, _weekly(subject, _DEFAULT_COUNT))

    @console_page("GET", "/events/{event}/days/plan", "planDays", Scope.WRITE)
    async def plan_days(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        if event.status != "draft":
            return visitor.redirect(f"/console/events/{event.id}/days")
        subject = replace(_event_subject(visitor, event), is_for_days=True)
        return await _form(visitor, subject, _weekly(subject, len(event.days) or _DEFAULT_DAYS))

    @console_form("/events/{event}/days/plan", "saveDays", Scope.WRITE)
    async def save_days(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview a draft's days or, once confirmed, save them with the duration of the first day."""
        event = await read_event(visitor)
        if event.status != "draft":
            return visitor.redirect(f"/console/events/{event.id}/days")
        subject = replace(_event_subject(visitor, event), is_for_days=True)
        plan = subject.plan(visitor, fields)
        words = visitor.text["series"]
        if not _is_confirmed(fields, plan):
            return await _form(visitor, subject, fields)
        starts = [datetime.fromisoformat(planned_at) for planned_at, ticked in plan.dates if ticked]
        if not starts:
            return await _form(visitor, subject, fields, fault=words["no_dates"])
        if len(starts) > limits.EVENT_DAYS_MAX:
            too_many = visitor.text["days"]["too_many"].format(most=limits.EVENT_DAYS_MAX)
            return await _form(visitor, subject, fields, fault=too_many, faulty_field=end_field(fields))
        first_day = event.days[0] if event.days else event
        duration = datetime.fromisoformat(first_day.ends_at) - datetime.fromisoformat(first_day.starts_at)
        # The event's end may be on its last day, so drop whole days: Monday 18:00 to Friday 20:00 gives two
        # hours per day.
        duration = duration % _DAY or _DAY
        days = [DayIn(*existing_times(start, start + duration, subject.zone)) for start in starts]
        try:
            await visitor.api.patch(f"/v1/events/{event.id}", {"days": days}, key=fields.get("key", ""))
        except Problem as problem:
            fault = " ".join(dict.fromkeys(visitor.faults(problem).values()))
            return await _form(visitor, subject, fields, problem, fault)
        return visitor.redirect(f"/console/events/{event.id}", "saved")

    @console_form("/events/{event}/repeat", "makeSeries", Scope.WRITE)
    async def create(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview the dates or, once the member has confirmed them, create the series."""
        event = await read_event(visitor)
        subject = _event_subject(visitor, event)
        plan = subject.plan(visitor, fields)
        if not _is_confirmed(fields, plan):
            return await _form(visitor, subject, fields)
        if plan.dates and not any(ticked for _, ticked in plan.dates):  # the event would be deleted
            return await _form(visitor, subject, fields, fault=visitor.text["series"]["no_dates"])
        # The form has a field for the text of each of the event's access codes.
        codes = {code.id: fields.get(f"code.{code.id}", "") for code in event.access_codes or ()}
        body = plan.body | options_body(fields) | {"event": event.id, "codes": codes}
        try:
            series = await visitor.api.call(SeriesOut, "POST", "/v1/series", body, key=fields.get("key", ""))
        except Problem as problem:
            return await _form(visitor, subject, fields, problem)
        return visitor.redirect(f"/console/series/{series.id}", "series_made")

    @console_page("GET", "/series/{series}/calendar", "seriesCalendar", Scope.WRITE)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        subject = _series_subject(await visitor.enter_series())
        return await _form(visitor, subject, fields_of(subject.recurrence, subject.zone))

    @console_form("/series/{series}/calendar", "changeSeriesCalendar", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Preview the dates or, once the member has confirmed them, save the recurrence."""
        whole_series = await visitor.enter_series()
        subject = _series_subject(whole_series)
        plan = subject.plan(visitor, fields)
        if not _is_confirmed(fields, plan):
            return await _form(visitor, subject, fields)
        try:
            await visitor.api.patch(whole_series.api_path, plan.body | options_body(fields))
        except Problem as problem:
            return await _form(visitor, subject, fields, problem)
        return visitor.redirect(whole_series.path, "saved")

    @console_page("GET", "/series/{series}/new-date", "newSeriesDate", Scope.WRITE)
    async def new_date(self, visitor: Visitor) -> HttpResponse:
        return _date_form(visitor, await visitor.enter_series(), {})

    @console_form("/series/{series}/new-date", "addSeriesDate", Scope.WRITE)
    async def add_date(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        whole_series = await visitor.enter_series()
        subject = _series_subject(whole_series)
        start = parse_local_time(fields.get("add", ""))
        plan = subject.plan(
            visitor, fields_of(subject.recurrence, subject.zone) | {"add": fields.get("add", "")}
        )
        if start is None or start <= subject.now or plan.faults:
            return _date_form(visitor, whole_series, fields, fault=visitor.text["series"]["no_future_date"])
        try:
            await visitor.api.patch(whole_series.api_path, plan.body)
        except Problem as problem:
            return _date_form(visitor, whole_series, fields, problem)
        return visitor.redirect(whole_series.path, "date_added")


def _event_subject(visitor: Visitor, event: EventOut) -> _FormSubject:
    now = local_datetime(visitor.fmt.now_ms, event.time_zone).replace(tzinfo=None)
    return _FormSubject(Recurrence(event.starts_at[:16]), event.time_zone, now, {}, event=event)


def _weekly(subject: _FormSubject, count: int) -> Fields:
    """Return the form fields for a weekly schedule with `count` dates."""
    weekly = fields_of(subject.recurrence._replace(rule="FREQ=WEEKLY"), subject.zone)
    return weekly | {"end": "count", "count": str(count)}


def _series_subject(whole_series: WholeSeries) -> _FormSubject:
    series = whole_series.series
    occurrences = {occurrence.planned_at: occurrence for occurrence in whole_series.upcoming}
    now = datetime.fromisoformat(whole_series.now)
    return _FormSubject(recurrence_of(series), series.time_zone, now, occurrences, series=series)


def _is_confirmed(fields: Fields, plan: RecurrencePlan) -> bool:
    """Return whether the member pressed Save after previewing this same rule, which the field `for` holds."""
    was_previewed = fields.get("for") == plan.body["rule"] and not fields.get("add")
    return fields.get("step") == "save" and was_previewed and not plan.faults


def _date_form(
    visitor: Visitor,
    whole_series: WholeSeries,
    fields: Fields,
    problem: Problem | None = None,
    fault: str = "",
) -> HttpResponse:
    return visitor.page(
        "series_new_date.html",
        problem,
        back=whole_series.path,
        fields=fields,
        faults={"add": fault},
        not_in_course=_series_subject(whole_series).is_booked_course,
    )


async def _form(
    visitor: Visitor,
    subject: _FormSubject,
    fields: Fields,
    problem: Problem | None = None,
    fault: str = "",
    faulty_field: str = "",
) -> HttpResponse:
    """Render the recurrence form with a preview of the occurrences that `fields` would produce."""
    plan = subject.plan(visitor, fields)
    words = visitor.text["series"]
    ticked_starts = [
        planned_at
        for planned_at, ticked in plan.dates
        if ticked and not (plan.faults or subject.is_cancelled(planned_at))
    ]
    course_events = await _course_events(visitor, subject, ticked_starts)
    faults = {pointer.strip("/"): text for pointer, text in visitor.faults(problem).items()} | plan.faults
    if faulty_field:
        faults[faulty_field] = words["corrections"][faulty_field]
    displayed_rule = fields.get("for", subject.recurrence.rule) if plan.faults else plan.body["rule"]
    is_endless = fields.get("end") == "never" and fields.get("repeat") != "none"
    create_label = words["create"] if is_endless or len(ticked_starts) <= 1 else words["create_dates"]
    return visitor.page(
        "repeat.html",
        problem,
        event=subject.event,
        series=subject.series,
        back=visitor.request.scope["path"].rpartition("/")[0].removesuffix("/days"),
        is_for_days=subject.is_for_days,
        fields=fields,
        faults=faults,
        rule=displayed_rule,
        rule_fault=words["no_rule"] if plan.faults else fault,
        rule_changed=fields.get("for") != displayed_rule,
        dates=[
            DateChoice(
                f"on.{planned_at}",
                visitor.fmt.when(subject.actual_start(planned_at), subject.zone, short=True),
                ticked,
                subject.is_cancelled(planned_at),
            )
            for planned_at, ticked in plan.dates
        ],
        count=len(ticked_starts),
        outline=_outline(visitor, subject, ticked_starts),
        edits_dates=bool(subject.series or plan.faults or plan.body.get("dates") or plan.body.get("without")),
        submit=words["save"]
        if subject.series or subject.is_for_days
        else create_label.format(count=len(ticked_starts)),
        # Warn if the change removes an occurrence for which people have tickets.
        removes_booked=not plan.faults and not subject.booked_starts <= set(ticked_starts),
        # Warn if it adds occurrences to a course, because existing tickets do not include them.
        not_in_course=subject.is_booked_course
        and any(planned_at not in subject.occurrences for planned_at in ticked_starts),
        course=prices_for(visitor, course_events) if len(course_events) > 1 else [],
        groups=choice_groups(subject.recurrence, subject.zone, words, visitor.language),
        positions=position_labels(visitor.language),
        key=fields.get("key") or visitor.new_key(),
    )


def _outline(visitor: Visitor, subject: _FormSubject, ticked_starts: list[str]) -> str:
    """Summarize the dates by naming the first few and the last."""

    def day(planned_at: str) -> str:
        return visitor.fmt.day(subject.actual_start(planned_at), subject.zone, weekday=True, short=True)

    if len(ticked_starts) <= _LISTED_DATES_MAX:
        return " · ".join(map(day, ticked_starts))
    return f"{' · '.join(map(day, ticked_starts[: _LISTED_DATES_MAX - 1]))} … {day(ticked_starts[-1])}"


async def _course_events(visitor: Visitor, subject: _FormSubject, ticked_starts: list[str]) -> list[EventOut]:
    """Return the occurrences that a course would have after the change, to preview its total price.

    New occurrences do not exist yet, so the last existing one stands in for them. The list is empty unless
    the series is sold as a course.
    """
    series = subject.series
    events = await events_of_course(visitor, series.id) if series and series.only_together else {}
    if not events:
        return []
    past = [
        event for planned_at, event in events.items() if planned_at <= f"{subject.now:{LOCAL_TIME_FORMAT}}"
    ]
    return past + [events.get(planned_at) or events[max(events)] for planned_at in ticked_starts]
