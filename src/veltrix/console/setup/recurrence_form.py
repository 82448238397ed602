"""The form that says when a series takes place: how it repeats, until when, and a box for each date."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from veltrix.console.common.pages import Fields
from veltrix.domain import limits
from veltrix.series.recurrence import (
    LOCAL_TIME_FORMAT,
    Recurrence,
    expand_recurrence,
    parse_local_time,
    parse_rule,
    validate_recurrence,
)
from veltrix.series.recurrence_text import DAYS

_BOX: Final = "on."
_KEPT: Final = "kept"
_WEEKLY: Final = "FREQ=WEEKLY"
_NTH: Final = 7
_LAST_WEEK: Final = 5


class Planned(NamedTuple):
    """What a form says: the fields of the API, all dates to come, and the texts of what is wrong."""

    body: dict[str, Any]
    dates: list[tuple[str, bool]]
    faults: list[str]


def fields_of(calendar: Recurrence, zone: str) -> Fields:
    """The form for a calendar. A rule that it cannot show is kept as it is."""
    starts = datetime.fromisoformat(calendar.starts)
    rule = parse_rule(calendar.rule, starts, zone) if calendar.rule else None
    parts = {} if rule is None else dict(rule.parts)
    fields = {"rule": calendar.rule, "every": parts.get("INTERVAL", "1"), "repeat": "none"}
    if "COUNT" in parts:
        fields |= {"end": "count", "count": parts["COUNT"]}
    elif "UNTIL" in parts:
        until = parts["UNTIL"]
        fields |= {"end": "until", "until": f"{until[:4]}-{until[4:6]}-{until[6:8]}"}
    else:
        fields["end"] = "never"
    for day in parts.get("BYDAY", DAYS[starts.weekday()]).split(","):
        fields[f"day.{day[-2:]}"] = "1"
    for repeat in ("day", "week", "month_day", "month_week"):
        if rule is not None and rule_of(fields | {"repeat": repeat}, starts) == _plain(calendar.rule, starts):
            return fields | {"repeat": repeat}
    return fields | {"repeat": _KEPT if calendar.rule else "none"}


def rule_of(fields: Fields, starts: datetime) -> str:
    """The rule that a form means; empty if only single dates are listed."""
    repeat = fields.get("repeat", "")
    if repeat == _KEPT:
        return _ending(fields.get("rule", ""), fields)
    nth = -1 if starts.day > _NTH * 4 else (starts.day - 1) // _NTH + 1
    chosen = [day for day in DAYS if fields.get(f"day.{day}")] or [DAYS[starts.weekday()]]
    forms = {
        "day": "FREQ=DAILY",
        "week": f"FREQ=WEEKLY;BYDAY={','.join(chosen)}",
        "month_day": "FREQ=MONTHLY",
        "month_week": f"FREQ=MONTHLY;BYDAY={nth}{DAYS[starts.weekday()]}",
    }
    rule, every = forms.get(repeat, ""), fields.get("every", "").strip()
    if not rule:
        return ""
    if every not in ("", "1"):
        rule += f";INTERVAL={every}"
    return rule + _end_of(fields)


def _end_of(fields: Fields) -> str:
    """The part of a rule that says until when, as a form has it; empty without an end."""
    if fields.get("end") == "count":
        return f";COUNT={fields.get('count', '').strip()}"
    if fields.get("end") == "until":
        return f";UNTIL={fields.get('until', '').replace('-', '')}"
    return ""


def _ending(rule: str, fields: Fields) -> str:
    """A rule that is kept, as often and with the end that the form says. What is the same stays as it is."""
    if "end" not in fields:
        return rule
    interval = re.search(r";INTERVAL=(\d+)", rule)
    every = fields.get("every", "").strip() or "1"
    if every != (interval[1] if interval else "1"):
        rule = re.sub(r";INTERVAL=\d+", "", rule) + f";INTERVAL={every}"
    end = re.search(r";(?:COUNT=\d+|UNTIL=\d{8})", rule)
    if _end_of(fields) != (end[0] if end else ""):
        rule = re.sub(r";(?:COUNT|UNTIL)=\w*", "", rule) + _end_of(fields)
    return rule


def planned(
    fields: Fields, calendar: Recurrence, zone: str, now: datetime, words: Mapping[str, str], moved: timedelta
) -> Planned:
    """What a form says about a series that takes place as `calendar` says now. `now` is local. New dates
    begin later than it says by `moved`, so one that is added is planned that much earlier."""
    starts = datetime.fromisoformat(calendar.starts)
    rule, before = rule_of(fields, starts), fields.get("for", calendar.rule)
    boxes = {name.removeprefix(_BOX): on for name, on in fields.items() if name.startswith(_BOX)}
    by_rule = _times(calendar.starts, rule, zone, now)
    if by_rule is None:
        return Planned({"rule": rule}, [], [words["no_rule"]])
    earlier = set(_times(calendar.starts, before, zone, now) or ())
    further = [each for each in (*calendar.further, *boxes) if each not in earlier and boxes.get(each, "1")]
    if added := parse_local_time(fields.get("add", "")):
        with suppress(OverflowError):  # such as in the year 1, which was mistyped
            further.append(f"{added - moved:{LOCAL_TIME_FORMAT}}")
    further = [each for each in dict.fromkeys(further) if each not in by_rule]
    off = {each for each, on in boxes.items() if not on} if boxes else set(calendar.without)
    without = [each for each in by_rule if each in off or each[:10] in off]
    old = [
        each for each in calendar.without if each < f"{now:{LOCAL_TIME_FORMAT}}"
    ]  # those that are over stay
    body = {"rule": rule, "dates": further, "without": list(dict.fromkeys([*old, *without]))}
    shown = sorted({*by_rule, *(each for each in further if each > f"{now:{LOCAL_TIME_FORMAT}}")})
    faults = list(validate_recurrence(Recurrence(calendar.starts, rule, tuple(further)), zone))
    return Planned(
        body, [(each, each not in without) for each in shown], [words["no_rule"]] if faults else []
    )


def _times(starts: str, rule: str, zone: str, now: datetime) -> list[str] | None:
    """The times to come by a rule; None if it is none."""
    calendar = Recurrence(starts, rule)
    if list(validate_recurrence(calendar, zone)):
        return None
    return [
        f"{each:{LOCAL_TIME_FORMAT}}"
        for each in expand_recurrence(calendar, zone, now, limits.SERIES_AHEAD_DAYS)
    ]


def _plain(rule: str, starts: datetime) -> str:
    """A rule as this form writes it. Every week is every week on the day of the first date."""
    plain = re.sub(r"(UNTIL=\d{8})\w*", r"\1", re.sub(r";?INTERVAL=1(?=;|$)|;WKST=\w\w", "", rule))
    return plain if "BYDAY" in plain else plain.replace(_WEEKLY, f"{_WEEKLY};BYDAY={DAYS[starts.weekday()]}")
