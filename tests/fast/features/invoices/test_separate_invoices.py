"""Tests of events whose additions get their own invoice. A ticket costs €25, and a workshop €10."""

from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from tests.support.invoices.bookings import book_dates_payable_at_door, invoices
from tests.support.invoices.business import ADDRESS, BANK, SELLER, post_payment, request_invoice
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from tests.support.platform import order_body
from veltrix.features.invoices import monthly_report
from veltrix.features.journal.closed_months import Closing

pytestmark = pytest.mark.extended

CONFERENCE = {
    "payment": {"transfer": BANK},
    "refund_steps": [{"hours": 24, "percent": 100}],
    "categories": [
        {"key": "std", "price": {"amount_minor": 2500}, "tax_percent": 19},
        {"key": "workshop", "price": {"amount_minor": 1000}, "tax_percent": 19, "addon_to": []},
    ],
}


@asynccontextmanager
async def order_with_addition(*, is_separate=True, is_paid=True):
    """Yield a shop and an invoiced order of two tickets, to which the buyer has added a workshop."""
    async with restorable_shop(**CONFERENCE, separate_invoices=is_separate) as shop:
        await shop.platform.organizer.put("/v1/invoice-details", json=SELLER)
        created = (await shop.platform.register(shop.event, order_body("Ada", 2, invoice=ADDRESS))).json()
        order, shop.link = created["registration"]["id"], created["link"]
        if is_paid:
            await post_payment(shop.platform, order, 5000)
        await as_buyer(shop, "addons", seat=1, category="workshop")
        yield shop, order


async def as_buyer(shop, action, **body):
    (await shop.platform.public.post(f"/v1/registrations/{shop.link}/{action}", json=body)).raise_for_status()


async def totals(shop, order):
    return [-minor if cancels else minor for cancels, minor in await invoices(shop.platform, order)]


async def valid(shop, order):
    """Return the total of each valid invoice, and whether it was paid after its issue."""
    documents = (await shop.get(f"/v1/registrations/{order}/invoices"))["items"]
    return [(document["total_minor"], document["settled"]) for document in documents if document["valid"]]


@pytest.mark.parametrize("options", [{"is_separate": False}, {"is_paid": False}])
@in_simulated_time
async def test_an_addition_replaces_the_invoice_if_that_is_unpaid_or_the_option_is_off(options):
    async with order_with_addition(**options) as (shop, order):
        assert await totals(shop, order) == [5000, -5000, 6000]


@in_simulated_time
async def test_an_addition_that_expires_leaves_the_paid_invoice_alone():
    async with order_with_addition() as (shop, order):
        assert await valid(shop, order) == [(5000, True), (1000, False)]
        await shop.skip_days(20)
        assert await totals(shop, order) == [5000, 1000, -1000]
        assert await valid(shop, order) == [(5000, True)]
        await as_buyer(shop, "addons", seat=2, category="workshop")
        assert (await shop.get(f"/v1/registrations/{order}/invoices"))["items"][-1]["about"] is None


@in_simulated_time
async def test_a_refund_corrects_the_invoice_that_has_the_ticket():
    async with order_with_addition() as (shop, order):
        await post_payment(shop.platform, order, 1000)
        await as_buyer(shop, "cancel", seat=2)
        assert await totals(shop, order) == [5000, 1000, -5000, 2500]
        first, _, credit_note, replacement = (await shop.platform.ledger.registration(order)).invoices
        assert (credit_note.about, replacement.about, replacement.paid_minor) == (
            first.name,
            first.name,
            2500,
        )
        await as_buyer(shop, "cancel")
        assert (await totals(shop, order))[4:] == [-1000, -2500]


@in_simulated_time
async def test_the_books_list_the_unpaid_invoice_even_if_another_is_newer():
    async with order_with_addition() as (shop, order):
        await shop.platform.organizer.patch(
            f"/v1/events/{shop.event}/categories/std", json={"tax_percent": 7}
        )
        await shop.settle()
        assert await totals(shop, order) == [5000, 1000, -5000, 5000]
        (unpaid,) = (await shop.books("2031-03")).job["open_invoices"]
        assert (unpaid["number"][-4:], unpaid["open_minor"]) == ("0002", 1000)


@in_simulated_time
async def test_a_new_recipient_gets_one_invoice_for_everything():
    async with order_with_addition() as (shop, order):
        await request_invoice(shop.platform, order, ADDRESS)
        assert await totals(shop, order) == [5000, 1000]
        await request_invoice(shop.platform, order, {"name": "Other Ltd"})
        assert await totals(shop, order) == [5000, 1000, -5000, -1000, 6000]


@in_simulated_time
async def test_an_addition_to_one_date_of_a_paid_booking_gets_its_own_invoice():
    async with restorable_shop() as shop:
        _, orders = await book_dates_payable_at_door(shop.platform, separate_invoices=True)
        for order in orders:
            await post_payment(shop.platform, order, 2500)
        await shop.post(f"/v1/registrations/{orders[1]}/seats", category="std")
        await shop.settle()
        await shop.skip_days(1)
        assert await valid(shop, orders[0]) == [(7500, True), (2500, False)]


@pytest.mark.parametrize("is_closed_by_old_release", [False, True])
@in_simulated_time
async def test_the_books_name_the_invoice_that_a_payment_paid(is_closed_by_old_release):
    async with order_with_addition() as (shop, order):
        await post_payment(shop.platform, order, 1000)
        await shop.skip_days(35)
        if is_closed_by_old_release:
            with patch.object(
                monthly_report, "Closing", lambda *fields, **_: Closing(*fields, is_itemized=True)
            ):
                await shop.books("2031-03")
        numbers = [
            item["number"] for item in (await shop.get(f"/v1/registrations/{order}/invoices"))["items"]
        ]
        expected = [", ".join(numbers)] * 2 if is_closed_by_old_release else numbers
        for _ in range(2):
            assert [row[3] for row in (await shop.books("2031-03")).sheet("Payments")] == expected
