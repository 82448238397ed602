"""A chargeback follows its ticket to another person or date. Ada pays €25 for each ticket."""

import re
from contextlib import asynccontextmanager

import pytest

from tests.support.journal import platform_journal_problems
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import EVENT, restorable_shop
from tests.support.platform import order_body
from tests.support.series.date_changes import create_rebookable_series, link_of
from tests.support.site.order_page import fetch_page_text

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

_STANDARD = {"key": "std", "price": {"amount_minor": 2500}}


class Ticket:
    """The last ticket of Ada's order, and the steps that can happen to it."""

    def __init__(self, shop, dates, ada):
        self.shop, self.dates, self.ada, self.order = shop, dates, ada, ada.id

    async def read(self):
        return (await self.shop.get(f"/v1/registrations/{self.order}"))["registration"]

    async def play(self, steps):
        for step in steps.split():
            await getattr(self, step)()
            await self.shop.settle()

    async def chargeback(self):
        self.shop.double.dispute(self.ada.page)
        self.shop.double.lose_dispute(self.ada.page)

    async def reversal(self):
        self.shop.double.win_dispute(self.ada.page)

    async def transfer(self):
        order = await self.read()
        ticket = {"seat": order["seats"][-1]["number"]} if order["seats"][1:] else {}
        await self.shop.post(
            f"/v1/registrations/{self.order}/transfer", contact=order_body("Bob")["contact"], **ticket
        )
        orders = (await self.shop.get(f"/v1/events/{order['event']}/registrations"))["items"]
        (self.order,) = (each["id"] for each in orders if each["contact"]["name"] == "Bob")

    async def rebooking(self):
        moved = await self.shop.post(f"/v1/registrations/{self.order}/other-dates", event=self.dates[1])
        self.order = moved["registration"]

    async def holder_is_asked_to_pay(self):
        link = await link_of(self.shop.platform, self.order)
        return bool(re.search("to pay|Pay €", await fetch_page_text(self.shop.platform, f"/r/{link}")))


@asynccontextmanager
async def paid_ticket(tickets):
    async with restorable_shop() as shop:
        _, dates = await create_rebookable_series(shop.platform, **EVENT, categories=[_STANDARD])
        shop.event = dates[0]
        yield Ticket(shop, dates, await shop.buy("Ada", tickets))


@pytest.mark.parametrize("tickets", [1, 2], ids=["the only ticket", "one of two"])
@pytest.mark.parametrize(
    "steps",
    [
        "transfer chargeback",
        "chargeback transfer",
        "chargeback rebooking",
        "transfer chargeback rebooking",
        "chargeback transfer rebooking",
        "chargeback rebooking transfer",
    ],
)
@in_simulated_time
async def test_the_payer_owes_the_price_until_the_chargeback_is_reversed(tickets, steps):
    async with paid_ticket(tickets) as ticket:
        shop, is_bobs = ticket.shop, "transfer" in steps
        price_minor = 2500 if is_bobs else 2500 * tickets
        await ticket.play(steps)
        balance = (await ticket.read())["payment"]
        assert balance["due_minor"] == price_minor
        assert balance.get("previous_holders_due_minor", 0) == price_minor * is_bobs
        assert await ticket.holder_is_asked_to_pay() != is_bobs
        assert "lost_disputes" in await shop.tasks()
        assert await platform_journal_problems(shop.platform) == []

        await ticket.play("reversal")
        order = await ticket.read()
        assert shop.refunds(ticket.ada) == []
        assert (order["status"], order["payment"]["paid_minor"]) == ("confirmed", price_minor)
        (totals,) = (await shop.get("/v1/journal/totals"))["items"]
        assert (totals["due_minor"], totals["refund_minor"], totals["withdrawn_minor"]) == (0, 0, 0)
        assert "lost_disputes" not in await shop.tasks()
        assert await platform_journal_problems(shop.platform) == []


@pytest.mark.parametrize("steps", ["transfer rebooking chargeback", "chargeback transfer rebooking"])
@in_simulated_time
async def test_the_books_count_a_moved_chargeback_once(steps):
    async with paid_ticket(2) as ticket:
        await ticket.play(steps)
        month = (await ticket.read())["changed_at"][:7]
        await ticket.shop.skip_days(32)
        totals = {
            name: amount for name, _, amount in (await ticket.shop.books(month)).sheet("Sums") if amount
        }
        assert totals == {"Payments": 50, "Chargebacks, less reversals": -50}


@in_simulated_time
async def test_an_undone_payment_stays_the_payers_debt_at_another_date():
    async with paid_ticket(1) as ticket:
        ticket.order = (await ticket.shop.order("Cy")).id
        path = f"/v1/registrations/{ticket.order}/payments"
        await ticket.shop.post(path, amount_minor=2500, source="transfer")
        await ticket.play("transfer")
        await ticket.shop.post(path, amount_minor=-2500, mistaken=True)
        await ticket.play("rebooking")
        assert (await ticket.read())["payment"].get("previous_holders_due_minor") == 2500
        assert not await ticket.holder_is_asked_to_pay()
