"""Tests of localized formatting of amounts, time spans and time zones."""

from __future__ import annotations

import pytest

from tests.support.domain.partition import event_spec
from veltrix.domain.events.local_times import instant_ms
from veltrix.formats.formatting.formats import (
    amount,
    format_instant,
    format_time_span,
    language_of,
    zone_label,
)
from veltrix.formats.formatting.formatter import Formatter


@pytest.mark.parametrize(
    ("minor", "currency", "english", "german"),
    [
        (4900, "EUR", "€49.00", "49,00 €"),
        (123456789, "EUR", "€1,234,567.89", "1.234.567,89 €"),
        (5, "GBP", "£0.05", "0,05 £"),
        (4900, "USD", "USD 49.00", "49,00 USD"),
        (4900, "CHF", "CHF 49.00", "49,00 CHF"),
        (4900, "JPY", "JPY 4,900", "4.900 JPY"),
        (12345, "KWD", "KWD 12.345", "12,345 KWD"),
        (12345, "CLF", "CLF 1.2345", "1,2345 CLF"),
        (-150, "EUR", "-€1.50", "-1,50 €"),
    ],
)
def test_amount_uses_the_currencys_decimals_and_the_languages_separators(minor, currency, english, german):
    assert amount(minor, currency, "en").replace("\u00a0", " ") == english
    assert amount(minor, currency, "de").replace("\u00a0", " ") == german


def test_french_dates_and_amounts_follow_french_conventions():
    span_ms = instant_ms("2027-10-01T10:00", "Europe/Paris"), instant_ms("2027-10-01T18:00", "Europe/Paris")
    formatted = [
        format_time_span(*span_ms, "Europe/Paris", "fr"),
        format_instant(span_ms[0], "Europe/Paris", "fr"),
        amount(123456789, "EUR", "fr"),
        Formatter("fr", now_ms=0).price(0, "EUR"),
    ]
    assert [text.replace("\u00a0", " ") for text in formatted] == [
        "vendredi 1er octobre 2027, de 10:00 à 18:00",
        "vendredi 1er octobre 2027 à 10:00 (UTC+02:00)",
        "1 234 567,89 €",
        "Gratuit",
    ]


def test_zero_amount_is_formatted_as_a_number():
    assert amount(0, "EUR", "en") == "€0.00"


@pytest.mark.parametrize(
    ("language", "starts", "ends", "expected"),
    [
        ("en", "2027-10-01T10:00", "2027-10-01T18:00", "Friday, 1 October 2027, 10:00–18:00"),
        ("de", "2027-10-01T10:00", "2027-10-01T18:00:00", "Freitag, 1. Oktober 2027, 10:00–18:00 Uhr"),
        (
            "en",
            "2027-12-31T21:30",
            "2028-01-01T03:00",
            "Friday, 31 December 2027, 21:30 – Saturday, 1 January 2028, 03:00",
        ),
        (
            "de",
            "2027-03-05T09:00",
            "2027-03-06T16:00",
            "Freitag, 5. März 2027, 09:00 Uhr – Samstag, 6. März 2027, 16:00 Uhr",
        ),
    ],
)
def test_time_span_names_the_end_date_only_if_it_differs(language, starts, ends, expected):
    span_ms = instant_ms(starts, "Europe/Berlin"), instant_ms(ends, "Europe/Berlin")
    assert format_time_span(*span_ms, "Europe/Berlin", language).replace("\u00a0", " ") == expected


