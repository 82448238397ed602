"""Helpers for a series (a recurring event) whose tickets cost 40 EUR and are refundable until 24 hours
before the start.
"""

from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import order_body
from tests.support.series.date_changes import create_rebookable_series, fetch_registration


def ticket_type(key, price_minor, pools=("main",), **fields):
    return {"key": key, "pools": pools, "price": {"amount_minor": price_minor, "currency": "EUR"}} | fields


PRICED = TRANSFER_PAYMENT | {
    "pools": [{"key": "main", "capacity": 50}],
    "categories": [ticket_type("std", 4000)],
    "returning": True,
    "refund_steps": [{"hours": 24, "percent": 100}],
}
EARLY_BIRD = {
    "pools": [{"key": "main", "capacity": 50}, {"key": "early", "capacity": 2}],
    "categories": [ticket_type("early", 3000, ("main", "early")), ticket_type("std", 4000, after="early")],
}


def accepted(response):
    """Assert that the response is successful, and return its JSON."""
    assert response.is_success, response.text
    return response.json()


async def priced_series(platform, **changes):
    """Create a series of six Tuesdays from 18 March 2031, and return its id and event ids."""
    return await create_rebookable_series(platform, **PRICED | changes)


async def change_event(platform, event, **changes):
    accepted(await platform.organizer.patch(f"/v1/events/{event}", json=changes))


async def paid_order(platform, event, *ticket, **fields):
    """Create and pay an order for `order_body(*ticket, **fields)`, and return its link."""
    created = accepted(await platform.register(event, order_body(*ticket, **fields)))
    if total_minor := sum(ticket["price"]["amount_minor"] for ticket in created["registration"]["seats"]):
        accepted(await as_staff(platform, created["link"], "payments", amount_minor=total_minor))
    return created["link"]


async def as_staff(platform, link, action, **body):
    """Post an action as the organizer, for the order with this buyer's link."""
    order = await fetch_registration(platform, link)
    return await platform.organizer.post(f"/v1/registrations/{order['id']}/{action}", json=body)
