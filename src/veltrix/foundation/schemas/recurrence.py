"""Parses, validates and expands the recurrence of a series: an RRULE (RFC 5545), additional times, and
exceptions.

All times are local and naive, so that 10:00 stays 10:00 under daylight saving time. Only rules that common
calendar programs offer, and that select at least one day, are accepted.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import date, datetime, time, timedelta
from functools import lru_cache
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from dateutil.rrule import rrule, rrulestr

from veltrix.domain import limits
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.web.problems import FieldFault

LOCAL_TIME_FORMAT: Final = "%Y-%m-%dT%H:%M"
WEEKDAY_CODES: Final = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")
END_PARTS: Final = ("COUNT", "UNTIL")
SHORTEST_MONTH_DAYS: Final = 28


def _list_pattern(item: str, max_items: int) -> str:
    """Return a regular expression for a comma-separated list of 1 to `max_items` items."""
    return rf"(?:{item})(?:,(?:{item})){{0,{max_items - 1}}}"


_WEEKDAY: Final = rf"(?:{'|'.join(WEEKDAY_CODES)})"
_WEEKDAY_LIST: Final = _list_pattern(_WEEKDAY, max_items=7)
_POSITION: Final = r"-?[1-5]"
"""A position within a month: 2TU is the second Tuesday, and -1FR the last Friday."""
_COMMON_PARTS: Final[Mapping[str, str]] = {
    "FREQ": r"DAILY|WEEKLY|MONTHLY|YEARLY",
    "INTERVAL": r"[1-9]\d{0,2}",
    "COUNT": r"[1-9]\d{0,3}",
    "UNTIL": r"[1-9]\d{7}(?:T\d{6}Z?)?",
    "WKST": _WEEKDAY,
}
_PARTS_IN_MONTH: Final[Mapping[str, str]] = {
    "BYDAY": rf"{_WEEKDAY_LIST}|{_list_pattern(_POSITION + _WEEKDAY, max_items=49)}",
    "BYMONTHDAY": _list_pattern(r"[12]?[1-9]|[123]0|31|-1", max_items=32),  # 1 to 31, or -1 for the last
    "BYSETPOS": _list_pattern(_POSITION, max_items=10),
}
_PARTS_BY_FREQUENCY: Final[Mapping[str, Mapping[str, str]]] = {
    "DAILY": {"BYDAY": _WEEKDAY_LIST},
    "WEEKLY": {"BYDAY": _WEEKDAY_LIST},
    "MONTHLY": _PARTS_IN_MONTH,
    "YEARLY": {**_PARTS_IN_MONTH, "BYMONTH": _list_pattern(r"[1-9]|1[0-2]", max_items=12)},
}
_DAY_OR_LAST: Final = r"28,29(?:,30(?:,31)?)?"  # with BYSETPOS=-1: that day, or the last of a shorter month
_CALENDAR_CYCLE_YEARS: Final = 400
"""The period after which the Gregorian calendar repeats, including its weekdays."""
_PROBE_YEAR: Final = 9200
"""Where `_ever_applies` starts its search: two calendar cycles before dateutil gives up, after 9999."""


class Pattern(NamedTuple):
    """The normalized form of the days that a rule selects.

    Negative numbers count from the end of the month.
    """

    frequency: str
    weekdays: frozenset[tuple[int, int]]
    """Pairs of a position in the month (0 for every week) and a weekday (0 for Monday)."""
    month_days: frozenset[int]
    positions: frozenset[int]
    """The BYSETPOS values, which select among the days that the other fields match."""
    months: frozenset[int]


class ParsedRule(NamedTuple):
    """The parts of an RRULE by name, and the start times that it generates."""

    parts: Mapping[str, str]
    dates: rrule

    @property
    def has_end(self) -> bool:
        """Whether the rule has a last occurrence."""
        return "COUNT" in self.parts or "UNTIL" in self.parts


class Recurrence(NamedTuple):
    """When a series takes place: at `starts`, then by `rule` (which may be empty), and at the `further`
    times, except on the days or at the times in `without`. All times are local.

    As in all stored series, a COUNT in `rule` does not include a first occurrence that the rule does not
    select. RFC 5545 and the API include it; `recurrence_input` converts.
    """

    starts: str
    rule: str = ""
    further: tuple[str, ...] = ()
    without: tuple[str, ...] = ()


def split_rule(text: str) -> dict[str, str]:
    """Return the parts of an RRULE by name, not validated."""
    return {name: value for name, _, value in (part.partition("=") for part in text.split(";") if part)}


def join_rule(parts: Mapping[str, str]) -> str:
    return ";".join(f"{name}={value}" for name, value in parts.items())


def parse_rule(text: str, starts: datetime, zone: str) -> ParsedRule | None:
    """Parse an RRULE; None if it is invalid or unsupported. An UNTIL without a time includes that day."""
    parts = split_rule(text)
    if join_rule(parts) != text or not _is_supported(parts):
        return None
    try:
        until = {"UNTIL": f"{local_until(parts['UNTIL'], zone):%Y%m%dT%H%M%S}"} if "UNTIL" in parts else {}
    except (ValueError, OverflowError):
        return None
    endless = join_rule({name: value for name, value in parts.items() if name not in END_PARTS})
    if not _ever_applies(endless, starts):
        return None
    return ParsedRule(parts, rrulestr(join_rule(parts | until), dtstart=starts))


def _is_supported(parts: Mapping[str, str]) -> bool:
    patterns = {**_COMMON_PARTS, **_PARTS_BY_FREQUENCY.get(parts.get("FREQ", ""), {})}
    has_two_ends = "COUNT" in parts and "UNTIL" in parts
    if "FREQ" not in parts or has_two_ends:
        return False
    if not all(
        name in patterns and re.fullmatch(patterns[name], value, re.ASCII) for name, value in parts.items()
    ):
        return False
    if parts["FREQ"] == "DAILY":
        return "BYDAY" not in parts or parts.get("INTERVAL", "1") == "1"
    if parts["FREQ"] == "YEARLY" and "BYMONTH" not in parts:
        return parts.keys().isdisjoint(_PARTS_IN_MONTH)  # these parts would count within the whole year
    return "BYSETPOS" not in parts or _are_positions_supported(parts)


def _are_positions_supported(parts: Mapping[str, str]) -> bool:
    if "," in parts.get("BYMONTH", ""):  # positions would count within the year, not the month
        return False
    if "BYMONTHDAY" not in parts:
        return bool(re.fullmatch(_WEEKDAY_LIST, parts.get("BYDAY", "")))
    is_last = parts["BYSETPOS"] == "-1" and "BYDAY" not in parts
    return is_last and bool(re.fullmatch(_DAY_OR_LAST, parts["BYMONTHDAY"]))


@lru_cache(maxsize=256)
def _ever_applies(endless_rule: str, starts: datetime) -> bool:
    """Return whether a rule ever selects a day. For example, the 31st is never a first Monday.

    For such a rule dateutil would search until the year 9999, so the search begins in a late year with the
    same calendar.
    """
    probe_start = starts.replace(year=_PROBE_YEAR + starts.year % _CALENDAR_CYCLE_YEARS)
    return next(iter(rrulestr(endless_rule, dtstart=probe_start)), None) is not None


def pattern_of(parts: Mapping[str, str], starts: datetime) -> Pattern:
    """Return the pattern of a valid rule. An unspecified weekday, day or month is taken from `starts`."""
    month_days = _numbers(parts.get("BYMONTHDAY", ""))
    positions = _numbers(parts.get("BYSETPOS", ""))
    months = _numbers(parts.get("BYMONTH", ""))
    # A BYDAY value is an optional position and a two-letter weekday, such as "TU" or "-1FR".
    weekdays = {
        (int(day[:-2] or 0), WEEKDAY_CODES.index(day[-2:]))
        for day in parts.get("BYDAY", "").split(",")
        if day
    }
    frequency = "WEEKLY" if parts["FREQ"] == "DAILY" and weekdays else parts["FREQ"]
    if positions and len(weekdays) == 1:
        weekdays = {(position, day) for position in positions for _, day in weekdays}
        positions = frozenset()
    if frequency == "WEEKLY":
        weekdays = weekdays or {(0, starts.weekday())}
    elif frequency != "DAILY" and not weekdays:
        month_days = month_days or frozenset({starts.day})
    if frequency == "YEARLY":
        months = months or frozenset({starts.month})
    return Pattern(frequency, frozenset(weekdays), month_days, positions, months)


def _numbers(comma_separated: str) -> frozenset[int]:
    return frozenset(int(number) for number in comma_separated.split(",") if number)


def local_until(text: str, zone: str) -> datetime:
    """Convert the value of UNTIL to a local time."""
    until = datetime.fromisoformat(text)
    if "T" not in text:
        return datetime.combine(until, time(23, 59))
    return until if until.tzinfo is None else until.astimezone(ZoneInfo(zone)).replace(tzinfo=None)


def validate_recurrence(recurrence: Recurrence, zone: str) -> Iterator[FieldFault]:
    """Yield the validation errors of a recurrence, located by the API's field names."""
    starts = parse_local_time(recurrence.starts)
    if starts is None:
        yield FieldFault("/starts_at", "no_local_time", {"given": recurrence.starts})
        return
    if starts.year > limits.SERIES_YEAR_MAX:
        yield _too_late("/starts_at")
        return
    for index, text in enumerate(recurrence.further):
        if (further := parse_local_time(text)) is not None and further.year > limits.SERIES_YEAR_MAX:
            yield _too_late(f"/dates/{index}")
    rule = parse_rule(recurrence.rule, starts, zone) if recurrence.rule else None
    if recurrence.rule and rule is None:
        yield FieldFault("/rule", "no_rule")
    for name, times in (("dates", recurrence.further), ("without", recurrence.without)):
        if len(times) > limits.SERIES_DATES_MAX:
            yield FieldFault(f"/{name}", "many_dates", {"most": limits.SERIES_DATES_MAX})
        for index, text in enumerate(times):
            # An additional date needs a time, whereas an exception may also be a whole day.
            if parse_local_time(text) is None and (name == "dates" or parse_day(text) is None):
                yield FieldFault(f"/{name}/{index}", "no_local_time", {"given": text})
    if rule is not None and rule.has_end:
        yield from _validate_length(rule, len(recurrence.further))