@pytest.mark.parametrize(
    ("zone", "starts", "ends", "english", "german"),
    [
        (
            "Europe/Berlin", "2027-10-31T01:00", "2027-10-31T04:00",
            "Sunday, 31 October 2027, 01:00 (UTC+02:00) – 04:00 (UTC+01:00) (Europe/Berlin)",
            "Sonntag, 31. Oktober 2027, 01:00 Uhr (UTC+02:00) – 04:00 Uhr (UTC+01:00) (Europe/Berlin)",
        ),
        (
            "Europe/London", "2027-03-27T20:00", "2027-03-28T12:00",
            "Saturday, 27 March 2027, 20:00 (UTC) – Sunday, 28 March 2027, 12:00 (UTC+01:00) (Europe/London)",
            "Samstag, 27. März 2027, 20:00 Uhr (UTC) – Sonntag, 28. März 2027, 12:00 Uhr (UTC+01:00) "
            "(Europe/London)",
        ),
        (  # 02:30 occurs twice that night, and the event ends at the first
            "Europe/Berlin", "2027-10-31T01:00", "2027-10-31T02:30",
            "Sunday, 31 October 2027, 01:00–02:30 (Europe/Berlin, UTC+02:00)",
            "Sonntag, 31. Oktober 2027, 01:00–02:30 Uhr (Europe/Berlin, UTC+02:00)",
        ),
        (  # 45 minutes, though the clock went back in between
            "Europe/Berlin", "2027-10-31T02:30", "2027-10-31T02:15",
            "Sunday, 31 October 2027, 02:30 (UTC+02:00) – 02:15 (UTC+01:00) (Europe/Berlin)",
            "Sonntag, 31. Oktober 2027, 02:30 Uhr (UTC+02:00) – 02:15 Uhr (UTC+01:00) (Europe/Berlin)",
        ),
        (  # daylight saving shifts this zone by only 30 minutes
            "Australia/Lord_Howe", "2027-04-04T01:00", "2027-04-04T09:00",
            "Sunday, 4 April 2027, 01:00 (UTC+11:00) – 09:00 (UTC+10:30) (Australia/Lord Howe)",
            "Sonntag, 4. April 2027, 01:00 Uhr (UTC+11:00) – 09:00 Uhr (UTC+10:30) (Australia/Lord Howe)",
        ),
        (  # a skipped start time, possible if the zone's rules change after the event is created
            "Europe/Berlin", "2027-03-28T02:30", "2027-03-28T06:00",
            "Sunday, 28 March 2027, 03:30–06:00 (Europe/Berlin, UTC+02:00)",
            "Sonntag, 28. März 2027, 03:30–06:00 Uhr (Europe/Berlin, UTC+02:00)",
        ),
    ],
)  # fmt: skip
def test_time_span_across_a_clock_change_shows_both_offsets(zone, starts, ends, english, german):
    spec = event_spec(time_zone=zone, starts_local=starts, ends_local=ends)
    assert spec.ends_ms() > spec.starts_ms()
    when = spec.starts_ms(), spec.ends_ms(), zone
    for language, expected in (("en", english), ("de", german)):
        assert f"{format_time_span(*when, language)} ({zone_label(*when)})".replace("\u00a0", " ") == expected


@pytest.mark.parametrize(
    ("zone", "expected"),
    [
        ("Europe/Berlin", "Sunday, 28 March 2027, 03:00 (UTC+02:00)"),
        ("UTC", "Sunday, 28 March 2027, 01:00 (UTC)"),
        ("America/New_York", "Saturday, 27 March 2027, 21:00 (UTC-04:00)"),
        ("Asia/Kolkata", "Sunday, 28 March 2027, 06:30 (UTC+05:30)"),
        ("America/St_Johns", "Saturday, 27 March 2027, 22:30 (UTC-02:30)"),
    ],
)
def test_instant_is_shown_with_the_offset_in_effect(zone, expected):
    """The instant is in the first minute of European summer time."""
    assert format_instant(1_806_195_659_999, zone, "en").replace("\u00a0", " ") == expected


def test_seconds_are_truncated_so_that_a_deadline_is_never_shown_too_late():
    """The instant is 01:00:59.999 UTC."""
    assert "01:00 (UTC)" in format_instant(1_806_195_659_999, "UTC", "en")


@pytest.mark.parametrize(
    ("starts", "zone", "label"),
    [
        ("2027-07-01T10:00", "Europe/Berlin", "Europe/Berlin, UTC+02:00"),
        ("2027-01-01T10:00", "America/New_York", "America/New York, UTC-05:00"),
        ("2027-01-01T10:00", "UTC", "UTC"),
    ],
)
def test_zone_label_has_a_readable_name_and_the_offset(starts, zone, label):
    starts_ms = instant_ms(starts, zone)
    assert zone_label(starts_ms, starts_ms + 3_600_000, zone) == label


@pytest.mark.parametrize(
    ("tags", "language"),
    [(("de-CH",), "de"), (("DE",), "de"), (("fi", "de"), "de"), (("fi",), "en"), (("", "x"), "en")],
)
def test_first_supported_language_is_chosen_with_english_as_fallback(tags, language):
    assert language_of(*tags) == language
