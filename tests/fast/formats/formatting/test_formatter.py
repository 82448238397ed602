"""Tests of `Formatter`, which writes dates, deadlines and money in everyday language.

Its output is relative to the current time, by default 10:00 on 12 January 2027 in Berlin.
"""

from datetime import date, datetime, timedelta

import pytest

from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import LANGUAGES

pytestmark = pytest.mark.extended

BERLIN = "Europe/Berlin"


def formatter(now="2027-01-12T10:00+01:00", language="en", **options):
    return Formatter(language, round(datetime.fromisoformat(now).timestamp() * 1000), **options)


def with_plain_spaces(text):
    return text.replace("\u00a0", " ")


def test_money_has_cents_only_in_columns_or_if_there_are_any():
    """Zero is written as "Free" only for a price."""
    fmt = formatter()
    assert [fmt.money(minor, "EUR") for minor in (14900, 1250, 0)] == ["€149", "€12.50", "€0"]
    assert fmt.money(-8900, "EUR", column=True) == "\N{MINUS SIGN}€89.00"
    assert fmt.price(0, "EUR") == "Free"
    assert with_plain_spaces(formatter(language="de").money(100_000, "EUR")) == "1.000 €"
    assert with_plain_spaces(formatter(language="de").money(1000, "JPY")) == "1.000 JPY"


@pytest.mark.parametrize(
    ("language", "starts", "ends", "expected"),
    [
        ("en", "2027-05-20T09:00", None, "Thursday 20 May, 09:00"),
        ("en", "2027-05-20T07:00Z", "2027-05-20T15:00Z", "Thursday 20 May, 09:00 to 17:00"),
        ("en", "2027-05-20T22:00", "2027-05-21T04:00", "Thursday 20 May, 22:00 to 04:00"),
        ("en", "2027-05-20T09:00", "2027-05-21T17:00", "Thursday 20 May, 09:00 to Friday 21 May, 17:00"),
        ("en", "2028-05-20T09:00", None, "Saturday 20 May 2028, 09:00"),
        ("de", "2027-05-20T09:00", "2027-05-20T17:00", "Donnerstag, 20. Mai, 09:00 bis 17:00 Uhr"),
        ("fr", "2027-05-01T09:00", None, "samedi 1er mai à 09:00"),
    ],
)
def test_event_time_has_no_offset_and_a_year_only_if_distant(language, starts, ends, expected):
    assert with_plain_spaces(formatter(language=language).when(starts, BERLIN, ends)) == expected


@pytest.mark.parametrize(
    ("starts", "ends", "weekday", "expected"),
    [
        ("2027-05-20T09:00", "2027-05-21T17:00", False, "20 and 21 May"),
        ("2027-05-20T09:00", "2027-05-21T17:00", True, "Thursday 20 to Friday 21 May"),
        ("2027-05-20T00:00", "2027-05-21T00:00", False, "20 May"),
        ("2027-05-30T09:00", "2027-06-02T17:00", False, "30 May to 2 June"),
        ("2027-12-30T09:00", "2028-01-02T17:00", False, "30 December 2027 to 2 January 2028"),
    ],
)
def test_date_range_writes_a_shared_month_and_year_once(starts, ends, weekday, expected):
    assert with_plain_spaces(formatter().days(starts, ends, BERLIN, weekday=weekday)) == expected


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize(
    "now", ["2027-01-01T00:00+01:00", "2027-12-26T12:00+01:00", "2028-02-29T12:00+01:00"]
)
def test_omitting_the_year_never_makes_a_date_ambiguous(language, now):
    fmt = formatter(now, language)
    days = [date(2026, 1, 1) + timedelta(days=number) for number in range(1_200)]
    for short in (False, True):
        assert len({fmt.day(day, BERLIN, short=short) for day in days}) == len(days)


@pytest.mark.parametrize(
    ("end", "until", "by", "in_a_mail"),
    [
        ("2027-01-12T10:30:40", "for 30 more minutes", "within 30 minutes", "until 12 January, 10:30"),
        ("2027-01-12T18:00", "until 18:00 today", "by 18:00 today", "until 12 January, 18:00"),
        ("2027-01-14T00:00", "until the end of tomorrow", "by the end of tomorrow", "until 13 January"),
        ("2027-04-20T23:59", "until 20 April", "by 20 April", "until 20 April"),
        ("2027-05-06T09:00", "until 6 May, 09:00", "by 6 May, 09:00", "until 6 May, 09:00"),
    ],
)
def test_deadline_is_never_shown_later_than_it_is(end, until, by, in_a_mail):
    """Minutes are rounded down, and the time is left out only if the whole day counts."""
    assert with_plain_spaces(formatter().deadline(end, BERLIN)) == until
    assert with_plain_spaces(formatter().deadline(end, BERLIN, "by")) == by
    assert with_plain_spaces(formatter(read_later=True).deadline(end, BERLIN)) == in_a_mail


def test_minutes_are_counted_across_the_start_of_summer_time():
    """The clocks skip from 02:00 to 03:00 that night."""
    assert formatter("2027-03-28T01:45+01:00").deadline("2027-03-28T03:15", BERLIN) == "for 30 more minutes"


@pytest.mark.parametrize(
    ("then", "brief", "with_time"),
    [
        ("2027-01-12T09:59:30", "just now", "today, 09:59"),
        ("2027-01-12T09:55", "5 minutes ago", "today, 09:55"),
        ("2027-01-12T07:00", "today, 07:00", "today, 07:00"),
        ("2027-01-11T07:00", "yesterday", "yesterday, 07:00"),
        ("2026-12-28T09:03", "28 Dec", "28 Dec, 09:03"),
        ("2026-01-03T10:12", "3 Jan 2026", "3 Jan 2026, 10:12"),
    ],
)
def test_older_moments_are_written_less_precisely(then, brief, with_time):
    assert with_plain_spaces(formatter().ago(then, BERLIN)) == brief
    assert with_plain_spaces(formatter().ago(then, BERLIN, with_time=True)) == with_time


@pytest.mark.parametrize(
    ("language", "zone", "expected"),
    [
        ("en", BERLIN, "Berlin time (UTC+1)"),
        ("en", "America/St_Johns", "St. John’s time (UTC\N{MINUS SIGN}3:30)"),
        ("de", "Europe/Vienna", "Ortszeit Wien (UTC+1)"),
        ("fr", "Europe/Amsterdam", "heure d’Amsterdam (UTC+1)"),
        ("en", "UTC", "UTC"),
    ],
)
def test_a_zone_is_named_by_its_city(language, zone, expected):
    assert formatter(language=language).zone("2027-01-21T18:30", zone) == expected
