"""API tests of closed months in the books (the monthly accounting export).

Exporting a past month closes it: its figures are then fixed, and later changes count in an open month. A
ticket costs €40 including 19% VAT. Requests use cents, the workbook shows euros, and a negative payment is a
refund.
"""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import date

import msgspec
import pytest

from tests.support.invoices.business import ADDRESS, BANK, SELLER, request_invoice, workbook_rows
from tests.support.invoices.full_replay import books_differences
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.series import advance_clock_to
from veltrix.domain import limits
from veltrix.features.invoices.accounting_reader import BooksReader
from veltrix.features.payments.online.books.statements import ProviderStatements

pytestmark = pytest.mark.extended

FEBRUARY, MARCH, APRIL = "2031-02", "2031-03", "2031-04"
# Columns of the payments sheet. The amount is the last column of every sheet.
DAY, EVENT_TITLE, PAYER, REFERENCE, AMOUNT = 0, 1, 2, 5, -1
BOB = {"name": "Bob", "email": "bob@example.org"}


def ticket_type_spec(key, amount_minor, tax_percent, **fields):
    price = {"amount_minor": amount_minor, "currency": "EUR"}
    return {"key": key, "title": key, "price": price, "tax_percent": tax_percent, **fields}


EVENT_SETTINGS = {
    "pools": [{"key": "main", "capacity": 99}],
    "payment": {"transfer": BANK, "at_door": True},
    "categories": [ticket_type_spec("std", 4000, 19), ticket_type_spec("meal", 1500, 7, addon_to=["std"])],
}


@dataclass
class Books:
    """The rows of each sheet of an exported workbook."""

    documents: list
    payments: list
    taxes: list
    sums: list
    open_invoices: list

    @property
    def sales(self):
        """The gross sales by VAT rate, with and without an invoice ("Together")."""
        return {rate: gross for label, _, rate, *_, gross in self.taxes if label == "Together" and gross}

    @property
    def payment_amounts(self):
        return [row[AMOUNT] for row in self.payments]


