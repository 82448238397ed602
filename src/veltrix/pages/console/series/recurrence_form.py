"""Converts between the schedule of a recurring event (`Recurrence`) and the form that edits it.

The organizer chooses, say, "weekly on Tuesday, 10 times", which becomes the iCalendar rule
`FREQ=WEEKLY;BYDAY=TU;COUNT=10`. The form then shows a checkbox for each upcoming occurrence. Unticking one
excludes it (`Recurrence.without`), and entering another date adds it (`Recurrence.further`).

The API accepts rules that the form cannot express, so saving changes only what the organizer edited. Start
times are local ISO strings, which sort chronologically.
"""

from __future__ import annotations

import re
from calendar import monthrange
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.features.series.recurrence_text import describe_recurrence, name_position
from veltrix.formats.formatting.time_parsing import parse_local_time
from veltrix.foundation.schemas.recurrence import (
    END_PARTS,
    LOCAL_TIME_FORMAT,
    SHORTEST_MONTH_DAYS,
    WEEKDAY_CODES,
    Recurrence,
    expand_recurrence,
    is_excluded,
    join_rule,
    local_until,
    pattern_of,
    split_rule,
    validate_recurrence,
)
from veltrix.foundation.schemas.recurrence_input import read_recurrence
from veltrix.pages.console.common.pages import Fields

_CHECKBOX_PREFIX: Final = "on."
_KEEP_STORED_RULE: Final = "kept"
"""The choice that keeps a stored rule which no other choice can express."""
_POSITIONS: Final = (1, 2, 3, 4, 5, -2, -1)
"""Positions within a month, as in "second Tuesday". -1 is the last, and -2 the last but one."""
_WORKDAYS: Final = ",".join(WEEKDAY_CODES[:5])
_LONGEST_MONTH_DAYS: Final = 31
_FEBRUARY: Final = 2


class RecurrencePlan(NamedTuple):
    """The schedule that would result from saving the form."""

    body: dict[str, Any]
    """The API request that saves the schedule."""
    dates: list[tuple[str, bool]]
    """The start of each upcoming occurrence, and whether its checkbox is ticked."""
    faults: dict[str, str]
    """Error messages by field. With an error, `dates` has the checkboxes as they were submitted."""


def _choices(fields: Fields, starts: datetime) -> dict[str, str]:
    """Return the RRULE, without interval and end, of each repeat choice that fits the first date, `starts`.

    For a start on the second Tuesday of a month, "month_week" is `FREQ=MONTHLY;BYDAY=2TU`.
    """
    weekday = WEEKDAY_CODES[starts.weekday()]
    nth = (starts.day - 1) // len(WEEKDAY_CODES) + 1
    days_left = monthrange(starts.year, starts.month)[1] - starts.day
    is_after_28th = starts.day > SHORTEST_MONTH_DAYS
    is_in_last_week = days_left < len(WEEKDAY_CODES)
    # Not every month has a fifth Tuesday, for example, so use the last one (-1) instead.
    nth_weekday = f"{-1 if is_after_28th else nth}{weekday}"
    # The first and third, or the second and fourth, of this weekday in the month.
    alternate_weekdays = f"1{weekday},3{weekday}" if nth % 2 else f"2{weekday},4{weekday}"
    weekdays = [day for day in WEEKDAY_CODES if fields.get(f"day.{day}")] or [weekday]
    positions = [str(position) for position in _POSITIONS if fields.get(f"position.{position}")]
    nth_weekdays = ",".join(position + day for position in positions or [str(nth)] for day in weekdays)
    set_positions = ",".join(positions) or "1"
    # Days of the month, typed as "1, 15, -1", where -1 is the last day.
    day_numbers = re.findall(r"(?<!\d)-1\b|\d+", fields.get("day_numbers", "").strip() or str(starts.day))
    days_from_28th = ",".join(map(str, range(SHORTEST_MONTH_DAYS, starts.day + 1)))
    monthly = "FREQ=MONTHLY"
    yearly = f"FREQ=YEARLY;BYMONTH={starts.month}"
    # An entry of the form `condition and rule` is offered only if the condition holds.
    rules = {
        "day": "FREQ=DAILY",
        "workdays": f"FREQ=WEEKLY;BYDAY={_WORKDAYS}",
        "week": f"FREQ=WEEKLY;BYDAY={','.join(weekdays)}",
        "month_day": monthly,
        # For a start on the 30th: the last of the days 28, 29 and 30 that the month has.
        "month_day_or_last": is_after_28th
        and starts.day < _LONGEST_MONTH_DAYS
        and f"{monthly};BYMONTHDAY={days_from_28th};BYSETPOS=-1",
        "month_week": f"{monthly};BYDAY={nth_weekday}",
        "month_last_week": is_in_last_week and not is_after_28th and f"{monthly};BYDAY=-1{weekday}",
        "month_two_weeks": not is_after_28th and f"{monthly};BYDAY={alternate_weekdays}",
        "month_last_day": f"{monthly};BYMONTHDAY=-1",
        "month_last_workday": f"{monthly};BYDAY={_WORKDAYS};BYSETPOS=-1",
        # The next four choices use the positions, weekdays or day numbers entered in the form.
        "month_weeks": f"{monthly};BYDAY={nth_weekdays}",
        "month_workdays": f"{monthly};BYDAY={_WORKDAYS};BYSETPOS={set_positions}",
        "month_weekend_days": f"{monthly};BYDAY=SA,SU;BYSETPOS={set_positions}",
        "month_days": f"{monthly};BYMONTHDAY={','.join(dict.fromkeys(day_numbers))}",
        "year": "FREQ=YEARLY",
        "year_last_day": starts.month == _FEBRUARY and not days_left and f"{yearly};BYMONTHDAY=-1",
        "year_week": f"{yearly};BYDAY={nth_weekday}",
        "year_last_week": is_in_last_week and not is_after_28th and f"{yearly};BYDAY=-1{weekday}",
    }
    return {name: rule for name, rule in rules.items() if rule}


