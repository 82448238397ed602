"""Tests the console pages that manage a series (a repeating event) as a whole.

Each occurrence ("date") is an event of its own. The settings and tickets pages under /console/events/ also
accept a series id, and then update all dates in the background (`wait_for_series`). `sign_in()` returns a
team member's simulated browser, and `platform.organizer` is an API client.
"""

import asyncio
import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from tests.support.series.priced_dates import PRICED
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.features.series.updates import SeriesUpdates
from veltrix.ports.members import Role

FIRST_DATE_TIMES = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}


async def create_pottery_series(platform, **changes):
    """Create a series of four dates, and return its id and their event ids."""
    event = await platform.open_event(title="Töpfern & Tee", **FIRST_DATE_TIMES, **changes)
    series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=4")
    return series, [date["event"] for date in await fetch_dates(platform, series)]


async def test_old_series_slugs_keep_working_and_stay_reserved_until_dissolved():
    async with running_console() as (platform, _, sign_in):
        ada, (series, _), (other, _) = (
            await sign_in(),
            await create_pottery_series(platform),
            await create_pottery_series(platform),
        )
        assert "/series/acme/toepfern-tee-2" in await ada.open(f"/console/series/{other}/share")
        await ada.open(f"/console/series/{series}/share")
        assert "is not a valid slug" in await ada.send({"slug": "a/b"})
        assert 'href="/series/acme/clay-club"' in await ada.send({"slug": " Clay Club"})
        for path in ("/series/acme/toepfern-tee", "/series/acme/clay-club", f"/e/acme/{series}"):
            assert "Töpfern" in (await platform.public.get(path)).text
            assert (await platform.public.get(f"{path}/dates")).status_code == 200
        assert (await platform.public.get("/series/others/clay-club")).status_code == 404
        taken = await platform.organizer.patch(f"/v1/series/{other}", json={"slug": "toepfern-tee"})
        assert "is taken" in taken.text
        await platform.organizer.delete(f"/v1/series/{series}")
        freed = await platform.organizer.patch(f"/v1/series/{other}", json={"slug": "toepfern-tee"})
        assert freed.json()["slug"] == "toepfern-tee"


async def test_series_setting_applies_to_all_dates_that_do_not_override_it():
    async with running_console() as (platform, _, sign_in):
        ada, (series, events) = (
            await sign_in(),
            await create_pottery_series(platform, payment={"at_door": True}),
        )
        await platform.organizer.patch(f"/v1/events/{events[1]}", json={"venue": "The old mill"})
        await platform.organizer.patch(f"/v1/events/{events[2]}", json={"description": "Glazing"})
        await ada.open(f"/console/events/{series}/settings/venue")
        assert "Saved." in await ada.send({"venue": "Quay 12"})
        await wait_for_series(platform, series)
        await ada.open(f"/console/series/{series}/new-date")
        assert "in the future" in await ada.send({"add": "2020-01-01T10:00"})
        assert "Date added." in await ada.send({"add": "2031-05-01T10:00"})
        await wait_for_series(platform, series)
        venues = [
            (await platform.organizer.get(f"/v1/events/{date['event']}")).json()["venue"]["values"]["en"]
            for date in await fetch_dates(platform, series)
        ]
        assert venues == ["Quay 12", "The old mill", "Quay 12", "Quay 12", "Quay 12"]


async def test_event_only_actions_redirect_for_a_series_and_access_is_enforced():
    async with running_console() as (platform, _, sign_in):
        ada, (series, events) = await sign_in(), await create_pottery_series(platform)
        await ada.open(f"/console/events/{series}/settings/venue")
        await ada.send({"action": "cancel", "sure": "cancel_event"}, f"/console/events/{series}")
        assert ada.page.url.path == f"/console/series/{series}"
        assert [date["status"] for date in await fetch_dates(platform, series)] == ["open"] * 4
        limited, viewer = await sign_in(Role.MANAGER, events=(events[0],)), await sign_in(Role.VIEWER)
        assert (await limited.client.get(f"/console/events/{series}/settings")).status_code == 404
        assert "/options/" not in await viewer.open(f"/console/series/{series}")
        assert (await viewer.client.get(f"/console/series/{series}/options/booking")).status_code == 403


