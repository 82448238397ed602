"""API tests of time slots and day tickets: booking, swapping, cancelling and check-in."""

from __future__ import annotations

from datetime import datetime
from random import Random
from unittest.mock import patch

import icalendar
import msgspec
import pytest

from tests.support.clock import wall_clock
from tests.support.house import EVENT, a_house, notices_of, person, strong_key
from tests.support.payments.refunds import paid
from tests.support.payments.shop import a_shop, eventually
from tests.support.slots import EVENING, EXAM, MUSEUM, item, visit
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.encoding.public_facts import encode_public_fact
from veltrix.schemas.slots import slots_out

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
FESTIVAL = EVENING | {
    "days": [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"} for day in (4, 5)],
    "ends_at": "2031-10-05T22:00",
    "categories": [{"key": "std", "days": ["day-2"]}, {"key": "all"}, {"key": "tour", "addon_to": []}],
}


def set_clock(house, local):
    wall_clock.freeze(round(datetime.fromisoformat(f"2031-10-{local}+02:00").timestamp() * 1000))


def outcome(response):
    return "ok" if response.is_success else response.json()["type"].rpartition(":")[2]


async def book(house, event, *choices, **options):
    response = await house.register(event, visit(*choices, **options))
    assert response.is_success, response.text
    return response.json()


async def act(house, order, action, **body):
    path = f"/v1/registrations/{order['link']}/{action}"
    return outcome(await house.public.post(path, json=body, headers={"idempotency-key": strong_key()}))


async def current(house, order):
    return (await house.public.get(f"/v1/registrations/{order['link']}")).json()["registration"]


async def slots_of(house, order):
    return [(seat.get("slot"), seat["status"]) for seat in (await current(house, order))["seats"]]


async def scan(house, event, order, **options):
    body = {"ticket": order["registration"]["seats"][0]["ticket"], "scan_id": strong_key(), **options}
    async with house.client(await house.new_key("check-in")) as door:
        return outcome(await door.post(f"/v1/events/{event}/check-ins", json=body))


async def test_only_offered_slots_without_overlaps_are_booked():
    """Adjacent slots do not overlap. Slots appear in webhooks and exports, but not among the pools."""
    async with a_house() as house:
        event = await house.open_event(**MUSEUM)
        for choices, expected in {
            ("",): "slot_not_offered",
            ("entry/4",): "slot_not_offered",
            ("entry/01",): "slot_not_offered",
            ("tour/1",): "slot_not_offered",
            ("entry/1", "tour/1", "roof/1"): "addon_not_allowed",
            ("entry/1", "roof/1", "roof/3"): "addon_not_allowed",
            ("entry/1", "tour/1", "tour/2"): "ok",
        }.items():
            assert outcome(await house.register(event, visit("Ada", *choices))) == expected, choices
        slots = (await house.public.get(f"/v1/events/{event}/slots")).json()["items"]
        assert [slot["free"] for slot in slots] == [2, 3, 3, 0, 0, 1, 1, 1, 1]
        assert len((await house.public.get(f"/v1/events/{event}/seats")).json()["pools"]) == 1
        assert b'"slot":"tour/2"' in encode_public_fact((await house.ledger.facts(0, 0, 99))[-1], "")
        export = await house.organizer.get(f"/v1/events/{event}/export?format=csv&by=seat")
        assert "tour/2,2031-10-04T17:30" in export.text


async def test_group_swaps_its_slot_atomically_with_one_mail():
    async with a_house() as house:
        event = await house.open_event(**MUSEUM)
        ada = await book(house, event, "Ada", "entry/1", tickets=2)
        await book(house, event, "Bo", "entry/2", tickets=2)
        for slot, expected, kept in ("entry/2", "full", "entry/1"), ("entry/3", "ok", "entry/3"):
            assert await act(house, ada, "move", seat=1, category="std", slot=slot, together=[2]) == expected
            assert await slots_of(house, ada) == [(kept, "active")] * 2
        assert (await notices_of(house))[NoticeKind.MOVED] == 1


async def test_each_slot_has_its_waitlist_until_it_begins():
    """People still waiting when the slot begins are removed, notified and free to book a later one."""
    async with a_house() as house:
        event = await house.open_event(**MUSEUM | {"waitlist": {"size": 5}})
        ada, bo, cy = [await book(house, event, name, "entry/3", "tour/1") for name in ("Ada", "Bo", "Cy")]
        assert await act(house, ada, "move", seat=2, category="tour", slot="tour/2") == "ok"
        assert [(await slots_of(house, order))[1][1] for order in (bo, cy)] == ["active", "waiting"]
        set_clock(house, "04T19:05")
        assert await act(house, bo, "move", seat=4, category="tour", slot="tour/3") == "slot_not_offered"
        assert await act(house, bo, "cancel", seat=4) == "organizer_must_change"
        await house.organizer.post(f"/v1/registrations/{bo['registration']['id']}/cancel", json={"seat": 4})
        assert await act(house, cy, "addons", seat=5, category="tour", slot="tour/3") == "ok"
        assert (await slots_of(house, cy))[1:] == [("tour/3", "active")]
        assert (await notices_of(house))[NoticeKind.SEAT_CANCELLED] == 2


async def test_a_cancelled_slot_is_refunded_whatever_the_terms():
    """A patch can neither close a booked slot nor remove a published one."""
    async with a_house() as house:
        categories = [{"key": "std"}, {"key": "tour", "addon_to": [], "price": {"amount_minor": 500}}]
        event = await house.open_event(**MUSEUM | {"categories": categories}, payment={"at_door": True})
        ada, path = (
            await book(house, event, "Ada", "entry/1", "tour/1", "tour/2", "tour/3"),
            f"/v1/events/{event}",
        )
        await house.organizer.post(
            f"/v1/registrations/{ada['registration']['id']}/payments", json={"amount_minor": 1500}
        )
        for row in {"closed": [1]}, {"count": 2}:
            programme = [*MUSEUM["programme"][::2], item("tour", "19:00", **row)]
            assert outcome(await house.organizer.patch(path, json={"programme": programme})) == "invalid_body"
        assert (
            await house.organizer.post(f"{path}/slots/cancel", json={"slots": ["tour/1", "tour/3"]})
        ).is_success

        async def is_refunded():
            return (await current(house, ada))["payment"].get("refund_minor") == 1000

        await eventually(is_refunded)
        assert "undecided_minor" not in (await current(house, ada))["payment"]
        assert await act(house, ada, "addons", seat=1, category="tour", slot="tour/1") == "slot_not_offered"


@pytest.mark.parametrize(
    ("slots", "cause", "refund"),
    [(["oral/1"], "organizer", 120), (["oral/1", "oral/2"], "organizer", 90), (["oral/1"], "holder", 90)],
)
async def test_a_ticket_whose_last_slot_was_cancelled_is_returned_without_a_fee(slots, cause, refund):
    async with a_house() as house:
        event = await house.open_event(**EXAM)
        ada = await book(house, event, "Ada", "", *slots)
        path = f"/v1/registrations/{ada['registration']['id']}"
        await house.organizer.post(f"{path}/payments", json={"amount_minor": 12_000})
        if cause == "organizer":
            await house.organizer.post(f"/v1/events/{event}/slots/cancel", json={"slots": ["oral/1"]})
        else:
            assert await act(house, ada, "cancel", seat=2) == "ok"

        async def has_lost_the_slot():
            return not (await house.ledger.registration(ada["registration"]["id"])).seats[1].active

        await eventually(has_lost_the_slot)
        assert f"You get €{refund} back" in (await house.public.get(f"/r/{ada['link']}/cancel")).text
        assert await act(house, ada, "cancel") == "ok"
        payment = (await current(house, ada))["payment"]
        assert (payment["refund_minor"], payment.get("undecided_minor")) == (refund * 100, None)


@pytest.mark.parametrize(("body", "warning"), [(MUSEUM, "earliest free time slot"), (EXAM, "no time slot")])
async def test_import_without_a_time_column_warns_about_slots(body, warning):
    """The imported people may already have been promised a time."""
    async with a_house() as house:
        path = f"/v1/events/{await house.open_event(**body)}/imports?dry_run=true"
        rows = "name,email,categories\nAda,ada@example.org,std\n"
        response = await house.organizer.post(path, content=rows, headers={"content-type": "text/csv"})
        assert warning in response.text


async def test_a_ticket_names_its_item_if_there_is_a_choice():
    """Time and ticket type do not say which examiner was booked."""
    async with a_house() as house:
        programme = [item(key, "19:00", "std") for key in ("oral", "written")]
        ada = await book(house, await house.open_event(**EVENING, programme=programme), "Ada", "oral/1")
        assert "std · Oral (19:00" in (await house.public.get(f"/r/{ada['link']}/tickets")).text


async def test_an_online_payment_for_a_cancelled_slot_is_refunded_automatically():
    """A transfer keeps the slot. If a ticket type has only one slot, it is chosen automatically."""
    programme = [item("entry", "19:00", "std", count=1, capacity=2)]
    async with a_shop(programme=programme) as (house, provider, event):
        _, link, *_ = await paid(house, provider, event, "Ada", 2)
        order = {"link": link}
        assert await act(house, order, "transfer", seat=2, contact=person("Bo")["contact"]) == "ok"
        path = f"/v1/events/{event}"
        bookings = (await house.organizer.get(f"{path}/slots/bookings")).json()["items"]
        assert [booking["name"].split()[0] for booking in bookings] == ["Ada", "Bo"]
        assert all(booking["refund_minor"] for booking in bookings)
        await house.organizer.post(f"{path}/slots/cancel", json={"slots": ["entry/1"]})

        async def is_refunded():
            rows = (await house.organizer.get(f"{path}/registrations")).json()["items"]
            return [row["payment"].get("returned_minor") for row in rows] == [
                booking["refund_minor"] for booking in bookings
            ]

        await eventually(is_refunded)


async def test_programme_item_admits_a_ticket_once_per_booked_slot():
    async with a_house() as house:
        event = await house.open_event(**MUSEUM)
        ada = await book(house, event, "Ada", "entry/2", "tour/2", "tour/3")
        results = [await scan(house, event, ada, list=key) for key in ("roof", "tour", "tour", "tour")]
        assert results == ["not_on_list", "ok", "ok", "already_checked_in"]
        calendar = icalendar.Calendar.from_ical(
            (await house.public.get(f"/r/{ada['link']}/calendar.ics")).text
        )
        assert [f"{entry.start:%H:%M}" for entry in calendar.events] == ["17:30", "17:30", "18:00"]


async def test_a_day_ticket_is_only_for_its_days():
    """The days limit check-in, slot booking and sales. Cancelling a day also cancels its slots."""
    async with a_house() as house:
        programme = [item("tour", "19:00", day="day-1"), item("roof", "19:00", day="day-2")]
        event = await house.open_event(**FESTIVAL, programme=programme)
        assert outcome(await house.register(event, visit("Ada", "", "tour/1"))) == "addon_not_allowed"
        ada = await book(house, event, "Ada", "", "roof/1")
        assert await scan(house, event, ada, list="day-1") == "not_on_list"
        assert await scan(house, event, ada, list="day-2") == "list_not_open"
        seat = {"category": "all", "timed_addons": [{"category": "tour", "slot": "roof/2"}]}
        cy = (await house.register(event, person("Cy") | {"seats": [seat]})).json()
        await house.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={})
        assert outcome(await house.register(event, person("Bo"))) == "category_not_on_sale"
        assert outcome(await house.register(event, person("Bo", category="all"))) == "ok"

        async def is_cancelled():
            return await slots_of(house, cy) == [(None, "active"), ("roof/2", "cancelled")]

        await eventually(is_cancelled)
        assert (await current(house, ada))["status"] == "cancelled"


