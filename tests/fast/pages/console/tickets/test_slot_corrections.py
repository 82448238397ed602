"""Doubtful slot times need a confirmation, and published times can be corrected."""

from random import Random

import pytest

from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.console.forms import form_of
from tests.support.groups import GALA, TICKET
from tests.support.rescheduling import EventClient, open_event_client, settle
from tests.support.site.ticket_form import words

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

DAY = GALA | {"starts_at": "2031-10-04T09:00", "ends_at": "2031-10-04T18:00"}
ROOM = {"kind": "entry", "titles": "Lab", "capacity": "6", "minutes": "60"}


async def save(member, event, page, **fields):
    return await member.send(form_of(await member.open(f"{event.console}/slots/{page}")) | fields)


async def open_slots(event):
    await settle()
    slots = (await event.call("GET", "/slots"))["items"]
    return {slot["start_time"][8:16]: slot["taken"] for slot in slots if not slot["cancelled"]}


@pytest.mark.parametrize(
    ("fields", "remark", "count"),
    [
        ({"times": "1-3pm"}, "Outside the event", 14),
        ({"times": "9-5"}, "Outside the event", 11),
        ({"times": "10:00, 11:00, 1:00, 2:00"}, "Outside the event", 2),
        ({"times": "10, 14, 15", "minutes": "90", "exclusive": "1"}, "Overlaps another group", 2),
    ],
)
async def test_doubtful_slots_are_listed_before_they_are_saved(fields, remark, count):
    async with running_console() as (platform, _, sign_in):
        member, event = await sign_in(), await open_event_client(platform, DAY)
        page = await submit_without_confirming(member, f"{event.console}/slots/new", **ROOM | fields)
        assert page.count(remark) == count and not await open_slots(event)
        await save(member, event, "new", **ROOM | fields)
        assert await open_slots(event)
        await save(member, event, "rows/lab/edit", capacity="7")
        assert not member.confirmation


@pytest.mark.parametrize("times", ["14:00, 15:00", "9-5", "1-3pm"])
async def test_overlapping_and_nightly_slots_of_a_new_event_need_a_confirmation(times):
    async with running_console() as (_, _, sign_in):
        member = await sign_in()
        fields = form_of(await member.open("/console/events/new?kind=appointments"))
        room = {
            "title": "Sauna",
            "begins": "2031-10-04",
            "time_zone": "UTC",
            "capacity": "6",
            "exclusive": "1",
        }
        await member.send(fields | room | {"times": times, "minutes": "90"})
        assert "Are these times right?" in member.confirmation and "/events/evt_" in member.page.url.path


@pytest.mark.parametrize(("typed", "corrected"), [("2-8", "14-20"), ("1-3pm", "13-15"), ("9-5", "09-17")])
async def test_an_event_that_consists_of_its_slots_follows_their_correction(typed, corrected):
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        fields = form_of(await member.open("/console/events/new?kind=appointments"))
        fields |= {"title": "Escape", "begins": "2031-10-04", "time_zone": "UTC", "titles": "Lab\nVault"}
        await member.send(fields | {"times": typed, "minutes": "60", "capacity": "6", "exclusive": "1"})
        event = EventClient(platform, member.page.url.path.split("/")[3])
        await event.call("POST", "/open")
        for room in "lab", "vault":
            await save(member, event, f"rows/{room}/edit", times=corrected)
        first, last = map(int, corrected.split("-"))
        assert list(await open_slots(event)) == [f"04T{hour:02}:00" for hour in range(first, last)]
        saved = await event.call("GET")
        assert [saved["starts_at"], saved["ends_at"]] == [
            f"2031-10-04T{hour:02}:00" for hour in (first, last)
        ]


async def test_early_slots_of_a_two_day_event_are_on_the_chosen_day():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(
            platform, GALA, starts_at="2031-10-04T06:00", ends_at="2031-10-05T14:00"
        )
        await save(await sign_in(), event, "new", **ROOM, day="1", times="04:00-06:00")
        assert list(await open_slots(event)) == ["04T04:00", "04T05:00"]