def choice_labels(
    recurrence: Recurrence, zone: str, words: Mapping[str, str], language: str
) -> dict[str, str]:
    """Return the labels of the recurrence choices, starting with the current rule if no choice matches it."""
    is_kept = fields_of(recurrence, zone)["repeat"] == _KEEP_STORED_RULE
    labels = {_KEEP_STORED_RULE: describe_recurrence(recurrence, language)} if is_kept else {}
    for name, rule in _choices({}, datetime.fromisoformat(recurrence.starts)).items():
        labels[name] = words.get(name) or describe_recurrence(Recurrence(recurrence.starts, rule), language)
    return labels | {"none": words["none"]}


def choice_groups(
    recurrence: Recurrence, zone: str, words: Mapping[str, str], language: str
) -> list[list[tuple[str, str]]]:
    """Group the repeat choices by period (day, week, month, year), with the most common choice first in
    each.
    """
    groups: dict[str, list[tuple[str, str]]] = {}
    for name, label in choice_labels(recurrence, zone, words, language).items():
        groups.setdefault("day" if name == "workdays" else name.partition("_")[0], []).append((name, label))
    groups["month"].sort(key=lambda choice: choice[0] != "month_week")
    return list(groups.values())


def position_labels(language: str) -> dict[str, str]:
    """The checkboxes for positions in the month, by field name."""
    return {f"position.{position}": name_position(position, language) for position in _POSITIONS}


def fields_of(recurrence: Recurrence, zone: str) -> Fields:
    """Convert a recurrence to form fields. As in the API, the rule's COUNT includes the first occurrence."""
    starts = datetime.fromisoformat(recurrence.starts)
    rule_parts = split_rule(recurrence.rule)
    fields = {"repeat": "none", "every": rule_parts.get("INTERVAL", "1"), "end": "never"}
    if "COUNT" in rule_parts:
        fields |= {"end": "count", "count": rule_parts["COUNT"]}
    elif "UNTIL" in rule_parts:
        until = local_until(rule_parts["UNTIL"], zone)
        # If the rule ends before that day's start time, the previous day is the last one.
        last_day = until.date()
        if until.time() < starts.time():
            last_day -= timedelta(days=1)
        fields |= {"end": "until", "until": last_day.isoformat()}
    if not rule_parts:
        return fields | {f"day.{WEEKDAY_CODES[starts.weekday()]}": "1"}
    pattern = pattern_of(rule_parts, starts)
    for position, day in pattern.weekdays or [(0, starts.weekday())]:
        fields[f"day.{WEEKDAY_CODES[day]}"] = "1"
        fields |= {f"position.{number}": "1" for number in (position, *pattern.positions) if number}
    if "BYMONTHDAY" in rule_parts and not pattern.positions:
        fields["day_numbers"] = rule_parts["BYMONTHDAY"].replace(",", ", ")
    # Select the choice that repeats on the same days as the rule, however the rule is spelled.
    choices = _choices(fields, starts).items()
    matching = (name for name, rule in choices if pattern_of(split_rule(rule), starts) == pattern)
    return fields | {"repeat": next(matching, _KEEP_STORED_RULE)}


def rule_of(fields: Fields, stored: Recurrence, zone: str) -> str:
    """Build the form's recurrence rule; empty if it only lists single dates.

    The days, interval and end of the stored rule each keep their spelling unless the form changes them.
    """
    starts = datetime.fromisoformat(stored.starts)
    stored_fields = fields_of(stored, zone)
    rule_parts = split_rule(stored.rule)
    repeat = fields.get("repeat", "")
    chosen_rule = _choices(fields, starts).get(repeat)
    if not chosen_rule and (repeat != _KEEP_STORED_RULE or not rule_parts):
        return ""
    # Another choice replaces the parts that select days (FREQ, BY…), but keeps the interval and the end.
    if chosen_rule and chosen_rule != _choices(stored_fields, starts).get(stored_fields["repeat"]):
        rule_parts = split_rule(chosen_rule) | {
            name: rule_parts[name] for name in rule_parts if not name.startswith(("FREQ", "BY"))
        }
    interval = fields.get("every", stored_fields["every"]).strip() or "1"
    if interval != stored_fields["every"]:
        rule_parts["INTERVAL"] = interval
        if rule_parts["FREQ"] == "DAILY" and "BYDAY" in rule_parts:  # the form shows it as weekly
            rule_parts["FREQ"] = "WEEKLY"
    if "end" in fields and _end_of(fields) != _end_of(stored_fields):
        rule_parts = {name: value for name, value in rule_parts.items() if name not in END_PARTS}
        rule_parts |= _end_of(fields)
    return join_rule(rule_parts)


