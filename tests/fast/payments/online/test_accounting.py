"""The books: what an event earned online, what a payout consists of, and how they compare."""

from __future__ import annotations

import csv
import io
from contextlib import asynccontextmanager
from dataclasses import replace

import msgspec
import pytest
from python_calamine import CalamineWorkbook

from tests.support.house import a_house, person, strong_key
from veltrix.lab.simulator.payment_provider import Page, SimulatedProvider
from veltrix.ports.payment_provider import ProviderPaymentState, ProviderRefund, RefundOrder, RefundState


class Shop:
    """An event that is paid online, and its provider."""

    def __init__(self, house, provider, event):
        self.house = house
        self.provider = provider
        self.event = event
        self.path = f"/v1/events/{event}"

    async def sell(self, name, fee_minor=None):
        """Somebody buys a ticket; the id of the payment."""
        made = (await self.house.register(self.event, person(name))).json()
        path = f"/v1/registrations/{made['link']}/online-payments"
        answer = await self.house.public.post(path, json={}, headers={"idempotency-key": strong_key()})
        payment = answer.json()["id"]
        self.provider.page_of(payment).fee_minor = fee_minor
        self.provider.pay(payment)
        await self.house.public.get(f"/r/{made['link']}/paid")
        return payment, made["registration"]["id"]

    async def refund(self, payment, registration, amount_minor):
        """Give money back."""
        path = f"/v1/registrations/{registration}/refunds"
        body = {"payment": payment, "amount_minor": amount_minor}
        assert (await self.house.organizer.post(path, json=body)).is_success

    async def get(self, path, **query):
        """An answer of the API."""
        answer = await self.house.organizer.get(path, params=query)
        assert answer.is_success, answer.text
        return answer


@asynccontextmanager
async def a_shop(**fields):
    """An event that is paid online."""
    provider = SimulatedProvider()
    async with a_house(payment_providers={"stripe": provider}) as house:
        await house.adopted()
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        yield Shop(house, provider, await house.open_event(payment={"online": {}}, **fields))


@pytest.mark.parametrize("currency", ["EUR", "JPY", "KWD"])
async def test_the_books_add_up(currency):
    """The sums of the event, its file, and the payout are the same to the smallest unit."""
    price = {"amount_minor": 2505, "currency": currency}
    async with a_shop(categories=[{"key": "std", "title": "Standard", "price": price}]) as shop:
        first = await shop.sell("Ada", 55)
        await shop.sell("Bo")
        await shop.refund(*first, 1001)
        (sums,) = (await shop.get(f"{shop.path}/payment-books")).json()["items"]
        assert sums == {
            "currency": currency, "payments": 2, "paid_minor": 5010, "refunded_minor": 1001,
            "withdrawn_minor": 0, "fee_minor": 55, "left_minor": 3954, "fees_unknown": 1,
        }  # fmt: skip
        text = (await shop.get(f"{shop.path}/payment-books/file", format="csv")).text
        rows = list(csv.DictReader(io.StringIO(text)))
        assert sum(int(each["amount_minor"]) - int(each["fee_minor"] or 0) for each in rows) == 3954
        (payout,) = (await shop.get("/v1/payouts")).json()["items"]
        seen = (await shop.get(f"/v1/payouts/{payout['id']}")).json()
        assert (payout["amount_minor"], seen["rest_minor"]) == (3954, 0)
        assert [(each["title"], each["kind"], each["amount_minor"]) for each in seen["parts"]] == [
            ("Party", "payment", 5010), ("Party", "refund", -1001),
        ]  # fmt: skip
        book = (await shop.get(f"/v1/payouts/{payout['id']}/file")).content
        digits = {"EUR": 2, "JPY": 0, "KWD": 3}[currency]
        sheet = CalamineWorkbook.from_filelike(io.BytesIO(book)).get_sheet_by_index(0)
        amounts = [row[2] for row in sheet.to_python()[1:]]
        assert round(sum(amounts) * 10**digits) == 4009


async def test_a_payout_counts_a_failed_refund_once():
    """Its money left and came back, which the provider lists as two movements."""
    async with a_shop() as shop:
        await shop.refund(*await shop.sell("Ada"), 500)
        moved = shop.provider._moved
        shop.provider._moved = lambda name: [*moved(name), replace([*moved(name)][-1], amount_minor=500)]
        (payout,) = (await shop.get("/v1/payouts")).json()["items"]
        refunds = (await shop.get(f"/v1/payouts/{payout['id']}")).json()["parts"][-1]
        assert (refunds["kind"], refunds["count"], refunds["amount_minor"]) == ("refund", 1, 0)


async def test_every_difference_is_named():
    """Nothing differs at first. Then the provider forgets one, and knows one that we do not."""
    async with a_shop() as shop:
        ada, bo, cleo = [await shop.sell(name) for name in ("Ada", "Bo", "Cleo")]
        await shop.refund(*cleo, 500)

        async def compared():
            answer = await shop.get("/v1/payment-comparison", event=shop.event, until="2040-01-01T00:00:00Z")
            lines = [msgspec.json.decode(each) for each in answer.text.splitlines()]
            assert lines[-1]["complete"] is True
            return {each["payment"]: each for line in lines for each in line["differences"]}

        assert await compared() == {}
        name = next(key for key, page in shop.provider.pages.items() if page.opening.id == ada[0])
        del shop.provider.pages[name]
        page = shop.provider.page_of(bo[0])
        page.orders["x"] = RefundOrder("x", 1, bo[0], "", 700, "EUR")
        page.refunds["x"] = ProviderRefund("x", RefundState.DONE)
        shop.provider.page_of(cleo[0]).refunds.clear()
        other = replace(page.opening, id="pay_" + "9" * 32)
        shop.provider.pages["other"] = Page(other, ProviderPaymentState.PAID)
        found = await compared()
        assert {payment: each["difference"] for payment, each in found.items()} == {
            ada[0]: "unknown_there",
            bo[0]: "refund_missing_here",
            cleo[0]: "refund_missing_there",
            other.id: "unknown_here",
        }
        assert (found[bo[0]]["ours_minor"], found[bo[0]]["theirs_minor"]) == (0, 700)
        assert all(each["said"] and each["remedy"] for each in found.values())