async def test_person_has_one_row_with_all_dates_and_amount_due():
    async with running_console() as (platform, _, sign_in):
        ada, (series, events) = await sign_in(), await create_pottery_series(platform, **PRICED)
        for event, name in ((events[0], "Bo"), (events[2], "Bo"), (events[2], "Cy")):
            assert (await platform.register(event, order_body(name) | {"payment": "at_door"})).is_success
        page = await ada.open(f"/console/series/{series}/attendees")
        assert (page.count("bo@example.org"), page.count("cy@example.org")) == (1, 1)
        assert re.findall(r">(\d+\s\w+) 2031</a>", page) == ["18\xa0Mar", "1\xa0Apr", "1\xa0Apr"]
        # Each date costs €25.
        assert re.findall(r"€(\d+) due", page) == ["50", "25"]
        assert "bo@example.org" not in await ada.open(f"/console/series/{series}/attendees?q=cy@")
        assert "€75" in await ada.open(f"/console/series/{series}/money")


async def test_money_tab_marks_a_cancelled_date_instead_of_counting_its_tickets():
    async with running_console() as (platform, _, sign_in):
        ada, (series, events) = await sign_in(), await create_pottery_series(platform, **PRICED)
        for event in events[:2]:
            assert (await platform.register(event, order_body("Bo") | {"payment": "at_door"})).is_success
        await platform.organizer.post(f"/v1/events/{events[1]}/cancel")
        page = await ada.open(f"/console/series/{series}/money")
        assert re.findall(r"\d of \d places taken|Cancelled", page) == ["1 of 3 places taken", "Cancelled"]


async def test_a_dialog_changes_only_its_own_options():
    async with running_console() as (platform, _, sign_in):
        ada, (series, _) = await sign_in(), await create_pottery_series(platform)
        await ada.open(f"/console/series/{series}/options/booking")
        assert "Date changes until 2 days before" in await ada.send({"changeable_until": "48", "open": "1"})
        await ada.open(f"/console/series/{series}/options/warning")
        assert 'id="people-error"' in await ada.send({"people": "0"})
        assert "Below 4, 3 days before" in await ada.send({"people": "4"})
        saved = (await platform.organizer.get(f"/v1/series/{series}")).json()
        assert (saved["open"], saved["changeable_until"]) == (True, 48)


