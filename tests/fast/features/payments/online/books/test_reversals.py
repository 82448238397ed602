"""Tests that payments made with a provider's test key ("test money") stay out of the accounts and invoices.

If an earlier release booked them, they are reversed. `shop.double` is a fake Stripe or Mollie, a buyer's
`page` is their checkout there, and `shop.settle()` lets webhooks and background work finish. A ticket costs
€25, of which a cancellation refunds €20. `shop.connect` switches to a new provider account and returns the
previous fake. `balance` returns the lines of the workbook's "Provider balance" sheet, keyed by their first
word.
"""

import pytest
from msgspec.structs import replace

from tests.support.console.browsing import signed_in
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import balance, recorded_shop, restorable_shop
from tests.support.platform import new_idempotency_key

pytestmark = pytest.mark.extended

MARCH, APRIL = "2031-03", "2031-04"
SELLER = {
    "name": "Acme",
    "street": "Quay 1",
    "postal_code": "20457",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
}


async def request_invoice_number(shop, buyer):
    await shop.platform.organizer.put("/v1/invoice-details", json=SELLER)
    response = await shop.platform.public.post(f"/v1/registrations/{buyer.link}/invoices", json={})
    assert response.status_code == 200, response.text
    return response.json()["items"][-1]["number"]


async def cash_minor(shop):
    """Return the journal's net amount, and check it against the event summary."""
    (totals,) = (await shop.get("/v1/journal/totals"))["items"]
    net_minor = totals["received_minor"] - totals["returned_minor"] - totals["withdrawn_minor"]
    assert (totals["due_minor"], totals["refund_minor"]) == (0, 0)
    assert (await shop.get(f"/v1/events/{shop.event}/summary"))["payments"]["paid_minor"] == net_minor
    return net_minor


async def store_without_mode(shop, buyer, provider_id):
    """Store the payment as release 0.9.0 did, without its live or test mode."""
    payments = shop.platform.service.foundation.stores.payments
    await payments.update(
        "acme", buyer.payment, lambda value: replace(value, account="", provider_id=provider_id), now_ms=0
    )


@pytest.mark.parametrize(
    ("provider", "key", "fee"), [("stripe", "rk_test_1", 0.5), ("mollie", "test_1", 0.01)]
)
@in_simulated_time
async def test_purchases_with_a_test_key_leave_no_trace_in_the_books(provider, key, fee):
    """The tickets stay valid, and can be refunded after the live key is saved."""
    async with restorable_shop(provider) as shop:
        live_provider = await shop.connect(key)
        kept, refunded = await shop.buy("Kept"), await shop.buy("Refunded")
        assert (await request_invoice_number(shop, refunded)).startswith("PRACTICE")
        test_provider, shop.double = shop.double, live_provider
        await shop.save_account()
        await shop.cancel(refunded)
        assert test_provider.payments[refunded.page].refunded == test_provider.units(2000)
        assert (await request_invoice_number(shop, await shop.buy("Ada"))).endswith("0001")
        books = await shop.books(MARCH)
        assert balance(books) == {"Payments": 25, "Fees": -fee, "Closing": 25 - fee}
        assert (
            [tax["total_minor"] for tax in books.job["taxes_together"]] == [await cash_minor(shop)] == [2500]
        )
        assert await shop.movements() == [("payment", 2500)]
        ticket = (await shop.platform.public.get(f"/v1/registrations/{kept.link}")).json()["registration"][
            "seats"
        ][0]["ticket"]
        door = shop.platform.client(await shop.platform.new_key("check-in"))
        assert (
            await door.post(
                f"/v1/events/{shop.event}/check-ins",
                json={"ticket": ticket, "scan_id": new_idempotency_key()},
            )
        ).is_success


@in_simulated_time
async def test_real_money_in_a_test_order_is_booked_and_invoiced():
    async with restorable_shop() as shop:
        await shop.connect("rk_test_1")
        ada = await shop.buy("Ada")
        await shop.refund(ada, 1000)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=1000)
        assert (await request_invoice_number(shop, ada)).endswith("0001")
        assert (
            [tax["total_minor"] for tax in (await shop.books(MARCH)).job["taxes"]]
            == [await cash_minor(shop)]
            == [1000]
        )


