"""Tests the form that sets how an event repeats, and its conversion to and from iCalendar rules.

`rule_of` turns form fields into a rule, and `fields_of` does the reverse. A `Recurrence` consists of the
first start, the rule, added dates and excluded dates (`without`). Each previewed date has a checkbox
`on.<start>`.
"""

import random
from datetime import timedelta

import pytest

from tests.support.console.browsing import running_console
from tests.support.series.rules import NOW, ZONE, random_rule, random_start, starts_of
from tests.support.series.series import fetch_dates, wait_for_series
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.recurrence import WEEKDAY_CODES, Recurrence
from veltrix.foundation.schemas.recurrence_input import read_recurrence
from veltrix.pages.console.series.recurrence_form import (
    choice_labels,
    fields_of,
    plan_recurrence,
    position_labels,
    rule_of,
)

pytestmark = pytest.mark.extended

SERIES_LABELS = texts("en", "console")["series"]
FIRST_START = "2031-03-18T19:00"


def preview_recurrence(fields, recurrence):
    """Return the form's result: `dates` as (start, is ticked) pairs, and `body` for the API request."""
    return plan_recurrence(fields, recurrence, ZONE, NOW, SERIES_LABELS, timedelta())


@pytest.mark.parametrize(
    ("first", "fields", "expected"),
    [
        ("2031-03-18", {"repeat": "week", "day.TH": "1"}, "2031-03-20 2031-03-27"),
        ("2031-03-21", {"repeat": "workdays"}, "2031-03-24 2031-03-25"),
        ("2031-03-28", {"repeat": "month_week"}, "2031-04-25 2031-05-23"),
        ("2031-03-28", {"repeat": "month_last_week"}, "2031-04-25 2031-05-30"),
        ("2031-03-18", {"repeat": "month_two_weeks"}, "2031-04-01 2031-04-15"),
        ("2031-01-31", {"repeat": "month_day"}, "2031-03-31 2031-05-31"),
        ("2031-01-31", {"repeat": "month_last_day"}, "2031-02-28 2031-03-31"),
        ("2031-01-30", {"repeat": "month_day_or_last"}, "2031-02-28 2031-03-30"),
        ("2031-04-30", {"repeat": "month_last_workday"}, "2031-05-30 2031-06-30"),
        ("2031-04-01", {"repeat": "month_workdays", "position.1": "1"}, "2031-05-01 2031-06-02"),
        ("2031-04-01", {"repeat": "month_days", "day_numbers": "1. und 15."}, "2031-04-15 2031-05-01"),
        ("2031-04-01", {"repeat": "month_day", "every": "12"}, "2032-04-01 2033-04-01"),
        ("2032-02-29", {"repeat": "year"}, "2036-02-29 2040-02-29"),
        ("2032-02-29", {"repeat": "year_last_day"}, "2033-02-28 2034-02-28"),
        ("2031-11-27", {"repeat": "year_week"}, "2032-11-25 2033-11-24"),
    ],
)
def test_each_repeat_option_gives_expected_dates_by_count_or_end_date(first, fields, expected):
    recurrence = Recurrence(f"{first}T19:00")
    assert fields["repeat"] in choice_labels(recurrence, ZONE, SERIES_LABELS, "en")
    for end in ({"end": "count", "count": "3"}, {"end": "until", "until": expected[-10:]}):
        assert [start[:10] for start, _ in preview_recurrence(fields | end, recurrence).dates] == [
            first,
            *expected.split(),
        ]


@pytest.mark.parametrize("seed", range(3))
def test_form_round_trips_through_recurrence_rule(seed):
    rng = random.Random(seed)
    for _ in range(80):
        recurrence = Recurrence(random_start(rng))
        count = rng.randint(1, 6)
        checkboxes = rng.sample([*(f"day.{day}" for day in WEEKDAY_CODES), *position_labels("en")], 4)
        fields = dict.fromkeys(checkboxes, "1") | {
            "end": "count",
            "count": str(count),
            "day_numbers": "3, 17",
        }
        repeat = rng.choice(
            [name for name in choice_labels(recurrence, ZONE, SERIES_LABELS, "en") if name != "none"]
        )
        fields |= {"repeat": repeat, "every": rng.choice("135")}
        restored = fields_of(recurrence._replace(rule=rule_of(fields, recurrence, ZONE)), ZONE)
        # "kept" is the fallback option for a rule that the form cannot express.
        assert restored["repeat"] != "kept"
        assert preview_recurrence(restored, recurrence).dates == preview_recurrence(fields, recurrence).dates
        assert len(preview_recurrence(fields, recurrence).dates) == count, (recurrence, fields)


