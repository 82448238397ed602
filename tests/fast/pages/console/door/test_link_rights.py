"""Tests of the permissions of helper links, which give volunteers access to the box office.

A link may allow selling and refunding, and may be restricted to the tickets on certain check-in lists (a day
or a workshop). In the sale form, "n.KEY" is the quantity of a ticket type, and the action "at_door" means
cash.
"""

import re

import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.console.door import sign_in_phone
from tests.support.console.door_payments import TWENTY_SEATS, payment_of

DAYS = {"starts_at": "2031-04-04T10:00", "ends_at": "2031-04-04T22:00", "rule": "FREQ=DAILY;COUNT=3"}


def make_ticket_type(key, **overrides):
    return {"key": key, "pools": ["main"], "price": {"amount_minor": 2500}} | overrides


class Cashier(Browser):
    """A test browser that has opened the box office through a helper link."""

    @classmethod
    async def join(cls, platform, event, **link):
        cashier = cls((await sign_in_phone(platform, None, event, **link))[0])
        cashier.path = f"/door/{event}/box-office"
        return cashier

    async def offered_ticket_types(self):
        return re.findall(r'name="n\.(\w+)"', await self.open(f"{self.path}?all=1"))

    async def post(self, page, fields):
        await self.open(f"{self.path}/refund")  # has a form with a new key
        await self.send(fields, self.path + page)
        return self.page.is_success

    async def sell(self, *ticket_types, action="at_door"):
        """Sell one ticket of each type.

        Return the sale's id and first ticket code, or None if nothing was sold.
        """
        await self.post("", {f"n.{key}": "1" for key in ticket_types} | {"action": action, "name": "Ada"})
        codes = re.findall("<code>(.+)</code>", self.page.text)
        return (self.page.url.path.rpartition("/")[2], codes[0]) if codes else None

    async def refund(self, code):
        return await self.post("/refund", {"ticket": code, "action": "refund"})


async def open_box_office(platform, **settings):
    """Open an event, and return its id and a cashier with unrestricted permissions."""
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(payment={"at_door": True}, **(TWENTY_SEATS | settings))
    return event, await Cashier.join(platform, event)


@pytest.mark.parametrize("may_sell", [False, True])
@pytest.mark.parametrize("may_refund", [False, True])
async def test_a_link_sells_and_refunds_only_with_that_right(may_sell, may_refund):
    """Releasing a reservation counts as selling, and reversing another device's payment as refunding."""
    async with running_console() as (platform, _, _):
        event, main_cashier = await open_box_office(platform)
        helper = await Cashier.join(platform, event, may_sell=may_sell, may_refund=may_refund)
        assert bool(await helper.offered_ticket_types()) == bool(await helper.sell("std")) == may_sell
        reservation, _ = await main_cashier.sell("std", action="reserve")
        assert await helper.post(f"/sales/{reservation}", {"action": "undo"}) == may_sell
        assert await helper.refund((await main_cashier.sell("std"))[1]) == may_refund
        payment = {"action": "at_door", "amount_minor": "2500"}
        sale, _ = await main_cashier.sell("std")
        assert await helper.post(f"/sales/{sale}", payment | {"reverse": "1"}) == may_refund
        unpaid, _ = await main_cashier.sell("std", action="reserve")
        assert await helper.post(f"/sales/{unpaid}", payment)
        assert await helper.post(f"/sales/{unpaid}", payment | {"reverse": "1"})


async def test_a_new_link_in_the_console_has_only_the_ticked_rights():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        staff = await sign_in()
        path = f"/console/events/{event}/door"
        for ticked in {}, {"may_sell": "1"}:
            assert "checked" not in await staff.open(f"{path}?show=link")
            await staff.send(ticked, f"/console/events/{event}/doors")
            page = await staff.open(path)
            assert ("May sell" in page) == bool(ticked)
            assert "May refund" not in page


