"""Tests that dates, times and money follow the locale, using Babel's data with our own style overrides."""

from datetime import date, time

import pytest

from veltrix.formats.formatting.formats import amount, format_amount_input, format_day, format_percent
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.locales import calendar_headings, format_time, regional, weekday_names
from veltrix.formats.formatting.number_parsing import parse_amount

JANUARY_2027_MS = 1_800_000_000_000


@pytest.mark.parametrize(
    ("language", "expected"),
    [
        ("en", "Thursday 25 February, 19:00 | February 2028 | USD 12,345"),
        ("en-US", "Thursday, February 25, 7:00 PM | February 2028 | $12,345"),
        ("fr-CA", "jeudi 25 février à 19 h 00 | février 2028 | 12 345 $ US"),
        ("pl", "czwartek, 25 lutego, 19:00 | luty 2028 | 12 345 USD"),
        ("ja", "2月25日(木) 19:00 | 2028年2月 | $12,345"),
    ],
)
def test_each_locale_has_its_order_and_names(language, expected):
    """Polish has two forms of each month."""
    fmt = Formatter(language, JANUARY_2027_MS)
    formatted = fmt.when("2027-02-25T19:00", "UTC"), fmt.month(date(2028, 2, 1)), fmt.money(1_234_500, "USD")
    assert " | ".join(formatted).replace("\u00a0", " ") == expected


@pytest.mark.parametrize(
    ("language", "expected"),
    [
        ("en", "January February March April May June July August September October November December "
         "Monday Tuesday Wednesday Thursday Friday Saturday Sunday -€1,234.50 -CHF_1,234.50 7.5%"),
        ("de", "Januar Februar März April Mai Juni Juli August September Oktober November Dezember "
         "Montag Dienstag Mittwoch Donnerstag Freitag Samstag Sonntag -1.234,50_€ -1.234,50_CHF 7,5_%"),
        ("fr", "janvier février mars avril mai juin juillet août septembre octobre novembre décembre "
         "lundi mardi mercredi jeudi vendredi samedi dimanche -1_234,50_€ -1_234,50_CHF 7,5_%"),
    ],
)  # fmt: skip
def test_an_update_of_babel_does_not_change_issued_invoices(language, expected):
    """Invoices and mail templates use these texts.

    If one changes, add its old value to our style overrides.
    """
    months = [format_day(date(2027, month, 2), language).split()[1] for month in range(1, 13)]
    amounts = [amount(-123_450, currency, language) for currency in ("EUR", "CHF")]
    formatted = " ".join([*months, *weekday_names(language), *amounts, format_percent(750, language)])
    assert formatted == expected.replace("_", "\u00a0")


def test_a_region_applies_to_its_official_languages():
    """British English, and regions where the language is not official, keep the default style."""
    assert [regional("en", region) for region in ("", "US", "GB", "DE", "AQ")] == [
        "en",
        "en-US",
        "en",
        "en",
        "en",
    ]
    assert [regional(language, "CH") for language in ("de", "fr", "pt-BR")] == ["de-CH", "fr-CH", "pt-BR"]


@pytest.mark.parametrize(
    "language", ["en", "de", "fr", "de-CH", "en-ZA", "ar", "ar-TN", "fa", "hi", "zh-Hant"]
)
def test_calendars_and_amount_fields_work_in_any_language(language):
    """Headings must be distinct even in Arabic, whose weekdays all begin with the same two letters."""
    assert len(set(calendar_headings(language))) == 7
    assert parse_amount(format_amount_input(12_500, "TND", language), "TND", language) == 12_500


@pytest.mark.parametrize("language", ["en-CA", "es-MX", "es-CO"])
def test_a_time_can_end_a_sentence(language):
    """The CLDR's "p.m." would be followed by a second full stop."""
    assert format_time(time(19), language) == "7:00\u00a0pm"
