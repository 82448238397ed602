"""Helpers that book several priced dates and read the amounts paid."""

from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT
from tests.support.series.bookings import book, booking_body, open_dates

TIMES = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
PRICED = TRANSFER_PAYMENT | {"categories": EVENT["categories"]}


async def book_priced_dates(platform, name="Ada", number=3):
    """Open and book dates that are paid at the door. Return the booking and its registration ids."""
    events = await open_dates(platform, [3] * number, slug=f"course-{name.lower()}", **PRICED)
    result = (await book(platform, booking_body(events, name, payment="at_door"))).json()
    assert result["state"] == "confirmed"
    dates = (await platform.public.get(f"/v1/registrations/{result['dates'][0]['link']}/dates")).json()[
        "dates"
    ]
    return result, [date["registration"] for date in dates]


async def balances(platform, ids):
    """Return the amount paid for each registration."""
    bodies = [
        (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()
        for registration_id in ids
    ]
    return [body["registration"]["payment"]["paid_minor"] for body in bodies]
