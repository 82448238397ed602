"""Tests of parsing numbers, phone numbers, dates and times as people type them in each supported language."""

from datetime import date, time
from decimal import Decimal

import pytest
from babel.dates import format_date
from babel.numbers import format_decimal
from hypothesis import given
from hypothesis import strategies as st

from veltrix.formats.formatting.date_parsing import parse_clock, parse_date
from veltrix.formats.formatting.number_parsing import (
    answer_number,
    pad_if_ambiguous,
    parse_amount,
    parse_decimal,
)
from veltrix.formats.formatting.phone_numbers import find_phone_number, parse_phone_number
from veltrix.formats.texts import LANGUAGES

NUMBERS = st.decimals(-2_000, 2_000, places=3) | st.integers(0, 10**7).map(Decimal)
ZEROS = "0\N{ARABIC-INDIC DIGIT ZERO}\N{EXTENDED ARABIC-INDIC DIGIT ZERO}\N{FULLWIDTH DIGIT ZERO}"


def with_digits(text, zero):
    """Replace ASCII digits with those of the script whose digit zero is given."""
    return text.translate({ord("0") + digit: ord(zero) + digit for digit in range(10)})


@given(NUMBERS, st.sampled_from(LANGUAGES), st.sampled_from(ZEROS))
def test_a_number_is_read_as_its_language_writes_it(number, language, zero):
    """Babel formats the input with the language's separators."""
    assert parse_decimal(with_digits(format_decimal(number, locale=language), zero), language) == number


@given(NUMBERS, st.sampled_from(LANGUAGES), st.sampled_from(".,"))
def test_a_stored_number_keeps_its_value_in_a_form(number, language, separator):
    """A stored form answer such as "1.250" is a decimal, and must not become 1250 when the form is
    resubmitted.
    """
    stored = f"{number:f}".replace(".", separator)
    assert answer_number(stored) == parse_decimal(pad_if_ambiguous(stored), language) == number


def test_the_arabic_decimal_separator_begins_the_decimals():
    """The dinar has three decimals, which look like a group of thousands."""
    assert parse_amount("١٫٢٥٠", "KWD", "ar") == parse_decimal("١٬٢٥٠", "ar") == 1250


@pytest.mark.parametrize("text", ["", "many", "12 kg", "1-2", "1,2,3"])
def test_text_that_is_not_exactly_one_number_is_rejected(text):
    assert parse_decimal(text, "en") is None


@pytest.mark.parametrize(
    ("text", "number"),
    [
        ("٠٥٠١٢٣٤٥٦٧", "0501234567"),
        ("＋８１\u3000９０ー１２３４ー５６７８", "+81 90-1234-5678"),
        ("\u202a+33\u00a06\u202f12\u201134\u202c", "+33 6 12-34"),
        ("(+34) 612 345 678", "(+34) 612 345 678"),
        ("123", None),
        ("1" * 16, None),
        ("030 1234 or 030 5678", None),
    ],
)
def test_forms_and_imports_read_the_same_phone_numbers(text, number):
    """An imported cell may also have a label."""
    assert parse_phone_number(text) == find_phone_number(f"Mobile: {text}") == number


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_date_is_read_as_its_language_writes_it(language):
    """Every month is tried, by name and by number."""
    for month in range(1, 13):
        day = date(2031, month, 3)
        for style in "medium", "long", "full":
            text = format_date(day, style, language)
            assert parse_date(with_digits(text, ZEROS[month % 4]), language) == day, text


def test_the_language_decides_the_order_of_day_and_month():
    """A date without its century, or a bare number, is refused."""
    assert parse_date("3/10/2031", "en-US") == date(2031, 3, 10)
    assert parse_date("3/10/2031", "en") == parse_date("3/10/2031", "fr") == date(2031, 10, 3)
    assert [parse_date(text, "de") for text in ("3.10.31", "33231", "30.2.2031")] == [None] * 3


def test_common_time_formats_are_parsed_and_impossible_times_rejected():
    spellings = ("19:30", "19.30 Uhr", "19h30", "1930", "7:30 p.m.", "١٩:٣٠", "19時30分", "19:30:00")
    assert set(map(parse_clock, spellings)) == {time(19, 30)}
    assert set(map(parse_clock, ("0", "24:00", "12 am"))) == {time(0)}
    assert set(map(parse_clock, ("", "24:30", "9:60", "13 pm", "9:5"))) == {None}
