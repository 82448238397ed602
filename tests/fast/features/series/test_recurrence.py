"""Tests parsing, expanding and describing iCalendar recurrence rules (RRULE).

A `Recurrence` has a first start, a rule, additional dates, and excluded dates (`without`, also called
exceptions). `read_recurrence` normalizes user input for storage, and `written_rule` converts the stored rule
back.
"""

import random
from datetime import UTC, datetime, timedelta
from itertools import islice
from zoneinfo import ZoneInfo

import pytest

from tests.support.platform import running_platform
from tests.support.series.changes import change_later_dates
from tests.support.series.rules import ZONE, random_rule, random_start, starts_of
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.features.series.recurrence_text import describe_recurrence
from veltrix.formats.texts import LANGUAGES
from veltrix.foundation.schemas.recurrence import (
    Recurrence,
    parse_rule,
    truncate_recurrence,
    validate_recurrence,
)
from veltrix.foundation.schemas.recurrence_input import read_recurrence, written_rule

pytestmark = pytest.mark.extended

FIRST_START = "2031-03-18T19:00"


@pytest.mark.parametrize("seed", range(3))
def test_rule_yields_exactly_count_dates(seed):
    """The first date counts even if the rule does not select it. An exception removes one date."""
    rng = random.Random(seed)
    for _ in range(100):
        first = random_start(rng)
        count = rng.randint(1, 8)
        rule = f"{random_rule(rng, first)};COUNT={count}"
        recurrence = read_recurrence(Recurrence(first, rule), ZONE)
        starts = starts_of(recurrence)
        assert (len(starts), starts[0]) == (count, first), rule
        assert count == 1 or written_rule(recurrence, ZONE) == rule
        excluded = rng.choice(starts)
        fewer = read_recurrence(Recurrence(first, rule, without=(excluded[:10],)), ZONE)
        assert starts_of(fewer) == [start for start in starts if start != excluded]


def test_a_stored_series_keeps_its_dates():
    """Earlier releases did not count a first date that the rule does not select."""
    stored = Recurrence(FIRST_START, "FREQ=WEEKLY;BYDAY=TH;COUNT=4")
    assert (len(starts_of(stored)), written_rule(stored, ZONE)) == (5, "FREQ=WEEKLY;BYDAY=TH;COUNT=5")
    assert read_recurrence(stored._replace(rule=written_rule(stored, ZONE)), ZONE) == stored


def spellings(at):
    """Return the notations in which a user might enter the local time `at` as an exception."""
    local = datetime.fromisoformat(at).replace(tzinfo=ZoneInfo(ZONE))
    utc, west = local.astimezone(UTC), local.astimezone(ZoneInfo("America/New_York"))
    return [
        *(at, at[:10], f" {at}:00 ", at.replace("T", " "), f"{local:%Y%m%d}", f"{local:%Y%m%dT%H%M%S}"),
        *(local.isoformat(), west.isoformat(), f"{utc:%Y-%m-%dT%H:%M:%S}.000Z", f"{at[:10]}T00:00:00Z"),
        *(f"{at}+01:00", f"{local:%d.%m.%Y}", f"{local.day}.{local.month}.{local.year}", f"{at[:10]}T11:11"),
        f"EXDATE:{utc:%Y%m%dT%H%M%SZ}",
        f"EXDATE;VALUE=DATE:{local:%Y%m%d}",
        f"EXDATE;TZID=America/New_York:{west:%Y%m%dT%H%M%S},{west:%Y%m%dT%H%M%S}",
        f'EXDATE;TZID="W. Europe Standard Time":{local:%Y%m%dT%H%M%S}',
    ]


@pytest.mark.parametrize("seed", range(3))
def test_exception_date_is_recognized_in_every_notation(seed):
    rng = random.Random(seed)
    for _ in range(12):
        first = random_start(rng)
        rule = f"FREQ=WEEKLY;INTERVAL={rng.randint(1, 9)};COUNT=8"
        starts = starts_of(Recurrence(first, rule))
        excluded = rng.choice(starts)
        for text in spellings(excluded):
            recurrences = [Recurrence(first, rule, without=(case,)) for case in (text, text.lower())]
            if text.startswith("EXDATE"):
                pasted = f"DTSTART;TZID={ZONE}:{first}\r\nRRULE:{rule};\r\n{text}\r\n"
                recurrences += [Recurrence(first, pasted), Recurrence(first, pasted.lower())]
            for recurrence in recurrences:
                assert starts_of(read_recurrence(recurrence, ZONE)) == [
                    start for start in starts if start != excluded
                ], recurrence


