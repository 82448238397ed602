"""Tests what a daily series needs over the years: closed periods, old dates, helpers and evening prices."""

import re
from html import unescape

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import running_platform
from tests.support.rescheduling import settle
from tests.support.series.changes import series_mails
from tests.support.series.club import (
    EVENING,
    EVENING_PRICES,
    MORNING,
    NOON,
    club_series,
    court_order,
    open_club,
    paid_court,
)
from tests.support.series.date_changes import fetch_registration
from tests.support.series.priced_series import accepted, ticket_type
from tests.support.series.series import advance_clock_to, create_weekly_series, fetch_dates, wait_for_series
from tests.support.slots import programme_item
from veltrix.domain import limits

BREAK = {"from": "2031-03-20", "to": "2031-03-23"}


async def statuses(platform, series, **query):
    return {date["starts_at"][5:10]: date["status"] for date in await fetch_dates(platform, series, **query)}


async def continue_at(platform, series, local):
    advance_clock_to(platform, local)
    await settle()
    await settle()
    await wait_for_series(platform, series)


async def test_closing_a_period_cancels_booked_dates_and_leaves_out_the_others():
    async with running_console() as (platform, _, sign_in):
        series, events = await club_series(platform, "FREQ=DAILY;COUNT=8")
        links = [await paid_court(platform, events[index], EVENING) for index in (2, 4, 6)]
        owner = await sign_in()
        assert f"/console/series/{series}/closure" in await owner.open(f"/console/series/{series}")
        await owner.open(f"/console/series/{series}/closure")
        impact = await owner.send(BREAK | {"note": "New floor <b>"})
        assert "2 bookings are affected" in impact
        assert "Sales for these dates: €80" in impact
        assert "2 dates without bookings are left out" in impact
        assert set((await statuses(platform, series)).values()) == {"open"}

        links.append(await paid_court(platform, events[2], MORNING, name="Bo"))
        assert "3 bookings are affected" in await owner.send({"refund": "1"}), "a new booking is shown first"
        await owner.send({"refund": "1"})
        await settle()
        await wait_for_series(platform, series)
        assert await statuses(platform, series) == {
            "03-18": "open", "03-19": "open", "03-20": "cancelled", "03-22": "cancelled", "03-24": "open",
            "03-25": "open",
        }  # fmt: skip
        totals = [(await fetch_registration(platform, link))["payment"]["total_minor"] for link in links]
        assert totals == [0, 0, 4000, 0]
        notified = [to for to, _, text in series_mails(platform) if "New floor <b>" in text]
        assert sorted(notified) == ["ada@example.org", "bo@example.org"]


async def test_closed_period_covers_dates_that_do_not_exist_yet():
    async with running_platform() as platform:
        advance_clock_to(platform, "2031-03-01T10:00")
        series, _ = await club_series(platform, "FREQ=WEEKLY")
        winter = {"from": "2031-12-20", "to": "2032-01-06"}
        impact = accepted(await platform.organizer.get(f"/v1/series/{series}/closure-impact", params=winter))
        assert (impact["dates"], impact["left_out"], impact["bookings"]) == ([], 3, 0)
        accepted(await platform.organizer.post(f"/v1/series/{series}/closures", json=winter))
        await wait_for_series(platform, series)
        await continue_at(platform, series, "2031-12-01T10:00")
        around = await statuses(platform, series, **{"from": "2031-12-15", "to": "2032-01-14"})
        assert around == {"12-16": "open", "01-13": "open"}


async def test_closed_period_follows_the_actual_times_of_moved_dates():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        events = [date["event"] for date in await fetch_dates(platform, series)]
        for event, day in ((events[1], "2031-03-29"), (events[2], "2031-03-26")):
            times = {"starts_at": f"{day}T19:00", "ends_at": f"{day}T21:00"}
            accepted(await platform.organizer.patch(f"/v1/events/{event}", json=times))
        await settle()
        period = {"from": "2031-03-24", "to": "2031-03-27"}
        accepted(await platform.organizer.post(f"/v1/series/{series}/closures", json=period))
        await settle()
        await wait_for_series(platform, series)
        assert list(await statuses(platform, series)) == ["03-18", "03-29", "04-08", "04-15", "04-22"]


@pytest.mark.parametrize(
    ("changes", "field"),
    [
        ({"from": "soon"}, "/from"),
        ({"to": "2031-03-19"}, "/to"),
        ({"to": "9999-12-31"}, "/to"),
        ({"from": "9999-12-31"}, "/from"),
    ],
)
async def test_impossible_period_is_refused(changes, field):
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule="FREQ=WEEKLY;COUNT=2")
        refused = await platform.organizer.post(f"/v1/series/{series}/closures", json=BREAK | changes)
        assert [error["field"] for error in refused.json()["errors"]] == [field]


