"""Tests of a quantity discount, from its setup in the console through checkout to cancellation.

The shop is a running platform with one event, whose `std` ticket costs €25 and is refunded at 80%.
"""

from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.platform import order_body
from tests.support.tasks.organization import member


@in_simulated_time
async def test_a_discount_is_set_up_shown_charged_and_removed():
    """An order keeps its discount terms after the organizer removes the discount."""
    async with restorable_shop() as shop:
        owner = await member(shop)
        public = shop.platform.public
        dialog = f"/console/events/{shop.event}/tickets?edit=discounts"
        await owner.open(dialog)
        # `d0` is the first discount in the form.
        fields = {"d0.percent": "20 %", "d0.min_tickets": "2", "d0.for.std": "1"}
        assert "an order can have 10" in await owner.send(fields | {"d0.min_tickets": "11"})
        assert "off from the second ticket (Standard)" in await owner.send(fields)
        page = (await public.get(f"/e/{shop.event}")).text
        assert "off from the second ticket" in page and 'data-prices="2500 2000"' in page
        # Check out two tickets: €25 + €20.
        summary = (await public.get(f"/e/{shop.event}?n.std=2&step=details")).text
        assert "Quantity discount" in summary and "€45.00" in summary
        unpaid_link = (await shop.platform.register(shop.event, order_body("Bea", 2))).json()["link"]
        preview = (await public.get(f"/r/{unpaid_link}/cancel")).text
        assert "haven’t paid anything yet" in preview and "won’t get a refund" not in preview
        assert (await public.post(f"/v1/registrations/{unpaid_link}/cancel")).is_success
        paid_order = await shop.buy("Ada", 2)
        await owner.open(dialog)
        assert "second ticket" not in await owner.send(fields | {"d0.percent": ""})
        preview = (await public.get(f"/r/{paid_order.link}/cancel")).text
        # Cancelling one of the two tickets lowers the total by €20, of which 80% is refunded.
        assert "€16 back" in preview and "quantity discount of €5" in preview