@pytest.mark.parametrize(
    "row",
    [{"key": "entry"}, {"count": 49}, {"closed": [4]}, {"categories": ["std", "tour"]}, {"day": "day-1"}],
)
async def test_invalid_slot_definition_is_rejected_at_its_field(row):
    async with a_house() as house:
        programme = [MUSEUM["programme"][0], item(**{"key": "tour", "time": "19:00"} | row)]
        response = await house.organizer.post("/v1/events", json=EVENT | MUSEUM | {"programme": programme})
        assert response.json()["errors"][-1]["field"] == f"/programme/1/slots/{next(iter(row))}"


@pytest.mark.parametrize("seed", range(3))
async def test_slot_list_is_cached_but_never_stale(seed):
    async with a_house() as house:
        random, orders = Random(seed), []
        events = [await house.open_event(**MUSEUM) for _ in range(2)]
        for number, action in enumerate(["book", *random.sample(["book", "cancel", "change"] * 2, 6)]):
            event = random.choice(events)
            if action == "book":
                orders.append(await book(house, event, f"Guest{number}", f"entry/{random.randint(1, 3)}"))
            elif action == "cancel":
                await act(house, random.choice(orders), "cancel")
            else:
                programme = (await house.organizer.get(f"/v1/events/{event}")).json()["programme"]
                programme[0]["slots"]["capacity"] += 1
                changed = await house.organizer.patch(f"/v1/events/{event}", json={"programme": programme})
                assert changed.is_success, changed.text
            for event in events:
                uncached = msgspec.json.encode(slots_out(await house.service.base.ports.queries.event(event)))
                assert (await house.public.get(f"/v1/events/{event}/slots")).content == uncached
                with patch("veltrix.schemas.slots.slots_out", side_effect=AssertionError):
                    assert (await house.public.get(f"/v1/events/{event}/slots")).content == uncached
