"""Invoices for bookings of several dates."""

from tests.support.invoices.business import COMPANY, SELLER
from tests.support.payments.shop import begun, eventually, noticed
from tests.support.series.bookings import book, booking, open_dates, paid_dates
from tests.support.series.priced_dates import PRICED


async def invoices(house, ref):
    """The invoices of a registration, as whoever has this link or id sees them."""
    client = house.organizer if ref.startswith("reg_") else house.public
    answer = await client.get(f"/v1/registrations/{ref}/invoices")
    assert answer.status_code == 200, answer.text
    return [(each["cancels"], each["total_minor"]) for each in answer.json()["items"]]


async def a_course(house, provider, **more):
    """Three dates that were booked and paid together."""
    made = (await book(house, booking(await paid_dates(house, [3, 3, 3]), **more))).json()
    payment = await begun(house, made["dates"][0]["link"])
    assert provider.pay(payment["id"])
    await noticed(house, payment["id"])

    async def confirmed():
        found = [await house.public.get(f"/v1/registrations/{each['link']}") for each in made["dates"]]
        return all(each.json()["registration"]["status"] == "confirmed" for each in found)

    await eventually(confirmed)
    return [each["link"] for each in made["dates"]]


async def at_the_door(house, **changes):
    """Three dates with an invoice that asks for their price: the ids of events and registrations."""
    await house.organizer.put("/v1/invoice-details", json=SELLER)
    events = await open_dates(house, [3, 3, 3], **PRICED | changes)
    made = (await book(house, booking(events, payment="at_door", invoice=COMPANY))).json()
    found = [await house.public.get(f"/v1/registrations/{each['link']}") for each in made["dates"]]
    ids = [each.json()["registration"]["id"] for each in found]
    await eventually(lambda: invoices(house, ids[0]))
    return events, ids
