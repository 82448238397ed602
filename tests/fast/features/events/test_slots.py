"""API tests of time slots and day tickets: booking, swapping, cancelling and check-in.

A slot such as "tour/2" is the second half-hour of a programme item. `MUSEUM` has three slots each of "entry"
(for three people) and of the add-ons "tour" and "roof" (for one), from 19:00 (17:00 UTC). In requests, `seat`
is the number of a ticket or add-on, counted across the event's orders.
"""

from __future__ import annotations

from datetime import datetime
from random import Random
from unittest.mock import patch

import icalendar
import msgspec
import pytest

from tests.support.clock import wall_clock
from tests.support.payments.refunds import buy_online
from tests.support.payments.shop import eventually, online_shop
from tests.support.platform import EVENT, new_idempotency_key, notices_of, order_body, running_platform
from tests.support.slots import EVENING, EXAM, MUSEUM, programme_item, slot_order_body
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.encoding.public_facts import encode_public_fact
from veltrix.foundation.schemas.slots import slots_out

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
FESTIVAL = EVENING | {
    "days": [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"} for day in (4, 5)],
    "ends_at": "2031-10-05T22:00",
    "categories": [{"key": "std", "days": ["day-2"]}, {"key": "all"}, {"key": "tour", "addon_to": []}],
}


def set_clock(day_and_time):
    wall_clock.freeze(round(datetime.fromisoformat(f"2031-10-{day_and_time}+02:00").timestamp() * 1000))


def outcome(response):
    """Return "ok" or the response's error code."""
    return "ok" if response.is_success else response.json()["type"].rpartition(":")[2]


async def book(platform, event, *choices, **options):
    """Place an order, given the buyer's name, the ticket's slot ("" for none) and the slots of its
    add-ons.
    """
    response = await platform.register(event, slot_order_body(*choices, **options))
    assert response.is_success, response.text
    return response.json()


async def post_action(platform, order, action, **body):
    path = f"/v1/registrations/{order['link']}/{action}"
    return outcome(
        await platform.public.post(path, json=body, headers={"idempotency-key": new_idempotency_key()})
    )


async def get_registration(platform, order):
    return (await platform.public.get(f"/v1/registrations/{order['link']}")).json()["registration"]


async def slots_of(platform, order):
    return [
        (ticket.get("slot"), ticket["status"])
        for ticket in (await get_registration(platform, order))["seats"]
    ]


async def scan(platform, event, order, **options):
    body = {
        "ticket": order["registration"]["seats"][0]["ticket"],
        "scan_id": new_idempotency_key(),
        **options,
    }
    async with platform.client(await platform.new_key("check-in")) as door:
        return outcome(await door.post(f"/v1/events/{event}/check-ins", json=body))


async def test_only_offered_slots_without_overlaps_are_booked():
    """Adjacent slots do not overlap. Slots appear in webhooks and exports, but not among the pools."""
    async with running_platform() as platform:
        event = await platform.open_event(**MUSEUM)
        for choices, expected in {
            ("",): "slot_not_offered",
            ("entry/4",): "slot_not_offered",
            ("entry/01",): "slot_not_offered",
            ("tour/1",): "slot_not_offered",  # an add-on's slot is no entry time
            ("entry/1", "tour/1", "roof/1"): "addon_not_allowed",  # the roof starts at 19:15, during the tour
            ("entry/1", "roof/1", "roof/3"): "addon_not_allowed",  # the roof allows one slot per ticket
            ("entry/1", "tour/1", "tour/2"): "ok",
        }.items():
            assert outcome(await platform.register(event, slot_order_body("Ada", *choices))) == expected, (
                choices
            )
        slots = (await platform.public.get(f"/v1/events/{event}/slots")).json()["items"]
        assert [slot["free"] for slot in slots] == [2, 3, 3, 0, 0, 1, 1, 1, 1]  # entry, tour and roof 1 to 3
        assert len((await platform.public.get(f"/v1/events/{event}/seats")).json()["pools"]) == 1
        assert b'"slot":"tour/2"' in encode_public_fact(
            (await platform.ledger.facts(partition=0, after_seq=0, limit=99))[-1], "", ()
        )
        export = await platform.organizer.get(f"/v1/events/{event}/export?format=csv&by=seat")
        assert "tour/2,2031-10-04T17:30" in export.text


async def test_group_swaps_its_slot_atomically_with_one_mail():
    async with running_platform() as platform:
        event = await platform.open_event(**MUSEUM)
        ada = await book(platform, event, "Ada", "entry/1", tickets=2)
        await book(platform, event, "Bo", "entry/2", tickets=2)
        for slot, expected, resulting_slot in ("entry/2", "full", "entry/1"), ("entry/3", "ok", "entry/3"):
            assert (
                await post_action(platform, ada, "move", seat=1, category="std", slot=slot, together=[2])
                == expected
            )
            assert await slots_of(platform, ada) == [(resulting_slot, "active")] * 2
        assert (await notices_of(platform))[NoticeKind.MOVED] == 1


async def test_each_slot_has_its_waitlist_until_it_begins():
    """People still waiting when the slot begins are removed, notified and free to book a later one."""
    async with running_platform() as platform:
        event = await platform.open_event(**MUSEUM | {"waitlist": {"size": 5}})
        ada, bo, cy = [await book(platform, event, name, "entry/3", "tour/1") for name in ("Ada", "Bo", "Cy")]
        # The tickets have the numbers 1, 3 and 5, and their tours 2, 4 and 6. Bo's tour gets Ada's place.
        assert await post_action(platform, ada, "move", seat=2, category="tour", slot="tour/2") == "ok"
        assert [(await slots_of(platform, order))[1][1] for order in (bo, cy)] == ["active", "waiting"]
        set_clock("04T19:05")
        assert (
            await post_action(platform, bo, "move", seat=4, category="tour", slot="tour/3")
            == "slot_not_offered"
        )
        assert await post_action(platform, bo, "cancel", seat=4) == "organizer_must_change"
        await platform.organizer.post(
            f"/v1/registrations/{bo['registration']['id']}/cancel", json={"seat": 4}
        )
        assert await post_action(platform, cy, "addons", seat=5, category="tour", slot="tour/3") == "ok"
        assert (await slots_of(platform, cy))[1:] == [("tour/3", "active")]
        assert (await notices_of(platform))[NoticeKind.TICKET_CANCELLED] == 2


async def test_a_cancelled_slot_is_refunded_whatever_the_terms():
    """A patch can neither close a booked slot nor remove a published one."""
    async with running_platform() as platform:
        ticket_types = [{"key": "std"}, {"key": "tour", "addon_to": [], "price": {"amount_minor": 500}}]
        event = await platform.open_event(**MUSEUM | {"categories": ticket_types}, payment={"at_door": True})
        ada = await book(platform, event, "Ada", "entry/1", "tour/1", "tour/2", "tour/3")
        path = f"/v1/events/{event}"
        await platform.organizer.post(
            f"/v1/registrations/{ada['registration']['id']}/payments", json={"amount_minor": 1500}
        )
        for row in {"closed": [1]}, {"count": 2}:
            programme = [*MUSEUM["programme"][::2], programme_item("tour", "19:00", **row)]
            assert (
                outcome(await platform.organizer.patch(path, json={"programme": programme})) == "invalid_body"
            )
        assert (
            await platform.organizer.post(f"{path}/slots/cancel", json={"slots": ["tour/1", "tour/3"]})
        ).is_success

        async def is_refunded():
            return (await get_registration(platform, ada))["payment"].get("refund_minor") == 1000

        await eventually(is_refunded)
        assert "undecided_minor" not in (await get_registration(platform, ada))["payment"]
        assert (
            await post_action(platform, ada, "addons", seat=1, category="tour", slot="tour/1")
            == "slot_not_offered"
        )


@pytest.mark.parametrize(
    ("slots", "cause", "refund"),
    [(["oral/1"], "organizer", 120), (["oral/1", "oral/2"], "organizer", 90), (["oral/1"], "holder", 90)],
)
async def test_a_ticket_whose_last_slot_was_cancelled_is_returned_without_a_fee(slots, cause, refund):
    """The exam costs €120.

    The €30 cancellation fee is waived only if the organizer cancelled its only slot.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**EXAM)
        ada = await book(platform, event, "Ada", "", *slots)
        path = f"/v1/registrations/{ada['registration']['id']}"
        await platform.organizer.post(f"{path}/payments", json={"amount_minor": 12_000})
        if cause == "organizer":
            await platform.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["oral/1"]})
        else:
            assert await post_action(platform, ada, "cancel", seat=2) == "ok"

        async def has_lost_the_slot():
            return not (await platform.ledger.registration(ada["registration"]["id"])).items[1].active

        await eventually(has_lost_the_slot)
        assert f"You get €{refund} back" in (await platform.public.get(f"/r/{ada['link']}/cancel")).text
        assert await post_action(platform, ada, "cancel") == "ok"
        payment = (await get_registration(platform, ada))["payment"]
        assert (payment["refund_minor"], payment.get("undecided_minor")) == (refund * 100, None)


@pytest.mark.parametrize(("body", "warning"), [(MUSEUM, "earliest free time slot"), (EXAM, "no time slot")])
async def test_import_without_a_time_column_warns_about_slots(body, warning):
    """The imported people may already have been promised a time."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(**body)}/imports?dry_run=true"
        rows = "name,email,categories\nAda,ada@example.org,std\n"
        response = await platform.organizer.post(path, content=rows, headers={"content-type": "text/csv"})
        assert warning in response.text


async def test_ticket_names_its_programme_item_if_several_share_its_ticket_type():
    async with running_platform() as platform:
        programme = [programme_item(key, "19:00", "std") for key in ("oral", "written")]
        ada = await book(platform, await platform.open_event(**EVENING, programme=programme), "Ada", "oral/1")
        assert "std · Oral (19:00" in (await platform.public.get(f"/r/{ada['link']}/tickets")).text


async def test_an_online_payment_for_a_cancelled_slot_is_refunded_automatically():
    """A transfer keeps the slot. If a ticket type has only one slot, it is chosen automatically."""
    programme = [programme_item("entry", "19:00", "std", count=1, capacity=2)]
    async with online_shop(programme=programme) as (platform, provider, event):
        _, link, *_ = await buy_online(platform, provider, event, "Ada", 2)
        order = {"link": link}
        assert (
            await post_action(platform, order, "transfer", seat=2, contact=order_body("Bo")["contact"])
            == "ok"
        )
        path = f"/v1/events/{event}"
        bookings = (await platform.organizer.get(f"{path}/slots/bookings")).json()["items"]
        assert [booking["name"].split()[0] for booking in bookings] == ["Ada", "Bo"]
        assert all(booking["refund_minor"] for booking in bookings)
        await platform.organizer.post(f"{path}/slots/cancel", json={"slots": ["entry/1"]})

        async def is_refunded():
            rows = (await platform.organizer.get(f"{path}/registrations")).json()["items"]
            return [row["payment"].get("returned_minor") for row in rows] == [
                booking["refund_minor"] for booking in bookings
            ]

        await eventually(is_refunded)


async def test_programme_item_admits_a_ticket_once_per_booked_slot():
    async with running_platform() as platform:
        event = await platform.open_event(**MUSEUM)
        ada = await book(platform, event, "Ada", "entry/2", "tour/2", "tour/3")
        results = [await scan(platform, event, ada, list=key) for key in ("roof", "tour", "tour", "tour")]
        assert results == ["not_on_list", "ok", "ok", "already_checked_in"]
        calendar = icalendar.Calendar.from_ical(
            (await platform.public.get(f"/r/{ada['link']}/calendar.ics")).text
        )
        assert [f"{entry.start:%H:%M}" for entry in calendar.events] == ["17:30", "17:30", "18:00"]


async def test_a_day_ticket_is_only_for_its_days():
    """The days limit check-in, slot booking and sales. Cancelling a day also cancels its slots."""
    async with running_platform() as platform:
        programme = [
            programme_item("tour", "19:00", day="day-1"),
            programme_item("roof", "19:00", day="day-2"),
        ]
        event = await platform.open_event(**FESTIVAL, programme=programme)
        assert (
            outcome(await platform.register(event, slot_order_body("Ada", "", "tour/1")))
            == "addon_not_allowed"
        )
        ada = await book(platform, event, "Ada", "", "roof/1")
        assert await scan(platform, event, ada, list="day-1") == "not_on_list"
        assert await scan(platform, event, ada, list="day-2") == "list_not_open"
        ticket = {"category": "all", "timed_addons": [{"category": "tour", "slot": "roof/2"}]}
        cy = (await platform.register(event, order_body("Cy") | {"seats": [ticket]})).json()
        await platform.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={})
        assert outcome(await platform.register(event, order_body("Bo"))) == "category_not_on_sale"
        assert outcome(await platform.register(event, order_body("Bo", ticket_type="all"))) == "ok"

        async def is_cancelled():
            return await slots_of(platform, cy) == [(None, "active"), ("roof/2", "cancelled")]

        await eventually(is_cancelled)
        assert (await get_registration(platform, ada))["status"] == "cancelled"