def test_exception_excludes_only_the_matching_start_time():
    """When daylight saving time skips 02:30, the exception may be given as 03:30."""
    unmatched_exception = Recurrence(
        FIRST_START, "FREQ=DAILY;COUNT=2", ("2031-03-19T10:00",), ("2031-03-19T15:00",)
    )
    assert len(starts_of(read_recurrence(unmatched_exception, ZONE))) == 3
    across_dst_change = Recurrence("2031-03-29T02:30", "FREQ=DAILY;COUNT=2", without=("2031-03-30T01:30Z",))
    assert starts_of(read_recurrence(across_dst_change, ZONE)) == ["2031-03-29T02:30"]


@pytest.mark.parametrize(
    "rule",
    [
        "DTSTART:20310319T190000\nRRULE:FREQ=DAILY",
        "RRULE:FREQ=DAILY\nRRULE:FREQ=WEEKLY",
        "FREQ=DAILY\nEXDATE;TZID=Nowhere:20310319T190000",
        "FREQ=DAILY\nEXDATE:00010101T000000+1400,",
        "FREQ=DAILY;COUNT=0",
        "FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30",
        "FREQ=YEARLY;BYDAY=1MO",
        "FREQ=WEEKLY;INTERVAL=999;COUNT=999",
    ],
)
def test_unsupported_or_impossible_rule_is_rejected(rule):
    assert list(validate_recurrence(read_recurrence(Recurrence(FIRST_START, rule), ZONE), ZONE))


def test_equal_descriptions_mean_equal_dates():
    rng = random.Random(1)
    rules_by_description = {}
    for _ in range(1500):
        rule = random_rule(rng, FIRST_START)
        for language in LANGUAGES:
            text = describe_recurrence(Recurrence(FIRST_START, rule), language)
            rules_by_description.setdefault((language, text), set()).add(rule)
    rule_groups = {
        frozenset(equivalent_rules)
        for equivalent_rules in rules_by_description.values()
        if len(equivalent_rules) > 1
    }
    assert len(rule_groups) > 20
    for equivalent_rules in rule_groups:
        first = parse_rule(min(equivalent_rules), datetime.fromisoformat(FIRST_START), ZONE).dates[0]
        assert (
            len({tuple(islice(parse_rule(rule, first, ZONE).dates, 12)) for rule in equivalent_rules}) == 1
        ), equivalent_rules


DESCRIPTIONS = """
MONTHLY;BYMONTHDAY=1 | Every month on day 1 | Jeden Monat am 1. | Chaque mois, le 1er
MONTHLY;BYMONTHDAY=15,1 | Every month on days 1 and 15 | Jeden Monat am 1. und 15.
  | Chaque mois, les 1er et 15
MONTHLY;BYMONTHDAY=31 | Every month on day 31 (not in shorter months)
  | Jeden Monat am 31. (nicht in kürzeren Monaten) | Chaque mois, le 31 (sauf les mois plus courts)
MONTHLY;BYMONTHDAY=-1 | On the last day of each month | Am letzten Tag jedes Monats
  | Le dernier jour de chaque mois
MONTHLY;BYDAY=3TU,1TU | First and third Tuesday of each month | Jeden ersten und dritten Dienstag im Monat
  | Le premier et le troisième mardi de chaque mois
MONTHLY;BYDAY=-2FR | Second to last Friday of each month | Jeden vorletzten Freitag im Monat
  | L’avant-dernier vendredi de chaque mois
MONTHLY;INTERVAL=3;BYDAY=FR,MO,TU,WE,TH;BYSETPOS=1 | Every 3 months on the first working day
  | Alle 3 Monate am ersten Werktag | Tous les 3 mois, le premier jour ouvré
MONTHLY;BYMONTHDAY=13;BYDAY=FR | Every month on day 13, if that is a Friday
  | Jeden Monat am 13., wenn der Tag auf einen Freitag fällt | Chaque mois, le 13, si c’est un vendredi
WEEKLY;INTERVAL=2;BYDAY=TH,TU,TU | Every 2 weeks on Tuesday and Thursday
  | Alle 2 Wochen am Dienstag und Donnerstag | Toutes les 2 semaines, le mardi et le jeudi
DAILY;BYDAY=MO,TU,WE,TH,FR | Every weekday (Monday to Friday) | Montag bis Freitag
  | Du lundi au vendredi
YEARLY;BYMONTH=5;BYMONTHDAY=1 | Every year on 1 May | Jedes Jahr am 1. Mai | Chaque année, le 1er mai
YEARLY;BYMONTH=11;BYDAY=TH;BYSETPOS=4 | Every year in November on the fourth Thursday
  | Jedes Jahr im November am vierten Donnerstag | Chaque année en novembre, le quatrième jeudi
"""


