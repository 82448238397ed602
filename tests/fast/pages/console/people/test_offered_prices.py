"""Tests the price difference shown in the console's dialog for adding a ticket to an order."""

from tests.support.console.browsing import running_console
from tests.support.platform import order_body


async def test_a_ticket_that_lowers_the_total_shows_the_reduction():
    """At €25 each, two tickets cost €50. A third halves all prices, so the total falls to €37.50."""
    async with running_console() as (platform, _, sign_in):
        # Quantity discounts need a recent version of the business rules, which is adopted after startup.
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(
            payment={"at_door": True},
            quantity_discounts=[{"min_tickets": 3, "percent": 50, "all_tickets": True}],
        )
        order = (await platform.register(event, order_body(tickets=2))).json()["registration"]["id"]
        page = await (await sign_in()).open(f"/console/events/{event}/people/{order}?open=seats")
    assert "\N{MINUS SIGN}€12.50" in page
