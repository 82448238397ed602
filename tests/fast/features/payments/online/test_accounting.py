"""Tests of accounting for online payments: event totals, the breakdown of payouts, and reconciliation.

The provider is simulated, and keeps one `Page` per checkout. Amounts are in minor units. In a reconciliation,
"here" means Veltrix and "there" the provider.
"""

from __future__ import annotations

import csv
import io
from contextlib import asynccontextmanager

import msgspec
import pytest
from python_calamine import CalamineWorkbook

from tests.support.platform import new_idempotency_key, order_body, running_platform
from veltrix.domain.values import replace
from veltrix.lab.simulator.payment_provider import Page, SimulatedProvider
from veltrix.ports.payment_provider import ProviderPaymentState, ProviderRefund, RefundOrder, RefundState


class Shop:
    """An event that is paid online, and its provider."""

    def __init__(self, platform, provider, event):
        self.platform = platform
        self.provider = provider
        self.event = event
        self.path = f"/v1/events/{event}"

    async def sell(self, name, fee_minor=None):
        """Sell a ticket and return the payment id and the registration id."""
        created = (await self.platform.register(self.event, order_body(name))).json()
        path = f"/v1/registrations/{created['link']}/online-payments"
        response = await self.platform.public.post(
            path, json={}, headers={"idempotency-key": new_idempotency_key()}
        )
        payment = response.json()["id"]
        self.provider.page_of(payment).fee_minor = fee_minor
        self.provider.pay(payment)
        await self.platform.public.get(f"/r/{created['link']}/paid")
        return payment, created["registration"]["id"]

    async def refund(self, payment, registration, amount_minor):
        path = f"/v1/registrations/{registration}/refunds"
        body = {"payment": payment, "amount_minor": amount_minor}
        assert (await self.platform.organizer.post(path, json=body)).is_success

    async def get(self, path, **query):
        response = await self.platform.organizer.get(path, params=query)
        assert response.is_success, response.text
        return response


@asynccontextmanager
async def running_shop(**fields):
    provider = SimulatedProvider()
    async with running_platform(payment_providers={"stripe": provider}) as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        yield Shop(platform, provider, await platform.open_event(payment={"online": {}}, **fields))


@pytest.mark.parametrize("currency", ["EUR", "JPY", "KWD"])
async def test_event_totals_export_and_payout_agree(currency):
    """Two payments of 2505 less a refund of 1001 are 4009. The only known fee, 55, leaves 3954."""
    price = {"amount_minor": 2505, "currency": currency}
    async with running_shop(categories=[{"key": "std", "title": "Standard", "price": price}]) as shop:
        first = await shop.sell("Ada", fee_minor=55)
        await shop.sell("Bo")
        await shop.refund(*first, 1001)
        (sums,) = (await shop.get(f"{shop.path}/payment-books")).json()["items"]
        assert sums == {
            "currency": currency, "payments": 2, "paid_minor": 5010, "refunded_minor": 1001,
            "withdrawn_minor": 0, "fee_minor": 55, "left_minor": 3954, "fees_unknown": 1,
        }  # fmt: skip
        text = (await shop.get(f"{shop.path}/payment-books/file", format="csv")).text
        rows = list(csv.DictReader(io.StringIO(text)))
        assert sum(int(row["amount_minor"]) - int(row["fee_minor"] or 0) for row in rows) == 3954
        (payout,) = (await shop.get("/v1/payouts")).json()["items"]
        details = (await shop.get(f"/v1/payouts/{payout['id']}")).json()
        assert (payout["amount_minor"], details["rest_minor"]) == (3954, 0)
        assert [(part["title"], part["kind"], part["amount_minor"]) for part in details["parts"]] == [
            ("Party", "payment", 5010), ("Party", "refund", -1001),
        ]  # fmt: skip
        workbook = (await shop.get(f"/v1/payouts/{payout['id']}/file")).content
        digits = {"EUR": 2, "JPY": 0, "KWD": 3}[currency]
        sheet = CalamineWorkbook.from_filelike(io.BytesIO(workbook)).get_sheet_by_index(0)
        amounts = [row[2] for row in sheet.to_python()[1:]]
        assert round(sum(amounts) * 10**digits) == 4009


async def test_a_payout_counts_a_failed_refund_once():
    """The provider lists a failed refund as two movements."""
    async with running_shop() as shop:
        await shop.refund(*await shop.sell("Ada"), 500)
        original_movements = shop.provider._movements_of
        shop.provider._movements_of = lambda name: [
            *original_movements(name),
            replace([*original_movements(name)][-1], amount_minor=500),
        ]
        (payout,) = (await shop.get("/v1/payouts")).json()["items"]
        refunds = (await shop.get(f"/v1/payouts/{payout['id']}")).json()["parts"][-1]
        assert (refunds["kind"], refunds["count"], refunds["amount_minor"]) == ("refund", 1, 0)


async def test_reconciliation_reports_every_kind_of_difference():
    async with running_shop() as shop:
        (ada_payment, _), (bo_payment, _), (cleo_payment, cleo_registration) = [
            await shop.sell(name) for name in ("Ada", "Bo", "Cleo")
        ]
        await shop.refund(cleo_payment, cleo_registration, 500)

        async def reconcile():
            response = await shop.get(
                "/v1/payment-comparison", event=shop.event, until="2040-01-01T00:00:00Z"
            )
            lines = [msgspec.json.decode(line) for line in response.text.splitlines()]
            assert lines[-1]["complete"] is True
            return {item["payment"]: item for line in lines for item in line["differences"]}

        assert await reconcile() == {}
        name = next(key for key, page in shop.provider.pages.items() if page.opening.id == ada_payment)
        del shop.provider.pages[name]
        page = shop.provider.page_of(bo_payment)
        page.orders["x"] = RefundOrder(
            "x", attempt=1, payment=bo_payment, reference="", amount_minor=700, currency="EUR"
        )
        page.refunds["x"] = ProviderRefund("x", RefundState.DONE)
        shop.provider.page_of(cleo_payment).refunds.clear()
        other = replace(page.opening, id="pay_" + "9" * 32)
        shop.provider.pages["other"] = Page(other, ProviderPaymentState.PAID)
        differences = await reconcile()
        assert {payment: item["difference"] for payment, item in differences.items()} == {
            ada_payment: "unknown_there",
            bo_payment: "refund_missing_here",
            cleo_payment: "refund_missing_there",
            other.id: "unknown_here",
        }
        assert (differences[bo_payment]["ours_minor"], differences[bo_payment]["theirs_minor"]) == (0, 700)
        assert all(item["said"] and item["remedy"] for item in differences.values())
