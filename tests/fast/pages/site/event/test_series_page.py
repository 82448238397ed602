"""Tests the public page of a series (a repeating event), its calendar feed, and its row in the organizer's
event list.

The page lists the next dates, then a month calendar (`id="month"`), then a button for the next available
date. The sample series has Tuesdays from 18 March 2031, with three seats each.
"""

from __future__ import annotations

import re

import icalendar
import pytest

from tests.support.clock import wall_clock
from tests.support.platform import order_body, running_platform
from tests.support.rescheduling import settle
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def test_page_lists_available_dates_and_shows_full_ones_only_in_the_calendar():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule="FREQ=WEEKLY;COUNT=7")
        occurrences = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        for _ in range(3):
            assert (await platform.register(occurrences[1], order_body("Ada"))).status_code == 201
        page = (await platform.public.get(f"/e/acme/{series}")).text
        next_dates, calendar = page.split('id="month"')
        assert re.findall(r'href="/e/(evt_\w+)', next_dates) == [occurrences[0], *occurrences[2:4]]
        assert re.findall(r'href="/e/(evt_\w+)', calendar) == [*occurrences[:2], occurrences[0]], (
            "the two dates in March, then the button's link"
        )
        april = (await platform.public.get(f"/e/acme/{series}?month=2031-04&lang=de")).text
        assert re.findall(r'href="/e/(evt_\w+)', april.split('id="month"')[1]) == [
            *occurrences[2:],
            occurrences[0],
        ]
        assert "Jeden Dienstag, 19:00" in april
        assert (
            'href="/series/acme/party?lang=en"'
            in (await platform.public.get(f"/e/{occurrences[2]}?lang=en")).text
        )
        assert (await platform.public.get(f"/e/other/{series}")).status_code == 404


async def test_time_and_venue_are_shown_once_if_shared_and_otherwise_per_date():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)

        async def heading_and_dates():
            page = (await platform.public.get(f"/e/acme/{series}?lang=en")).text.split('id="month"')[0]
            text = " ".join(re.sub(r"<[^>]+>", " ", page.split("</h1>")[1] + ">").split())
            return text.split(" Next dates ")

        async def move(occurrence):
            day = occurrence["starts_at"][:10]
            body = {"starts_at": f"{day}T18:30", "ends_at": f"{day}T20:00", "venue": "The old mill"}
            moved = await platform.organizer.patch(f"/v1/events/{occurrence['event']}", json=body)
            assert moved.status_code == 200, moved.text

        for occurrence in occurrences[1:]:
            await move(occurrence)
        heading, next_dates = await heading_and_dates()
        assert heading == "Every Tuesday"
        assert next_dates.startswith("Tue 18 Mar 2031, 19:00")
        assert "Tue 25 Mar 2031, 18:30 · The old mill" in next_dates
        await move(occurrences[0])
        heading, next_dates = await heading_and_dates()
        assert heading == "Every Tuesday, 18:30 · The old mill"
        assert "mill" not in next_dates


async def test_a_postponed_date_is_offered_until_it_begins():
    """Dates are listed by their actual start, not the originally planned one."""
    async with running_platform() as platform:
        series = await create_weekly_series(
            platform, event=await platform.open_event(**TIMES), rule="FREQ=WEEKLY;COUNT=3"
        )
        occurrences = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        times = {"starts_at": "2031-04-03T19:00", "ends_at": "2031-04-03T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{occurrences[1]}", json=times)).is_success
        await settle()
        wall_clock.move_to("2031-03-27T12:00")
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert re.findall(r'href="/e/(evt_\w+)', page) == [occurrences[2], occurrences[1], occurrences[2]], (
            "the two listed dates, then the button's link"
        )
        assert (await platform.organizer.get(f"/v1/series/{series}")).json()["coming"] == 2


async def test_event_list_sorts_series_and_single_events_by_next_start():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        times = (("soon", "2031-03-01"), ("late", "2031-06-01"))
        for slug, day in times:
            await platform.open_event(slug=slug, starts_at=f"{day}T19:00", ends_at=f"{day}T21:00")
        slug = (await platform.organizer.get(f"/v1/series/{series}")).json()["slug"]
        listed = (await platform.public.get("/e/acme")).text
        assert re.findall(r'<a class="row-link" href="/\w+/(?:acme/)?([\w-]+)', listed) == [
            "soon",
            slug,
            "late",
        ]


async def test_draft_dates_are_hidden_from_page_and_feed():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, open=False)
        occurrences = [occurrence["event"] for occurrence in await fetch_dates(platform, series)]
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert set(re.findall(r'href="/e/(evt_\w+)', page)) == {occurrences[0]}
        assert (await platform.public.get(f"/e/acme/{series}/calendar.ics")).text.count("BEGIN:VEVENT") == 1


async def test_event_list_has_one_row_per_series_and_feeds_have_every_date():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        await platform.open_event(title="Concert", slug="concert")
        listed = (await platform.public.get("/e/acme")).text
        page = "/series/acme/" + (await platform.organizer.get(f"/v1/series/{series}")).json()["slug"]
        assert re.findall(r'class="row-link" href="([^?"]+)', listed) == [page, "/e/acme/concert"]
        for path, count in ((f"/e/acme/{series}/calendar.ics", 6), ("/e/acme/calendar.ics", 7)):
            feed = icalendar.Calendar.from_ical((await platform.public.get(path)).content)
            starts = [occurrence.decoded("dtstart") for occurrence in feed.walk("VEVENT")]
            assert (len(starts), starts) == (count, sorted(starts)), path
        website = {"unlisted": [series]}
        assert (await platform.organizer.put("/v1/website", json=website)).status_code == 200
        assert page not in (await platform.public.get("/e/acme")).text


async def test_online_series_shows_its_time_zone():
    async with running_platform() as platform:
        event = await platform.open_event(join_url="https://example.org/join")
        created = await platform.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        )
        assert created.is_success, created.text
        page = (await platform.public.get(f"/e/acme/{created.json()['id']}")).text
        assert "Berlin time (UTC+2)" in page and 'data-periods="[[' in page
