"""Tests of the default prefix of an event's invoice numbers, which is derived from its URL slug and start
date.
"""

import pytest

from tests.support.platform import running_platform
from veltrix.features.invoices.number_prefixes import default_stem


@pytest.mark.parametrize(
    ("slug", "expected"),
    [
        ("gala", "GALA"),
        ("harbour-conference-2027", "HC27"),
        ("pottery-card", "POTTERY-CARD"),
        ("weihnachtsmarktfest", "WEIH27"),  # four letters of a single long word, and the start year
        ("a-long-night-about-the-tides", "ALNA27"),  # at most four initials
        ("2027-2028-2029-2030", "202727"),
        ("pottery-2027-05-20", "POTTERY-270520"),  # an occurrence of a series keeps its date
        ("pottery-for-beginners-2027-05-20-2", "PFB-270520"),
    ],
)
def test_default_prefix_keeps_short_slugs_and_abbreviates_long_ones(slug, expected):
    assert default_stem(slug, "2027-05-20T09:00") == expected


async def test_events_with_the_same_initials_get_different_prefixes():
    async with running_platform() as platform:
        events = [
            await platform.open_event(slug=slug) for slug in ("harbour-conference", "harbour-concert-2031")
        ]
        # Ask twice for each event, to check that its prefix is stable.
        responses = [
            await platform.organizer.get(f"/v1/events/{event}/invoice-prefix") for event in events * 2
        ]
        conference, concert, *repeated = (response.json()["prefix"] for response in responses)
        assert conference.startswith("HC")
        assert concert == f"{conference}2-"
        assert repeated == [conference, concert]
