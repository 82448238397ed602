"""Parsing and formatting of durations and sizes with units."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.config import units


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("250 ms", 0.25),
        ("5 s", 5.0),
        ("5s", 5.0),
        ("2 min", 120.0),
        ("1 h", 3600.0),
        ("1.5 s", 1.5),
        (" 1 d ", 86_400.0),
    ],
)
def test_duration_is_parsed_with_or_without_space(text, seconds):
    assert units.parse_duration_s(text) == seconds


@pytest.mark.parametrize(
    "text",
    [
        "",
        "5",
        "s",
        "5 seconds",
        "5 S",
        "5 m",
        "-5 s",
        "+5 s",
        "5e3 s",
        "inf s",
        "nan s",
        "1 000 s",
        "٥ s",
        "5 s 3 ms",
        "9" * 13 + " s",  # numbers are limited to 12 digits
    ],
)
def test_invalid_duration_is_refused(text):
    with pytest.raises(units.InvalidAmount):
        units.parse_duration_s(text)


@pytest.mark.parametrize(
    ("text", "size"), [("64 KiB", 65_536), ("1 MiB", 1_048_576), ("10 kB", 10_000), ("512B", 512)]
)
def test_size_is_parsed_in_binary_and_decimal_units(text, size):
    assert units.parse_size_bytes(text) == size


@pytest.mark.parametrize("text", ["64", "64 K", "64 kib", "0.5 B", "1 Mb", "-1 KiB"])
def test_invalid_size_is_refused(text):
    with pytest.raises(units.InvalidAmount):
        units.parse_size_bytes(text)


@given(st.integers(0, 10**9))
def test_formatted_duration_round_trips(milliseconds):
    seconds = milliseconds / 1000
    assert units.parse_duration_s(units.show_duration(seconds)) == seconds


@given(st.integers(0, 2**40))
def test_formatted_size_round_trips(size):
    if len(str(size)) <= 12:  # the parser refuses numbers with more digits
        assert units.parse_size_bytes(units.show_size(size)) == size