async def test_a_workshops_link_handles_only_tickets_with_the_workshop():
    """Other tickets are neither sold, released nor refunded."""
    ticket_types = [
        make_ticket_type("std"),
        make_ticket_type("child"),
        make_ticket_type("clay", addon_to=["std"], pools=["clay"]),
    ]
    pools = [{"key": key, "capacity": 9} for key in ("main", "clay")]
    lists = [{"key": "main"}, {"key": "room", "categories": ["clay"]}]
    async with running_console() as (platform, _, _):
        event, main_cashier = await open_box_office(
            platform, pools=pools, categories=ticket_types, check_in_lists=lists
        )
        helper = await Cashier.join(platform, event, lists=["room"])
        assert await helper.offered_ticket_types() == ["std", "clay"]
        assert not await helper.sell("std")
        sale, code = await main_cashier.sell("std")
        assert not await helper.refund(code)
        assert await payment_of(platform, sale) == ("confirmed", 2500, 0)
        reservation, _ = await main_cashier.sell("std", action="reserve")
        assert not await helper.post(f"/sales/{reservation}", {"action": "undo"})
        assert await helper.refund((await helper.sell("std", "clay"))[1])


@pytest.mark.usefixtures("nothing_is_cached")
async def test_single_day_link_refunds_but_no_longer_sells_after_day_is_cancelled():
    ticket_types = [
        make_ticket_type("fri", days=["day-1"]),
        make_ticket_type("sat", days=["day-2"]),
        make_ticket_type("all"),
    ]
    times = {"starts_at": DAYS["starts_at"], "ends_at": "2031-04-06T22:00", "days": DAYS}
    async with running_console() as (platform, _, _):
        event, main_cashier = await open_box_office(platform, categories=ticket_types, **times)
        helper = await Cashier.join(platform, event, lists=["day-2"])
        assert await helper.offered_ticket_types() == ["sat", "all"]
        (_, friday), (_, saturday) = await main_cashier.sell("fri"), await helper.sell("sat")
        (
            await platform.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={"refund": True})
        ).raise_for_status()
        assert await main_cashier.offered_ticket_types() == ["fri", "all"]
        assert not await main_cashier.sell("fri", "sat")
        door = platform.client(await platform.new_key("door"))
        sale = {"seats": [{"category": "sat"}], "scan_id": "1"}
        walk_in = await door.post(f"/v1/events/{event}/door-sales", json=sale)
        assert walk_in.json()["type"].endswith("category_not_on_sale")
        assert (await helper.refund(friday), await helper.refund(saturday)) == (False, True)


@pytest.mark.usefixtures("nothing_is_cached")
async def test_a_type_that_is_taken_off_sale_is_not_sold_until_it_is_put_back():
    """A presale that ended as planned is still sold at the door."""
    ticket_types = [
        make_ticket_type("std"),
        make_ticket_type("dinner"),
        make_ticket_type("presale", closes_at="2020-01-01T00:00:00Z"),
    ]
    async with running_console() as (platform, _, sign_in):
        (event, main_cashier), staff = (
            await open_box_office(platform, categories=ticket_types),
            await sign_in(),
        )
        for key, action, is_sold in (
            ("dinner", "off", False),
            ("std", "off", False),
            ("dinner", "on", True),
        ):
            path = f"/console/events/{event}/tickets"
            await staff.open(path)
            await staff.client.post(
                path, data={"csrf": staff.hidden_fields()["csrf"], "row": f"t-{key}", "action": action}
            )
            assert (
                ("dinner" in await main_cashier.offered_ticket_types())
                == bool(await main_cashier.sell("dinner"))
                == is_sold
            )
            assert await main_cashier.sell("presale")


async def test_a_workshops_link_handles_no_other_workshop_of_the_same_price():
    """Such workshops share a ticket type and differ only in their time slots."""
    ticket_types = [make_ticket_type("std"), make_ticket_type("class", addon_to=["std"])]
    slots = {"minutes": 30, "count": 1, "capacity": 5, "categories": ["class"]}
    programme = [{"time": "14:00", "title": key, "slots": slots | {"key": key}} for key in ("fiddle", "harp")]
    times = {"starts_at": DAYS["starts_at"], "ends_at": DAYS["ends_at"]}
    async with running_console() as (platform, _, _):
        event, main_cashier = await open_box_office(
            platform, categories=ticket_types, programme=programme, **times
        )
        helper = await Cashier.join(platform, event, lists=["fiddle"])
        assert await helper.offered_ticket_types() == ["std", "class"]
        for slot, is_allowed in ("fiddle/1", True), ("harp/1", False):
            sale = {"n.std": "1", "n.class": "1", "slot.class": slot, "action": "at_door"}
            assert await helper.post("", sale) == is_allowed, slot
            assert await main_cashier.post("", sale)
            assert (
                await helper.refund(re.findall("<code>(.+)</code>", main_cashier.page.text)[0]) == is_allowed
            )