@pytest.mark.parametrize("row", DESCRIPTIONS.replace("\n  |", " |").strip().splitlines())
def test_rule_is_described_in_english_german_and_french(row):
    rule, *expected = row.split(" | ")
    recurrence = Recurrence(FIRST_START, f"FREQ={rule}")
    assert list(validate_recurrence(recurrence, ZONE)) == []
    texts = [describe_recurrence(recurrence, language) for language in ("en", "de", "fr")]
    assert [text.replace("\xa0", " ") for text in texts] == expected


def test_truncating_at_an_additional_date_does_not_extend_the_rule():
    """The rule ends before the added date."""
    recurrence = Recurrence(FIRST_START, "COUNT=2;FREQ=WEEKLY", ("2031-06-01T10:00",))
    assert starts_of(truncate_recurrence(recurrence, "2031-06-01T10:00", ZONE)) == [
        FIRST_START,
        "2031-03-25T19:00",
    ]
    assert starts_of(truncate_recurrence(recurrence, "2031-03-25T19:00", ZONE)) == [FIRST_START]


async def test_exceptions_apply_after_the_series_is_rescheduled():
    """Existing exceptions still apply, and a new one may use the shifted day or time."""
    async with running_platform() as platform:
        series = await create_weekly_series(platform, without=["2031-04-01T17:00:00Z"])
        await change_later_dates(
            platform, series, index=1, starts_at="2031-03-26T18:00", ends_at="2031-03-26T20:00"
        )
        without = [*(await wait_for_series(platform, series))["without"], "2031-04-09", "2031-04-16T18:00"]
        patch = {"rule": "FREQ=WEEKLY;COUNT=7", "without": [*without, "2031-04-30T16:00Z"]}
        assert (await platform.organizer.patch(f"/v1/series/{series}", json=patch)).is_success
        await wait_for_series(platform, series)
        starts = [date["starts_at"] for date in await fetch_dates(platform, series)]
        assert starts == [FIRST_START, "2031-03-26T18:00", "2031-04-23T18:00"]


@pytest.mark.parametrize("is_booked", [False, True])
async def test_a_first_date_that_is_an_exception_is_not_sold(is_booked):
    """The event is deleted, or closed if it has registrations."""
    async with running_platform() as platform:
        ends = (datetime.fromisoformat(FIRST_START) + timedelta(hours=2)).isoformat()
        event = await platform.open_event(starts_at=FIRST_START, ends_at=ends)
        if is_booked:
            await platform.register(event)
        series = await create_weekly_series(
            platform, event=event, rule="FREQ=WEEKLY;COUNT=3", without=[FIRST_START[:10]]
        )
        listed = [
            (date["status"], date["taken"], date["extra"]) for date in await fetch_dates(platform, series)
        ]
        assert listed == [("closed", 1, True)] * is_booked + [("open", 0, False)] * 2


async def test_a_series_is_created_with_and_changed_to_rare_patterns():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule="FREQ=MONTHLY;BYDAY=TU;BYSETPOS=1,3;COUNT=2")
        for rule in ("YEARLY;BYMONTH=3", "MONTHLY;INTERVAL=12", "MONTHLY;BYMONTHDAY=28,29;BYSETPOS=-1"):
            body = {"rule": f"FREQ={rule};COUNT=2"}
            changed = await platform.organizer.patch(f"/v1/series/{series}", json=body)
            created = await platform.organizer.post(
                "/v1/series", json=body | {"event": await platform.open_event()}
            )
            assert changed.is_success and created.is_success
