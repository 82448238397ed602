"""Tests of resolving user input to an IANA time zone name."""

from zoneinfo import available_timezones

import pytest

from veltrix.formats.formatting.time_zones import resolve_time_zone


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("America/New York", "America/New_York"),
        ("europe/berlin", "Europe/Berlin"),
        (" Europe / Berlin ", "Europe/Berlin"),
        ("berlin", "Europe/Berlin"),
        ("Port-au-Prince", "America/Port-au-Prince"),
        ("utc", "UTC"),
        ("GB", "GB"),
        ("Mars/Base", "Mars/Base"),
        ("", ""),
    ],
)
def test_zone_resolves_regardless_of_case_and_spaces_or_by_its_city(text, name):
    assert resolve_time_zone(text) == name


def test_every_known_zone_resolves_to_itself():
    assert {name for name in available_timezones() if resolve_time_zone(name) != name} == set()
