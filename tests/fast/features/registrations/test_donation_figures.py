"""When a donation counts as sold."""

import pytest

from tests.support.groups import GALA, GIFT, TICKET, buy
from tests.support.rescheduling import EventClient, event_with_mail, settle

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def test_a_cancelled_event_counts_only_paid_donations():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await buy(event, TICKET, GIFT)
        await event.order("Bob", [TICKET, GIFT])
        await event.call("POST", "/cancel")
        await settle()
        products = (await event.call("GET", "/report"))["products"]
        (gift,) = (product["figures"] for product in products if product["category"] == "gift")
        assert (gift["extras"], gift["sales_minor"]) == (1, 2500)
