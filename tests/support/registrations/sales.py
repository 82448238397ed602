"""Sample sales for the report across events. A standard ticket costs €25, and a VIP ticket €99."""

from tests.support.clock import wall_clock
from tests.support.platform import order_body
from tests.support.rescheduling import EventClient
from tests.support.series.priced_series import accepted

SHOP = {"payment": {"at_door": True}, "pools": [{"key": "main", "capacity": 99}]}


async def sell(platform, event, *order, paid=True, **fields):
    """Register `order_body(*order, **fields)`, record its payment, and return the registration."""
    registration = accepted(await platform.register(event, order_body(*order, **fields)))["registration"]
    if paid and registration.get("payment") and registration["payment"]["due_minor"]:
        payment = {"amount_minor": registration["payment"]["due_minor"]}
        accepted(
            await platform.organizer.post(f"/v1/registrations/{registration['id']}/payments", json=payment)
        )
    return registration


async def two_years_of_sales(platform):
    """Sell a party in January 2027 and 2028, and a gala in March 2028. Return both events' ids."""
    party, gala = await platform.open_event(**SHOP), await platform.open_event(**SHOP, title="Gala")
    await sell(platform, party, "Ada", referral="poster")
    wall_clock.move_to("2028-01-20T12:00", "UTC")
    admitted = await sell(platform, party, "Bo", 2, referral="newsletter")
    accepted(await EventClient(platform, party).scan(admitted))
    wall_clock.move_to("2028-03-05T12:00", "UTC")
    await sell(platform, gala, "Cy", referral="newsletter")
    await sell(platform, gala, "Di", 1, "vip", paid=False)
    cancelled = await sell(platform, gala, "Ed")
    accepted(await platform.organizer.post(f"/v1/registrations/{cancelled['id']}/cancel"))
    return party, gala
