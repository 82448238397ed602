"""Tests what a club and its members read when a daily series with hourly slots changes."""

import asyncio
import re
from html import unescape

import pytest

from tests.support.console.browsing import running_console
from tests.support.meetups import png
from tests.support.platform import EVENT, running_platform
from tests.support.rescheduling import settle
from tests.support.series.changes import series_mails
from tests.support.series.club import (
    EVENING,
    EVENING_PRICES,
    NOON,
    club_series,
    court_order,
    open_club,
    paid_court,
)
from tests.support.series.priced_series import PRICED, accepted
from tests.support.series.series import advance_clock_to, create_weekly_series, fetch_dates, wait_for_series
from veltrix.features.series.occurrence_generator import OccurrenceGenerator
from veltrix.features.series.updates import SeriesUpdates
from veltrix.pages.console.series import tabs

THREE_DAYS = "FREQ=DAILY;COUNT=3"
SECOND_DAY = {"from": "2031-03-19", "to": "2031-03-19"}


def plain(text):
    return " ".join(unescape(text).split())


async def read_event(platform, event):
    return accepted(await platform.organizer.get(f"/v1/events/{event}"))


async def change_series(platform, series, event, **change):
    body = {"event": event, "merge": True, "all_upcoming": True} | change
    accepted(await platform.organizer.post(f"/v1/series/{series}/changes", json=body))
    await wait_for_series(platform, series)


async def close_period(platform, series, period):
    accepted(await platform.organizer.post(f"/v1/series/{series}/closures", json=period))
    await settle()
    await wait_for_series(platform, series)


@pytest.mark.parametrize("zone", ["Europe/London", "Europe/Paris"])
async def test_corrected_zone_is_announced_with_the_own_slot(zone):
    async with running_platform() as platform:
        series, events = await club_series(platform, THREE_DAYS)
        link = await paid_court(platform, events[1], EVENING)
        correction = {"starts_at": "2031-03-18T08:00", "time_zone": zone}
        await change_series(platform, series, events[0], reschedule=correction)
        await settle()
        ((_, subject, text),) = (mail for mail in series_mails(platform) if "New time" in mail[1])
        page = (await platform.public.get(f"/r/{link}")).text
        for shown in subject, text, page:
            assert f"20:00 to 21:00 ({zone})" in plain(shown)
        for shown in text, page:
            assert "20:00 to 21:00 (Europe/Berlin)" in plain(shown)
        assert re.search(r"Moved from [^.]*20:00 \(Europe/Berlin\)", plain(text))


async def test_running_date_follows_the_series_but_keeps_its_times():
    async with running_platform() as platform:
        advance_clock_to(platform, "2031-03-18T10:00")
        times = {"starts_at": "2031-03-18T08:00", "ends_at": "2031-03-18T22:00"}
        today = accepted(await platform.organizer.post("/v1/events", json=EVENT | times))["id"]
        series = await create_weekly_series(platform, event=today, rule=THREE_DAYS)
        tomorrow = (await fetch_dates(platform, series))[1]["event"]
        await change_series(platform, series, tomorrow, patch={"venue": "Hall 2"})
        await change_series(platform, series, tomorrow, what="open", all_upcoming=False)
        move = {"starts_at": "2031-03-19T09:00", "time_zone": "Europe/London"}
        await change_series(platform, series, tomorrow, reschedule=move)
        event = await read_event(platform, today)
        assert (event["series"], event["status"], event["venue"]["values"]["en"]) == (
            series,
            "open",
            "Hall 2",
        )
        assert (event["starts_at"][:16], event["time_zone"]) == (times["starts_at"], "Europe/London")


async def test_past_people_skip_dates_without_bookings(monkeypatch):
    monkeypatch.setattr(tabs, "_ROWS", 1)
    async with running_console() as (platform, _, sign_in):
        series, events = await club_series(platform, "FREQ=DAILY;COUNT=5")
        await paid_court(platform, events[0], EVENING, name="Bo")
        await paid_court(platform, events[2], EVENING, name="Cy")
        advance_clock_to(platform, "2031-03-25T10:00")
        owner, path = await sign_in(), f"/console/series/{series}/attendees"
        page = await owner.open(f"{path}?when=past")
        assert "cy@example.org" in page and "Earlier dates" in page and "Later dates" not in page
        page = await owner.open(path + unescape(re.search(r'href="(\?[^"]*cursor=[^"]*)"', page)[1]))
        assert "bo@example.org" in page and "Earlier dates" not in page


async def test_saving_during_a_closure_says_that_dates_are_updated(monkeypatch):
    released, update_series = asyncio.Event(), SeriesUpdates._update_series

    async def waiting(*arguments):
        await released.wait()
        await update_series(*arguments)

    async with running_console() as (platform, _, sign_in):
        series, events = await club_series(platform, THREE_DAYS)
        owner = await sign_in()
        await owner.open(f"/console/events/{series}/settings/venue")
        monkeypatch.setattr(SeriesUpdates, "_update_series", waiting)
        period = {"from": "2031-03-18", "to": "2031-03-18"}
        accepted(await platform.organizer.post(f"/v1/series/{series}/closures", json=period))
        refused = await owner.send({"venue": "Hall 2"})
        released.set()
        assert "Dates are still being updated" in refused and "Nothing was saved" in refused
        assert "Hall 2" in refused
        await settle()
        await wait_for_series(platform, series)
        await owner.send({"venue": "Hall 2"})
        await wait_for_series(platform, series)
        assert (await read_event(platform, events[2]))["venue"]["values"]["en"] == "Hall 2"


