"""Tests time slots and day tickets, from their setup in the console to booking and swapping them.

Slots come in rows, one per host or activity: "maths/1" is the first slot of the row "maths". The sample
events run from 19:00 to 22:00; `MUSEUM` has half-hourly entry slots with three places each. At checkout,
`n.std=1` selects one `std` ticket, and `s0.t.maths` is the first ticket's slot in that row. `seat=2` names
item number 2, which may be a ticket or an add-on.
"""

from __future__ import annotations

import re
from html import unescape

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.payments.shop import eventually
from tests.support.series.series import create_weekly_series, wait_for_series
from tests.support.slots import EVENING, EXAM, MUSEUM, slot_order_body

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
# Two rows of 18 ten-minute appointments. A ticket can book each row once.
APPOINTMENTS_FORM = {
    "kind": "only",
    "titles": "Maths, Room 12\nArt",
    "minutes": "10",
    "capacity": "1",
    "once": "1",
}


def normalize_text(page):
    return " ".join(unescape(page).split())


async def submit(member, path, fields):
    return normalize_text(await member.send(form_of(await member.open(path)) | fields))


async def place_order(platform, event, query, name, fields):
    page = await platform.public.get(f"/e/{event}?step=details&{query}")
    form = form_of(page.text) | {"name": name, "email": f"{name}@example.org"} | fields
    return await platform.public.post(f"/e/{event}", data=form, follow_redirects=True)


async def swap_slot(platform, order_response, query, fields):
    path = f"{order_response.url.path}/slots"
    form = form_of((await platform.public.get(f"{path}?{query}")).text) | fields
    return await platform.public.post(path, data=form, follow_redirects=True)


async def test_appointments_can_be_booked_swapped_moved_and_cancelled():
    """The scenario is a parents' evening with two teachers, whose slots must not overlap in an order."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**EVENING)
        base = f"/console/events/{event}/slots"
        page = await submit(ada, f"{base}/new", APPOINTMENTS_FORM)
        assert "Room 12" in page and "0 of 18" in page
        order_response = await place_order(
            platform, event, "n.std=1", "Bo", {"s0.t.maths": "maths/1", "s0.t.art": "art/2"}
        )
        assert "19:00 to 19:10 · Room 12" in normalize_text(order_response.text)
        for fields, expected in (
            ({}, "Please choose a time"),
            ({"s0.t.maths": "maths/1"}, "has no place left"),
            ({"s0.t.maths": "maths/3", "s0.t.art": "art/3"}, "cannot be booked together with Art"),
        ):
            assert expected in (await place_order(platform, event, "n.std=1", "Cy", fields)).text
        assert "19:20 to 19:30 · Room 12" in normalize_text(
            (await swap_slot(platform, order_response, "seat=2", {"slot": "maths/3"})).text
        )
        moved = await submit(ada, f"{base}/rows/art/edit", {"times": "19:10-22:10"})
        assert ">Bo<" in moved
        assert "Overlaps with Maths" in moved
        assert "Overlaps with Maths" in (await platform.public.get(order_response.url.path)).text
        assert "1 booking is cancelled" in await ada.open(f"{base}/rows/art/cancel")
        assert "Cancelled" in await ada.send({})

        async def order_shows_the_cancellation():
            return (
                "19:20 to 19:30 · cancelled"
                in normalize_text((await platform.public.get(order_response.url.path)).text).lower()
            )

        await eventually(order_shows_the_cancellation)


async def test_people_booked_with_a_cancelled_host_can_still_be_messaged():
    """If only some of a host's slots are cancelled, the host's list has only the remaining bookings."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**EVENING)
        base = f"/console/events/{event}"
        await submit(ada, f"{base}/slots/new", APPOINTMENTS_FORM)
        for name, row, number in ("Bo", "art", 1), ("Cy", "maths", 1), ("Di", "maths", 2):
            await place_order(platform, event, "n.std=1", name, {f"s0.t.{row}": f"{row}/{number}"})
        for path in "art/cancel", "maths/cancel?slot=maths/1":
            await submit(ada, f"{base}/slots/rows/{path}", {})

        async def names(slot):
            orders = (await platform.organizer.get(f"/v1/events/{event}/registrations?slot={slot}")).json()
            return [order["contact"]["name"] for order in orders["items"]]

        async def bookings_are_cancelled():
            return await names("maths") == ["Di"] and ">Bo<" not in await ada.open(f"{base}/slots/rows/art")

        await eventually(bookings_are_cancelled)
        assert (await names("art"), await names("maths/1")) == (["Bo"], ["Cy"])
        assert "/messages/new?slot=art" in await ada.open(f"{base}/slots/rows/art")


