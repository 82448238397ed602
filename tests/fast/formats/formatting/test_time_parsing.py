"""Tests of resolving dates and times from user input in the event's time zone."""

from datetime import date, time

import pytest

from veltrix.formats.formatting.time_parsing import resolve_period, typed_instant

ZONE = "Europe/Berlin"


@pytest.mark.parametrize(
    ("day", "begins", "until", "expected"),
    [
        (date(2031, 6, 7), time(0), time(8), ("2031-06-07T00:00", "2031-06-07T08:00", 480)),
        (date(2031, 6, 7), time(9), time(9), ("2031-06-07T09:00", "2031-06-08T09:00", 1440)),
        (date(2031, 10, 25), time(22), time(6), ("2031-10-25T22:00", "2031-10-26T06:00", 540)),
        (date(2031, 3, 29), time(22), time(6), ("2031-03-29T22:00", "2031-03-30T06:00", 420)),
        (date(2031, 3, 30), time(2, 30), time(6), ("2031-03-30T03:30", "2031-03-30T06:00", 150)),
    ],
)
def test_a_period_counts_elapsed_minutes(day, begins, until, expected):
    """A period may pass midnight, and is an hour longer or shorter when the clocks change."""
    assert resolve_period(day, begins, until, ZONE) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (" 2031-06-07T09:30 ", "2031-06-07T09:30:00+02:00"),
        ("2031-10-26", "2031-10-27T00:00:00+01:00"),
        ("9999-12-31", "9999-12-31"),
        ("soon", "soon"),
        ("", None),
    ],
)
def test_a_typed_deadline_gets_the_offset_of_its_day(text, expected):
    """A bare date means the end of that day. Unparsable text is returned unchanged."""
    assert typed_instant(text, ZONE, end_of_day=True) == expected
