"""A timed-entry ticket is valid for one day, so refunding another day of the event does not reduce its
price.
"""

from tests.support.matrix.axes import FEATURES
from tests.support.matrix.sales import BASE, LAST_DAY, Sale
from tests.support.platform import order_body, running_platform


async def test_refunding_another_day_keeps_the_price_of_an_entry_time():
    """The order has a €60 ticket for all three days and a €48 timed-entry ticket.

    Refunding the last day takes a third off the first ticket only. The final prices are read from the
    response to a small payment.
    """
    # Merge settings from the combinatorial sales tests. `mixed_party` makes the first ticket an ordinary one.
    sale = BASE | FEATURES["entry time"] | Sale(mixed_party=True)
    async with running_platform() as platform:
        event = (
            await platform.organizer.post("/v1/events", json=sale.event_body() | {"slug": "fair"})
        ).json()["id"]
        await platform.organizer.post(f"/v1/events/{event}/open")
        order = (await platform.register(event, order_body(**sale.order) | {"seats": sale.party})).json()[
            "registration"
        ]
        await platform.organizer.post(f"/v1/events/{event}/days/{LAST_DAY}/cancel", json={"refund": True})
        # A later edit of the event must not affect the result.
        await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Shorter Fair"})
        paid = await platform.organizer.post(
            f"/v1/registrations/{order['id']}/payments", json={"amount_minor": 100}
        )
        tickets = paid.json()["registration"]["seats"]
        assert [ticket["price"]["amount_minor"] for ticket in tickets] == [4000, 4800]
