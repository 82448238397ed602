"""The public page of a series, its feed, and its line in the organizer's list."""

from __future__ import annotations

import re

import icalendar
import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import a_series, dates

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_the_page_shows_free_dates_and_a_month():
    """Each leads to its date. One that is full is in the calendar only."""
    async with a_house() as house:
        series = await a_series(house, rule="FREQ=WEEKLY;COUNT=7")
        found = [each["event"] for each in await dates(house, series)]
        for _ in range(3):
            assert (await house.register(found[1], person("Ada"))).status_code == 201
        page = (await house.public.get(f"/e/acme/{series}")).text
        first, calendar = page.split('id="month"')
        assert re.findall(r'href="/e/(evt_\w+)', first) == [found[0], *found[2:4]]
        assert re.findall(r'href="/e/(evt_\w+)', calendar) == [*found[:2], found[0]], "March, and the button"
        april = (await house.public.get(f"/e/acme/{series}?month=2031-04&lang=de")).text
        assert re.findall(r'href="/e/(evt_\w+)', april.split('id="month"')[1]) == [*found[2:], found[0]]
        assert "Jeden Dienstag, 19:00" in april
        assert 'href="/series/acme/party?lang=en"' in (await house.public.get(f"/e/{found[2]}?lang=en")).text
        assert (await house.public.get(f"/e/other/{series}")).status_code == 404


async def test_the_page_says_when_and_where_the_next_dates_are():
    """Once for all of them, and not what the calendar once said. If they differ, each has its own."""
    async with a_house() as house:
        series = await a_series(house)
        found = await dates(house, series)

        async def said():
            page = (await house.public.get(f"/e/acme/{series}?lang=en")).text.split('id="month"')[0]
            text = " ".join(re.sub(r"<[^>]+>", " ", page.split("</h1>")[1] + ">").split())
            return text.split(" Next dates ")

        async def move(each):
            day = each["starts_at"][:10]
            body = {"starts_at": f"{day}T18:30", "ends_at": f"{day}T20:00", "venue": "The old mill"}
            moved = await house.organizer.patch(f"/v1/events/{each['event']}", json=body)
            assert moved.status_code == 200, moved.text

        for each in found[1:]:
            await move(each)
        head, following = await said()
        assert head == "Every Tuesday"
        assert following.startswith("Tue 18 Mar 2031, 19:00")
        assert "Tue 25 Mar 2031, 18:30 · The old mill" in following
        await move(found[0])
        head, following = await said()
        assert head == "Every Tuesday, 18:30 · The old mill"
        assert "mill" not in following


async def test_a_postponed_date_is_offered_until_it_begins():
    """Also when its time in the calendar is over, and in the order in which the dates take place."""
    async with a_house() as house:
        series = await a_series(house, event=await house.open_event(**TIMES), rule="FREQ=WEEKLY;COUNT=3")
        found = [each["event"] for each in await dates(house, series)]
        times = {"starts_at": "2031-04-03T19:00", "ends_at": "2031-04-03T21:00"}
        assert (await house.organizer.patch(f"/v1/events/{found[1]}", json=times)).is_success
        wall_clock.move_to("2031-03-27T12:00")
        page = (await house.public.get(f"/e/acme/{series}")).text
        assert re.findall(r'href="/e/(evt_\w+)', page) == [found[2], found[1], found[2]], (
            "the list, and the button"
        )
        assert (await house.organizer.get(f"/v1/series/{series}")).json()["coming"] == 2


async def test_the_next_event_is_first_in_the_list():
    """Whether it is a date of a series or not."""
    async with a_house() as house:
        series = await a_series(house)
        times = (("soon", "2031-03-01"), ("late", "2031-06-01"))
        for slug, day in times:
            await house.open_event(slug=slug, starts_at=f"{day}T19:00", ends_at=f"{day}T21:00")
        slug = (await house.organizer.get(f"/v1/series/{series}")).json()["slug"]
        listed = (await house.public.get("/e/acme")).text
        assert re.findall(r'<a class="row-link" href="/\w+/(?:acme/)?([\w-]+)', listed) == [
            "soon",
            slug,
            "late",
        ]


async def test_nobody_sees_drafts():
    """Neither on the page, nor in lists and feeds."""
    async with a_house() as house:
        series = await a_series(house, open=False)
        found = [each["event"] for each in await dates(house, series)]
        page = (await house.public.get(f"/e/acme/{series}")).text
        assert set(re.findall(r'href="/e/(evt_\w+)', page)) == {found[0]}
        assert (await house.public.get(f"/e/acme/{series}/calendar.ics")).text.count("BEGIN:VEVENT") == 1


async def test_lists_have_one_line_and_feeds_have_all_dates():
    """The organizer's list leads to the series. Calendars get each date."""
    async with a_house() as house:
        series = await a_series(house)
        await house.open_event(title="Concert", slug="concert")
        listed = (await house.public.get("/e/acme")).text
        page = "/series/acme/" + (await house.organizer.get(f"/v1/series/{series}")).json()["slug"]
        assert re.findall(r'class="row-link" href="([^?"]+)', listed) == [page, "/e/acme/concert"]
        for path, count in ((f"/e/acme/{series}/calendar.ics", 6), ("/e/acme/calendar.ics", 7)):
            feed = icalendar.Calendar.from_ical((await house.public.get(path)).content)
            starts = [each.decoded("dtstart") for each in feed.walk("VEVENT")]
            assert (len(starts), starts) == (count, sorted(starts)), path
        website = {"unlisted": [series]}
        assert (await house.organizer.put("/v1/website", json=website)).status_code == 200
        assert page not in (await house.public.get("/e/acme")).text


async def test_an_online_series_names_its_zone():
    """Its script gets the times of the next dates."""
    async with a_house() as house:
        event = await house.open_event(join_url="https://example.org/join")
        created = await house.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        )
        assert created.is_success, created.text
        page = (await house.public.get(f"/e/acme/{created.json()['id']}")).text
        assert "Berlin time (UTC+2)" in page and 'data-periods="[[' in page
