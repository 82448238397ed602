"""Parses the recurrence of an event series as people and calendar programs write it, into the stored form.

A `Recurrence` mirrors iCalendar: `starts` is DTSTART, `rule` is RRULE, `further` has the additional dates
(RDATE), and `without` the excluded dates, or exceptions (EXDATE).

An ambiguous value has several "readings". For a series in Berlin, "2031-03-18T19:00Z" literally means 20:00,
but its author may have meant 19:00. An exception uses the first reading that matches an occurrence.
Unparsable input is kept unchanged, so that validation reports it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, time, timedelta
from functools import cache
from itertools import islice, takewhile
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo, available_timezones

from veltrix.domain import limits
from veltrix.domain.events.local_times import existing_time
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.schemas.recurrence import (
    LOCAL_TIME_FORMAT,
    WEEKDAY_CODES,
    Recurrence,
    join_rule,
    parse_day,
    parse_rule,
    split_rule,
    validate_recurrence,
)

_SEARCHED_OCCURRENCES_MAX: Final = 10_000
"""How many of a rule's occurrences are searched for the one that an exception refers to."""

_PROPERTY: Final = re.compile(
    r"(?P<name>DTSTART|RDATE|EXDATE)(?P<parameters>(?:;[^:]*)?):(?P<values>.*)", re.IGNORECASE | re.DOTALL
)
_PROPERTY_START: Final = re.compile(r"(?<=\s)(?=(?:DTSTART|RRULE|RDATE|EXDATE)[;:])", re.IGNORECASE)
_ZONE_PARAMETER: Final = re.compile(r';TZID="?([^;"]*)', re.IGNORECASE)
_DAY_WITH_OFFSET: Final = re.compile(r"(\d{4}-\d\d-\d\d)(?:Z|[+-]\d\d:\d\d)")
_DAY_FIRST: Final = re.compile(r"(\d\d?)\. ?(\d\d?)\. ?(\d{4})")
_DAY_CHARS: Final = len("2031-03-18")


class Moves(NamedTuple):
    """The actual start times of moved occurrences.

    `starts` maps planned to actual times for existing occurrences, and `offset` shifts all others.
    """

    starts: Mapping[str, str] = {}
    offset: timedelta = timedelta()


_NO_MOVES: Final = Moves()


def read_recurrence(
    written: Recurrence, zone: str, moves: Moves = _NO_MOVES, stored_exceptions: Collection[str] = ()
) -> Recurrence:
    """Convert the recurrence in a request to its stored form.

    The rule may include DTSTART, RDATE and EXDATE lines. A new exception is stored as the originally planned
    time of the occurrence that it refers to, even if that occurrence has been moved.
    """
    rules = list[str]()
    date_lines = {"RDATE": [*written.further], "EXDATE": [*written.without]}
    for line in _PROPERTY_START.split(written.rule):
        match = _PROPERTY.fullmatch(line.strip())
        name = match["name"].upper() if match else ""
        if name in date_lines:
            date_lines[name].append(line)
        # Drop a DTSTART that only repeats `starts`. Any other stays in the rule, for validation to report.
        elif name != "DTSTART" or not _repeats_start(line, written.starts, zone):
            rules.append("".join(line.split()).upper().removeprefix("RRULE:"))
    # The stored COUNT excludes a first occurrence that the rule does not select, hence -1.
    rule = _adjust_count(_tidy_rule(";".join(filter(None, rules))), written.starts, zone, -1)
    further = (readings[0] for line in date_lines["RDATE"] for readings in _readings(line, zone))
    recurrence = Recurrence(written.starts, rule, tuple(dict.fromkeys(further)))
    exceptions = [readings for line in date_lines["EXDATE"] for readings in _readings(line, zone)]
    # A rule may be endless, so list its occurrences only as far as the last new exception.
    last_new_exception = max(
        (readings[0] for readings in exceptions if readings[0] not in stored_exceptions), default=""
    )
    exceptions_by_time = (
        _exceptions_by_time(recurrence, zone, moves, last_new_exception) if last_new_exception else {}
    )
    without = list[str]()
    for readings in exceptions:
        matches = next(
            (exceptions_by_time[reading] for reading in readings if reading in exceptions_by_time), None
        )
        # An exception with the wrong time of day still matches the only occurrence of that day.
        if matches is None and parse_local_time(readings[0]):
            matches = exceptions_by_time.get(_any_time(readings[0]))
        # An exception that matches nothing, or is already stored, keeps its literal reading.
        if matches is None or readings[0] in stored_exceptions:
            without.append(readings[0])
        else:
            without += matches
    return recurrence._replace(without=tuple(dict.fromkeys(without)))


def _repeats_start(dtstart_line: str, starts: str, zone: str) -> bool:
    """Whether a DTSTART line names the time `starts`, or its day."""
    literal_reading = next(_readings(dtstart_line, zone))[0]
    return starts.startswith(literal_reading or "?")  # "?" keeps an empty value from matching as a prefix


def written_rule(recurrence: Recurrence, zone: str) -> str:
    """Return the stored rule with its COUNT as RFC 5545 defines it, reversing `read_recurrence`."""
    return _adjust_count(recurrence.rule, recurrence.starts, zone, 1)


