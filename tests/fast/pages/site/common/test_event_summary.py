"""The date, venue and calendar link on an event's page."""

from __future__ import annotations

import re

import pytest

from tests.support.platform import EVENT, running_platform
from tests.support.site.ticket_form import words


@pytest.mark.parametrize(
    ("starts", "ends", "date", "hours"),
    [
        ("2031-05-01T19:00", "2031-05-01T22:00", "Thursday 1 May 2031", "19:00 to 22:00"),
        ("2031-05-01T19:00", "2031-05-02T01:30", "Thursday 1 May 2031", "19:00 to 01:30"),
        ("2031-05-01T09:00", "2031-05-02T17:00", "Thursday 1 to Friday 2 May 2031", "09:00 to 17:00"),
    ],
)
async def test_page_shows_date_and_hours(starts, ends, date, hours):
    """An event that ends shortly after midnight is shown as one day."""
    async with running_platform() as platform:
        event = await platform.open_event(starts_at=starts, ends_at=ends)
        text = (await platform.public.get(f"/e/{event}?lang=en")).text.replace("\u00a0", " ")
        assert f"{date} {hours}" in words(text)


@pytest.mark.parametrize(
    ("venue", "place", "map_query"),
    [
        (
            "Town Hall, Main Street 1, Bern",
            "Town Hall Main Street 1, Bern · Map",
            "Town+Hall%2C+Main+Street+1%2C+Bern",
        ),
        ("Café Ü&B", "Café Ü&B Map", "Caf%C3%A9+%C3%9C%26B"),
        ("Online, we send you the link", "Online we send you the link", ""),
    ],
)
async def test_physical_venue_has_a_map_link_and_online_event_a_time_zone(venue, place, map_query):
    async with running_platform() as platform:
        event = await platform.open_event(venue=venue)
        text = (await platform.public.get(f"/e/{event}?lang=en")).text
        assert place in words(text)
        assert re.findall(r'maps/search/\?api=1&amp;query=([^"]+)', text) == (
            [map_query] if map_query else []
        )
        assert ("Berlin time (UTC+2)" in words(text)) is not bool(map_query)


async def test_published_event_has_a_calendar_file_with_a_plain_text_description():
    async with running_platform() as platform:
        event = await platform.open_event(description="**Bring** a [map](https://example.org/map)")
        entry = await platform.public.get(f"/e/{event}/calendar.ics")
        assert entry.headers["content-type"] == "text/calendar; charset=utf-8"
        assert "DESCRIPTION:Bring a map (https://example.org/map)" in entry.text
        assert entry.text.count("BEGIN:VEVENT") == 1
        draft = (await platform.organizer.post("/v1/events", json=EVENT | {"slug": "later"})).json()["id"]
        assert (await platform.public.get(f"/e/{draft}/calendar.ics")).status_code == 404
