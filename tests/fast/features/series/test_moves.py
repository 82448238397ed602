"""A change of a series does to each date what it does to a single event. The dates are Tuesdays at 19:00."""

import pytest

from tests.support.console.browsing import mails, running_console
from tests.support.console.forms import form_of
from tests.support.platform import running_platform
from tests.support.rescheduling import (
    EVENT_WITH_SLOTS,
    PRICED_EVENT,
    EventClient,
    open_event_client,
    schedule_message,
    settle,
)
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from tests.support.slots import programme_item

pytestmark = pytest.mark.extended

ROOM = programme_item("room", "19:00", "std", count=4)
SECOND_SLOT = [{"category": "std", "slot": "room/2"}]
AN_HOUR_LATER = {"begins": "2031-03-18T20:00", "ends": "2031-03-18T22:00"}


async def series_with_slots(platform):
    series, events = await create_rebookable_series(platform, programme=[ROOM], venue="Cellar")
    return series, [EventClient(platform, event) for event in events]


async def change_all(platform, series, first, **patch):
    body = {"event": first.id, "patch": patch, "merge": True}
    (await platform.organizer.post(f"/v1/series/{series}/changes", json=body)).raise_for_status()
    await wait_for_series(platform, series)


async def test_preview_lists_each_date_and_the_move_updates_calendars_and_messages():
    async with running_console() as (platform, _, sign_in):
        (series, dates), browser = await series_with_slots(platform), await sign_in()
        order = await dates[1].order(tickets=SECOND_SLOT)
        await schedule_message(dates[1], "Thanks", when="at", time="2031-03-25T21:00:00Z")
        await dates[2].call("POST", "/reschedule", starts_at="2031-04-01T10:00")
        await dates[3].call("PATCH", title="Special")
        path = f"/console/events/{series}/settings/time"
        form = form_of(await browser.open(path)) | AN_HOUR_LATER
        preview = (await browser.client.post(path, data=form)).text
        assert (preview.count("Other date"), preview.count("Unchanged")) == (5, 1) and "1 booking" in preview
        await browser.send(form_of(preview))
        await settle()
        starts = [(await date.slot_starts())["room/1"][11:] for date in dates]
        assert starts == ["20:00", "20:00", "10:00", "20:00", "20:00", "20:00"]
        assert (await dates[1].call("GET", "/messages"))["items"][0]["sends_at"].startswith(
            "2031-03-25T22:00"
        )
        (mail,) = [mail for to, mail in mails(platform) if to == "ada@example.org"]
        (calendar,) = {
            part.get_payload(decode=True) for part in mail.walk() if part.get_filename("").endswith(".ics")
        }
        assert b"DTSTART:20310325T1930" in calendar and f"UID:{order['id']}\r".encode() in calendar


async def test_edit_of_one_date_shields_only_what_was_edited():
    async with running_platform() as platform:
        series, dates = await series_with_slots(platform)
        await dates[1].call("POST", "/slots/cancel", slots=["room/3"])
        await dates[1].call("PATCH", venue="Attic")
        for name, date in ("Ada", dates[1]), ("Bob", dates[2]):
            await date.order(name, SECOND_SLOT)
        await change_all(
            platform, series, dates[0], venue="Barn", programme=[ROOM, programme_item("noon", "12:00", "std")]
        )
        for date in dates:
            event = await date.call("GET")
            closed = [item["slots"]["closed"] for item in event["programme"]]
            expected = ("Attic", [[3], []]) if date is dates[1] else ("Barn", [[], []])
            assert (event["venue"]["values"]["en"], closed, event["starts_at"][11:]) == (*expected, "12:00")
        assert [to for to, _ in mails(platform)] == ["bob@example.org"]
        assert [date["event"] for date in await fetch_dates(platform, series) if date["by_hand"]] == [
            dates[1].id
        ]


async def test_earlier_edits_of_the_first_date_do_not_spread():
    async with running_platform() as platform:
        series, dates = await series_with_slots(platform)
        await dates[0].call("POST", "/slots/cancel", slots=["room/3"])
        await change_all(
            platform,
            series,
            dates[0],
            programme=[programme_item("room", "19:00", "std", count=4, capacity=7, closed=[3])],
        )
        (item,) = (await dates[1].call("GET"))["programme"]
        assert (item["slots"]["capacity"], item["slots"]["closed"]) == (7, [])