@pytest.mark.parametrize(
    ("has_slots", "preview"),
    [
        (True, "Full refund until 1 day before your time slot."),
        (False, "Full refund until .*19 March"),
    ],
)
async def test_refund_preview_of_a_series_ignores_the_next_dates_lapsed_deadline(has_slots, preview):
    async with running_console() as (platform, _, sign_in):
        if not has_slots:
            event = await platform.open_event(
                **PRICED | {"starts_at": "2031-03-18T08:00", "ends_at": "2031-03-18T09:00"}
            )
            series = await create_weekly_series(platform, event=event, rule=THREE_DAYS)
        else:
            series, _ = await club_series(platform, THREE_DAYS)
        advance_clock_to(platform, "2031-03-18T10:00")
        owner = await sign_in()
        page = plain(await owner.open(f"/console/events/{series}/settings/refunds"))
        assert re.match(preview, re.search(r"Buyers will read</span> <br> ([^<]*)", page)[1])


async def test_closure_names_the_own_slot_and_offers_a_refund_only_to_payers():
    async with running_platform() as platform:
        series, events = await club_series(platform, THREE_DAYS)
        link = await paid_court(platform, events[1], EVENING)
        accepted(await platform.register(events[1], court_order(NOON, name="Bo")))
        await close_period(platform, series, SECOND_DAY)
        offers = {
            to: "refund" in text for to, subject, text in series_mails(platform) if "Cancelled" in subject
        }
        assert offers == {"ada@example.org": True, "bo@example.org": False}
        page = plain((await platform.public.get(f"/r/{link}")).text)
        assert re.search(r"cancelled the date on [^.]*(\d\d:\d\d)", page)[1] == "20:00"


async def test_public_page_opens_while_new_dates_await_their_events(monkeypatch):
    released, step = asyncio.Event(), OccurrenceGenerator._materialize

    async def waiting(*arguments):
        await released.wait()
        return await step(*arguments)

    async with running_platform() as platform:
        advance_clock_to(platform, "2031-03-01T10:00")
        series, _ = await club_series(platform, "FREQ=MONTHLY")
        monkeypatch.setattr(OccurrenceGenerator, "_materialize", waiting)
        advance_clock_to(platform, "2033-03-01T10:00")
        await settle()
        await settle()
        last = (await fetch_dates(platform, series))[-1]
        page = await platform.public.get(f"/e/acme/{series}")
        released.set()
        assert (last["status"], page.status_code) == ("planned", 200)


async def test_link_for_all_dates_outlives_the_date_on_which_it_was_created():
    async with running_console() as (platform, _, _):
        series, events = await club_series(platform, THREE_DAYS)

        async def join_path(**body):
            link = accepted(await platform.organizer.post(f"/v1/events/{events[1]}/doors", json=body))
            return "/door/" + link["url"].partition("/door/")[2]

        for_all, for_one = await join_path(all_dates=True), await join_path()
        await close_period(platform, series, SECOND_DAY)
        assert (await platform.organizer.get(f"/v1/events/{events[1]}")).status_code == 404
        assert events[2] in (await platform.public.get(for_all)).text
        joined = await platform.public.post(for_all, data={"name": "Kim", "date": events[2]})
        assert joined.headers["location"] == f"/door/{events[2]}"
        assert (await platform.public.get(for_one)).status_code == 410


async def test_console_lists_of_times_follow_entry_hours():
    async with running_console() as (platform, _, sign_in):
        event = await open_club(platform, categories=EVENING_PRICES)
        order = accepted(await platform.register(event, court_order(NOON)))["registration"]["id"]
        owner = await sign_in()
        form = await owner.open(f"/console/events/{event}/add")
        assert re.search(rf'value="{EVENING}"[^<]* · Evening<', form)
        form = await owner.open(f"/console/events/{event}/people/{order}?open=move&seat=1")
        offered = dict(re.findall(r'name="slot\.(\w+)"(.*?)</select>', form, re.DOTALL))
        assert f'"{NOON}"' in offered["std"] and f'"{EVENING}"' not in offered["std"]
        assert f'"{EVENING}"' in offered["late"] and f'"{NOON}"' not in offered["late"]


async def test_branding_of_a_series_leaves_a_dates_own_picture():
    async with running_console() as (platform, _, sign_in):
        series, events = await club_series(platform, THREE_DAYS)
        image = await platform.organizer.post(
            "/v1/images?use=picture", content=png(size=(800, 400)), headers={"content-type": "image/png"}
        )
        own = image.json()["id"]
        accepted(await platform.organizer.put(f"/v1/events/{events[0]}/branding", json={"picture": own}))
        owner = await sign_in()
        path = f"/console/events/{series}/picture"
        await owner.open(path)
        await owner.client.post(
            path, data=owner.hidden_fields(), files={"file": ("a.png", png(9, (800, 400)))}
        )
        first, second = [
            accepted(await platform.organizer.get(f"/v1/events/{event}/branding"))["picture"]
            for event in events[:2]
        ]
        shared = accepted(await platform.organizer.get(f"/v1/series/{series}/branding"))["picture"]
        assert (first, second) == (own, shared) and shared not in ("", own)