def _validate_length(rule: ParsedRule, further_count: int) -> Iterator[FieldFault]:
    for count, start in enumerate(rule.dates, further_count + 1):
        if count > limits.SERIES_DATES_MAX:
            yield FieldFault("/rule", "many_dates", {"most": limits.SERIES_DATES_MAX})
            return
        if start.year > limits.SERIES_YEAR_MAX:
            yield _too_late("/rule")
            return


def _too_late(field: str) -> FieldFault:
    return FieldFault(field, "far_date", {"year": str(limits.SERIES_YEAR_MAX)})


def expand_recurrence(recurrence: Recurrence, zone: str, after: datetime, ahead_days: int) -> list[datetime]:
    """Return the start times later than `after`, in order. An endless rule is expanded for `ahead_days`."""
    starts = parse_local_time(recurrence.starts)
    assert starts is not None, "the recurrence was validated"
    rule = parse_rule(recurrence.rule, starts, zone) if recurrence.rule else None
    times = {starts, *(start for text in recurrence.further if (start := parse_local_time(text)) is not None)}
    if rule is not None:
        upto = None if rule.has_end else after + timedelta(days=ahead_days)
        times.update(_between(rule.dates, after, upto))
    times = {start for start in times if start.year <= limits.SERIES_YEAR_MAX}  # stored rules may exceed it
    return sorted(start for start in times if start > after and not is_excluded(start, recurrence.without))


