"""Helpers for tests of invoices for a booking: orders for several dates that are placed and paid together."""

from tests.support.invoices.business import COMPANY, SELLER
from tests.support.payments.shop import eventually, send_payment_webhook, start_online_payment
from tests.support.series.bookings import book, booking_body, open_dates, paid_dates
from tests.support.series.priced_dates import PRICED


async def invoices(platform, ref):
    """Return (is credit note, total) for each invoice. `ref` is a registration's id or link token."""
    client = platform.organizer if ref.startswith("reg_") else platform.public
    response = await client.get(f"/v1/registrations/{ref}/invoices")
    assert response.status_code == 200, response.text
    return [(invoice["cancels"], invoice["total_minor"]) for invoice in response.json()["items"]]


async def book_paid_dates(platform, provider, **overrides):
    """Book three dates, pay for them together, and return their links."""
    booked = (await book(platform, booking_body(await paid_dates(platform, [3, 3, 3]), **overrides))).json()
    payment = await start_online_payment(platform, booked["dates"][0]["link"])
    assert provider.pay(payment["id"])
    await send_payment_webhook(platform, payment["id"])

    async def confirmed():
        responses = [
            await platform.public.get(f"/v1/registrations/{date['link']}") for date in booked["dates"]
        ]
        return all(response.json()["registration"]["status"] == "confirmed" for response in responses)

    await eventually(confirmed)
    return [date["link"] for date in booked["dates"]]


async def book_dates_payable_at_door(platform, **changes):
    """Book three unpaid dates with an invoice. Return the event ids and the registration ids."""
    await platform.organizer.put("/v1/invoice-details", json=SELLER)
    events = await open_dates(platform, [3, 3, 3], **PRICED | changes)
    booked = (await book(platform, booking_body(events, payment="at_door", invoice=COMPANY))).json()
    responses = [await platform.public.get(f"/v1/registrations/{date['link']}") for date in booked["dates"]]
    ids = [response.json()["registration"]["id"] for response in responses]
    await eventually(lambda: invoices(platform, ids[0]))
    return events, ids
