"""Creates sample data for numbered seats, time slots and day tickets, sold online and at the box office.

The first argument of `platform.api` is the caller: the organizer "acme", the "door" staff, or an anonymous
visitor. `record_example` saves a buyer's private link, which no list in the API would reveal later.
"""

from __future__ import annotations

from typing import Any

from tests.support.filling.conference import TRANSFER
from tests.support.filling.platform import RemotePlatform
from tests.support.slots import programme_item

ANONYMOUS = ""
HALL = "= Stalls\n[front]\nbest B\nA-B: 1-3 _ 4-6\nC: 1w 2c 3-4 5-6x\n= Balcony\n[back]\nA: 1-3/2\nB: 2-1"
"""A seating plan that uses most of the syntax in docs/api/seating.md.

`=` starts a section, `[…]` names the capacity pool of the next rows, and `best` the preferred row. In a row,
`_` is an aisle, `w` a wheelchair space, `c` its companion's seat, `x` blocks seats, and `/2` skips every
other number.
"""


def _ticket_type(key: str, price_minor: int, *pools: str, **fields: Any) -> dict[str, Any]:
    price = {"amount_minor": price_minor, "currency": "EUR"}
    return {"key": key, "title": key.title(), "price": price, "pools": pools, **fields}


async def fill_venues(platform: RemotePlatform) -> None:
    await _box_office(platform, await _opera(platform))
    await _festival(platform)


async def _opera(platform: RemotePlatform) -> str:
    """Sell numbered seats: two buyers request the same seat, and a discounted group returns a ticket."""
    event = await platform.create_event(
        "acme",
        "opera",
        hall=HALL,
        choose_spots=True,
        categories=[_ticket_type(pool, 3000, pool) for pool in ("front", "back", "wheelchair")],
        quantity_discounts=[{"min_tickets": 3, "percent": 10, "all_tickets": True, "categories": ["back"]}],
        payment={"at_door": True, "transfer": TRANSFER},
        seats_per_registration=4,
        returning=True,
    )
    for name in ("Wilma Wish", "Wolf Wish"):
        second_buyer = await platform.register_guest(
            event, name, {"category": "front", "spot": "Stalls/A/1"}, payment="at_door"
        )
    assert second_buyer["seats"][0]["wished_spot"], second_buyer
    payment = {
        "registration": second_buyer["id"],
        "amount_minor": 3000,
        "scan_id": "payment-1",
        "terminal": True,
    }
    await platform.api("door", "POST", f"/v1/events/{event}/door-payments", payment)
    group_order = await platform.register_guest(event, "Greta Group", *["back"] * 3, payment="transfer")
    await platform.post_action(
        group_order["id"], "payments", {"amount_minor": 8100, "source": "transfer"}, who="acme"
    )
    await platform.post_action(group_order["link"], "cancel", {"seat": group_order["seats"][2]["number"]})
    platform.record_example(ANONYMOUS, ref=group_order["link"])
    return event


async def _box_office(platform: RemotePlatform, event: str) -> None:
    """Create sales in cash and by card, a reservation, a returned ticket, and an undone sale."""
    path = f"/v1/events/{event}"

    async def sell(scan_id: str, *ticket_types: str, **fields: Any) -> Any:
        basket = {"scan_id": scan_id, "seats": [{"category": key} for key in ticket_types], **fields}
        return await platform.api("acme", "POST", f"{path}/door-sales", basket)

    await sell("sale-in-cash", "wheelchair", paid_by="at_door", check_in=True)
    await sell("reservation", "front", name="Resi Reserved", email="resi@example.org")
    pair = await sell("sale-by-card", "front", "front", paid_by="terminal")
    refund = {"scan_id": "refund-1", "ticket": pair["codes"][0]}
    await platform.api("acme", "POST", f"{path}/door-refunds", refund)
    mistake = (await sell("sale-by-mistake", "front", paid_by="at_door"))["registration"]
    await platform.api("acme", "POST", f"{path}/door-sales/{mistake}/undo", {"scan_id": "undo-sale-1"})


async def _festival(platform: RemotePlatform) -> None:
    """Create a festival with a swapped workshop, a waitlisted tour, and a cancelled slot and day."""
    event = await platform.create_event(
        "acme",
        "festival",
        days=[{"starts_at": f"2031-06-{day}T09:00", "ends_at": f"2031-06-{day}T17:00"} for day in (10, 11)],
        pools=[{"key": key, "capacity": 20} for key in ("day-1", "day-2", "extras")],
        categories=[
            _ticket_type("both", 5000, "day-1", "day-2"),
            _ticket_type("second", 3000, "day-2", days=["day-2"]),
            _ticket_type("tour", 500, "extras", addon_to=[]),
            *(_ticket_type(key, 1000, "extras", addon_to=[], group="noon") for key in ("knots", "radar")),
        ],
        programme=[programme_item("tour", "10:00", day="day-1", once=True, place="Gate")],
        payment={"at_door": True},
        waitlist={"size": 5},
    )
    path = f"/v1/events/{event}"
    first, second, third = [
        slot["key"] for slot in (await platform.api(ANONYMOUS, "GET", f"{path}/slots"))["items"]
    ]

    async def book(name: str, slot: str, *addons: str) -> dict[str, Any]:
        tour = {"category": "tour", "slot": slot}
        return await platform.register_guest(
            event, name, {"category": "both", "addons": addons, "timed_addons": [tour]}
        )

    swapper = await book("Swen Swap", first, "knots")
    await platform.post_action(swapper["link"], "invoices")
    tickets = {ticket["category"]: ticket["number"] for ticket in swapper["seats"]}
    await platform.post_action(swapper["link"], "move", {"seat": tickets["knots"], "category": "radar"})
    await platform.post_action(
        swapper["link"], "move", {"seat": tickets["tour"], "category": "tour", "slot": second}
    )
    await book("Wally Waits", second)
    await book("Carlo Cancelled", third)
    await platform.api("acme", "POST", f"{path}/slots/cancel", {"slots": [third]})
    for job in (await platform.api("acme", "GET", f"/v1/jobs?event={event}"))["items"]:
        await platform.wait_for_job("acme", job)
    visitor = await platform.register_guest(event, "Sunny Second", "second")
    await platform.api("acme", "POST", f"{path}/days/day-2/cancel", {"refund": True})

    async def is_cancelled() -> bool:
        view = await platform.api("acme", "GET", f"/v1/registrations/{visitor['id']}")
        return view["registration"]["status"] == "cancelled"

    await platform.until(is_cancelled)
    platform.record_example(ANONYMOUS, ref=swapper["link"])
