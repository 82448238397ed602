"""A series of paid dates, and its balances."""

from tests.support.house import EVENT
from tests.support.payments.transfers import TERMS
from tests.support.series.bookings import book, booking, open_dates

TIMES = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
PRICED = TERMS | {"categories": EVENT["categories"]}


async def a_course(house, name="Ada", number=3):
    """A course that is paid at the door: the answer to the booking, and the ids of its registrations."""
    events = await open_dates(house, [3] * number, slug=f"course-{name.lower()}", **PRICED)
    made = (await book(house, booking(events, name, payment="at_door"))).json()
    assert made["state"] == "confirmed"
    dates = (await house.public.get(f"/v1/registrations/{made['dates'][0]['link']}/dates")).json()["dates"]
    return made, [each["registration"] for each in dates]


async def balances(house, ids):
    """What was paid for each registration."""
    found = [(await house.organizer.get(f"/v1/registrations/{each}")).json() for each in ids]
    return [each["registration"]["payment"]["paid_minor"] for each in found]