@pytest.mark.parametrize("history", ["paid", "refunded", "disputed", "lost"])
@in_simulated_time
async def test_legacy_payment_with_a_stripe_test_id_is_reversed_in_the_open_month(history):
    """The closed month stays as it was, and the invoice gets a credit note."""
    async with restorable_shop() as shop:
        test_buyer = await shop.buy("Trial")
        await request_invoice_number(shop, test_buyer)
        if history == "refunded":
            await shop.cancel(test_buyer)
        elif history != "paid":
            shop.double.dispute(test_buyer.page)
        if history == "lost":
            shop.double.lose_dispute(test_buyer.page)
            await shop.settle()
            await shop.post(f"/v1/registrations/{test_buyer.id}/cancel")
        await shop.settle()
        await shop.skip_days(30)
        march = await shop.books(MARCH)
        # Turn the booked payment into an old test payment, which is absent from Stripe's live balance, and
        # repeat the one-time search for such payments.
        await store_without_mode(shop, test_buyer, "cs_test_1")
        shop.double.balance_transactions.clear()
        progress = shop.platform.service.features.online_payments.statements._progress
        await progress.update("acme", "stripe", lambda value: replace(value, is_searched=False), now_ms=0)
        await shop.skip_days(1)
        await shop.buy("Ada")
        april = await shop.books(APRIL)
        assert balance(april)["Closing"] == 24.5  # Ada's €25, less Stripe's fee
        assert balance(april).get("Difference") is None
        assert await cash_minor(shop) == 2500
        assert sum(tax["total_minor"] for books in (march, april) for tax in books.job["taxes"]) == 0
        assert (await shop.books(MARCH)).parts() == march.parts()


@in_simulated_time
async def test_a_payment_without_evidence_is_reversed_only_on_confirmation():
    """Mollie's ids do not reveal test mode.

    A payment that Mollie shows as live cannot be marked as a test.
    """
    async with restorable_shop("mollie") as shop:
        test_buyer, real = await shop.buy("Trial"), await shop.buy("Ada")
        await store_without_mode(shop, test_buyer, "tr_unknown")
        await shop.skip_days(5)
        await store_without_mode(shop, real, real.page)
        path = f"/v1/events/{shop.event}/online-payments/{real.payment}/mark-as-test"
        assert (await shop.platform.organizer.post(path)).json()["type"].endswith("real_payment")
        assert await cash_minor(shop) == 5000
        owner = await signed_in(shop.platform, shop._members)
        assert (await owner.open(f"/console/events/{shop.event}/payments/online")).count("Mark as test") == 1
        await owner.send({})
        assert "The payment of €25 is reversed" in owner.confirmation
        await shop.settle()
        assert await cash_minor(shop) == 2500
        assert await shop.balance(test_buyer) == ("confirmed", 2500)


@in_simulated_time
async def test_a_sale_with_a_test_key_under_rules_12_is_reversed():
    """Rules 12 did not distinguish test money, and confirmed an order that was paid with it."""
    async with recorded_shop("online/sale-with-test-key") as shop:
        await shop.skip_days(5)
        assert await cash_minor(shop) == 0


@in_simulated_time
async def test_the_sales_report_counts_only_real_money():
    """The ticket counts, but not the part of its price that test money pays for."""
    async with restorable_shop() as shop:
        await shop.connect("rk_test_1")
        ada = await shop.buy("Ada")
        await shop.refund(ada, 1000)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=1000)
        assert await cash_minor(shop) == 1000
        report = await shop.get(f"/v1/events/{shop.event}/report")
        for rows in (report["tickets"], report["days"]):
            assert [(row["places"], row["amount_minor"]) for row in rows if row["places"]] == [(1, 1000)]


@in_simulated_time
async def test_the_order_page_marks_test_money():
    """Otherwise the organizer might refund it with real money. A sample invoice never has XML."""
    async with restorable_shop() as shop:
        real = await shop.buy("Ada")
        await shop.connect("rk_test_1")
        test_buyer = await shop.buy("Trial")
        await request_invoice_number(shop, test_buyer)
        page = await shop.console(f"/people/{test_buyer.id}")
        assert "no real money" in page
        assert "two decimals" not in page
        assert "no real money" not in await shop.console(f"/people/{real.id}")
