"""Tests of parsing amounts, percentages and counts from user input.

Amounts are returned in minor units (such as cents), and percentages in hundredths of a percent.
"""

import random

import pytest

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.formats import amount, format_amount_input, format_percent
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import (
    ParseFailure,
    detect_decimal_separator,
    parse_amount,
    parse_count,
    parse_percent,
)
from veltrix.formats.texts import LANGUAGES

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("text", "minor"),
    [
        ("1,250.00", 125000),
        ("1.250,00", 125000),
        ("1 250,00", 125000),
        ("1\u202f250,00 €", 125000),
        ("1'250.00", 125000),
        ("1’250.–", 125000),
        ("1.250.000", 125000000),
        ("1,00,000.50", 10000050),
        ("7.5", 750),
        ("7,5", 750),
        (".5", 50),
        ("25.", 2500),
        ("149 €", 14900),
        ("€149", 14900),
        ("EUR 149", 14900),
        ("149 Euro", 14900),
        ("219,-", 21900),
        ("219,--", 21900),
        ("1250.500", 125050),
        ("0.250", 25),
        ("-5,00", -500),
        ("5,00-", -500),
        ("(5.00)", -500),
        ("\u22125,00 €", -500),
        ("\u200e25,00", 2500),
        ("٢٥", 2500),
        ("２５", 2500),
    ],
)
@pytest.mark.parametrize("language", LANGUAGES)
def test_unambiguous_amount_parses_the_same_in_every_language(text, minor, language):
    assert parse_amount(text, "EUR", language) == minor


@pytest.mark.parametrize(
    ("text", "language", "currency", "minor"),
    [
        ("1,250", "en", "EUR", 125000),
        ("1.250", "de", "EUR", 125000),
        ("1.250", "en", "KWD", 1250),
        ("1,250", "en", "KWD", 1250000),
        ("1,250", "de", "KWD", 1250),
        ("1.250", "en", "JPY", 1250),
        ("1,250", "de", "ISK", 1250),
        ("5 000 Ft", "en", "HUF", 500000),
        ("Fr. 12.50", "de", "CHF", 1250),
        ("Fr.12.50", "de", "CHF", 1250),
        ("$25", "en", "USD", 2500),
        ("$25", "en", "CAD", 2500),
    ],
)
def test_language_and_currency_resolve_a_separator_before_three_digits(text, language, currency, minor):
    assert parse_amount(text, currency, language) == minor


@pytest.mark.parametrize(
    ("text", "language", "code"),
    [
        ("1.250", "en", "two_amounts"),
        ("1,250", "de", "two_amounts"),
        ("25 £", "en", "other_currency"),
        ("25 CHF", "en", "other_currency"),
        ("12.345,678", "en", "many_decimals"),
        ("12 50", "en", "no_number"),
        ("10-20", "en", "no_number"),
        ("10 or 20", "en", "no_number"),
        ("25²", "en", "no_number"),
        ("about 20", "en", "no_number"),
        ("1.2.3", "en", "no_number"),
        ("", "en", "no_number"),
        ("9" * 59, "en", "too_large"),
        ("9" * 1_000_000, "en", "no_number"),
    ],
)
def test_ambiguous_or_invalid_amount_fails_with_a_specific_code(text, language, code):
    result = parse_amount(text, "EUR", language)
    assert isinstance(result, ParseFailure)
    assert result.code == code


def test_ambiguity_error_suggests_an_unambiguous_spelling_of_each_reading():
    failure = parse_amount("1.250", "EUR", "en")
    assert failure.params["large_amount"] == "€1,250.00"
    assert failure.params["small_amount"] == "€1.25"
    assert [parse_amount(failure.params[name], "EUR", "en") for name in ("large", "small")] == [125000, 125]


def test_formatted_amounts_and_percentages_parse_back(full):
    rng = random.Random(7)
    for currency in MINOR_DIGITS:
        for language in LANGUAGES:
            for minor in (0, 1, 1250, 125000, 1250000, rng.randrange(10**12)):
                for text in (
                    amount(minor, currency, language),
                    format_amount_input(minor, currency, language),
                    Formatter(language, now_ms=0).price(minor, currency),
                ):
                    assert parse_amount(text, currency, language) == minor, (text, currency, language)
    shares = [*range(0, 10_000, 1 if full else 7), 10_000]
    for language in LANGUAGES:
        assert [parse_percent(format_percent(share, language), language) for share in shares] == shares


def test_percentages_allow_fractions_and_counts_do_not():
    assert [parse_percent(text, "en") for text in ("7.5", "7,5 %", "10 %", "7.500", "100")] == [
        *(750, 750, 1000, 750, 10000)
    ]
    assert [parse_count(text) for text in ("100", "1.000", "1,000", " 25 ", "-1")] == [
        100,
        1000,
        1000,
        25,
        -1,
    ]
    assert [parse_count(text).code for text in ("ten", "1.5", "25 €", "")] == ["no_whole"] * 4


@pytest.mark.parametrize(
    ("texts", "digits", "separator"),
    [
        (["1.000", "25,00"], 2, ","),
        (["1,000", "25.00"], 2, "."),
        (["1.000", "2.000"], 2, None),
        (["1.000", "2.000"], 3, "."),
        (["1,250", "12"], 3, ","),
        (["1.000.000", "2.000"], 2, ","),
        (["25", "30"], 2, None),
        (["25,00", "25.00"], 2, None),
    ],
)
def test_decimal_separator_of_a_file_is_inferred_from_its_unambiguous_amounts(texts, digits, separator):
    assert detect_decimal_separator(texts, digits) == separator
