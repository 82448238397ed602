"""Tests that the documents, workbook and payments of a monthly accounting export agree to the cent.

The export is a ZIP file with each invoice as PDF and XML, and a workbook whose rows end with an amount in
euros. The prices are uneven to provoke rounding errors.
"""

import io
import zipfile
from collections import Counter
from datetime import timedelta
from xml.etree import ElementTree

import pytest
from python_calamine import CalamineWorkbook

from tests.support.invoices.business import (
    ADDRESS,
    BANK,
    SELLER,
    TAXED_EVENT,
    export_accounting,
    invoicing_platform,
    post_payment,
    request_invoice,
    text_of_pdf,
)
from tests.support.payments.shop import eventually
from tests.support.platform import local_today, new_idempotency_key, order_body

pytestmark = pytest.mark.extended

EVENT_SETTINGS = {
    "payment": {"transfer": BANK},
    "pools": [{"key": "main", "capacity": 99}],
    "categories": [
        TAXED_EVENT["categories"][0] | {"price": {"amount_minor": 9999, "currency": "EUR"}},
        {
            "key": "dinner",
            "title": "Dinner",
            "price": {"amount_minor": 4550, "currency": "EUR"},
            "tax_percent": 19,
            "tax_parts": [{"title": "food", "amount_minor": 3033, "tax_percent": 7}],
            "addon_to": ["std"],
        },
    ],
    "access_codes": [{"code": "third", "discount": {"percent": 33}}],
}


class Bookkeeper:
    """A helper that places orders and keeps its own list of all payments and refunds."""

    def __init__(self, platform):
        self.platform = platform
        self.payments_minor = []

    async def order(self, event, name, tickets=1, invoice=ADDRESS, dinner=False, **fields):
        """Place an order, and return its registration id and the amount due."""
        ticket = {"category": "std"} | ({"addons": ["dinner"]} if dinner else {})
        body = order_body(name) | {"seats": [ticket] * tickets} | fields
        response = await self.platform.register(
            event, body | ({} if invoice is None else {"invoice": invoice})
        )
        assert response.status_code == 201, response.text
        registration = response.json()["registration"]
        return registration["id"], registration["payment"]["due_minor"]

    async def record_payment(self, registration, amount_minor):
        """Record a payment, or a refund if the amount is negative."""
        await post_payment(self.platform, registration, amount_minor)
        self.payments_minor.append(amount_minor)

    async def post(self, path, **body):
        response = await self.platform.organizer.post(
            path, json=body, headers={"idempotency-key": new_idempotency_key()}
        )
        assert response.status_code < 300, response.text


async def place_fifteen_orders(bookkeeper, event, other_event):
    """Place orders that cover two VAT rates, a discount, add-ons, refunds, a receipt, a corrected name and
    a cancelled event.
    """
    platform = bookkeeper.platform
    for name in ("Ada", "Bo"):
        await bookkeeper.record_payment(*await bookkeeper.order(event, name))
    await bookkeeper.record_payment(*await bookkeeper.order(event, "Cleo", tickets=2, dinner=True))
    await bookkeeper.record_payment(*await bookkeeper.order(event, "Dan", access_code="third", dinner=True))
    await bookkeeper.record_payment(*await bookkeeper.order(event, "Eve", invoice=None, dinner=True))
    fay, due = await bookkeeper.order(event, "Fay", tickets=3, dinner=True)
    await bookkeeper.record_payment(fay, due)
    tickets = (await platform.organizer.get(f"/v1/registrations/{fay}")).json()["registration"]["seats"]
    await bookkeeper.post(f"/v1/registrations/{fay}/cancel", seat=tickets[0]["number"])
    await bookkeeper.record_payment(fay, -7777)
    gus, due = await bookkeeper.order(event, "Gus")
    await bookkeeper.record_payment(gus, due)
    await request_invoice(platform, gus, ADDRESS | {"name": "Example Motors Ltd"})
    await bookkeeper.order(event, "Hal")  # pays next month
    ida, due = await bookkeeper.order(event, "Ida", tickets=2)
    await bookkeeper.record_payment(ida, due - 1234)
    jo, _ = await bookkeeper.order(event, "Jo")
    await bookkeeper.post(f"/v1/registrations/{jo}/cancel")
    await platform.organizer.put("/v1/invoice-details", json=SELLER | {"receipts": True})
    kim, due = await bookkeeper.order(event, "Kim", invoice=None)
    await bookkeeper.record_payment(kim, due)
    await request_invoice(platform, kim, {})
    await platform.organizer.put("/v1/invoice-details", json=SELLER)
    orders = [
        await bookkeeper.order(other_event, name, tickets=2, dinner=True)
        for name in ("Lea", "Max", "Noa", "Oto")
    ]
    (lea, lea_due), (max_, _), (noa, noa_due), (oto, _) = orders
    await bookkeeper.record_payment(lea, lea_due)
    await bookkeeper.record_payment(max_, 12345)  # only a part of the price
    await bookkeeper.record_payment(noa, noa_due)
    await platform.organizer.post(f"/v1/events/{other_event}/cancel")

    async def max_invoice_is_corrected():
        documents = (await platform.organizer.get(f"/v1/registrations/{max_}/invoices")).json()["items"]
        # After the original invoice and its credit note comes a new invoice for what Max has paid.
        return [document["total_minor"] for document in documents][2:] == [12345]

    async def oto_owes_nothing():
        documents = (await platform.organizer.get(f"/v1/registrations/{oto}/invoices")).json()["items"]
        return len(documents) == 2  # the unpaid invoice and its credit note

    await eventually(max_invoice_is_corrected)
    await eventually(oto_owes_nothing)
    await bookkeeper.record_payment(lea, -lea_due)
    await bookkeeper.record_payment(max_, -2345)