@pytest.mark.parametrize(
    ("time", "heading"), [("19:14", "Too early"), ("19:15", "Welcome"), ("20:00", "Too late")]
)
async def test_a_typed_ticket_code_is_compared_with_its_entry_time(time, heading):
    """The entry slot is 19:30 to 20:00, and admits 15 minutes early. The ticket's tour is irrelevant."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**MUSEUM)
        order_response = (await platform.register(event, slot_order_body("Bo", "entry/2", "tour/3"))).json()
        page = await platform.public.get(f"/r/{order_response['link']}")
        code = re.findall(r"\bT1[A-Z0-9]{23}\b", page.text)[0]
        wall_clock.freeze(f"2031-10-04T{time}")
        ada = await sign_in()
        path = f"/console/events/{event}/door"
        result = await submit(ada, f"{path}?show=ticket", {"ticket": code})
        assert f"<h2>{heading}" in result
        assert "Entry (19:30 to 20:00)" in result


async def test_added_ticket_type_also_requires_an_appointment():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**EXAM)
        await submit(ada, f"/console/events/{event}/tickets?add=t", {"t1.title": "Reduced", "t1.price": "60"})
        assert "Please choose a time" in (await place_order(platform, event, "n.reduced=1", "Bo", {})).text


async def test_entry_time_without_enough_places_is_refused_at_checkout_and_on_swap():
    async with running_console() as (platform, _, _):
        event = await platform.open_event(**MUSEUM)
        await platform.register(event, slot_order_body("Ada", "entry/1", tickets=2))
        assert (
            "not enough places"
            in (await platform.public.get(f"/e/{event}?step=details&n.std=2&slot=entry/1")).text
        )
        order_response = await place_order(platform, event, "n.std=2&slot=entry/2", "Bo", {})
        assert (await swap_slot(platform, order_response, "seat=3", {"slot": "entry/1"})).status_code == 409
        await swap_slot(platform, order_response, "seat=3", {"slot": "entry/3"})
        slots = (await platform.public.get(f"/v1/events/{event}/slots")).json()["items"]
        assert [slot["taken"] for slot in slots[:3]] == [2, 0, 2]


async def test_add_ons_of_one_group_are_alternatives_and_can_be_swapped():
    async with running_console() as (platform, _, _):
        extras = [{"key": key, "addon_to": [], "group": "noon"} for key in ("knots", "radar")]
        event = await platform.open_event(**EVENING | {"categories": [{"key": "std"}, *extras]})
        assert (
            "are alternatives"
            in (await platform.public.get(f"/e/{event}?step=details&n.std=1&n.knots=1&n.radar=1")).text
        )
        order_response = await place_order(platform, event, "n.std=1&n.knots=1", "Bo", {})
        assert (
            "std · radar" in (await swap_slot(platform, order_response, "seat=2", {"category": "radar"})).text
        )


async def test_day_tickets_share_the_seats_of_each_day():
    async with running_console() as (platform, _, sign_in):
        days = [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"} for day in (4, 5)]
        body = EVENING | {"slug": "fest", "title": "Fest", "ends_at": "2031-10-05T22:00", "days": days}
        ada = await sign_in()
        event = (await platform.organizer.post("/v1/events", json=body)).json()["id"]
        path = f"/console/events/{event}/tickets"
        await ada.open(f"{path}?add=t")
        await ada.send({"do": "days"})
        await ada.send({"t1.title": "Sunday", "t1.day.day-2": "1"})
        assert "t1.day.day-2" in await ada.open(f"{path}?edit=t-sunday")
        await submit(ada, f"{path}?edit=t-sunday", {"t1.title": "Sunday only"})
        await submit(ada, f"{path}?edit=seats", {"seats_day": "80"})
        saved = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert [(ticket.get("days"), ticket["pools"]) for ticket in saved["categories"]] == [
            (None, ["main", "day-1", "day-2"]),
            (["day-2"], ["main", "sunday", "day-2"]),
        ]
        assert [pool["capacity"] for pool in saved["pools"]] == [160, 160, 80, 80]


async def test_entry_times_are_sold_on_all_occurrences_of_a_series():
    """Rebooking and multi-date booking ask for a time, and sales continue after the day has begun."""
    async with running_console() as (platform, _, sign_in):
        first = await platform.open_event(**EVENING)
        ada = await sign_in()
        series = await create_weekly_series(
            platform, event=first, rule="FREQ=DAILY;COUNT=3", changeable_until=1
        )
        entry = {"kind": "entry", "titles": "Entry", "minutes": "20", "capacity": "30"}
        await submit(ada, f"/console/events/{series}/slots/new", entry)
        await wait_for_series(platform, series)
        assert "21:40 to 22:00" in normalize_text(
            await ada.open(f"/console/events/{series}/slots/rows/entry")
        )
        last = (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"][-1]
        # Nine slots of 30 places.
        assert last["capacity"] == 270
        path = f"{(await place_order(platform, first, 'n.std=2&slot=entry/2', 'Bo', {})).url.path}/date"
        fields = form_of((await platform.public.get(path)).text)
        assert fields["slot"] == "entry/2"
        await platform.public.post(path, data=fields | {"date": last["event"], "slot": "entry/3"})
        path = f"/e/acme/{series}/dates"
        page = (await platform.public.get(f"{path}?all=1&n.std=1")).text
        assert 'value="entry/4"' in page
        page = (await platform.public.get(f"{path}?all=1&n.std=1&slot=entry/4")).text
        await platform.public.post(path, data=form_of(page) | {"name": "Cy", "email": "cy@example.org"})
        slots = (await platform.public.get(f"/v1/events/{last['event']}/slots")).json()["items"]
        assert [slot["taken"] for slot in slots[:4]] == [0, 0, 2, 1]
        wall_clock.freeze("2031-10-04T20:10")
        assert first in (await platform.public.get(f"/e/acme/{series}", follow_redirects=True)).text
        # The first four slots have already started.
        assert re.findall(r'value="entry/(\d)', (await platform.public.get(f"/e/{first}")).text) == list(
            "56789"
        )


async def test_an_organizer_books_and_moves_slots_for_a_caller():
    """Other changes of the tickets and the programme keep the slots."""
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**MUSEUM)
        base = f"/console/events/{event}"
        await submit(ada, f"{base}/tickets?add=t", {"t1.title": "Child"})
        await submit(ada, f"{base}/settings/item", {"r3.time": "19:05", "r3.title": "Welcome"})
        assert "Welcome" in await ada.open(f"{base}/programme")
        caller = {"name": "Bo", "email": "bo@example.org", "category": "child", "slot": "entry/2"}
        assert "Child · Entry, Sat 4 Oct 2031, 19:30" in await submit(ada, f"{base}/add", caller)
        moved = await submit(
            ada,
            f"{ada.page.url.path}?open=move&seat=1",
            {"slot.child": "entry/3", "action": "move", "sure": "1"},
        )
        assert "Child · Entry, Sat 4 Oct 2031, 20:00" in moved
