"""Time zones as people write them."""

from zoneinfo import available_timezones

import pytest

from veltrix.formatting.time_zones import resolve_time_zone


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
def test_a_zone_is_found_however_it_is_written(text, name):
    """Without regard to capitals and underscores; by its city where that is clear."""
    assert resolve_time_zone(text) == name


def test_every_zone_keeps_its_name():
    """Those that the system knows are what they are."""
    assert {name for name in available_timezones() if resolve_time_zone(name) != name} == set()
