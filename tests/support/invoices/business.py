"""Sets up an organizer who issues invoices, and reads the resulting PDFs and workbooks."""

import io
from contextlib import asynccontextmanager

import pypdfium2
from python_calamine import CalamineWorkbook

from tests.support.payments.shop import eventually
from tests.support.platform import local_today, new_idempotency_key, order_body, running_platform

SELLER = {
    "name": "Harbour Society",
    "street": "Quay Street 1",
    "postal_code": "20457",
    "city": "Hamburg",
    "country": "DE",
    "vat_id": "DE123456788",
    "note": "We are an association.",
}
TAXED_EVENT = {
    "slug": "party",
    "payment": {"at_door": True},
    "categories": [
        {
            "key": "std",
            "title": "Standard",
            "price": {"amount_minor": 11900, "currency": "EUR"},
            "tax_percent": 19,
        }
    ],
}
BANK = {"account_holder": "Harbour Society", "iban": "DE02120300000000202051", "days": 14}
COMPANY = {"name": "Example Engines Ltd", "city": "London", "country": "GB", "order": "PO 7781"}
ADDRESS = COMPANY | {"street": "1 Example Road", "postal_code": "N1 1AA"}


@asynccontextmanager
async def invoicing_platform(details=SELLER, **changes):
    """Yield a platform with invoice details, and an event that costs 119 euros including 19% VAT."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        if details:
            response = await platform.organizer.put("/v1/invoice-details", json=details)
            assert response.status_code == 200, response.text
        yield platform, await platform.open_event(**(TAXED_EVENT | changes))


async def request_invoice(platform, ref, buyer=COMPANY, status=200):
    """Request an invoice, assert the status, and return the response body.

    The organizer sends the request if `ref` is a registration id, and the buyer if it is a link token.
    """
    client = platform.organizer if ref.startswith("reg_") else platform.public
    response = await client.post(
        f"/v1/registrations/{ref}/invoices",
        json={"buyer": buyer},
        headers={"idempotency-key": new_idempotency_key()},
    )
    assert response.status_code == status, response.text
    return response.json()


async def register_buyer(platform, event, name="Ada", tickets=1):
    """Register a person, and return the registration's id and link."""
    created = (await platform.register(event, order_body(name, tickets))).json()
    return created["registration"]["id"], created["link"]


async def post_payment(platform, registration, amount_minor):
    """Record a payment, or a refund if the amount is negative."""
    response = await platform.organizer.post(
        f"/v1/registrations/{registration}/payments",
        json={"amount_minor": amount_minor},
        headers={"idempotency-key": new_idempotency_key()},
    )
    assert response.status_code == 200, response.text


def text_of_pdf(pdf):
    pages = pypdfium2.PdfDocument(pdf)
    return "\n".join(page.get_textpage().get_text_range() for page in pages).replace("\u00a0", " ")


async def export_accounting(platform, month, *, files=True):
    """Export a month's accounting archive, or only its workbook if `files` is false."""
    started = await platform.organizer.post("/v1/invoice-books", json={"month": month, "files": files})
    assert started.status_code == 201, started.text

    async def is_done():
        job = (await platform.organizer.get(f"/v1/jobs/{started.json()['id']}")).json()
        return job["status"] == "done" and job

    await eventually(is_done)
    return (await platform.organizer.get(f"/v1/jobs/{started.json()['id']}/file")).content


async def workbook_rows(platform, month):
    """Return the rows of each sheet of a month's accounting workbook, without the headings."""
    workbook = CalamineWorkbook.from_filelike(
        io.BytesIO(await export_accounting(platform, month, files=False))
    )
    return [workbook.get_sheet_by_name(name).to_python()[1:] for name in workbook.sheet_names]


async def sheets_of_month(platform, month=""):
    """Return four sheets of a month's workbook: documents, money movements, sums and open invoices."""
    documents, money, _, sums, open_invoices, *_ = await workbook_rows(
        platform, month or f"{local_today():%Y-%m}"
    )
    return [documents, money, sums, open_invoices]
