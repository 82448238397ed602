"""The API bodies of an event's days, and their conversion to `Day`. Docstrings of the bodies are published in
the OpenAPI description."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import count
from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.events.event import Day
from veltrix.domain.events.local_times import existing_times
from veltrix.domain.validation.event import is_time_zone
from veltrix.domain.values import replace
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.schemas.access_codes import Key
from veltrix.foundation.schemas.recurrence import (
    LOCAL_TIME_FORMAT,
    Recurrence,
    expand_recurrence,
    is_finite,
    validate_recurrence,
)
from veltrix.foundation.schemas.recurrence_input import read_recurrence
from veltrix.foundation.web.problems import FieldFault

Local = Annotated[str, Meta(max_length=40, examples=["2027-05-01T10:00"])]
"""A date or time without an offset, in the event's time zone."""


class DayIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A day of an event. Its `key` stays when it moves, and is also that of its check-in list. Without one,
    it gets `day-1`, `day-2` and so on. Only `cancelDay` changes `cancelled`."""

    starts_at: Local
    ends_at: Local
    key: Key | None = None
    cancelled: bool = False


class DayRuleIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """Days by a rule: the first one, and an RRULE (RFC 5545) with COUNT or UNTIL, such as
    `FREQ=WEEKLY;COUNT=8`. The dates in `without` are left out. The event stores the resulting list."""

    starts_at: Local
    ends_at: Local
    rule: Annotated[str, Meta(min_length=1, max_length=limits.TEXT_MAX_CHARS)]
    without: Annotated[list[Local], Meta(max_length=limits.EVENT_DAYS_MAX)] = []


DaysIn = Annotated[list[DayIn], Meta(max_length=limits.EVENT_DAYS_MAX)] | DayRuleIn


class PlannedPeriodOut:
    """Like the domain's `PlannedPeriod`, for the console, which reads the API's events and days."""

    __slots__ = ()

    starts_at: str
    ends_at: str

    @property
    def planned_start(self) -> str:
        return self.starts_at

    @property
    def planned_end(self) -> str:
        return self.ends_at


class DayOut(msgspec.Struct, PlannedPeriodOut):
    """A day of an event. Its `key` is also that of its check-in list."""

    key: str
    starts_at: str
    ends_at: str
    cancelled: bool


class MoveDayBody(msgspec.Struct, forbid_unknown_fields=True):
    """The new times of a day."""

    starts_at: Local
    ends_at: Local


class CancelDayBody(msgspec.Struct, forbid_unknown_fields=True):
    """With `refund`, the price of each ticket for this day is reduced pro rata, such as by an eighth for one
    of eight days. Overpayments are refunded to the payer."""

    refund: bool = False


class DayImpact(msgspec.Struct):
    """The people affected if a day is moved or cancelled, and what cancelling it with `refund` would cost.

    The day's time slots are refunded even without `refund`, and only `slots_refund_minor` includes them.
    """

    people: int
    currency: str | None
    refund_minor: int  # in minor units such as cents
    refunded_registrations: int
    waived_minor: int  # unpaid charges that would be dropped
    paid_elsewhere: int  # the number of registrations that were paid outside Veltrix
    slots_refund_minor: int


class CancellationImpact(msgspec.Struct):
    """What cancelling an event now means for a course that has begun, and for tickets paid elsewhere."""

    from_day: str | None  # the key of the first remaining day, if the course is under way
    refund_minor: int  # the refunds for the remaining days
    refunded_registrations: int
    unsent_minor: int  # further refunds for these days, which cannot be sent
    paid_elsewhere: int  # the number of registrations to refund outside Veltrix
    elsewhere_minor: int  # the amount to refund outside Veltrix
    written_off_minor: int  # debts from chargebacks that would be dropped
    used_tickets: int = 0  # the number of tickets that were checked in
    unused_refund_minor: int = 0  # the amount if only unused tickets are refunded


class AttendanceRow(msgspec.Struct):
    """A ticket that is confirmed or was used, and the days on which it was checked in."""

    registration: str
    ticket_number: int = msgspec.field(name="seat")
    name: str | None
    ticket_type: str = msgspec.field(name="category")
    days: dict[str, str]
    cancelled: bool


class AttendancePage(msgspec.Struct):
    """A page of tickets, in order of arrival."""

    items: list[AttendanceRow]
    next_cursor: str | None


def days_out(days: Sequence[Day]) -> list[DayOut]:
    return [DayOut(day.key, day.starts_local, day.ends_local, day.cancelled) for day in days]


def parse_days(body: DaysIn, zone: str, current: Sequence[Day], faults: list[FieldFault]) -> tuple[Day, ...]:
    """Parse the days of a request. Existing days keep the fields that a request cannot set."""
    entries = _expand(body, zone, faults) if isinstance(body, DayRuleIn) else body
    known = {day.key: day for day in current}
    days = []
    for index, (entry, key) in enumerate(zip(entries, _assign_keys(entries, current), strict=True)):
        day = known.get(key) or Day(key, starts_local="", ends_local="")
        if entry.cancelled != day.cancelled and isinstance(body, list):
            faults.append(FieldFault(f"/days/{index}/cancelled", "day_cancelled_fixed"))
        days.append(replace(day, starts_local=entry.starts_at, ends_local=entry.ends_at))
    return tuple(days)


def _assign_keys(entries: Sequence[DayIn], current: Sequence[Day]) -> list[str]:
    """Return a key for each requested day.

    A day without a key takes the key of the existing day with the same date. Failing that, it reuses the key
    of an existing day that would otherwise be dropped, or gets a new key.
    """
    keys = [entry.key for entry in entries]
    for index, entry in enumerate(entries):
        on_date = (day.key for day in current if day.starts_local[:10] == entry.starts_at[:10])
        keys[index] = keys[index] or next((key for key in on_date if key not in keys), None)
    spare = _spare_keys({key for key in keys if key}, current)
    return [key or next(spare) for key in keys]


def _spare_keys(taken: set[str], current: Sequence[Day]) -> Iterator[str]:
    yield from (day.key for day in current if day.key not in taken and not day.cancelled)
    used = taken | {day.key for day in current}
    for number in count(1):
        key = f"day-{number}"
        if key not in used:
            yield key


def _expand(body: DayRuleIn, zone: str, faults: list[FieldFault]) -> list[DayIn]:
    """Expand a recurrence rule into days with the same local times.

    Return only the first day if the rule is invalid.
    """
    first_day_only = [DayIn(body.starts_at, body.ends_at)]
    starts, ends = parse_local_time(body.starts_at), parse_local_time(body.ends_at)
    if starts is None or ends is None or not is_time_zone(zone):
        return first_day_only  # validating the event reports it
    recurrence = Recurrence(f"{starts:{LOCAL_TIME_FORMAT}}", body.rule, without=tuple(body.without))
    calendar = read_recurrence(recurrence, zone)
    too_many = FieldFault("/days/rule", "many_days", {"most": limits.EVENT_DAYS_MAX})
    if rule_faults := list(validate_recurrence(calendar, zone)):
        faults += (
            too_many if fault.code == "many_dates" else fault._replace(field=f"/days{fault.field}")
            for fault in rule_faults
        )
        return first_day_only
    if not timedelta() < ends - starts < timedelta(days=limits.PROGRAMME_DAYS_MAX):
        return first_day_only
    # The horizon of 0 days is ignored, because it applies only to endless rules.
    times = expand_recurrence(calendar, zone, datetime.min, 0) if is_finite(calendar, zone) else None  # noqa: DTZ901 - local
    if times is None or len(times) > limits.EVENT_DAYS_MAX:
        faults.append(too_many)
        return first_day_only
    if not times:
        faults.append(FieldFault("/days/without", "no_day_left"))
    return [DayIn(*existing_times(start, start + (ends - starts), zone)) for start in times] or first_day_only
