"""Request and response bodies of the series API, and conversions from and to the stored series.

A series is a recurring event, such as a weekly class. Its recurrence is a rule ("every Tuesday"), plus
additional times, less exceptions. Each resulting occurrence, which the API calls a "date", is an event of its
own. Note that the API's field `dates` holds only the additional times, whereas the stored `Series.dates`
lists all occurrences.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import EventStatus
from veltrix.domain.values import replace
from veltrix.features.series.occupancy import is_underbooked
from veltrix.features.series.occurrence_generator import active_occurrences
from veltrix.features.series.records import Occurrence, Series, Warn, spec_fingerprint, template_title
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.event_times import LocalStart
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.schemas.recurrence import Recurrence
from veltrix.foundation.schemas.recurrence_input import Moves, read_recurrence, written_rule
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.queries import EventView

LocalTime = Annotated[str, Meta(max_length=40, examples=["2031-03-18T19:00"])]
_Day = Annotated[str, Meta(max_length=limits.SERIES_RULE_MAX_CHARS, examples=["2031-04-15"])]
_Times = Annotated[list[LocalTime], Meta(max_length=limits.SERIES_DATES_MAX)]
_Rule = Annotated[str, Meta(max_length=limits.SERIES_RULE_MAX_CHARS, examples=["FREQ=WEEKLY;COUNT=10"])]
_Hours = Annotated[int, Meta(ge=0, le=limits.RETURNING_UNTIL_MAX_H)]  # before the start; at most a year


class SeriesSettings(msgspec.Struct, forbid_unknown_fields=True):
    """When a series takes place, and what holds for all its dates. Times are local.

    `rule` is an RRULE of RFC 5545, from the first date on. `dates` are further times, and `without` are days
    or times on which nothing takes place. Without an end, there are dates for the next four months. If it is
    `open`, new dates take registrations at once. Until `changeable_until` hours before the start, people can
    change to another date; null is never. `only_together`: the public books all dates or none, as for a
    course, and gives them back together. Its page is also at `/series/{organizer}/{slug}`,
    and at earlier slugs.
    """

    rule: _Rule = ""
    dates: _Times = []
    without: Annotated[list[_Day], Meta(max_length=limits.SERIES_DATES_MAX)] = []
    open: bool = False
    changeable_until: _Hours | None = None
    # When to warn the organizer that a date has too few bookings.
    warn: Warn | None = None
    # Makes the series a course, which buyers book and cancel only as a whole.
    only_together: bool = False
    # The readable name in the URL of the series' public page.
    slug: Annotated[str, Meta(max_length=limits.SLUG_MAX_CHARS)] | None = None


class SeriesIn(msgspec.Struct, forbid_unknown_fields=True):
    """A new series. `event` is its first date, and the template for the others.

    The dates get its access codes. `codes` overrides their texts, by id; a code that has no text is
    left out unless it gets one. Default of `open`: whether the event takes registrations. The other fields
    are as in `changeSeries`.
    """

    event: Annotated[str, Meta(max_length=64)]
    rule: _Rule = ""
    dates: _Times = []
    without: Annotated[list[_Day], Meta(max_length=limits.SERIES_DATES_MAX)] = []
    open: bool | None = None
    changeable_until: _Hours | None = None
    warn: Warn | None = None
    only_together: bool = False
    codes: Annotated[
        dict[str, Annotated[str, Meta(max_length=200)]], Meta(max_length=limits.ACCESS_CODES_MAX)
    ] = {}


class SeriesOut(msgspec.Struct):
    """A series. `coming` is the number of upcoming dates that are not cancelled, `unmade` how many of them
    have no event yet.

    `next_at` is when the next one begins. `url` is its page, and `calendar_url` a feed for calendar programs.
    If all later dates were moved, new dates start `moved_minutes` later than `rule` and `dates` say.
    """

    id: str
    slug: str | None
    title: TextOut
    time_zone: str
    starts_at: str
    rule: str
    dates: list[str]
    without: list[str]
    moved_minutes: int
    open: bool
    changeable_until: int | None
    warn: Warn | None
    only_together: bool
    coming: int
    unmade: int
    next_at: str | None
    url: str
    calendar_url: str
    created_at: str
    idempotency_key: str | UnsetType = UNSET


class SeriesPage(msgspec.Struct):
    """All series, the newest first."""

    items: list[SeriesOut]
    next_cursor: str | None = None


class SeriesDateOut(msgspec.Struct, LocalStart):
    """A date of a series. `event` is null until the event is created; `problem` says why creating it failed.

    `planned_at` is the scheduled start, and `starts_at` the actual start. `by_hand`: the date was edited
    individually, so changes to all later dates skip it. `extra`: it was removed from the schedule, but has
    registrations. `too_few`: bookings are below the warning threshold.
    """

    planned_at: str
    starts_at: str
    event: str | None
    status: str
    capacity: int
    taken: int
    free: int
    waiting: int
    by_hand: bool
    extra: bool
    too_few: bool
    problem: str | None
    exclusive_slots: int | UnsetType = UNSET
    booked_slots: int | UnsetType = UNSET
    undated: bool | UnsetType = UNSET


class SeriesDatePage(msgspec.Struct):
    """A page of dates."""

    items: list[SeriesDateOut]
    next_cursor: str | None


def series_out(record: Record[Series], base_url: str, now_ms: int) -> SeriesOut:
    series, document = record.value, record.document
    upcoming = active_occurrences(series, now_ms)
    page_url = f"{base_url}/e/{document.organizer}/{record.id}"
    return SeriesOut(
        id=record.id,
        slug=series.slug or None,
        title=msgspec.convert(template_title(series.template), TextOut),
        time_zone=series.zone,
        starts_at=series.calendar.starts,
        rule=written_rule(series.calendar, series.zone),
        dates=list(series.calendar.further),
        without=list(series.calendar.without),
        moved_minutes=series.moved_by // timedelta(minutes=1),
        open=series.open,
        changeable_until=series.changeable_until,
        warn=series.warn,
        only_together=series.only_together,
        coming=len(upcoming),
        unmade=sum(not occurrence.event for occurrence in upcoming),
        next_at=min((occurrence.starts for occurrence in upcoming if not occurrence.undated), default=None),
        url=page_url,
        calendar_url=f"{page_url}/calendar.ics",
        created_at=format_timestamp(document.created_ms),
    )


def recurrence_of(series: SeriesOut) -> Recurrence:
    """Build a `Recurrence` from the fields of an API response."""
    return Recurrence(
        starts=series.starts_at, rule=series.rule, further=tuple(series.dates), without=tuple(series.without)
    )


def new_recurrence(starts: str, zone: str, body: SeriesIn) -> Recurrence:
    """The recurrence of a new series, not validated."""
    return read_recurrence(
        Recurrence(starts=starts, rule=body.rule, further=tuple(body.dates), without=tuple(body.without)),
        zone,
    )


def changed_recurrence(series: Series, body: SeriesSettings) -> Recurrence:
    """The recurrence of a series after a change, not validated."""
    requested = Recurrence(
        starts=series.calendar.starts, rule=body.rule, further=tuple(body.dates), without=tuple(body.without)
    )
    # An exception may name a moved occurrence by its actual start, but is stored by its planned start (`at`).
    moves = Moves({occurrence.at: occurrence.starts for occurrence in series.dates}, series.moved_by)
    return read_recurrence(requested, series.zone, moves, frozenset(series.calendar.without))


def settings_of(series: Series) -> dict[str, Any]:
    """The current settings as a request body, to which a merge patch is applied."""
    recurrence = series.calendar
    return {
        "rule": written_rule(recurrence, series.zone),
        "dates": list(recurrence.further),
        "without": list(recurrence.without),
        "open": series.open,
        "changeable_until": series.changeable_until,
        "warn": None if series.warn is None else msgspec.to_builtins(series.warn),
        "only_together": series.only_together,
    }


_LIVE_STATUSES: Final = frozenset({EventStatus.DRAFT, EventStatus.OPEN, EventStatus.CLOSED})


def occurrence_out(
    series: Series, occurrence: Occurrence, view: EventView | None, now_ms: int, *, extra: bool
) -> SeriesDateOut:
    """Build an occurrence's response body. `extra` means that it is no longer part of the recurrence."""
    # The occurrence's event was deleted, or has not been created yet.
    if view is None:
        status = "deleted" if occurrence.event else "planned"
        return SeriesDateOut(
            planned_at=occurrence.at,
            starts_at=occurrence.starts,
            event=None,
            status=status,
            capacity=0,
            taken=0,
            free=0,
            waiting=0,
            by_hand=False,
            extra=False,
            too_few=False,
            problem=occurrence.problem or None,
        )
    places = view.places
    slots = places.private_slots
    spec = view.event.spec
    return SeriesDateOut(
        planned_at=occurrence.at,
        starts_at=spec.starts_local[: len("2031-03-18T19:00")],
        event=view.event.id,
        status=view.event.status.value,
        capacity=places.capacity,
        taken=places.taken,
        free=places.left,
        waiting=view.waiting,
        by_hand=is_manually_edited(occurrence, view),
        extra=extra and view.event.status in _LIVE_STATUSES,
        too_few=is_underbooked(series, view, now_ms),
        problem=occurrence.problem or None,
        exclusive_slots=slots.capacity if slots else UNSET,
        booked_slots=slots.taken if slots else UNSET,
        undated=not spec.has_date() or UNSET,
    )


def is_manually_edited(occurrence: Occurrence, view: EventView) -> bool:
    """Whether the occurrence's event was edited since the series last wrote it."""
    # The fingerprint is empty if the series has not written the event's settings yet.
    spec = view.event.spec
    if occurrence.fingerprint in ("", spec_fingerprint(spec)):
        return False
    # The automatic repair of access codes sets `codes_by_ticket_type`, which does not count as an edit.
    return occurrence.fingerprint != spec_fingerprint(replace(spec, codes_by_ticket_type=False))
