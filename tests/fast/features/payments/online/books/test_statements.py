"""Tests that the monthly accounting workbook and the Finances page reconcile with the provider's statement.

`shop.double` is a fake Stripe or Mollie, a buyer's `page` is their checkout there, and `shop.settle()` lets
webhooks and background work finish. A ticket costs €25, of which a cancellation refunds €20. The fee per
payment is €0.50 at Stripe and €0.01 at Mollie. Time starts in March 2031, and exporting a past month closes
it. `balance` returns the lines of the workbook's "Provider balance" sheet, keyed by their first word.
"""

from decimal import Decimal

import pytest
from msgspec.structs import replace

from tests.support.console.browsing import signed_in
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import balance, restorable_shop
from veltrix.features.journal.closed_months import ClosingStore

pytestmark = pytest.mark.extended

MARCH, APRIL = "2031-03", "2031-04"


@pytest.mark.parametrize(("provider", "fees"), [("stripe", 16), ("mollie", 0.02)])
@in_simulated_time
async def test_the_workbook_leads_from_opening_to_closing_balance(provider, fees):
    """The account opens with €100, another shop adds €12 less a €1 fee (the "Money" line), and the provider's
    lists have two items per page.

    Before fees, March closes at 100 + 50 - 20 - 25 + 11 = 116. Stripe's fees include €15 for the dispute.
    """
    async with restorable_shop(provider) as shop:
        double = shop.double
        double.record_transaction("charge", double.units(10_000))
        double.balance_transactions[0].at_s = 1  # backdated, so that it forms the opening balance
        double.page_size = 2
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        await shop.cancel(ada)
        double.dispute(bo.page)
        await shop.settle()
        await shop.skip_days(2)
        double.record_transaction("charge", double.units(1200), double.units(100))
        await shop.skip_days(30)
        double.pay_out("EUR")
        march = await shop.books(MARCH)
        closing = 116 - fees
        assert balance(march) == {
            "Opening": 100, "Payments": 50, "Refunds": -20, "Chargebacks": -25, "Fees": -fees, "Money": 11,
            "Closing": closing,
        }  # fmt: skip
        double.win_dispute(bo.page)
        await shop.settle()
        assert balance(await shop.books(APRIL)) == {
            "Opening": closing,
            "Chargebacks": 25,
            "Payouts": -closing,
            "Closing": 25,
        }
        assert (await shop.books(MARCH)).parts() == march.parts(), "closed sheets and totals must not change"
        (total,) = (await shop.get(f"/v1/journal/totals?month={MARCH}"))["items"]
        assert (total["provider_fee_minor"], total["withdrawn_minor"]) == (fees * 100, 2500)
        path = f"/v1/journal/provider?month={APRIL}&limit=1"
        first = await shop.get(path)
        second = await shop.get(f"{path}&cursor={first['next_cursor']}")
        assert [row["kind"] for row in first["items"] + second["items"]] == ["dispute", "payout"]


@in_simulated_time
async def test_unreadable_balance_is_reported_and_added_to_the_closed_month_later():
    async with restorable_shop() as shop:
        shop.double.unreadable_resources = ("balance",)
        await shop.buy("Ada")
        shop.double.pay_out("EUR")
        await shop.skip_days(30)
        march = await shop.books(MARCH)
        assert balance(march) == {"Payments": 25, "Fees": -0.5}
        assert "Stripe did not show its balance" in march.sheet("Provider balance")[-1][0]
        assert march.job["missing_statements"] == ["stripe"]
        assert "balance_unreadable" in await shop.tasks()
        shop.double.unreadable_resources = ()
        await shop.skip_days(30)
        assert balance(await shop.books(APRIL)) == {}
        completed = await shop.books(MARCH)
        assert balance(completed) == {"Payments": 25, "Fees": -0.5, "Payouts": -24.5}
        assert completed.job["taxes_together"] == march.job["taxes_together"]
        assert "missing_statements" not in completed.job
        await shop.platform.organizer.delete("/v1/payment-account")
        assert (await shop.books(MARCH)).parts() == completed.parts()


@in_simulated_time
async def test_refund_with_a_lost_webhook_shows_as_a_difference():
    async with restorable_shop() as shop:
        shop.double.refund_in_dashboard((await shop.buy("Ada")).page, 500)
        shop.double.notices.clear()
        assert balance(await shop.books(MARCH))["Difference"] == -5


@in_simulated_time
async def test_sales_open_amounts_and_a_failed_refund_are_listed():
    """The refund and its return both stay on the event's list."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await shop.cancel(ada)
        shop.double.settle_refund(shop.double.payments[ada.page].refunds[0].id, "failed")
        await shop.settle()
        await shop.order("Bo")
        assert await shop.movements() == [("payment", 2500), ("refund", -2000), ("refund_failed", 2000)]
        books = await shop.books(MARCH)
        assert [row[-1] for row in books.sheet("Sales without an invoice")] == [25, -20, 20]
        owed = [(row[1].split()[0], *row[-2:]) for row in books.sheet("Owed at month end")]
        assert owed == [("Ada", 0, 20), ("Bo", 25, 0)]


@in_simulated_time
async def test_finances_explains_money_that_came_after_the_closing():
    """The note appears in the month of the payment and in the month in which it is booked."""
    async with restorable_shop() as shop:
        ada = await shop.order("Ada")
        await shop.skip_days(30)
        await shop.books(MARCH)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=2500, day="2031-03-31")
        owner = await signed_in(shop.platform, shop._members)
        assert "€25 was recorded after this month was closed" in await owner.open(
            f"/console/finances?month={MARCH}"
        )
        assert "also include €25" in await owner.open(f"/console/finances?month={APRIL}")


@in_simulated_time
async def test_a_month_that_an_earlier_release_closed_keeps_its_sheets():
    """The closed month's provider balance becomes the next opening balance."""
    async with restorable_shop() as shop:
        await shop.buy("Ada")
        await shop.skip_days(30)
        await shop.books(MARCH)
        records = ClosingStore(shop.platform.documents, shop.platform.signer, shop.platform.entropy)._records
        await records.update(
            "acme", "1", lambda closing: replace(closing, closed_ms=0, statements={}), now_ms=0
        )
        assert sum(name.startswith("sheet") for name in (await shop.books(MARCH)).parts()) == 5
        assert balance(await shop.books(APRIL)) == {"Opening": 24.5, "Closing": 24.5}