@pytest.mark.parametrize(
    "row",
    [{"key": "entry"}, {"count": 49}, {"closed": [4]}, {"categories": ["std", "tour"]}, {"day": "day-1"}],
)
async def test_invalid_slot_definition_is_rejected_at_its_field(row):
    async with running_platform() as platform:
        programme = [MUSEUM["programme"][0], programme_item(**{"key": "tour", "time": "19:00"} | row)]
        response = await platform.organizer.post("/v1/events", json=EVENT | MUSEUM | {"programme": programme})
        assert response.json()["errors"][-1]["field"] == f"/programme/1/slots/{next(iter(row))}"


@pytest.mark.parametrize("seed", range(3))
async def test_slot_list_is_cached_but_never_stale(seed):
    async with running_platform() as platform:
        random = Random(seed)
        orders = []
        events = [await platform.open_event(**MUSEUM) for _ in range(2)]
        for number, action in enumerate(["book", *random.sample(["book", "cancel", "change"] * 2, 6)]):
            event = random.choice(events)
            if action == "book":
                orders.append(await book(platform, event, f"Guest{number}", f"entry/{random.randint(1, 3)}"))
            elif action == "cancel":
                await post_action(platform, random.choice(orders), "cancel")
            else:
                programme = (await platform.organizer.get(f"/v1/events/{event}")).json()["programme"]
                programme[0]["slots"]["capacity"] += 1
                changed = await platform.organizer.patch(f"/v1/events/{event}", json={"programme": programme})
                assert changed.is_success, changed.text
            for event in events:
                uncached = msgspec.json.encode(
                    slots_out(await platform.service.foundation.ports.queries.event(event))
                )
                assert (await platform.public.get(f"/v1/events/{event}/slots")).content == uncached
                with patch("veltrix.foundation.schemas.slots.slots_out", side_effect=AssertionError):
                    assert (await platform.public.get(f"/v1/events/{event}/slots")).content == uncached
