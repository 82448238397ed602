"""Tests of day tickets, weekend tickets and the waitlist when one day of a festival is cancelled.

Each day has its own pool (capacity), and Sunday ("day-2") has only three seats. The ticket type "pass" covers
both days, and "meal" is an add-on to any ticket. An order is "held" while it awaits its bank transfer.
"""

from __future__ import annotations

import pytest

from tests.support.console.browsing import running_console
from tests.support.domain.partition import event_spec, make_ticket_type, partition_with_rules
from tests.support.payments.shop import eventually
from tests.support.platform import notices_of, order_body, running_platform
from tests.support.slots import EVENING
from veltrix.domain.commands import Actor, CancelDay, ExpireHold, RecordPayment
from veltrix.domain.events.event import BankTransfer, Day, PaymentTerms
from veltrix.domain.mail.kinds import NoticeKind

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
IBAN = "DE89370400440532013000"
FESTIVAL = EVENING | {
    "days": [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"} for day in (4, 5)],
    "ends_at": "2031-10-05T22:00",
    "waitlist": {"size": 9},
    "payment": {"transfer": {"account_holder": "Club", "iban": IBAN, "days": 7}},
    "pools": [{"key": key, "capacity": seats} for key, seats in (("main", 20), ("day-1", 9), ("day-2", 3))],
    "categories": [
        {"key": "pass", "pools": ["main", "day-1", "day-2"], "price": {"amount_minor": 5000}},
        {"key": "sun", "days": ["day-2"], "pools": ["main", "day-2"], "price": {"amount_minor": 3000}},
        {"key": "sat", "days": ["day-1"], "pools": ["main", "day-1"], "price": {"amount_minor": 3000}},
        {"key": "meal", "addon_to": [], "pools": ["main"], "price": {"amount_minor": 500}},
    ],
}


async def place_order(platform, event, name, *ticket_types, addons=()):
    tickets = [{"category": key, "addons": addons} for key in ticket_types]
    response = await platform.register(event, order_body(name) | {"seats": tickets})
    assert response.is_success, response.text
    return response.json()["registration"]


async def wait_for_orders(platform, event, *statuses):
    """Wait until the event's orders have these statuses, and return them."""
    rows = []

    async def have_statuses():
        rows[:] = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        return tuple(row["status"] for row in rows) == statuses

    await eventually(have_statuses)
    return rows


async def test_cancelling_a_sold_out_day_makes_all_day_tickets_available_again():
    async with running_platform() as platform:
        event = await platform.open_event(**FESTIVAL)
        await place_order(platform, event, "Ada", "pass", "pass", "pass")
        assert (await place_order(platform, event, "Bo", "pass"))["status"] == "waitlisted"
        await platform.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={})
        await wait_for_orders(platform, event, "held", "held")
        assert (await place_order(platform, event, "Cy", "pass"))["status"] == "held"


@pytest.mark.parametrize(("refund", "amount_field"), [(True, "refund_minor"), (False, "undecided_minor")])
async def test_tickets_without_another_day_are_cancelled(refund, amount_field):
    """Paid, unpaid and waitlisted tickets are all cancelled, and none is confirmed or promoted meanwhile.

    Without `refund`, Ada's payment is "undecided": the organizer has yet to refund or keep it.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**FESTIVAL)
        ada = await place_order(platform, event, "Ada", "sun", addons=["meal"])
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 3500})
        await place_order(platform, event, "Bo", "sun", "sat")
        await place_order(platform, event, "Cy", "sun")
        assert (await place_order(platform, event, "Di", "sun"))["status"] == "waitlisted"
        before = await notices_of(platform)
        path = f"/v1/events/{event}/days/day-2"
        assert (await platform.organizer.get(f"{path}/impact")).json()["refund_minor"] == 3500
        await platform.organizer.post(f"{path}/cancel", json={"refund": refund})
        rows = await wait_for_orders(platform, event, "cancelled", "held", "cancelled", "cancelled")
        assert rows[0]["payment"][amount_field] == 3500
        assert [row["payment"]["due_minor"] for row in rows[1:]] == [3000, 0, 0]
        assert set(await notices_of(platform) - before) - {NoticeKind.DAY_CANCELLED} == {
            NoticeKind.CANCELLED,
            NoticeKind.TICKET_CANCELLED,
        }


def test_a_late_payment_brings_back_no_ticket_for_a_cancelled_day():
    """The day's refund job skips expired orders, so the payment itself must check the day."""
    partition = partition_with_rules()
    days = [Day(f"day-{day}", f"2027-05-0{day}T10:00", f"2027-05-0{day}T18:00") for day in (1, 2)]
    ticket = make_ticket_type("std", price_minor=3000, valid_days=("day-2",))
    terms = PaymentTerms(transfer=BankTransfer("Club", IBAN, days=1))
    event = partition.create(event_spec(ticket_types=(ticket,), payment=terms).with_days(days))
    held = partition.registration(partition.registered(event))
    partition.advance_time(9 * 86_400)
    partition.submit(ExpireHold(held.id, held.hold_number), event, actor=Actor.SYSTEM)
    partition.submit(CancelDay("day-2"), event)
    assert partition.submit(RecordPayment(held.id, held.person, amount_minor=3000), event).facts
    assert partition.registration(held.id).status == "expired"


async def test_cancellation_preview_lists_slot_refunds_separately():
    """The day's workshop (€10) is always refunded, but half of the €50 ticket only if the organizer
    chooses so.
    """
    workshop = {"key": "workshop", "addon_to": [], "pools": ["main"], "price": {"amount_minor": 1000}}
    slots = {"minutes": 30, "count": 1, "capacity": 5, "categories": ["workshop"]}
    programme = [
        {"day": day, "time": "20:00", "title": key, "slots": slots | {"key": key}}
        for day, key in ((1, "fiddle"), (2, "banjo"))
    ]
    addons = [{"category": "workshop", "slot": slot} for slot in ("fiddle/1", "banjo/1")]
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(
            **FESTIVAL | {"categories": [*FESTIVAL["categories"], workshop], "programme": programme}
        )
        body = order_body("Ada") | {"seats": [{"category": "pass", "timed_addons": addons}]}
        ada = (await platform.register(event, body)).json()["registration"]
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 7000})
        impact = (await platform.organizer.get(f"/v1/events/{event}/days/day-2/impact")).json()
        dialog = await (await sign_in()).open(f"/console/events/{event}/days/day-2/cancel")
    assert (impact["refund_minor"], impact["slots_refund_minor"]) == (2500, 1000)
    assert dialog.index("€10") < dialog.index('name="refund"') < dialog.index("€25 for 1 order")
