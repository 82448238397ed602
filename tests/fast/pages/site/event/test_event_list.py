"""Tests what the organizer's public list says about each event and series."""

import asyncio
import re

import pytest

from tests.support.memberships.buying import club_event, create_club, member_type
from tests.support.platform import running_platform
from tests.support.series.priced_dates import TIMES
from tests.support.series.priced_series import ticket_type
from tests.support.series.series import create_weekly_series
from tests.support.site.ticket_form import words
from veltrix.domain import limits

AT_DOOR = {"payment": {"at_door": True}}


@pytest.fixture
async def platform():
    async with running_platform() as running:
        yield running


async def entries(platform, path="/e/acme"):
    page = await platform.public.get(path)
    assert page.status_code == 200, page.text
    rows = re.findall(r'<li class="listed">(.*?)</li>', page.text, re.DOTALL)
    return [words(f"<body><li>{row}").lstrip("> ") for row in rows]


def sale(capacity, *prices_minor):
    tickets = [ticket_type(f"t{price}", price) for price in prices_minor]
    return {"pools": [{"key": "main", "capacity": capacity}], "categories": tickets, **AT_DOOR}


@pytest.mark.parametrize(
    ("settings", "ending"),
    [
        (sale(100, 2400), "€24"),
        (sale(100, 8900, 14900), "from €89"),
        (sale(100, 0, 500), "from €0"),
        (sale(3, 4000), "€40 3 left"),
        (
            sale(3, 3900) | {"windows": [{"opens_at": "2027-03-01T10:00:00+01:00"}]},
            "€39 Registration opens.*",
        ),
    ],
)
async def test_an_entry_has_hours_a_price_and_the_last_places(platform, settings, ending):
    await platform.open_event(**settings, starts_at="2031-05-01T19:00", ends_at="2031-05-01T21:00")
    (entry,) = await entries(platform)
    assert re.search(f"19:00 to 21:00.* {ending}$", entry), entry


async def test_a_price_for_members_is_not_the_lowest_price(platform):
    await create_club(platform)
    tickets = [ticket_type("std", 2400), member_type(price_minor=1800)]
    await platform.open_event(**club_event() | AT_DOOR | {"categories": tickets})
    (entry,) = await entries(platform)
    assert entry.endswith("€24 Members: €18")


@pytest.mark.parametrize(("only_together", "ending"), [(False, "€10 6 dates"), (True, "€60 6 dates 5 left")])
async def test_a_course_shows_the_price_and_the_places_of_all_its_dates(platform, only_together, ending):
    first = await platform.open_event(**sale(5, 1000), **TIMES)
    await create_weekly_series(platform, event=first, only_together=only_together)
    (entry,) = await entries(platform)
    assert entry.endswith(ending)


async def test_only_a_long_list_has_a_search(platform):
    for number in range(limits.EVENT_LIST_WITHOUT_SEARCH_MAX):
        await platform.open_event(title=f"Yoga {number}")
    assert 'role="search"' not in (await platform.public.get("/e/acme")).text
    await platform.open_event(title="Töpfern für Anfänger")
    await asyncio.sleep(2 * limits.EVENT_LIST_FRESH_S)
    (found,) = await entries(platform, "/e/acme?q=anfanger+TÖPF")
    assert found.startswith("Töpfern")
    assert "No event matches" in (await platform.public.get("/e/acme?q=<chess>")).text


async def test_the_embedded_list_leads_to_embedded_forms_on_listed_websites_only(platform):
    event = await platform.open_event()
    await platform.organizer.put("/v1/website", json={"sites": ["https://school.example.org"]})
    page = await platform.public.get("/embed/acme/events?ref=flyer&theme=auto")
    assert page.headers["content-security-policy"].endswith("frame-ancestors https://school.example.org")
    assert f'href="/embed/{event}?lang=en&amp;theme=auto&amp;ref=flyer"' in page.text
    assert (await platform.public.get("/e/acme")).headers["x-frame-options"] == "DENY"
    for organizer in "nobody", "%00":
        assert (await platform.public.get(f"/embed/{organizer}/events")).status_code == 404