async def test_every_date_and_its_free_slots_can_be_chosen_for_a_change_of_date():
    async with running_platform() as platform:
        first = await open_event_client(platform, EVENT_WITH_SLOTS, programme=[ROOM])
        series = await create_weekly_series(
            platform, event=first.id, rule="FREQ=DAILY;COUNT=30", changeable_until=2
        )
        last = EventClient(platform, (await fetch_dates(platform, series))[-1]["event"])
        await last.order("Bob", SECOND_SLOT)
        path = f"/r/{(await first.order(tickets=SECOND_SLOT))['link']}/date"
        assert "month=2031-11" in (await platform.public.get(path)).text
        form = form_of((await platform.public.get(path, params={"month": "2031-11", "date": last.id})).text)
        assert (form["date"], form["slot"]) == (last.id, "room/1")
        assert "done=date" in (await platform.public.post(path, data=form)).headers["location"]


async def test_change_of_date_mentions_a_payment_only_if_there_is_one():
    async with running_platform() as platform:
        prices = {name: PRICED_EVENT[name] for name in ("categories", "payment")}
        _, events = await create_rebookable_series(platform, **prices)
        first = EventClient(platform, events[0])
        for order, is_paid in ((await first.buy(), True), (await first.order("Bob"), False)):
            dialog = (await platform.public.get(f"/r/{order['link']}/date")).text
            assert "date" in form_of(dialog)
            assert ("Your payment moves" in dialog) == is_paid


@pytest.mark.parametrize("is_moved_alone_first", [False, True])
@pytest.mark.parametrize("offers_refund", [False, True])
async def test_organizer_decides_on_the_refund_for_paid_later_dates(is_moved_alone_first, offers_refund):
    async with running_console() as (platform, _, sign_in):
        prices = {name: PRICED_EVENT[name] for name in ("categories", "payment")}
        (series, events), browser = await create_rebookable_series(platform, **prices), await sign_in()
        first, second = (EventClient(platform, event) for event in events[:2])
        await second.buy()
        if is_moved_alone_first:
            await first.call("POST", "/reschedule", starts_at=AN_HOUR_LATER["begins"])
            form = form_of(await browser.open(f"/console/series/{series}/later?event={first.id}"))
        else:
            path = f"/console/events/{series}/settings/time"
            form = form_of(
                (await browser.client.post(path, data=form_of(await browser.open(path)) | AN_HOUR_LATER)).text
            )
        if not offers_refund:
            del form["full_refund"]
        await browser.send(form)
        await wait_for_series(platform, series)
        moved = await second.call("GET")
        assert (moved["starts_at"], bool(moved["full_refund_until"])) == ("2031-03-25T20:00", offers_refund)


@pytest.mark.parametrize("is_slot_added", [False, True])
async def test_dates_with_an_early_slot_and_future_dates_move_equally(is_slot_added):
    async with running_platform() as platform:
        programme = [ROOM, programme_item("early", "17:00", "std")]
        series, events = await create_rebookable_series(
            platform, programme=[ROOM] if is_slot_added else programme
        )
        if is_slot_added:
            await change_all(platform, series, EventClient(platform, events[0]), programme=programme)
        body = {
            "event": events[0],
            "reschedule": {"starts_at": f"2031-03-18T{18 if is_slot_added else 20}:00"},
        }
        await platform.organizer.post(f"/v1/series/{series}/changes", json=body)
        await wait_for_series(platform, series)
        await platform.organizer.patch(f"/v1/series/{series}", json={"rule": "FREQ=WEEKLY;COUNT=7"})
        await wait_for_series(platform, series)
        dates = [EventClient(platform, date["event"]) for date in await fetch_dates(platform, series)]
        assert [(await date.slot_starts())["early/1"][11:] for date in dates] == ["18:00"] * 7


async def test_change_from_an_edited_date_reaches_others_but_ends_no_postponement():
    async with running_platform() as platform:
        series, dates = await series_with_slots(platform)
        await dates[0].call("PATCH", venue="Attic")
        await dates[1].call("POST", "/postpone", notify=True)
        await change_all(platform, series, dates[0], venue="Barn", starts_at="2031-03-18T18:30")
        event = await dates[1].call("GET")
        assert event["venue"]["values"]["en"] == "Barn" and "postponed_at" in event


async def test_date_is_created_although_its_programme_would_begin_on_the_day_before():
    async with running_platform() as platform:
        first = await open_event_client(platform, programme=[{"time": "06:00", "title": "Set-up"}])
        series = await create_weekly_series(platform, event=first.id, rule="", dates=["2031-10-05T10:00"])
        assert [date["status"] for date in await fetch_dates(platform, series)] == ["open", "open"]