class Treasurer:
    """An organizer's API client that places orders, records payments and exports the books."""

    def __init__(self, platform, event):
        self.platform, self.event = platform, event

    async def post(self, registration, action, **body):
        response = await self.platform.organizer.post(
            f"/v1/registrations/{registration}/{action}",
            json=body,
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert response.is_success, response.text

    async def order(self, name="Ada", tickets=1):
        response = await self.platform.register(self.event, order_body(name, tickets, payment="at_door"))
        return response.json()["registration"]["id"]

    async def pay(self, registration, amount_minor, **fields):
        await self.post(registration, "payments", amount_minor=amount_minor, **fields)

    async def newest_registration(self):
        page = await self.platform.organizer.get(f"/v1/events/{self.event}/registrations")
        return page.json()["items"][-1]["id"]

    async def books(self, month):
        """Export the month's books, and assert that the invoice and payment totals reconcile."""
        books = Books(*(await workbook_rows(self.platform, month))[:5])
        if books.sums:
            invoices, credited, paid, refunded, uninvoiced, unpaid, overpaid, _, *unrefunded = (
                round(row[AMOUNT] * 100) for row in books.sums
            )
            assert invoices + credited + uninvoiced == paid + refunded + unpaid - overpaid - sum(unrefunded)
            assert paid + refunded == round(sum(books.payment_amounts) * 100)
        return books

    async def close_february(self):
        advance_clock_to(self.platform, "2031-03-09T12:00")
        return await self.books(FEBRUARY)


@asynccontextmanager
async def treasurer_in_february():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        advance_clock_to(platform, "2031-02-10T12:00")
        yield Treasurer(platform, await platform.open_event(**EVENT_SETTINGS))
        assert await books_differences(platform) == []


async def test_the_refund_of_a_transferred_ticket_counts_in_its_own_month():
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        await treasurer.pay(ada, 4000)
        february = await treasurer.close_february()
        await treasurer.post(ada, "transfer", seat=1, contact=BOB)
        bob = await treasurer.newest_registration()
        await treasurer.post(bob, "cancel")
        await treasurer.pay(bob, -4000)
        march = await treasurer.books(MARCH)
        assert await treasurer.books(FEBRUARY) == february
        assert (february.sales, march.sales) == ({19: 40}, {19: -40})
        lines = [(row[PAYER], row[AMOUNT]) for row in february.payments + march.payments]
        assert lines == [("Ada", 40), ("Ada", -40)]


async def test_later_addon_counts_in_its_own_month_at_its_own_vat_rate():
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        await treasurer.pay(ada, 4000)
        advance_clock_to(treasurer.platform, "2031-03-09T12:00")
        await treasurer.post(ada, "addons", seat=1, category="meal")
        await treasurer.pay(ada, 1500)
        assert [(await treasurer.books(month)).sales for month in (FEBRUARY, MARCH)] == [{19: 40}, {7: 15}]


async def test_instalments_with_one_reference_are_separate_payments():
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        transfer = {"source": "transfer", "reference": "rent"}
        await treasurer.pay(ada, 2000, **transfer)
        advance_clock_to(treasurer.platform, "2031-03-09T12:00")
        await treasurer.pay(ada, 1000, **transfer)
        await treasurer.pay(ada, 1000, **transfer)
        february, march = await treasurer.books(FEBRUARY), await treasurer.books(MARCH)
        assert (february.payment_amounts, february.sales) == ([20], {19: 20})
        assert (march.payment_amounts, march.sales) == ([10, 10], {19: 20})


async def test_failed_refund_is_reversed_in_the_month_of_the_failure():
    async with online_shop(categories=EVENT_SETTINGS["categories"]) as (platform, provider, event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        advance_clock_to(platform, "2031-02-10T12:00")
        treasurer, (ada, link) = Treasurer(platform, event), await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await send_payment_webhook(platform, payment)
        await wait_for_status(platform, ada, "confirmed")
        await treasurer.post(ada, "cancel")
        await treasurer.post(ada, "money-returns")

        async def has_amounts(month, amounts):
            return (await treasurer.books(month)).payment_amounts == amounts

        await eventually(lambda: has_amounts(FEBRUARY, [40, -40]))
        february = await treasurer.close_february()
        (refund,) = provider.page_of(payment).refunds
        provider.fail_refund(refund)
        await send_payment_webhook(platform, payment)
        await eventually(lambda: has_amounts(MARCH, [40]))
        assert await treasurer.books(FEBRUARY) == february
        assert (february.sales, (await treasurer.books(MARCH)).sales) == ({}, {19: 40})


async def test_a_sale_stays_when_its_ticket_is_transferred_and_rebooked(monkeypatch):
    monkeypatch.setattr(limits, "INVOICE_DEBOUNCE_S", 0.0)
    async with treasurer_in_february() as treasurer:
        platform = treasurer.platform
        _, events = await create_rebookable_series(platform, **EVENT_SETTINGS, slug="pottery")
        await book(platform, booking_body(events[:2], payment="at_door", invoice=ADDRESS))
        treasurer.event = events[1]
        ada = await treasurer.newest_registration()
        await treasurer.post(ada, "dates/payments", amount_minor=8000)

        async def has_documents():
            return (await treasurer.books(FEBRUARY)).documents

        await eventually(has_documents)
        await treasurer.post(ada, "transfer", seat=1, contact=BOB)
        february = await treasurer.close_february()
        await treasurer.post(await treasurer.newest_registration(), "other-dates", event=events[2])

        async def has_no_sales():
            return not (await treasurer.books(MARCH)).sales

        await eventually(has_no_sales)
        assert await treasurer.books(FEBRUARY) == february
        assert (february.sales, (await treasurer.books(MARCH)).payment_amounts) == ({19: 80}, [])


async def test_payment_split_across_registrations_is_one_line(monkeypatch):
    monkeypatch.setattr(limits, "PAGE_MAX_ROWS", 3)
    async with treasurer_in_february() as treasurer:
        events = [treasurer.event, await treasurer.platform.open_event(**EVENT_SETTINGS, slug="again")]
        body = booking_body(events, payment="at_door")
        body["dates"][0]["seats"] *= 2
        booked = await book(treasurer.platform, body)
        assert booked.status_code == 200, booked.text
        ada = await treasurer.newest_registration()
        await treasurer.post(ada, "dates/payments", amount_minor=12000, source="transfer")
        await treasurer.post(ada, "transfer", seat=2, contact=BOB)
        february = await treasurer.books(FEBRUARY)
        assert (february.payment_amounts, february.sales) == ([120], {19: 120})


async def test_separate_payments_for_one_booking_are_separate_lines():
    async with treasurer_in_february() as treasurer:
        events = [treasurer.event, await treasurer.platform.open_event(**EVENT_SETTINGS, slug="again")]
        await book(treasurer.platform, booking_body(events, payment="at_door"))
        for event in events:
            treasurer.event = event
            ada = await treasurer.newest_registration()
            await treasurer.pay(ada, 4000)
        await treasurer.post(ada, "dates/cancel")
        await treasurer.post(ada, "dates/payments", amount_minor=-8000)
        assert (await treasurer.books(FEBRUARY)).payment_amounts == [40, 40, -80]


async def test_a_late_payment_counts_in_the_first_open_month():
    async with treasurer_in_february() as treasurer:
        ada, bob = await treasurer.order(), await treasurer.order("Bob")
        await request_invoice(treasurer.platform, bob)
        assert (await treasurer.books(FEBRUARY)).payment_amounts == []
        await treasurer.pay(ada, 1000)
        february = await treasurer.close_february()
        assert (february.payment_amounts, [row[AMOUNT] for row in february.open_invoices]) == ([10], [40])
        await treasurer.pay(ada, 3000, day="2031-02-27")
        await treasurer.pay(bob, 4000, day="2031-02-28")
        march = await treasurer.books(MARCH)
        assert await treasurer.books(FEBRUARY) == february
        assert [row[DAY] for row in march.payments] == [date(2031, 2, 27), date(2031, 2, 28)]
        assert (march.sales, march.open_invoices) == ({19: 30}, [])


async def test_closed_month_is_unchanged_by_renaming_reversal_invoicing_and_transfer():
    async with treasurer_in_february() as treasurer:
        ada, cleo, dan = [await treasurer.order(name) for name in ("Ada", "Cleo", "Dan")]
        await treasurer.pay(ada, 4000)
        await treasurer.pay(cleo, 4000, reference="receipt 7")
        await request_invoice(treasurer.platform, dan)
        february = await treasurer.close_february()
        renamed = await treasurer.platform.organizer.patch(
            f"/v1/events/{treasurer.event}", json={"title": "Ball"}
        )
        assert renamed.status_code == 200, renamed.text
        await treasurer.pay(cleo, -4000, mistaken=True)
        await request_invoice(treasurer.platform, ada)
        await treasurer.post(ada, "transfer", contact=BOB)
        await treasurer.post(dan, "cancel")
        assert await treasurer.books(FEBRUARY) == february
        (reversal,) = (await treasurer.books(MARCH)).payments
        assert [reversal[column] for column in (EVENT_TITLE, PAYER, REFERENCE, AMOUNT)] == [
            "Ball",
            "Cleo",
            "receipt 7",
            -40,
        ]


async def test_an_erased_payer_has_no_name_in_a_closed_month():
    async with treasurer_in_february() as treasurer:
        await treasurer.pay(await treasurer.order(), 4000)
        february = await treasurer.close_february()
        erased = await treasurer.platform.organizer.post(
            f"/v1/events/{treasurer.event}/erasures", json={"email": "ada@example.org"}
        )
        assert erased.status_code < 300, erased.text

        async def is_nameless():
            books = await treasurer.books(FEBRUARY)
            return books.payments[0][PAYER] != "Ada" and books

        books = await eventually(is_nameless)
        books.payments[0][PAYER] = "Ada"
        assert books == february


async def test_a_mistake_that_is_reversed_in_its_month_is_not_listed():
    """A payment recorded by mistake appears on no bank statement."""
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        await treasurer.pay(ada, 4000)
        advance_clock_to(treasurer.platform, "2031-02-12T12:00")
        await treasurer.pay(ada, -4000, mistaken=True)
        february = await treasurer.books(FEBRUARY)
        assert (february.payment_amounts, february.sales) == ([], {})


async def test_a_sale_is_taxed_once_if_months_are_closed_out_of_order():
    """The invoice's month is closed before the payment is recorded for an earlier, open month."""
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        advance_clock_to(treasurer.platform, "2031-03-09T12:00")
        await request_invoice(treasurer.platform, ada, ADDRESS)
        advance_clock_to(treasurer.platform, "2031-04-02T12:00")
        march = await treasurer.books(MARCH)
        await treasurer.pay(ada, 4000, day="2031-02-20")
        months = [await treasurer.books(month) for month in (FEBRUARY, MARCH, APRIL)]
        assert months[1] == march
        assert [books.sales for books in months] == [{19: 40}, {19: 40}, {19: -40}]


async def test_an_unpaid_invoice_that_is_cancelled_later_is_no_overpayment():
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        await request_invoice(treasurer.platform, ada, ADDRESS)
        await treasurer.close_february()
        await treasurer.post(ada, "cancel")
        sums = {label: amount for label, _, amount in (await treasurer.books(MARCH)).sums if amount}
        assert sums == {"Cancellations": -40, "Earlier invoices cancelled without a refund in this month": 40}


async def test_month_closes_only_after_it_has_ended_in_every_event_time_zone():
    """The Honolulu event is created after February is closed, so its invoice of 28 February counts in
    March.
    """
    async with treasurer_in_february() as treasurer:
        platform = treasurer.platform

        async def invoice_in(zone, slug):
            treasurer.event = await platform.open_event(**EVENT_SETTINGS, slug=slug, time_zone=zone)
            await request_invoice(platform, await treasurer.order())

        advance_clock_to(platform, "2031-03-01T02:00")
        await invoice_in("America/New_York", "east")
        await treasurer.books(FEBRUARY)
        await request_invoice(platform, await treasurer.order("Bob"))
        advance_clock_to(platform, "2031-03-01T07:00")
        february = await treasurer.books(FEBRUARY)
        assert len(february.documents) == 2
        await invoice_in("Pacific/Honolulu", "west")
        assert await treasurer.books(FEBRUARY) == february
        march = await treasurer.books(MARCH)
        assert [[number, day] for number, day, *_ in march.documents] == [["WEST-0001", date(2031, 2, 28)]]


async def test_a_month_is_read_again_if_another_was_closed_meanwhile():
    """The paused read returns None to request a retry.

    Its stale data would move a payment into closed March.
    """
    async with treasurer_in_february() as treasurer:
        ada = await treasurer.order()
        foundation = treasurer.platform.service.foundation
        advance_clock_to(treasurer.platform, "2031-04-02T12:00")
        reading, resumed = asyncio.Event(), asyncio.Event()

        async def pause():
            reading.set()
            await resumed.wait()

        statements = ProviderStatements(
            foundation.ports,
            foundation.signer,
            foundation.event_cache,
            foundation.stores.payment_accounts,
            foundation.stores.retries,
            throttle=None,
        )
        reader = BooksReader(
            foundation.ports,
            foundation.signer,
            foundation.journal,
            foundation.orders,
            foundation.billing.reconciler,
            statements,
        )
        paused_read = asyncio.create_task(reader.read("acme", FEBRUARY, pause))
        await reading.wait()
        await treasurer.pay(ada, 4000, day="2031-02-20")
        march = await treasurer.books(MARCH)
        resumed.set()
        assert await paused_read is None
        assert (await treasurer.books(FEBRUARY)).payment_amounts == [40]
        assert await treasurer.books(MARCH) == march


@pytest.mark.parametrize(
    "story",
    [
        "refund-of-transferred-ticket",
        "later-addon",
        "transfer-and-rebooking",
        "split-payment",
        "late-payment",
        "changes-after-closing",
        "reversed-mistake",
    ],
)
async def test_books_of_rules_10_stay_as_they_were_exported(story):
    """Each snapshot has the story of a test above with its books, but with less detail about payments."""
    async with running_platform(snapshot=f"books/{story}") as platform:
        await platform.wait_for_rules_adoption()
        treasurer = Treasurer(platform, platform.recorded["event"])
        for month, exported in platform.recorded["books"].items():
            assert msgspec.to_builtins(await treasurer.books(month)) == exported
        assert await books_differences(platform) == []
