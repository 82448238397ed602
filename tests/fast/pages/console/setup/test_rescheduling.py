"""Rescheduling an event, a whole series, or a row of time slots in the console.

The sample events run on 4 October 2031 from 19:00 to 22:00. `EVENT_WITH_SLOTS` has a row of six half-hour
slots, of which "visit/2" starts at 19:30. `send` submits a form and accepts its confirmation dialog (the
field `sure`). `settle` lets background jobs finish.
"""

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.rescheduling import EVENT_WITH_SLOTS, EventClient, open_event_client, settle
from tests.support.slots import DAY_TICKETS, EVENING

pytestmark = pytest.mark.extended

ONE_HOUR_LATER = {"begins": "2031-10-04T20:00", "ends": "2031-10-04T23:00"}
FESTIVAL = {"starts_at": "2031-06-06T12:00", "ends_at": "2031-06-08T18:00"}
CLOCK_CHANGE_NIGHT = {"starts_at": "2031-10-25T20:00", "ends_at": "2031-10-26T08:00"}


async def test_confirmation_lists_everything_that_moves_with_the_event():
    """Nothing changes until it is confirmed. Invalid times are refused before the confirmation."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform, EVENT_WITH_SLOTS)
        browser = await sign_in()
        await event_client.order(tickets=[{"category": "std", "slot": "visit/2"}])
        await event_client.call("POST", "/doors")  # creates a check-in link for helpers
        path = f"{event_client.console}/settings/time"
        page = await submit_without_confirming(
            browser, path, begins="2020-10-04T20:00", ends="2020-10-04T23:00"
        )
        assert 'name="sure"' not in page and "aria-invalid" in page
        page = await submit_without_confirming(browser, path, **ONE_HOUR_LATER)
        for line in "Visit", "1 booking gets", "1 helper link", "Reminder", "1 calendar":
            assert line in page
        assert (await event_client.slot_starts())["visit/2"] == "2031-10-04T19:30"
        await browser.send(ONE_HOUR_LATER)
        assert (await event_client.slot_starts())["visit/2"] == "2031-10-04T20:30"


async def test_an_unchanged_end_follows_a_start_that_passes_it():
    """Postponing to another day needs only the new start. A later start on the same evening keeps the end."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform)
        browser = await sign_in()
        await event_client.buy()
        for start, end in ("2031-10-04T20:00", "2031-10-04T22:00"), ("2031-10-05T20:00", "2031-10-05T22:00"):
            await browser.open(f"{event_client.console}/settings/time")
            await browser.send({"begins": start, "ends": "2031-10-04T22:00"})
            event = await event_client.call("GET")
            assert (event["starts_at"], event["ends_at"]) == (start, end)


async def test_all_days_move_with_the_start():
    """The dialog of an event with days asks for no end."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform, DAY_TICKETS)
        browser = await sign_in()
        await browser.open(f"{event_client.console}/settings/time")
        await browser.send({"begins": "2031-04-11T11:00"})
        assert [day["ends_at"] for day in (await event_client.call("GET"))["days"]] == [
            "2031-04-11T23:00",
            "2031-04-12T23:00",
        ]


async def test_slots_follow_on_all_dates_of_a_series():
    """A later start moves the slots. Adding earlier slots afterwards does not move the existing ones."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform, EVENT_WITH_SLOTS)
        browser = await sign_in()
        body = {"event": event_client.id, "rule": "FREQ=WEEKLY;COUNT=2", "open": True}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        row = {"title": "Visit", "times": "19:00-23:30", "minutes": "30", "capacity": "4"}
        await settle()
        for page, fields, count in ("settings/time", ONE_HOUR_LATER, 6), ("slots/rows/visit/edit", row, 9):
            await browser.open(f"/console/events/{series}/{page}")
            await browser.send(fields)
            await settle()
            for date in (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"]:
                starts = await EventClient(platform, date["event"]).slot_starts()
                assert starts["visit/2"].partition("T")[2] == "20:30"
                assert len(starts) == count
                assert date["by_hand"] is False, "the date must not count as edited individually"


@pytest.mark.parametrize(("choice", "refund_minor"), [("unused", 2000), ("1", 4000)])
async def test_cancelling_after_the_end_refunds_used_tickets_only_by_choice(choice, refund_minor):
    """One of two €20 tickets was checked in. The event is cancelled 13 days after it ended.

    The form value "1" chooses to refund all tickets.
    """
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform)
        order = await event_client.buy(tickets=2)
        await event_client.scan(order)
        wall_clock.move_to("2031-10-17T10:00")
        await settle()
        browser = await sign_in()
        page = await submit_without_confirming(browser, event_client.console, action="cancel")
        assert "Refund unused tickets: €20" in page and "1 checked-in ticket: €40" in page
        await browser.send({"action": "cancel", "return_money": choice})
        await settle()
        assert (await event_client.call("GET"))["status"] == "cancelled"
        assert (await event_client.read(order))["payment"]["refund_minor"] == refund_minor


