"""A postponed event with an application that asks for an invoice."""

from tests.support.invoices.business import SELLER
from tests.support.rescheduling import open_event_client

COMPANY = {
    "name": "Example Ltd",
    "street": "2 Road",
    "postal_code": "10115",
    "city": "Berlin",
    "country": "DE",
}


async def postponed_with_application(platform):
    """Return a postponed event, and an application that asks for an invoice."""
    (await platform.organizer.put("/v1/invoice-details", json=SELLER)).raise_for_status()
    event = await open_event_client(platform, needs_approval=True)
    order = await event.order(invoice=COMPANY)
    await event.call("POST", "/postpone", notify=True)
    return event, order


async def approve(platform, order):
    (await platform.organizer.post(f"/v1/registrations/{order['id']}/approve", json={})).raise_for_status()
