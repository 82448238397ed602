"""Tests that a new date gets what belongs to its series, and nothing that was meant for one date."""

import asyncio

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import running_platform
from tests.support.rescheduling import (
    EventClient,
    move_clock_to_utc,
    open_event_client,
    schedule_message,
    settle,
)
from tests.support.series.priced_dates import TIMES
from tests.support.series.priced_series import accepted
from tests.support.series.series import add_date, create_weekly_series, date_clients, fetch_dates
from tests.support.slots import programme_item

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

MAY = "2031-05-06T19:00"
DAY_BEFORE = {"when": "before_start", "hours": 24}


async def scheduled(date):
    messages = (await date.call("GET", "/messages"))["items"]
    return {message["texts"]["en"]["subject"]: message["sends_at"][:16] for message in messages}


async def has_logo(date):
    return (await date.call("GET", "/print-design"))["badges"]["logo"]


@pytest.mark.parametrize("count", [1, 2, 6])
async def test_a_new_date_gets_the_records_of_the_repeated_event_and_not_its_neighbours(count):
    async with running_platform() as platform:
        first = await open_event_client(platform, TIMES)
        await schedule_message(first, "Towel", when="at", time="2031-03-17T09:00:00+01:00")
        await first.call("PUT", "/print-design", badges={"logo": True})
        series = await create_weekly_series(platform, event=first.id, rule=f"FREQ=WEEKLY;COUNT={count}")
        *others, last = await date_clients(platform, series)
        await schedule_message(last, "Cake", **DAY_BEFORE)
        if others:
            await last.call("PUT", "/print-design", badges={"logo": False})
        added = await add_date(platform, series, MAY)
        assert await scheduled(added) == {"Towel": "2031-05-05T07:00"}
        assert await has_logo(added)


@pytest.mark.parametrize(
    ("count", "having", "is_inherited"),
    [(6, [1, 2, 3], True), (6, [0, 4, 5], False), (4, [2, 3], False), (3, [0, 1], True), (1, [0], False)],
)
async def test_other_records_need_most_of_the_last_five_dates_and_at_least_two(count, having, is_inherited):
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule=f"FREQ=WEEKLY;COUNT={count}")
        dates = await date_clients(platform, series)
        for index in having:
            await schedule_message(dates[index], "Towel", **DAY_BEFORE)
            await dates[index].call("PUT", "/print-design", badges={"logo": True})
        added = await add_date(platform, series, MAY)
        assert (bool(await scheduled(added)), await has_logo(added)) == (is_inherited, is_inherited)


async def test_a_message_to_people_of_earlier_events_is_not_copied():
    async with running_console() as (platform, _, sign_in):
        form = {"questions": [{"key": "news", "label": "News", "kind": "permission"}]}
        earlier = await platform.open_event(slug="earlier", form=form)
        first = await open_event_client(platform, TIMES)
        texts = {"en": {"subject": "Book now", "text": "Book now"}}
        await first.call("POST", "/messages", texts=texts, send=DAY_BEFORE, earlier=[earlier])
        member = await sign_in()
        await member.open(f"{first.console}/copy")
        await member.send({"title": "Copy", "begins": MAY, "ends": "2031-05-06T21:00", "messages": "1"})
        await member.confirm_translations()
        events = accepted(await platform.organizer.get("/v1/events?status=draft"))["items"]
        assert not await scheduled(EventClient(platform, events[0]["id"]))

        series = await create_weekly_series(platform, event=first.id)
        for date in (await date_clients(platform, series))[1:]:
            assert not await scheduled(date)
            await schedule_message(date, "Book now", **DAY_BEFORE)  # the copy that 1.1.0 made
        assert not await scheduled(await add_date(platform, series, MAY))


async def test_a_cancelled_slot_stays_with_its_date():
    async with running_platform() as platform:
        programme = [programme_item("visit", "19:00", "std", count=2, capacity=4)]
        first = await open_event_client(platform, TIMES, programme=programme)
        await first.call("POST", "/slots/cancel", slots=["visit/2"])
        series = await create_weekly_series(platform, event=first.id, rule="FREQ=WEEKLY;COUNT=2")
        await add_date(platform, series, MAY)
        slots = [
            (await date.call("GET", "/slots"))["items"][1] for date in await date_clients(platform, series)
        ]
        assert [slot["cancelled"] for slot in slots] == [True, False, False]
        assert [date["by_hand"] for date in await fetch_dates(platform, series)] == [True, False, False]


async def test_a_message_that_an_outage_has_made_late_still_belongs_to_the_series():
    async with running_platform() as platform:
        first = await open_event_client(platform, TIMES)
        await schedule_message(first, "Towel", **DAY_BEFORE)
        series = await create_weekly_series(platform, event=first.id)
        await move_clock_to_utc("2031-05-01T10:00")
        await asyncio.sleep(120)
        assert (await first.call("GET", "/messages"))["items"][0]["reason"] == "late"
        assert list(await scheduled(await add_date(platform, series, MAY))) == ["Towel"]


async def test_the_series_lists_its_messages_by_their_sending_time():
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform, rule="FREQ=WEEKLY;COUNT=2")
        first, last = await date_clients(platform, series)
        await schedule_message(last, "Cake", **DAY_BEFORE)
        await settle()
        await schedule_message(first, "Towel", **DAY_BEFORE)
        page = await (await sign_in()).open(f"/console/series/{series}/messages")
        assert page.index("Cake") < page.index("Towel")