def _adjust_count(text: str, starts: str, zone: str, delta: int) -> str:
    """Add `delta` to the rule's COUNT if the rule does not select the first occurrence.

    RFC 5545 counts that occurrence, but stored rules do not. Converting here lets stored series work without
    a migration, also after a rollback.
    """
    first = parse_local_time(starts)
    rule = parse_rule(text, first, zone) if first and "COUNT" in text else None
    if rule is None or next(iter(rule.dates), None) == first:
        return text
    count = int(rule.parts["COUNT"]) + delta
    # COUNT=0 is invalid, so such a rule ends at the first occurrence instead.
    return re.sub(r"COUNT=\d+", f"COUNT={count}" if count else f"UNTIL={first:%Y%m%dT%H%M%S}", text)


def _tidy_rule(text: str) -> str:
    """Remove what does not change the meaning: plus signs, leading zeros, separators in UNTIL, empty parts.

    "BYDAY=TU;BYSETPOS=1,3" becomes the equivalent "BYDAY=1TU,3TU".
    """
    text = re.sub(r"(?<=[=,])\+?0*(?=\d)", "", ";".join(filter(None, text.split(";"))))
    text = re.sub(r"UNTIL=[^;]*", lambda until: re.sub("[-:]", "", until[0]), text)
    parts = split_rule(text)
    if (
        join_rule(parts) != text
        or parts.get("BYDAY") not in WEEKDAY_CODES
        or "," not in parts.get("BYSETPOS", "")
    ):
        return text
    if "BYMONTHDAY" in parts or "," in parts.get("BYMONTH", ""):
        return text
    weekdays = ",".join(position + parts["BYDAY"] for position in parts.pop("BYSETPOS").split(","))
    return join_rule(parts | {"BYDAY": weekdays})


def _readings(text: str, zone: str) -> Iterator[list[str]]:
    """For each value in a text or an iCalendar line, the local times or days that it may mean, the literal
    one first."""
    match = _PROPERTY.fullmatch(text.strip())
    named_zone = _ZONE_PARAMETER.search(match["parameters"]) if match else None
    written_zone = _zones().get(named_zone[1].strip().lower()) if named_zone else zone
    if written_zone is None:
        yield [text.strip()]
        return
    values = "".join(match["values"].split()).split(",") if match else [text.strip()]
    for value in values:
        yield _readings_of_value(value.upper(), written_zone, zone) or [value]


def _readings_of_value(value: str, written_zone: str, zone: str) -> list[str]:
    """Return the possible local meanings of one value.

    A time may be meant without its offset, because people add `Z` or a wrong offset to local times. Midnight
    may stand for the whole day, because calendar programs write days that way.
    """
    if match := _DAY_FIRST.fullmatch(value):
        day_of_month, month, year = match.groups()
        value = f"{year}-{month:0>2}-{day_of_month:0>2}"
    day_with_offset = _DAY_WITH_OFFSET.fullmatch(value)
    if day := parse_day(day_with_offset[1] if day_with_offset else value):
        return [day.isoformat()]
    try:
        written = local = datetime.fromisoformat(value)
        if written.tzinfo is not None or written_zone != zone:
            local = written.replace(tzinfo=written.tzinfo or ZoneInfo(written_zone)).astimezone(
                ZoneInfo(zone)
            )
    except (ValueError, OverflowError):
        return []
    times = [moment.replace(tzinfo=None).isoformat(timespec="minutes") for moment in (local, written)]
    whole_days = [moment.date().isoformat() for moment in (local, written) if moment.time() == time.min]
    return times + whole_days


@cache
def _zones() -> Mapping[str, str]:
    """Return the time zones by their names in lower case, also by those that Outlook writes."""
    from babel.core import get_global  # loading it would delay every start

    known = available_timezones()
    names = {**get_global("windows_zone_mapping"), **{name: name for name in known}}
    return {name.lower(): zone for name, zone in names.items() if zone in known}


def _exceptions_by_time(
    recurrence: Recurrence, zone: str, moves: Moves, latest: str
) -> dict[str, Sequence[str]]:
    """Map each time or day that can identify an occurrence, up to about `latest`, to the exceptions to store.

    If a value is both a planned start and the actual start of a moved occurrence, the planned start wins.
    """
    if any(validate_recurrence(recurrence._replace(without=(latest,)), zone)):
        return {}
    last = datetime.fromisoformat(latest)
    planned = {recurrence.starts, *recurrence.further, *moves.starts}
    if rule := parse_rule(recurrence.rule, datetime.fromisoformat(recurrence.starts), zone):
        margin = abs(moves.offset) + timedelta(days=2)
        dates = takewhile(
            lambda start: start.year <= limits.SERIES_YEAR_MAX and start - last <= margin, rule.dates
        )
        planned |= {f"{start:{LOCAL_TIME_FORMAT}}" for start in islice(dates, _SEARCHED_OCCURRENCES_MAX)}
    actual = dict[str, list[str]]()
    for at in sorted(planned):
        with suppress(OverflowError):
            starts = moves.starts.get(at) or existing_time(datetime.fromisoformat(at) + moves.offset, zone)
            for name in (starts, starts[:_DAY_CHARS]):
                actual.setdefault(name, []).append(at)
    sole_on_day = {
        _any_time(name): planned_times
        for name, planned_times in actual.items()
        if len(name) == _DAY_CHARS and len(planned_times) == 1
    }
    as_planned = {name: [name] for at in planned for name in (at, at[:_DAY_CHARS])}
    return {**sole_on_day, **actual, **as_planned}


def _any_time(at: str) -> str:
    """Return the wildcard name that matches a day's only occurrence at any time of day."""
    return f"{at[:_DAY_CHARS]}T*"