async def test_event_that_ended_long_ago_cannot_be_moved_or_cancelled():
    """Fifteen days after the event is too late, whereas the previous test succeeds after 13."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform)
        await event_client.scan(await event_client.buy())
        wall_clock.move_to("2031-10-19T10:00")
        await settle()
        browser = await sign_in()
        times = {"begins": "2031-11-01T19:00", "ends": "2031-11-01T22:00"}
        assert "Reschedule" not in await browser.open(event_client.console)
        for path, fields in ("", {"action": "cancel"}), ("/settings/time", times):
            page = await submit_without_confirming(browser, event_client.console + path, **fields)
            assert 'name="sure"' not in page and 'role="alert"' in page


@pytest.mark.parametrize(
    ("times", "day", "first", "last", "count"),
    [
        (FESTIVAL, "2", "2031-06-07T00:00", "2031-06-07T08:00", 8),
        (DAY_TICKETS, "day-2", "2031-04-05T00:00", "2031-04-05T08:00", 8),
        (CLOCK_CHANGE_NIGHT, "1", "2031-10-25T22:00", "2031-10-26T06:00", 9),
        (CLOCK_CHANGE_NIGHT, "1", "2031-10-26T06:00", "2031-10-26T08:00", 2),
        (EVENING, "1", "2031-10-05T00:00", "2031-10-05T02:00", 2),
    ],
)
async def test_shifts_are_created_at_the_times_that_the_dialog_shows(times, day, first, last, count):
    """The night when clocks go back has an extra shift, and the event is extended to cover the last shift."""
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform, EVENING | times)
        browser = await sign_in()
        fields = {"kind": "extra", "titles": "Bar", "capacity": "3", "minutes": "60"}
        fields |= {"day": day, "times": f"{first[11:]}-{last[11:]}"}
        preview = await submit_without_confirming(
            browser, f"{event_client.console}/slots/new", **fields, preview="1"
        )
        assert f"{last[11:]} · {count} " in preview and not await event_client.slot_starts()
        await browser.send(fields)
        slots = (await event_client.call("GET", "/slots"))["items"]
        assert slots[0]["start_time"][:16] == first
        assert slots[-1]["end_time"][:16] == last
        assert len(slots) == count
        assert (await event_client.call("GET"))["ends_at"] >= last
        assert f"{last[11:]} · {count} " in await browser.open(f"{event_client.console}/slots/rows/bar/edit")


async def test_moving_slots_needs_confirmation_but_adding_earlier_ones_does_not():
    async with running_console() as (platform, _, sign_in):
        event_client = await open_event_client(platform, EVENT_WITH_SLOTS)
        browser = await sign_in()
        await event_client.order(tickets=[{"category": "std", "slot": "visit/2"}])
        for times, booked in ("18:00-22:00", "19:30"), ("17:00-21:00", "18:30"):
            await browser.open(f"{event_client.console}/slots/rows/visit/edit")
            await browser.send({"title": "Visit", "times": times, "minutes": "30", "capacity": "4"})
            assert (await event_client.slot_starts())["visit/2"][11:] == booked
            assert ("1 person" in browser.confirmation) == (booked != "19:30")
