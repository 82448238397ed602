"""Helpers for bookings, which order tickets for several dates at once."""

from tests.support.payments.shop import ONLINE_PAYMENT
from tests.support.platform import EVENT, new_idempotency_key

FREE = {"categories": [{"key": "std", "title": "Course", "price": {"amount_minor": 0, "currency": "EUR"}}]}


async def open_dates(platform, capacities, slug="date", **changes):
    """Open an event for each capacity."""
    return [
        await platform.open_event(
            slug=f"{slug}-{number}", pools=[{"key": "main", "capacity": capacity}], **(FREE | changes)
        )
        for number, capacity in enumerate(capacities)
    ]


def booking_body(events, name="Ada", **fields):
    """Build the request body for one ticket on each date."""
    contact = {"name": name, "email": f"{name.lower()}@example.org"}
    return {
        "contact": contact,
        "dates": [{"event": event, "seats": [{"category": "std"}]} for event in events],
        **fields,
    }


async def book(platform, body, key=""):
    """Post a booking, and return the response."""
    headers = {"idempotency-key": key or new_idempotency_key()}
    return await platform.public.post("/v1/bookings", json=body, headers=headers)


async def paid_dates(platform, capacities, **changes):
    """Open an event that is paid online for each capacity."""
    return await open_dates(
        platform, capacities, **(ONLINE_PAYMENT | {"categories": EVENT["categories"]} | changes)
    )