@in_simulated_time
async def test_money_for_an_expired_reservation_is_no_negative_receivable():
    """The money arrives in March, but the ticket is restored only when the payment is recorded in April."""
    async with restorable_shop() as shop:
        ada = await shop.order("Ada")
        await shop.skip_days(2)
        await shop.skip_days(28)
        await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=2500, day="2031-03-31")
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert [tuple(row[-2:]) for row in (await shop.books(MARCH)).sheet("Owed at month end")] == [(0, 25)]
        assert not (await shop.books(APRIL)).sheet("Owed at month end")


@in_simulated_time
async def test_a_dispute_is_listed_while_it_is_open_at_month_end():
    """After a loss the buyer owes the amount, and after a win nobody does."""
    async with restorable_shop() as shop:
        ada, bo = await shop.buy("Ada"), await shop.buy("Bo")
        shop.double.dispute(ada.page)
        shop.double.dispute(bo.page)
        await shop.settle()
        await shop.skip_days(30)
        shop.double.lose_dispute(ada.page)
        shop.double.win_dispute(bo.page)
        await shop.settle()
        for month, owed in ((MARCH, [("Ada", 25, 0, 0), ("Bo", 25, 0, 0)]), (APRIL, [("Ada", 0, 25, 0)])):
            rows = (await shop.books(month)).sheet("Owed at month end")
            assert [(row[1].split()[0], *row[-3:]) for row in rows] == owed


@in_simulated_time
async def test_the_console_asks_before_it_closes_a_month_without_its_statement():
    """Mollie's token may read payouts, but not the balance."""
    async with restorable_shop("mollie") as shop:
        shop.double.token_permissions -= {"balances.read"}
        assert not (await shop.save_account())["reads_balance"]
        await shop.skip_days(30)
        owner = await signed_in(shop.platform, shop._members)
        await owner.open("/console/finances/books")
        await owner.send({"month": MARCH, "action": "workbook"})
        assert owner.confirmation.startswith("Close the month without its statement? Mollie")


@in_simulated_time
async def test_reserve_is_not_booked_as_a_fee():
    """Mollie withholds the reserve from a payment and releases it in the next month."""
    async with restorable_shop("mollie") as shop:
        await shop.buy("Ada")
        shop.double.balance_transactions[0].reserve = Decimal(10)
        await shop.skip_days(30)
        shop.double.record_transaction("reserve_release", Decimal(10))
        assert balance(await shop.books(MARCH)) == {
            "Payments": 25,
            "Fees": -0.01,
            "Reserves": -10,
            "Closing": 14.99,
        }
        assert balance(await shop.books(APRIL)) == {"Opening": 14.99, "Reserves": 10, "Closing": 24.99}


@in_simulated_time
async def test_paypal_at_mollie_bypasses_the_balance():
    """A card payment that the statement lacks is still a difference."""
    async with restorable_shop("mollie") as shop:
        shop.double.pay((await shop.check_out(await shop.order("Ada", 2))).page, "paypal")
        await shop.buy("Bo")
        shop.double.balance_transactions.clear()
        assert balance(await shop.books(MARCH)) == {"Payments": 75, "Bypassed": -50, "Difference": -25}


@pytest.mark.parametrize(("provider", "currency", "fee"), [("mollie", "CHF", 0.01), ("stripe", "BGN", 0.5)])
@in_simulated_time
async def test_a_conversion_leaves_one_currency_and_enters_the_other(provider, currency, fee):
    """The refund is converted too. BGN is a retired currency."""
    async with restorable_shop(provider) as shop:
        shop.double.account_currency, shop.double.exchange_rate = currency, Decimal(2)
        await shop.cancel(await shop.buy("Ada"))
        books = await shop.books(MARCH)
        assert balance(books) == {"Payments": 25, "Refunds": -20, "Converted": -5}
        assert balance(books, currency) == {"Fees": -fee, "Converted": 10, "Closing": 10 - fee}


@in_simulated_time
async def test_a_long_statement_stays_within_the_providers_rate():
    """At most 30 requests are sent per second, including those for single payments."""
    async with restorable_shop("mollie") as shop:
        for _ in range(60):
            shop.double.sell_in_other_shop("order")
        times = []
        shop.double.on_step = lambda _asked, step: step == "before" and times.append(shop.clock.now_s())
        await shop.books(MARCH)
        assert min(later - earlier for earlier, later in zip(times, times[30:], strict=False)) >= 1