@pytest.mark.parametrize("seed", range(3))
def test_saving_an_unchanged_form_changes_nothing(seed):
    """The rule's exact text, added dates and unlisted exceptions are all preserved."""
    rng = random.Random(seed)
    for _ in range(60):
        first = random_start(rng)
        rule = random_rule(rng, first) + rng.choice(["", ";COUNT=5", ";UNTIL=20330301T120000Z"])
        extra_dates = (random_start(rng), first)
        without = (extra_dates[0][:10], random_start(rng), "2029-01-01", "2040-12-24")
        recurrence = Recurrence(first, rule, extra_dates, without)
        fields = fields_of(recurrence, ZONE)
        listed = preview_recurrence(fields, recurrence).dates
        saved = preview_recurrence(
            fields | {f"on.{start}": "1" * ticked for start, ticked in listed}, recurrence
        )
        assert saved.body == {"rule": rule, "dates": list(extra_dates), "without": list(without)}
        stored = read_recurrence(recurrence, ZONE, stored_exceptions=without)
        assert [start for start, ticked in listed if ticked] == starts_of(stored, ahead_days=366)


def test_a_change_keeps_what_the_form_does_not_show():
    """The week start (WKST) is kept, and the other date on an excluded day stays excluded."""
    rule = "FREQ=WEEKLY;WKST=SU;INTERVAL=2;BYDAY=TU,SU;COUNT="
    recurrence = Recurrence(FIRST_START, f"{rule}4", ("2031-04-01T10:00",), ("2031-04-01",))
    body = preview_recurrence(
        fields_of(recurrence, ZONE) | {"count": "5", "on.2031-04-01T10:00": "1"}, recurrence
    ).body
    assert (body["rule"], body["without"]) == (f"{rule}5", ["2031-04-01T19:00"])


async def test_an_unticked_first_date_is_not_sold():
    """A series without any date is refused."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(starts_at=FIRST_START, ends_at="2031-03-18T21:00")
        path = f"/console/events/{event}/repeat"
        form = {"repeat": "day", "end": "count", "count": "2"}
        await ada.open(path)
        await ada.send(form)
        assert "Tick at least one date." in await ada.send(form | {"step": "save"})
        await ada.send(form)
        await ada.send(form | {"on.2031-03-19T19:00": "1", "step": "save"})
        series = ada.page.url.path.rpartition("/")[2]
        await wait_for_series(platform, series)
        assert [date["starts_at"] for date in await fetch_dates(platform, series)] == ["2031-03-19T19:00"]


@pytest.mark.parametrize(
    ("field", "mistake"),
    [
        ("count", {"end": "count", "count": "0"}),
        ("until", {"end": "until", "until": "2531-01-01"}),
        ("every", {"every": "0"}),
        ("day_numbers", {"repeat": "month_days", "day_numbers": "32"}),
        ("day_numbers", {"repeat": "month_days", "day_numbers": "first"}),
        ("add", {"add": "1931-01-01T19:00"}),
        ("add", {"add": "9031-01-01T19:00"}),
    ],
)
def test_a_mistake_names_its_field_and_keeps_the_unticked_dates(field, mistake):
    stored = Recurrence(FIRST_START, "FREQ=WEEKLY;COUNT=2")
    boxes = {f"on.{FIRST_START}": "1", "on.2031-03-25T19:00": ""}
    plan = preview_recurrence(fields_of(stored, ZONE) | boxes | mistake, stored)
    assert list(plan.faults) == [field]
    assert plan.dates == [(FIRST_START, True), ("2031-03-25T19:00", False)]
