"""API tests of exclusive slots, and of slots with their own start times."""

from collections import Counter
from random import Random

import pytest

from tests.support.platform import order_body, running_platform
from tests.support.rescheduling import EventClient, event_with_mail, mails_after, open_event_client
from tests.support.slots import escape_room, slot_order_body
from veltrix.features.series.three_way_merge import merged

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


def players(count, slot):
    return [{"category": "std", "slot": slot}] * count


async def change(platform, order, action, **body):
    return await platform.organizer.post(f"/v1/registrations/{order['id']}/{action}", json=body)


async def test_only_the_party_in_an_exclusive_slot_gets_its_other_places():
    async with running_platform() as platform:
        event = await open_event_client(platform, escape_room())
        ada = await event.order("Ada", players(5, "lab/1"))
        assert (await platform.register(event.id, slot_order_body("Bo", "lab/1"))).status_code == 409
        await event.call("POST", "/registrations", **slot_order_body("Caller", ""))
        assert [(await change(platform, ada, "seats", category="std")).is_success for _ in range(2)] == [
            True,
            False,
        ]
        slots = (await event.call("GET", "/slots"))["items"]
        assert [(slot["taken"], slot["free"]) for slot in slots] == [(6, 0), (1, 0), (0, 6)]


async def test_a_transferred_ticket_keeps_the_slot_closed():
    async with running_platform() as platform:
        event = await open_event_client(platform, escape_room())
        ada = await event.order("Ada", players(2, "lab/1"))
        (
            await change(platform, ada, "transfer", seat=2, contact=order_body("Bo")["contact"])
        ).raise_for_status()
        (await platform.public.post(f"/v1/registrations/{ada['link']}/cancel", json={})).raise_for_status()
        slot = (await event.call("GET", "/slots"))["items"][0]
        assert (slot["taken"], slot["free"]) == (1, 0)

        # Bo's ticket has stayed in the group's order, all of which the organizer cancels.
        (await change(platform, ada, "cancel")).raise_for_status()
        slot = (await event.call("GET", "/slots"))["items"][0]
        assert (slot["taken"], slot["free"]) == (0, 6)


@pytest.mark.parametrize("mode", ["strict", "skip"])
async def test_an_exclusive_slot_never_has_two_parties_and_is_never_empty_while_one_waits(mode):
    random = Random(1)
    async with running_platform() as platform:
        event = await open_event_client(platform, escape_room(), waitlist={"size": 50, "mode": mode})
        orders = []
        for step in range(60):
            slot = f"lab/{random.randint(1, 3)}"
            action = random.choice(["cancel", "move"]) if len(orders) > random.randint(1, 9) else "order"
            if action == "order":
                orders.append(await event.order(f"Guest{step}", players(random.randint(1, 3), slot)))
            elif action == "cancel":
                (await change(platform, orders.pop(0), "cancel")).raise_for_status()
            else:
                order = random.choice(orders)
                numbers = [ticket["number"] for ticket in order["seats"]]
                moved = await change(
                    platform, order, "move", seat=numbers[0], together=numbers, category="std", slot=slot
                )
                assert moved.status_code in (200, 409)
            bookings = (await event.call("GET", "/slots/bookings"))["items"]
            seated = {item["registration"]: item["slot"] for item in bookings if not item["waiting"]}
            assert Counter(seated.values()) == {item["slot"]: 1 for item in bookings}


async def test_inserted_times_move_nobody_and_a_changed_time_is_mailed_only_to_its_party():
    async with event_with_mail(**escape_room()) as organizer:
        event = EventClient(organizer.platform, organizer.event)
        for number, name in enumerate(("Ada", "Bo", "Cy"), 1):
            await event.order(name, players(1, f"lab/{number}"))

        def set_offsets(*offsets):
            return event.call("PATCH", programme=escape_room(offsets=offsets)["programme"])

        assert await mails_after(organizer, set_offsets(0, 30, 60, 120, 150)) == {}
        assert list(await event.slot_starts()) == ["lab/1", "lab/4", "lab/2", "lab/3", "lab/5"]
        mails = await mails_after(organizer, set_offsets(0, 30, 75, 120, 150))
        assert list(mails) == ["bo"]
        assert "20:15" in mails["bo"] and "20:00" in mails["bo"]


def test_a_dates_own_start_times_are_not_mixed_with_those_of_its_series():
    before, after, own = (
        escape_room(),
        escape_room("18:00", (0, 60, 120, 180)),
        escape_room(offsets=(0, 75, 120)),
    )
    assert merged(before, after, own, keeps_own=True) == own
    assert merged(before, after, own, keeps_own=False) == after