def is_finite(recurrence: Recurrence, zone: str) -> bool:
    """Return whether the series has a last occurrence."""
    starts = parse_local_time(recurrence.starts)
    rule = parse_rule(recurrence.rule, starts, zone) if recurrence.rule and starts else None
    return rule is None or rule.has_end


def truncate_recurrence(recurrence: Recurrence, at: str, zone: str) -> Recurrence:
    """Return the recurrence without this time and all later ones. A rule that ends earlier keeps its end."""
    last = datetime.fromisoformat(at) - timedelta(minutes=1)
    rule = parse_rule(recurrence.rule, datetime.fromisoformat(recurrence.starts), zone)
    if rule is not None and rule.dates.after(last) is not None:
        parts = {name: value for name, value in rule.parts.items() if name not in END_PARTS}
        recurrence = recurrence._replace(rule=join_rule(parts | {"UNTIL": f"{last:%Y%m%dT%H%M%S}"}))
    return recurrence._replace(further=tuple(start for start in recurrence.further if start < at))


def is_excluded(at: datetime, without: Iterable[str]) -> bool:
    """Return whether this time, or its whole day, is an exception."""
    return f"{at:%Y-%m-%d}" in without or f"{at:{LOCAL_TIME_FORMAT}}" in without


def _between(rule: rrule, after: datetime, upto: datetime | None) -> Iterator[datetime]:
    for start in rule:
        if upto is not None and start > upto:
            return
        if start > after:
            yield start


def parse_day(text: str) -> date | None:
    try:
        return date.fromisoformat(text)
    except ValueError:
        return None


def shift_local_time(at: str, offset: timedelta) -> str:
    """Shift a local time by wall-clock time."""
    return f"{datetime.fromisoformat(at) + offset:{LOCAL_TIME_FORMAT}}"