@pytest.mark.parametrize(
    ("typed", "corrected", "expected"),
    [
        ("1-3pm", "13-15", {"04T13:00": 0, "04T14:00": 1}),
        ("9-5", "9-11", {"04T09:00": 0, "04T10:00": 1}),
        ("9-13", "10, 15", {"04T10:00": 1, "04T15:00": 0}),
    ],
)
async def test_a_correction_cancels_and_hides_the_surplus_slots(typed, corrected, expected):
    async with running_console() as (platform, _, sign_in):
        member, event = await sign_in(), await open_event_client(platform, DAY)
        await save(member, event, "new", **ROOM, times=typed)
        await event.order("Ada", [TICKET | {"slot": "lab/2"}])
        page = await save(member, event, "rows/lab/edit", times=corrected, day="1")
        assert await open_slots(event) == expected and "Cancelled" not in page
        saved = await event.call("GET")
        assert saved["ends_at"] == DAY["ends_at"]
        await save(member, event, "rows/lab/edit")
        assert await event.call("GET") == saved
        copy_form = form_of(await member.open(f"{event.console}/copy"))
        await member.send(copy_form | {"starts_at": "2031-11-04T09:00"})
        copy = EventClient(platform, member.page.url.path.rpartition("/")[2])
        assert list(await open_slots(copy)) == list(expected)


async def test_an_event_covers_its_open_slots_and_the_times_that_the_organizer_chose():
    async with running_console() as (platform, _, sign_in):
        member, event = (
            await sign_in(),
            await open_event_client(platform, DAY, categories=DAY["categories"][:1]),
        )

        async def hours_after(page, **fields):
            await save(member, event, page, **fields)
            saved = await event.call("GET")
            return saved["starts_at"][11:], saved["ends_at"][11:]

        assert await hours_after("new", **ROOM, times="6-22") == ("06:00", "22:00")
        assert await hours_after("rows/lab/edit", times="7-21") == ("07:00", "21:00")
        assert await hours_after("rows/lab/edit", times="10-20") == ("09:00", "20:00")
        assert (await event.call("GET"))["pools"][0]["capacity"] == 10 * 6
        await event.call("PATCH", ends_at="2031-10-04T23:00")
        assert await hours_after("rows/lab/edit", times="10-12") == ("09:00", "23:00")


async def test_any_correction_opens_exactly_the_typed_times_and_keeps_the_booking(full):
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        for seed in range(40 if full else 4):
            random, event = Random(seed), await open_event_client(platform, DAY, slug=f"day-{seed}")
            await save(member, event, "new", **ROOM, times="10-14")
            await event.order("Ada", [TICKET | {"slot": f"lab/{random.randint(1, 4)}"}])
            chosen, span = (9, 18), (10, 14)
            for _ in range(5):
                before = await open_slots(event)
                hours = sorted(random.sample(range(7, 21), random.randint(1, 6)))
                times = ", ".join(map(str, hours))
                page = await save(member, event, "rows/lab/edit", times=times, minutes="60")
                after = await open_slots(event)
                assert sum(after.values()) == 1
                if "ancel that slot first" in page:
                    assert after == before and len(hours) < len(before), (seed, hours)
                else:
                    assert list(after) == [f"04T{hour:02}:00" for hour in hours], f"{seed}: {words(page)}"
                    consisted_of_slots = span == chosen
                    span = hours[0], hours[-1] + 1
                    if consisted_of_slots:
                        chosen = span
                    saved = await event.call("GET")
                    period = [int(saved[field][11:13]) for field in ("starts_at", "ends_at")]
                    assert period == [min(chosen[0], span[0]), max(chosen[1], span[1])], (seed, hours)


async def test_a_booked_slot_is_cancelled_with_a_note_stays_visible_and_can_be_reopened():
    async with running_console() as (platform, _, sign_in):
        member, event = await sign_in(), await open_event_client(platform, DAY)
        await save(member, event, "new", **ROOM, times="10-13")
        await event.order("Ada", [TICKET | {"slot": "lab/2"}])
        assert "ancel that slot first" in await save(member, event, "rows/lab/edit", times="10, 12")
        assert 'name="note"' in await member.open(f"{event.console}/slots/rows/lab/cancel?slot=lab/2")
        await save(member, event, "rows/lab/cancel?slot=lab/2", note="The lock\r\nis broken.")
        assert list(await open_slots(event)) == ["04T10:00", "04T12:00"]
        assert "Cancelled" in await save(
            member, event, "rows/lab/edit", times="11, 14, 15", minutes="45", pause=""
        )
        assert list(await open_slots(event)) == ["04T11:00", "04T14:00", "04T15:00"]
        await save(member, event, "rows/lab/edit", times="11, 12, 14, 15")
        assert "Are these times right?" in member.confirmation and len(await open_slots(event)) == 4