async def test_past_begins_with_the_latest_date_and_each_month_is_linked():
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform, rule="FREQ=WEEKLY;COUNT=12")
        events = [date["event"] for date in await fetch_dates(platform, series)]
        advance_clock_to(platform, "2031-05-01T10:00")
        owner = await sign_in()

        async def listed(query):
            page = await owner.open(f"/console/series/{series}{query}")
            return [events.index(event) for event in re.findall(r'/console/events/(\w+)/people"', page)]

        assert await listed("") == [7, 8, 9, 10, 11]
        assert await listed("?when=past") == [6, 5, 4, 3, 2, 1, 0]
        assert await listed("?when=2031-04") == [2, 3, 4, 5, 6]
        months = re.findall(r'\?when=(\d{4}-\d\d)"', await owner.open(f"/console/series/{series}"))
        assert months == ["2031-03", "2031-04", "2031-05", "2031-06"]

        path, query = f"/v1/series/{series}/dates", {"order": "latest", "limit": 7}
        cursor = accepted(await platform.organizer.get(path, params=query))["next_cursor"]
        assert [
            date["event"] for date in await fetch_dates(platform, series, cursor=cursor, **query)
        ] == events[4::-1]


async def test_dates_beyond_the_series_room_stay_in_lists_and_totals(monkeypatch):
    monkeypatch.setattr(limits, "SERIES_KEPT_DATES_MAX", 20)
    async with running_platform() as platform:
        advance_clock_to(platform, "2031-03-01T10:00")
        series, events = await club_series(platform, "FREQ=WEEKLY")
        await paid_court(platform, events[0], EVENING)
        await continue_at(platform, series, "2031-06-01T10:00")
        dates = await fetch_dates(platform, series)
        assert len(dates) > 20
        assert [date["event"] for date in dates[: len(events)]] == events
        listed = accepted(await platform.organizer.get("/v1/events", params={"series": series, "limit": 100}))
        assert {event["id"] for event in listed["items"]} == {date["event"] for date in dates}
        money = accepted(await platform.organizer.get(f"/v1/series/{series}/money"))
        assert money["figures"]["EUR"]["sales_minor"] == 4000


async def test_link_for_all_dates_opens_later_dates_until_its_end():
    async with running_console() as (platform, _, sign_in):
        advance_clock_to(platform, "2031-03-01T10:00")
        series, events = await club_series(platform, "FREQ=WEEKLY")
        owner = await sign_in()
        form = await owner.open(f"/console/events/{events[0]}/door?show=link&all_dates=1")
        assert 'value="2032-02-28"' in form
        path = f"/console/events/{events[0]}/doors"
        refused = await owner.send({"all_dates": "1", "expires_at": "2032-03-10"}, path)
        assert re.search(r'<input[^>]*name="expires_at"[^>]*aria-invalid="true"', refused)
        await owner.send({"all_dates": "1", "expires_at": "2032-02-28"}, path)

        await continue_at(platform, series, "2031-11-01T10:00")
        november = (await fetch_dates(platform, series, **{"from": "2031-11-02"}))[0]["event"]
        (link,) = accepted(await platform.organizer.get(f"/v1/events/{november}/doors"))["links"]
        join_path = "/door/" + link["url"].partition("/door/")[2]
        assert november in (await platform.public.get(join_path)).text
        await platform.organizer.delete(f"/v1/events/{november}/doors/{link['id']}")
        assert (await platform.public.get(join_path)).status_code == 410


async def test_console_limits_a_ticket_type_to_some_hours():
    async with running_console() as (platform, _, sign_in):
        event = await open_club(platform, categories=[ticket_type("std", 2400), ticket_type("late", 3200)])
        owner = await sign_in()
        path = f"/console/events/{event}/slots/hours"
        assert path in await owner.open(f"/console/events/{event}/slots")
        await owner.open(path)
        assert 'aria-invalid="true"' in await owner.send({"until.std": "25:00"})
        await owner.send({"until.std": "18:00", "from.late": "18:00"})
        assert (await platform.register(event, court_order(EVENING))).is_client_error
        assert (await platform.register(event, court_order(NOON, category="late"))).is_client_error
        accepted(await platform.register(event, court_order("court-1/11", category="late")))
        accepted(await platform.register(event, court_order("court-1/10", name="Bo")))


async def test_times_show_their_price_and_a_wrong_ticket_is_explained():
    async with running_platform() as platform:
        event = await open_club(platform, categories=EVENING_PRICES)
        page = (await platform.public.get(f"/e/{event}")).text
        assert re.search(rf'value="{NOON}"[^€]*€(\d+)', page)[1] == "24"
        assert re.search(rf'value="{EVENING}"[^€]*€(\d+)', page)[1] == "32"
        query = {"slot": EVENING, "n.std": 1, "step": "details"}
        answer = unescape((await platform.public.get(f"/e/{event}", params=query)).text)
        assert "Tickets for this time: Evening." in answer
        assert "Please choose a time." not in answer


async def test_time_of_another_tickets_row_is_explained():
    async with running_platform() as platform:
        event = await platform.open_event(
            starts_at="2031-03-18T14:00",
            ends_at="2031-03-18T18:00",
            categories=[{"key": "day", "title": "Daytime"}, {"key": "late", "title": "Evening"}],
            programme=[programme_item("early", "14:00", "day"), programme_item("evening", "16:00", "late")],
        )
        query = {"slot1": "evening/1", "n.day": 1, "step": "details"}
        assert (
            "Tickets for this time: Evening." in (await platform.public.get(f"/e/{event}", params=query)).text
        )
