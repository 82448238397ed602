"""When a series takes place: a rule of RFC 5545, further dates, and exceptions.

All times are local and without a zone, so that 10:00 stays 10:00 in summer. Of the rule's parts, only those
are understood that cannot contradict each other: a rule without any date would be searched until the year
9999.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, date, datetime, time, timedelta
from itertools import islice
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from dateutil.rrule import rrule, rrulestr

from veltrix.domain import limits
from veltrix.web.problems import FaultAt

LOCAL: Final = "%Y-%m-%dT%H:%M"
_DAY: Final = r"(?:MO|TU|WE|TH|FR|SA|SU)"
_DAYS: Final = rf"{_DAY}(?:,{_DAY}){{0,6}}"
_OF_ALL: Final[Mapping[str, str]] = {
    "FREQ": r"DAILY|WEEKLY|MONTHLY|YEARLY",
    "INTERVAL": r"[1-9]\d?",
    "COUNT": r"[1-9]\d{0,3}",
    "UNTIL": r"[1-9]\d{7}(?:T\d{6}Z?)?",
    "WKST": _DAY,
}
_PLACE: Final = r"-?[1-5]"
_OF_ONE: Final[Mapping[str, Mapping[str, str]]] = {
    "DAILY": {},
    "WEEKLY": {"BYDAY": _DAYS},
    "MONTHLY": {
        "BYDAY": rf"(?:{_DAYS}|{_PLACE}{_DAY}(?:,{_PLACE}{_DAY}){{0,4}})",
        "BYMONTHDAY": r"(?:[12]?[1-9]|[123]0|31|-1)(?:,(?:[12]?[1-9]|[123]0|31|-1)){0,9}",
        "BYSETPOS": _PLACE,
    },
    "YEARLY": {},
}
_MONTHS_MAX: Final = 11  # every twelfth month may never have a 31st


class Rule(NamedTuple):
    """The parts of a rule, and the rule itself, from its first date on."""

    parts: Mapping[str, str]
    dates: rrule

    @property
    def ends(self) -> bool:
        """Whether it has a last date."""
        return "COUNT" in self.parts or "UNTIL" in self.parts


class Calendar(NamedTuple):
    """When a series takes place: from `starts` on by a rule, at `further` times, and never on `without`,
    which are days or times. All are local; the rule may be empty.
    """

    starts: str
    rule: str = ""
    further: tuple[str, ...] = ()
    without: tuple[str, ...] = ()


def local(text: str) -> datetime | None:
    """A local time such as `2027-03-02T19:00`; None if it is none."""
    try:
        found = datetime.fromisoformat(text)
    except ValueError:
        return None
    return (
        None
        if found.tzinfo is not None or len(text) < len("2027-03-02T19")
        else found.replace(second=0, microsecond=0)
    )


def read_rule(text: str, starts: datetime, zone: str) -> Rule | None:
    """A rule of RFC 5545; None if it is not understood. An end without a time includes that day."""
    pairs = [part.partition("=") for part in text.strip().upper().removeprefix("RRULE:").split(";")]
    parts = {name: value for name, _, value in pairs}
    forms = {**_OF_ALL, **_OF_ONE.get(parts.get("FREQ", ""), {})}
    known = all(name in forms and re.fullmatch(forms[name], value, re.ASCII) for name, value in parts.items())
    if not known or "FREQ" not in parts or len(parts) < len(pairs) or {"COUNT", "UNTIL"} <= parts.keys():
        return None
    monthly = parts["FREQ"] == "MONTHLY"
    if monthly and int(parts.get("INTERVAL", "1")) > _MONTHS_MAX:
        return None
    if "BYSETPOS" in parts and ("BYMONTHDAY" in parts or not re.fullmatch(_DAYS, parts.get("BYDAY", ""))):
        return None
    try:
        until = _until(parts["UNTIL"], zone) if "UNTIL" in parts else ""
    except (ValueError, OverflowError):
        return None
    read = parts | ({"UNTIL": until} if until else {})
    return Rule(parts, rrulestr(";".join(f"{name}={value}" for name, value in read.items()), dtstart=starts))


def _until(text: str, zone: str) -> str:
    """The last time of a rule, local."""
    day = datetime.strptime(text[:8], "%Y%m%d")  # noqa: DTZ007 - it is local
    if len(text) == len("20270630"):
        return f"{datetime.combine(day, time(23, 59)):%Y%m%dT%H%M%S}"
    found = datetime.strptime(text.rstrip("Z"), "%Y%m%dT%H%M%S")  # noqa: DTZ007 - likewise
    if text.endswith("Z"):
        found = found.replace(tzinfo=UTC).astimezone(ZoneInfo(zone)).replace(tzinfo=None)
    return f"{found:%Y%m%dT%H%M%S}"


def faults_of(calendar: Calendar, zone: str) -> Iterator[FaultAt]:
    """What is wrong with it, by the fields of the API."""
    starts = local(calendar.starts)
    if starts is None:
        yield FaultAt("/starts_at", "no_local_time", {"given": calendar.starts})
        return
    rule = read_rule(calendar.rule, starts, zone) if calendar.rule else None
    if calendar.rule and rule is None:
        yield FaultAt("/rule", "no_rule")
    for name, times in (("dates", calendar.further), ("without", calendar.without)):
        for place, text in enumerate(times):
            if local(text) is None and (name == "dates" or _day(text) is None):
                yield FaultAt(f"/{name}/{place}", "no_local_time", {"given": text})
    if rule is not None and rule.ends:
        most = limits.SERIES_DATES_MAX
        if sum(1 for _ in islice(rule.dates, most + 1)) + len(calendar.further) > most:
            yield FaultAt("/rule", "many_dates", {"most": most})


def dates_of(calendar: Calendar, zone: str, after: datetime, ahead_days: int) -> list[datetime]:
    """The dates after a time, in order. A rule without an end is followed for `ahead_days`."""
    starts = local(calendar.starts)
    assert starts is not None, "it was checked"
    rule = read_rule(calendar.rule, starts, zone) if calendar.rule else None
    found = {starts, *(each for text in calendar.further if (each := local(text)) is not None)}
    if rule is not None:
        upto = None if rule.ends else after + timedelta(days=ahead_days)
        found.update(_between(rule.dates, after, upto))
    return sorted(each for each in found if each > after and not is_without(each, calendar.without))


def ends(calendar: Calendar, zone: str) -> bool:
    """Whether the series has a last date."""
    starts = local(calendar.starts)
    rule = read_rule(calendar.rule, starts, zone) if calendar.rule and starts else None
    return rule is None or rule.ends


def is_without(at: datetime, without: Iterable[str]) -> bool:
    """Whether a time is an exception, or on a day that is one."""
    return f"{at:%Y-%m-%d}" in without or f"{at:{LOCAL}}" in without


def _between(dates: rrule, after: datetime, upto: datetime | None) -> Iterator[datetime]:
    for each in dates:
        if upto is not None and each > upto:
            return
        if each > after:
            yield each


def _day(text: str) -> date | None:
    try:
        return date.fromisoformat(text)
    except ValueError:
        return None


def later(at: str, by: timedelta) -> str:
    """A local time so much later on the clock."""
    return f"{datetime.fromisoformat(at) + by:{LOCAL}}"