def end_field(fields: Fields) -> str:
    """Return the name of the field that ends the schedule."""
    return "until" if fields.get("end") == "until" else "count"


def _end_of(fields: Fields) -> dict[str, str]:
    if fields["end"] == "count":
        return {"COUNT": fields.get("count", "").strip()}
    if fields["end"] == "until":
        return {"UNTIL": fields.get("until", "").strip().replace("-", "")}
    return {}


def plan_recurrence(
    fields: Fields, stored: Recurrence, zone: str, now: datetime, words: Mapping[str, Any], moved: timedelta
) -> RecurrencePlan:
    """Apply the form to the stored recurrence. `now` is the local time.

    `moved` is the offset by which the whole series was rescheduled. It is added to each new occurrence, so it
    is subtracted from a date that the organizer enters: after a move by one hour, 19:00 is stored as 18:00.
    """
    rule = rule_of(fields, stored, zone)
    rule_starts = _upcoming(Recurrence(stored.starts, rule), zone, now)
    ticked_by_start = {
        name.removeprefix(_CHECKBOX_PREFIX): bool(ticked)
        for name, ticked in fields.items()
        if name.startswith(_CHECKBOX_PREFIX)
        and name.removeprefix(_CHECKBOX_PREFIX) > f"{now:{LOCAL_TIME_FORMAT}}"
    }
    # The checkboxes were displayed for the rule in the field `for`, which the organizer may have changed
    # since. Only ticked dates outside that rule were added by hand. Otherwise, a change from Tuesdays to
    # Fridays would keep all the ticked Tuesdays.
    displayed_rule_starts = _upcoming(Recurrence(stored.starts, fields.get("for", stored.rule)), zone, now)
    added = [
        at for at, ticked in ticked_by_start.items() if ticked and at not in (displayed_rule_starts or ())
    ]
    displayed_starts = tuple(ticked_by_start)
    if entered_start := parse_local_time(fields.get("add", "")):
        with suppress(OverflowError):  # a mistyped year, such as 1, can overflow
            added.append(f"{entered_start - moved:{LOCAL_TIME_FORMAT}}")
            ticked_by_start[added[-1]] = True
    additional_starts = tuple(
        dict.fromkeys([*stored.further, *(at for at in added if at not in (rule_starts or ()))])
    )
    all_starts = _upcoming(Recurrence(stored.starts, rule, additional_starts), zone, now)
    if all_starts is None or (entered_start and entered_start <= now):
        valid_starts = _upcoming(Recurrence(stored.starts, "", displayed_starts), zone, now) or ()
        dates = [(at, ticked_by_start[at]) for at in displayed_starts if at in valid_starts]
        field = _faulty_field(fields, stored, zone, now)
        return RecurrencePlan({"rule": rule}, dates, {field: words["corrections"][field]})
    stored_exclusions = read_recurrence(stored, zone, stored_exceptions=stored.without).without
    dates = [
        (at, ticked_by_start.get(at, not is_excluded(datetime.fromisoformat(at), stored_exclusions)))
        for at in sorted(all_starts)
    ]
    # An exclusion is either a start time or a whole day (`at[:10]`). Ticking a date removes both.
    included = {name for at, ticked in dates if ticked for name in (at, at[:10])}
    exclusions = [exclusion for exclusion in stored_exclusions if exclusion not in included]
    exclusions += [
        at for at, ticked in dates if not ticked and not is_excluded(datetime.fromisoformat(at), exclusions)
    ]
    return RecurrencePlan({"rule": rule, "dates": list(additional_starts), "without": exclusions}, dates, {})


def _faulty_field(fields: Fields, stored: Recurrence, zone: str, now: datetime) -> str:
    """Find the field that makes a schedule invalid, by leaving out one part of the schedule after another."""
    omissions: dict[str, Fields] = {
        "add": {},
        end_field(fields): {"end": "never"},
        "every": {"every": ""},
        "day_numbers": {"day_numbers": ""},
    }
    for field, omission in omissions.items():
        fields = fields | omission
        if _upcoming(Recurrence(stored.starts, rule_of(fields, stored, zone)), zone, now) is not None:
            return field
    return "repeat"


def _upcoming(recurrence: Recurrence, zone: str, now: datetime) -> set[str] | None:
    """The upcoming times of a recurrence; None if it is invalid."""
    normalized = read_recurrence(recurrence, zone)
    if any(validate_recurrence(normalized, zone)):
        return None
    starts = expand_recurrence(normalized, zone, now, limits.SERIES_PLANNED_DAYS)[: limits.SERIES_DATES_MAX]
    return {f"{start:{LOCAL_TIME_FORMAT}}" for start in starts}