async def test_price_applies_to_all_dates_and_capacity_must_cover_fullest_date():
    """Single-use codes belong to single dates, so the tab offers none."""
    async with running_console() as (platform, _, sign_in):
        ticket = {"key": "std", "title": "Evening", "price": {"amount_minor": 2500, "currency": "EUR"}}
        ada = await sign_in()
        series, events = await create_pottery_series(platform, categories=[ticket], payment={"at_door": True})
        for name in ("Bo", "Cy"):
            assert (await platform.register(events[2], order_body(name))).is_success
        path = f"/console/events/{series}/tickets"
        # `add=b` would add a batch of single-use codes.
        assert "add=b" not in await ada.open(path)
        await ada.open(f"{path}?edit=t-std")
        price_field = re.search(r'name="([^"]*price)"', ada.page.text)[1]
        assert "Saved." in await ada.send({price_field: "30"})
        await wait_for_series(platform, series)
        for event in events:
            (saved,) = (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"]
            assert saved["price"]["amount_minor"] == 3000
        await ada.open(f"{path}?edit=seats")
        # A capacity of one is below the two tickets sold for the third date.
        await ada.send({"p0.seats": "1"})
        assert ada.page.status_code == 422


def block_method(monkeypatch, owner, method):
    """Make a method wait until the returned event is set."""
    released = asyncio.Event()
    original = getattr(owner, method)

    async def waiting(*args, **kwargs):
        await released.wait()
        return await original(*args, **kwargs)

    monkeypatch.setattr(owner, method, waiting)
    return released


@pytest.mark.parametrize("step", ["_update_series", "_update_occurrence"])
async def test_pages_show_what_was_saved_while_dates_are_updated(monkeypatch, step):
    """The pages show a notice and refresh.

    A course's total appears only when all dates have the new price.
    """
    async with running_console() as (platform, _, sign_in):
        ticket = {"key": "std", "title": "Evening", "price": {"amount_minor": 18000, "currency": "EUR"}}
        ada = await sign_in()
        series, _ = await create_pottery_series(platform, categories=[ticket], payment={"at_door": True})
        await platform.organizer.patch(f"/v1/series/{series}", json={"only_together": True})
        released = block_method(monkeypatch, SeriesUpdates, step)
        tickets = f"/console/events/{series}/tickets"
        await ada.open(f"{tickets}?edit=t-std")
        pages = [await ada.send({"t0.price": "30"}), await ada.open(f"/console/series/{series}")]
        calendar = await ada.open(f"/console/series/{series}/calendar")
        released.set()
        for page in pages:
            assert re.findall(r"€[\d,.]+", page) == ["€30"]
            assert "still being updated" in page and "data-refresh" in page and "edited" not in page
        assert "€" not in calendar
        await wait_for_series(platform, series)
        for path in (tickets, f"/console/series/{series}"):
            page = await ada.open(path)
            assert "€120 for 4 dates" in page and "data-refresh" not in page


async def test_previews_wait_while_dates_are_updated_and_other_pages_say_so(monkeypatch):
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        first = await platform.open_event(**FIRST_DATE_TIMES)
        series = await create_weekly_series(platform, event=first, open=False)
        draft = (await fetch_dates(platform, series))[1]["event"]
        released = block_method(monkeypatch, SeriesUpdates, "_update_series")
        change = {"event": draft, "patch": {"venue": "The old mill"}}
        (await platform.organizer.post(f"/v1/series/{series}/changes", json=change)).raise_for_status()
        previews = [
            f"/console/series/{series}/later?what=open&event={first}",
            f"/console/events/{draft}/opening?all=1",
        ]
        others = [
            f"/console/events/{owner}/{tab}" for owner in (series, draft) for tab in ("settings", "tickets")
        ]
        pages = [await ada.open(path) for path in (*previews, *others)]
        released.set()
        for page in pages:
            assert page.count("still being updated") == 1
            assert "go on sale" not in page and "edited separately" not in page
        await wait_for_series(platform, series)
        for path in previews:
            page = await ada.open(path)
            assert "5 dates go on sale" in page and "still being updated" not in page


async def test_a_new_course_has_one_price_and_asks_for_its_days():
    """The fields for individual dates stay hidden until a date is added."""
    async with running_console() as (_, _, sign_in):
        ada = await sign_in()
        assert "Price for the whole course" not in await ada.open("/console/events/new")
        course = {
            "kind": "course",
            "title": "Clay",
            "begins": FIRST_DATE_TIMES["starts_at"],
            "time_zone": "UTC",
        }
        # `look` previews the form without saving.
        assert "Price for the whole course" in await ada.send(course | {"look": "1"})
        page = await ada.send(course | {"price": "18", "currency": "EUR", "at_door": "1"})
        assert "8 dates" in page and "only_together" not in page
        assert re.search(r'id="single-dates"[^>]*without-script', page)
        page = await ada.send({"repeat": "week", "end": "count", "count": "3", "add": "2031-05-01T10:00"})
        assert not re.search(r'id="single-dates"[^>]*without-script', page)


async def test_a_daily_endless_series_can_leave_out_a_date_eleven_months_ahead():
    wall_clock.move_to("2031-03-01T12:00")
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(starts_at="2031-06-28T19:00", ends_at="2031-06-28T21:00")
        series = await create_weekly_series(platform, event=event, rule="FREQ=DAILY")
        member = await sign_in()
        await member.open(f"/console/series/{series}/calendar")
        ticked = {name: "1" for name in member.hidden_fields() if name.startswith("on.")}
        assert ticked.pop("on.2032-02-03T19:00")
        await member.send(ticked | {"repeat": "day", "every": "1", "end": "never", "step": "save"})
        saved = (await platform.organizer.get(f"/v1/series/{series}")).json()
        assert (saved["dates"], saved["without"]) == ([], ["2032-02-03T19:00"])