async def test_pdfs_xml_workbook_and_payments_agree_to_the_cent():
    """Hal's whole invoice (9999 cents) and 1234 cents of Ida's remain unpaid."""
    async with invoicing_platform(**EVENT_SETTINGS) as (platform, event):
        bookkeeper = Bookkeeper(platform)
        month = local_today().strftime("%Y-%m")
        other_event = await platform.open_event(**(TAXED_EVENT | EVENT_SETTINGS | {"slug": "ball"}))
        await place_fifteen_orders(bookkeeper, event, other_event)
        with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
            files = {filename: archive.read(filename) for filename in archive.namelist()}
        workbook = CalamineWorkbook.from_filelike(io.BytesIO(files.pop(f"{month}.xlsx")))
        documents, payments, taxes, sums, open_invoices = (
            workbook.get_sheet_by_index(index).to_python()[1:] for index in range(5)
        )
        gross, tax = Counter(), Counter()
        for number, *_, tax_euros, gross_euros in documents:
            gross[number] += round(gross_euros * 100)
            tax[number] += round(tax_euros * 100)
        assert {f"{number}.pdf" for number in gross} == {
            filename for filename in files if filename.endswith(".pdf")
        }
        for number, gross_minor in gross.items():
            total = f"€{abs(gross_minor) / 100:,.2f}"
            assert total in text_of_pdf(files[f"{number}.pdf"]), number
            if f"{number}.xml" in files:
                root = ElementTree.fromstring(files[f"{number}.xml"])
                totals = [root.findtext(f".//{{*}}{part}") for part in ("GrandTotalAmount", "TaxTotalAmount")]
                assert totals == [f"{abs(amount) / 100:.2f}" for amount in (gross_minor, tax[number])], number
        assert sorted(round(row[-1] * 100) for row in payments) == sorted(bookkeeper.payments_minor)

        totals = {label: round(euros * 100) for label, _, euros in sums}
        invoices, cancelled, received, refunded, uninvoiced, unpaid_minor, overpaid, still_open = (
            totals.values()
        )
        assert (received, refunded) == tuple(
            sum(amount for amount in bookkeeper.payments_minor if (amount > 0) == is_payment)
            for is_payment in (True, False)
        )
        assert invoices + cancelled + uninvoiced == received + refunded + unpaid_minor - overpaid
        assert invoices + cancelled == sum(gross.values())
        assert still_open == unpaid_minor == 9999 + 1234 == round(sum(row[-1] for row in open_invoices) * 100)
        assert overpaid == 0
        tax_totals = [row for row in taxes if row[0] == "Together"]
        assert [vat_rate for _, _, vat_rate, *_ in tax_totals] == [7, 19]
        assert round(sum(row[-1] for row in tax_totals) * 100) == invoices + cancelled + uninvoiced
        assert all(round(net + vat - total, 2) == 0 for *_, net, vat, total in taxes)


async def test_an_invoice_that_is_written_later_changes_no_closed_month():
    """Exporting the payment's month closes it, so the sale stays there.

    The invoice's month shows +99.99 with an invoice and -99.99 without one, so the sale is taxed once.
    """
    async with invoicing_platform(**EVENT_SETTINGS) as (platform, event):
        bookkeeper = Bookkeeper(platform)
        today = local_today()
        last_month = today.replace(day=1) - timedelta(days=1)

        async def taxes_and_sums(day):
            """Return the amounts of the tax sheet and of the sum sheet for the month of `day`."""
            month = day.strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
                workbook = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            return [
                [row[-1] for row in workbook.get_sheet_by_index(index).to_python()[1:]] for index in (2, 3)
            ]

        ada, due = await bookkeeper.order(event, "Ada", invoice=None)
        await bookkeeper.post(
            f"/v1/registrations/{ada}/payments", amount_minor=due, day=last_month.isoformat()
        )
        closed = await taxes_and_sums(last_month)
        await request_invoice(platform, ada, ADDRESS)
        assert await taxes_and_sums(last_month) == closed
        assert await taxes_and_sums(today) == [[99.99, -99.99, 0], [99.99, 0, 0, 0, -99.99, 0, 0, 0]]
