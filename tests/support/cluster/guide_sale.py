"""Sells tickets on the cluster that docs/operators/cluster.md sets up."""

import asyncio
import json
import time
from contextlib import asynccontextmanager
from dataclasses import dataclass
from itertools import count

from tests.support.cluster.guide import PUBLIC_URL
from tests.support.cluster.machines import NAMES
from veltrix.lab.rehearsal.provider import API_KEY, SIGNING_SECRET
from veltrix.lab.rehearsal.shop import PRICE_MINOR, Shop

TIMEOUT_S = 300
PAUSE_BETWEEN_ORDERS_S = 2


@dataclass
class Order:
    email: str
    link: str
    paid_at_s: float


class Sale:
    """An event, and the paid orders that must be readable."""

    def __init__(self, site, shop, api_key, event):
        self.site, self.shop, self.event = site, shop, event
        self.api_key = api_key
        self.numbers = count()
        self.orders = []
        self.erased = []

    async def buy(self):
        email = f"buyer{next(self.numbers)}@example.org"
        (link,) = await self.shop.order([self.event], email)
        await self.site.provider.pay(await self.shop.open_checkout(link))
        await self.shop.wait_for_status("confirmed", [link])
        self.orders.append(Order(email, link, time.monotonic()))

    @asynccontextmanager
    async def while_people_buy(self, at_once=2):
        has_ended = asyncio.Event()

        async def buy_in_turn():
            while not has_ended.is_set():
                await self.buy()
                await asyncio.sleep(PAUSE_BETWEEN_ORDERS_S)

        async with asyncio.TaskGroup() as buyers:
            for _ in range(at_once):
                buyers.create_task(buy_in_turn())
            await self.wait_for_orders()
            yield
            await self.wait_for_orders()
            has_ended.set()

    async def wait_for_orders(self):
        target = len(self.orders) + 3
        await self.until(lambda: len(self.orders) >= target, "nobody could buy")

    async def until(self, condition, failure):
        await self.shop.poll_until(lambda: asyncio.to_thread(condition), failure)

    async def read(self, order):
        return await self.shop.send_until_decided("GET", f"/v1/registrations/{order.link}", public=True)

    async def is_complete(self, order):
        response = await self.read(order)
        if order.email not in response.text:
            return False
        registration = response.json().get("registration", response.json())
        return (registration["status"], registration["payment"]["paid_minor"]) == ("confirmed", PRICE_MINOR)

    async def assert_works(self):
        await self.assert_sells()
        assert "VERDICT PASS" in await self.site.shell("on_one veltrix audit")

    async def assert_sells(self):
        """No order is lost and no erasure undone. A sale with its mail and an erasure succeed."""
        assert [order for order in self.orders if not await self.is_complete(order)] == []
        assert [order for order in self.erased if order.email in (await self.read(order)).text] == []
        await self.buy()
        newest = self.orders[-1]
        for page in ("/e/acme/concert", f"/r/{newest.link}"):
            assert (await self.shop.send_until_decided("GET", page, public=True)).status_code == 200
        await self.until(lambda: newest.email in self.site.mailbox.recipients, "no ticket was mailed")
        await self.erase(self.orders.pop(0))

    async def erase(self, order):
        async def is_unreadable():
            return order.email not in (await self.read(order)).text

        await self.shop.call("POST", f"/v1/events/{self.event}/erasures", {"email": order.email})
        await self.shop.poll_until(is_unreadable, "the buyer was not erased")
        self.erased.append(order)


async def set_up(site):
    await asyncio.to_thread(site.machines.boot, *NAMES)
    output = await site.follow("Generate the files", "Start the engines", "Start the services")
    assert "fit for production" in output


async def open_sale(site):
    key = json.loads(
        await site.shell(
            "on_one veltrix key create --organizer acme --scope read --scope write --scope admin --json"
        )
    )["key"]
    shop = Shop(site.client, [PUBLIC_URL], key, TIMEOUT_S)
    await shop.connect_stripe(API_KEY, SIGNING_SECRET)
    return Sale(site, shop, key, await shop.open_event(capacity=10_000, slug="concert"))
