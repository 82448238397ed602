"""The form for a room or host, and the pages on which its slots are sold."""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.console.kinds import ESCAPE_ROOMS, create_and_open
from tests.support.platform import order_body
from tests.support.rescheduling import EventClient, open_event_client, settle
from tests.support.series.series import fetch_dates
from tests.support.slots import EVENING, escape_room

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def start_times(event):
    return " ".join(start[11:] for start in (await event.slot_starts()).values())


@pytest.mark.parametrize(
    ("times", "minutes", "pause", "expected"),
    [
        ("10-12, 14:00", "30", "15", "10:00 10:45 11:30 14:00"),
        ("12:00, 11:00; 11", "90", "", "11:00 12:00"),
        ("22:00, 0:30, 6:00", "60", "", "22:00 00:30 06:00"),
        ("9-10, 15-16", "", "0", "09:00 15:00"),
        ("9-16, 18", "45", "15", "09:00 10:00 11:00 12:00 13:00 14:00 15:00 18:00"),
    ],
)
async def test_typed_times_become_one_row_that_its_dialog_saves_unchanged(times, minutes, pause, expected):
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await open_event_client(platform, EVENING)
        room = {"kind": "entry", "titles": "Lab", "capacity": "12", "exclusive": "1"}
        await member.open(f"{event.console}/slots/new")
        await member.send(room | {"times": times, "minutes": minutes, "pause": pause})
        assert await start_times(event) == expected
        saved = await event.call("GET")
        assert saved["seats_per_registration"] == 12
        await member.send(form_of(await member.open(f"{event.console}/slots/rows/lab/edit")))
        assert member.page.url.query == b"done=saved" and await event.call("GET") == saved


async def test_weekly_rooms_count_bookings_and_keep_them_when_times_are_added():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        series = (await create_and_open(platform, member, ESCAPE_ROOMS))["series"]
        event = EventClient(platform, (await fetch_dates(platform, series))[1]["event"])
        await event.order("Bo", [{"category": "ticket", "slot": "lab/2"}] * 4)
        schedule = await member.open(f"{event.console}/slots")
        assert all(text in schedule for text in ("1 of 8 booked", ">Bo<", "4 people"))
        assert (await member.open(f"{event.console}/slots/rows/lab")).count(">Bo<") == 1
        assert "1 booking is cancelled" in await member.open(f"{event.console}/slots/rows/lab/cancel")
        for added, count in ("15:00", 9), ("12:00", 10):
            fields = form_of(await member.open(f"/console/events/{series}/slots/rows/lab/edit"))
            await member.send(fields | {"times": f"{fields['times']}, {added}"})
            await settle()
            starts = await event.slot_starts()
            assert (starts["lab/2"][11:], len(starts)) == ("16:00", count)
            assert not any(date["by_hand"] for date in await fetch_dates(platform, series))


async def test_slots_limit_the_quantity_and_a_party_is_offered_its_own_slot():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, escape_room(), seats_per_registration=20)
        order = await event.order("Bo", [{"category": "std", "slot": "lab/2"}] * 2)
        page = (await platform.public.get(f"/e/{event.id}")).text
        assert re.findall(r' max="(\d+)"', page) == ["6", "1"]
        assert re.findall(r'data-most="(\d+)"', page) == ["6", "0", "6"]
        assert (
            "limited to 6"
            in (await platform.public.get(f"/e/{event.id}?step=details&n.std=7&slot=lab/1")).text
        )
        assert (
            form_of((await platform.public.get(f"/r/{order['link']}/slots?seat=1")).text)["slot"] == "lab/2"
        )
        dialog = await (await sign_in()).open(f"{event.console}/people/{order['id']}?open=seats")
        assert form_of(dialog)["slot.std"] == "lab/2"


async def test_appointments_that_the_last_release_saved_for_later_can_be_continued():
    async with running_console() as (platform, _, sign_in):
        draft = "ab" * 8
        saved = {"kind": "appointments", "time": "14:00", "until": "19:00", "seats": "4"}
        await platform.organizer.put(f"/v1/drafts/{draft}", json={"title": "Blood drive", "fields": saved})
        fields = form_of(await (await sign_in()).open(f"/console/events/new?draft={draft}"))
        assert (fields["times"], fields["capacity"]) == ("14:00-19:00", "4")


async def test_only_staff_can_book_a_private_slot_for_less_than_its_smallest_group():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        created = await create_and_open(platform, member, ESCAPE_ROOMS | {"min_people": "2"})
        event = EventClient(platform, created["id"])
        player = {"category": "ticket", "slot": "lab/1"}
        alone = order_body("Bo") | {"seats": [player]}
        assert (await platform.register(event.id, alone)).status_code == 422
        page = (await platform.public.get(f"/e/{event.id}?step=details&n.ticket=1&slot=lab/1")).text
        assert "Your group only, 2 to 6" in page and "groups of 2 or more" in page
        await event.order("Ada", [player | {"slot": "lab/2"}] * 2)
        await event.call("POST", "/registrations", **alone)

        fields = form_of(await member.open(f"{event.console}/slots/rows/lab/edit"))
        assert fields["min_people"] == "2"
        await member.send(fields | {"min_people": "7"})
        assert member.page.status_code == 422
        await member.send(fields | {"min_people": ""})
        await event.order("Cy", [player | {"slot": "lab/3"}])
