"""API and page tests of invoices: access, content, corrections, retention and the monthly accounting export.

A ticket costs €119 including 19% VAT, and a negative payment is a refund. A request acts as the buyer if it
uses the order's secret `link`, and as the organizer if it uses the registration id. An issued invoice never
changes: a correction adds a cancellation and a new invoice.

The export ("books") is a ZIP file with a workbook whose sheets are documents, payments, taxes, sums and open
invoices. The tax sheet lists sales "With" and "Without" an invoice, and "Together".
`sheets_of_month` returns all sheets except the tax sheet.
"""

import io
import re
import zipfile
from datetime import datetime
from xml.etree import ElementTree
from zoneinfo import ZoneInfo

import pypdfium2
import pytest
from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.invoices.business import (
    ADDRESS,
    BANK,
    COMPANY,
    SELLER,
    TAXED_EVENT,
    export_accounting,
    invoicing_platform,
    post_payment,
    register_buyer,
    request_invoice,
    sheets_of_month,
    text_of_pdf,
)
from tests.support.payments.shop import eventually, online_shop, start_online_payment
from tests.support.platform import local_today, new_idempotency_key, order_body, running_platform
from tests.support.site.order_page import fetch_page_text
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.values import replace
from veltrix.features.invoices import number_prefixes
from veltrix.features.invoices.content import read_requested_invoice
from veltrix.features.invoices.layout import render_input_of
from veltrix.formats.formatting.formats import format_day
from veltrix.foundation.jobs.reactions import Backlog
from veltrix.services.notification.mail.ticket_lines import balance_of

pytestmark = pytest.mark.extended

# Indexes of the workbook's sheets and of their columns.
DOCUMENT_SHEET, TAX_SHEET, SUM_SHEET = 0, 2, 3
AMOUNT = -1  # in every sheet
NUMBER, GIFT = 0, 7  # documents
PAYER, REFERENCE = 2, 5  # payments
LABEL, VAT_RATE = 0, 2  # taxes; sums have a label too
BUYER = 4  # open invoices, which also start with the number


async def test_company_invoice_is_available_as_pdf_and_xml():
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event, tickets=2)
        [invoice] = (await request_invoice(platform, link))["items"]
        assert invoice["number"] == "PARTY-0001"
        assert invoice["total_minor"] == 23800
        assert invoice["electronic"] is True
        assert invoice["kept_until"] == f"{local_today().year + 8}-12-31"
        path = f"/v1/registrations/{link}/invoices/{invoice['id']}"
        pdf = await platform.public.get(f"{path}/pdf")
        assert pdf.headers["content-type"] == "application/pdf"
        pdf_text = text_of_pdf(pdf.content)
        for text in ("PARTY-0001", "Example Engines Ltd", "PO 7781", "€200.00", "€38.00", "€238.00", "Ada"):
            assert text in pdf_text
        assert len(pypdfium2.PdfDocument(pdf.content)) == 1
        assert b"fx:ConformanceLevel" in pdf.content
        xml = await platform.public.get(f"{path}/xml")
        root = ElementTree.fromstring(xml.content)
        assert root.findtext(".//{*}GrandTotalAmount") == "238.00"
        again = await platform.organizer.get(f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf")
        assert again.content == pdf.content, "a document never changes"


async def test_repeated_request_is_a_no_op_and_a_new_buyer_reissues_the_invoice():
    async with invoicing_platform() as (platform, event):
        _, link = await register_buyer(platform, event)
        assert len((await request_invoice(platform, link))["items"]) == 1
        assert len((await request_invoice(platform, link))["items"]) == 1
        documents = (await request_invoice(platform, link, {"name": "Ada Lovelace"}))["items"]
        assert [(document["cancels"], document["about"]) for document in documents] == [
            (False, None),
            (True, "PARTY-0001"),
            (False, "PARTY-0001"),
        ]
        assert [document["buyer"]["name"] for document in documents][1:] == [
            "Example Engines Ltd",
            "Ada Lovelace",
        ]


async def test_invoicing_requires_complete_seller_details():
    async with invoicing_platform(details=None) as (platform, event):
        _, link = await register_buyer(platform, event)
        assert (await request_invoice(platform, link, status=409))["type"].endswith("no_invoice_details")
        refused = await platform.organizer.put(
            "/v1/invoice-details", json={"name": "Harbour", "country": "XX"}
        )
        faults = {error["field"] for error in refused.json()["errors"]}
        assert faults == {"/street", "/city", "/country", "/vat_id"}


async def test_donation_receipt_shows_the_deductible_amount_and_no_vat():
    """Of the $250 ticket, $80 is the value received, so $170 is deductible."""
    details = {"name": "River Trust", "registration": "EIN 12-3456789", "receipts": True, "deductible": True}
    details["note"] = "Your gift is tax-deductible."
    ticket = {"key": "std", "title": "Gala", "price": {"amount_minor": 25000, "currency": "USD"}}
    async with invoicing_platform(details, categories=[ticket | {"worth_minor": 8000}]) as (platform, event):
        registration, link = await register_buyer(platform, event)
        assert (await request_invoice(platform, link, {}, status=409))["type"].endswith("receipt_unpaid")
        assert "as soon as everything is paid" in (await platform.public.get(f"/r/{link}/invoice")).text
        await post_payment(platform, registration, 25000)
        [receipt] = (await request_invoice(platform, link, {}))["items"]
        assert (receipt["receipt"], receipt["electronic"]) == (True, False)
        path = f"/v1/registrations/{link}/invoices/{receipt['id']}"
        pdf_text = text_of_pdf((await platform.public.get(f"{path}/pdf")).content)
        paid_on = format_day(local_today(), "en")
        assert f"Paid on {paid_on}".replace("\xa0", " ") in " ".join(pdf_text.split())
        documents, *_, sums, _ = await sheets_of_month(platform)
        assert documents[0][GIFT] == 170.0
        assert sums[-1] == ["Gifts, less cancellations", "USD", 170.0]
        for text in ("Receipt", "EIN 12-3456789", "USD 80.00", "USD 170.00", "Thank you!", details["note"]):
            assert text in pdf_text
        assert "VAT" not in pdf_text
        assert (await platform.public.get(f"{path}/xml")).status_code == 404
        await platform.organizer.post(
            f"/v1/registrations/{registration}/cancel",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        await post_payment(platform, registration, -25000)
        pdf_text = text_of_pdf(
            (await platform.public.get(f"/v1/registrations/{link}/invoices/2/pdf")).content
        )
        assert "Receipt PARTY-0001 over USD 250.00 no longer counts." in " ".join(pdf_text.split())
        assert "USD 170.00" not in pdf_text, "a refunded gift is not deductible"
        assert "deductible" not in pdf_text


async def test_new_holder_cannot_see_the_buyers_invoice():
    """A transfer raises the order's holder version to 2, for which the new holder's link is signed."""
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        contact = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        response = await platform.public.post(
            f"/v1/registrations/{link}/transfer",
            json=contact,
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert response.status_code == 200, response.text
        link = platform.signer.link(registration, holder=2)
        assert (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()["items"] == []
        assert (await platform.public.get(f"/v1/registrations/{link}/invoices/1/pdf")).status_code == 404
        organizer_response = await platform.organizer.get(f"/v1/registrations/{registration}/invoices")
        assert len(organizer_response.json()["items"]) == 1


async def test_invalid_prefix_and_month_get_readable_errors():
    async with invoicing_platform() as (platform, event):
        refused = await platform.organizer.put(
            f"/v1/events/{event}/invoice-prefix", json={"prefix": "HC 27/"}
        )
        [fault] = refused.json()["errors"]
        assert "A-Z, 0-9" in fault["remedy"]
        refused = await platform.organizer.post("/v1/invoice-books", json={"month": "May"})
        assert [error["fault"] for error in refused.json()["errors"]] == ["has the wrong format"]


async def test_prefix_is_unique_and_fixed_after_the_first_invoice():
    async with invoicing_platform() as (platform, event):
        other = await platform.open_event(**(TAXED_EVENT | {"slug": "other"}))

        async def set_prefix(event_id, prefix):
            response = await platform.organizer.put(
                f"/v1/events/{event_id}/invoice-prefix", json={"prefix": prefix}
            )
            return response.json().get("prefix") or response.json()["errors"][0]["fault"]

        assert await set_prefix(event, "HC27-") == "HC27-"
        assert await set_prefix(other, "hc27-") == "belongs to another event of yours"
        _, link = await register_buyer(platform, event)
        assert (await request_invoice(platform, link))["items"][0]["number"] == "HC27-0001"
        assert await set_prefix(event, "X-") == "can no longer be changed"
        assert await set_prefix(other, "OTHER/") != "OTHER/"


async def test_erased_persons_invoices_are_kept_until_legal_retention_ends(monkeypatch):
    """Ada has overpaid by 100 cents.

    Invoices are retained for eight years, after which their key is destroyed.
    """
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event)
        [invoice] = (await request_invoice(platform, link))["items"]
        await post_payment(platform, registration, 12000)
        erased = await platform.organizer.post(
            f"/v1/events/{event}/erasures",
            json={"email": "ada@example.org"},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert erased.json()["kept_invoices"] == [{"number": "PARTY-0001", "until": invoice["kept_until"]}]
        owed = {"registration": registration, "amount_minor": 100, "currency": "EUR"}
        assert erased.json()["not_returned"] == [owed]
        path = f"/v1/registrations/{registration}/invoices"
        assert (await platform.organizer.get(f"{path}/1/pdf")).status_code == 200
        _, [payment], *_ = await sheets_of_month(platform)
        assert payment[PAYER] == "Erased person"
        now_ms = SystemClock().now_ms()
        wall_clock.freeze(now_ms + 9 * 366 * limits.DAY_MS)
        assert await platform.service.features.invoices.keys.work.run_round() == 1

        async def is_gone():
            return (await platform.organizer.get(f"{path}/1/pdf")).status_code == 404

        await eventually(is_gone)
        [remaining] = (await platform.organizer.get(path)).json()["items"]
        assert remaining["number"] == "PARTY-0001"
        assert remaining["buyer"] is None
        assert remaining["unreadable"] is False
        assert (await platform.organizer.get(f"{path}/1/pdf")).status_code == 404


async def test_an_invoice_is_kept_as_long_as_its_corrections():
    """An invoice shares its names and addresses with its cancellation, so both expire together."""
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        await request_invoice(platform, link, ADDRESS)
        stored = await platform.service.foundation.ports.queries.registration(registration)
        original, cancellation, reissued = stored.invoices
        stored.invoices = (
            replace(original, date="2030-12-30"),
            replace(cancellation, date="2031-01-02"),
            replace(reissued, date="2032-01-02"),
        )
        retention_ends = [stored.kept_until(document, years=8) for document in stored.invoices]
        assert retention_ends == ["2039-12-31", "2039-12-31", "2040-12-31"]


async def test_invoice_after_the_event_asks_for_a_transfer_instead_of_door_payment(monkeypatch):
    async with invoicing_platform(payment={"at_door": True, "transfer": BANK}) as (platform, event):
        created = (await platform.register(event, order_body("Ada") | {"payment": "at_door"})).json()
        assert "to pay at the door" in (await platform.public.get(f"/r/{created['link']}")).text
        entry = await platform.service.foundation.event_cache.latest(event)
        later_ms = entry.event.spec.ends_ms() + limits.DAY_MS
        wall_clock.freeze(later_ms)
        assert "to pay at the door" not in (await platform.public.get(f"/r/{created['link']}")).text
        await request_invoice(platform, created["link"])
        registration = await platform.service.foundation.ports.queries.registration(
            created["registration"]["id"]
        )
        ((invoice, texts),) = await platform.service.features.invoices.read(registration)
        printed_text = str(render_input_of(invoice, texts).data)
        assert "Please pay €119.00." in printed_text
        assert "DE02 1203" in printed_text
        assert not balance_of(registration, entry.event, later_ms).at_door


async def test_order_page_offers_an_invoice_once_seller_details_exist():
    async with invoicing_platform(details=None) as (platform, event):
        _, link = await register_buyer(platform, event)
        assert 'id="invoice"' not in (await platform.public.get(f"/r/{link}")).text
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        assert "Create invoice" in (await platform.public.get(f"/r/{link}/invoice")).text
        form = {"key": new_idempotency_key(), "name": "Example Engines Ltd", "country": "GB"}
        sent = await platform.public.post(f"/r/{link}/invoice", data=form)
        assert sent.status_code == 303
        page = (await platform.public.get(sent.headers["location"])).text
        assert "The invoice is ready." in page
        page = (await platform.public.get(f"/r/{link}/invoice")).text
        assert f"/v1/registrations/{link}/invoices/1/pdf" in page
        assert "Change name or address" in page


async def test_books_list_deleted_invoices_without_their_files():
    async with invoicing_platform() as (platform, event):
        for name in ("Ada", "Bo"):
            registration, link = await register_buyer(platform, event, name)
            await request_invoice(platform, link)
        foundation = platform.service.foundation
        stored = await foundation.ports.queries.registration(registration)
        entry = await foundation.event_cache.latest(event)
        await platform.service.features.invoices.keys.destroy(entry, stored.invoices[0].payload.key_id)

        file = f"/v1/registrations/{registration}/invoices/2/pdf"

        async def is_gone():
            return (await platform.organizer.get(file)).status_code == 404

        await eventually(is_gone)
        month = stored.invoices[0].date[:7]
        with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
            assert set(archive.namelist()) == {f"{month}.xlsx", "PARTY-0001.pdf", "PARTY-0001.xml"}
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        assert [row[NUMBER] for row in sheets.get_sheet_by_index(DOCUMENT_SHEET).to_python()[1:]] == [
            "PARTY-0001",
            "PARTY-0002",
        ]


async def test_the_books_of_a_month_match_payments_and_refunds():
    async with invoicing_platform(payment={"transfer": BANK}) as (platform, event):
        ids = [(await register_buyer(platform, event, name))[0] for name in ("Ada", "Bo")]
        for registration in ids:
            await request_invoice(platform, registration)
            await post_payment(platform, registration, 11900)
        await post_payment(platform, ids[1], -5000)
        await platform.organizer.post(
            f"/v1/registrations/{ids[1]}/cancel", json={}, headers={"idempotency-key": new_idempotency_key()}
        )
        await post_payment(platform, ids[1], -900)
        month = local_today().strftime("%Y-%m")
        with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
            assert archive.testzip() is None
            names = set(archive.namelist())
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        documents, payments, taxes, sums = (
            sheets.get_sheet_by_index(index).to_python()[1:] for index in range(4)
        )
        assert {f"{row[NUMBER]}.pdf" for row in documents} | {
            f"{row[NUMBER]}.xml" for row in documents
        } < names
        _, _, paid, refunded, *differences = (row[AMOUNT] for row in sums)
        assert (paid, refunded, differences) == (238.0, -59.0, [0.0] * 4)
        assert sum(row[AMOUNT] for row in payments) == 179.0
        received = [row[AMOUNT] for row in payments if row[AMOUNT] > 0]
        assert received == [119.0, 119.0], "refunds do not reduce the payment rows"
        assert sum(row[AMOUNT] for row in documents) == 179.0, "what is invoiced is what was paid and kept"
        assert [row[1:] for row in taxes] == [["EUR", 19.0, 150.42, 28.58, 179.0]] * 2, "net, VAT and gross"


async def test_pdf_text_is_not_hyphenated_and_xml_vat_ids_have_no_spaces():
    details = SELLER | {"vat_id": "DE 123 456 788", "email": "treasurer@harbour-society.example.org"}
    async with invoicing_platform(details) as (platform, event):
        _, link = await register_buyer(platform, event)
        buyer = {
            "name": "Universitätsbibliothek",
            "street": "Maximilianstraße 12",
            "vat_id": "gb 980 7806 84",
        }
        await request_invoice(platform, link, buyer)
        path = f"/v1/registrations/{link}/invoices/1"
        pdf_text = text_of_pdf((await platform.public.get(f"{path}/pdf")).content)
        for text in (details["email"], buyer["name"], buyer["street"]):
            assert text in pdf_text
        xml = (await platform.public.get(f"{path}/xml")).text
        assert 'schemeID="VA">DE123456788<' in xml
        assert 'schemeID="VA">GB980780684<' in xml


async def test_invoice_renders_with_unsupported_characters_and_long_names():
    async with invoicing_platform(title="Party 🎉 日本") as (platform, event):
        _, link = await register_buyer(platform, event)
        buyer = {"name": "王小明 " + "Donaudampfschifffahrtsgesellschaft" * 4, "city": "한국 \ue000"}
        [invoice] = (await request_invoice(platform, link, buyer))["items"]
        path = f"/v1/registrations/{link}/invoices/{invoice['id']}"
        pdf = await platform.public.get(f"{path}/pdf")
        assert pdf.status_code == 200
        assert len(pypdfium2.PdfDocument(pdf.content)) == 1
        assert "🎉" not in text_of_pdf(pdf.content), "emoji are omitted even if a font has them"
        assert "王小明" in (await platform.public.get(f"{path}/xml")).text


async def test_holder_of_a_transferred_ticket_cannot_see_or_request_an_invoice():
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event, tickets=2)
        await request_invoice(platform, link)
        ticket = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"][
            "seats"
        ][1]
        contact = {"name": "Bo", "email": "bo@example.org"}
        await platform.public.post(
            f"/v1/registrations/{link}/transfer",
            json={"contact": contact, "seat": ticket["number"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        holder_link = platform.signer.link(received_id(registration, ticket["number"]), holder=1)
        listing = (await platform.public.get(f"/v1/registrations/{holder_link}/invoices")).json()
        assert (listing["items"], listing["may_ask"]) == ([], False)
        assert (await request_invoice(platform, holder_link, status=403))["type"].endswith(
            "organizer_must_change"
        )
        assert "Create invoice" not in (await platform.public.get(f"/r/{holder_link}")).text
        assert len((await platform.public.get(f"/v1/registrations/{link}/invoices")).json()["items"]) == 1


async def test_buyer_gets_corrections_for_tickets_transferred_under_old_rules():
    """Under rules version 10, Ada transferred two of three tickets. One was cancelled with a €100 refund.

    The documents are the invoice, that ticket's cancellation, an invoice for the €19 kept, and the
    cancellation and reissue of the other two tickets.
    """
    async with running_platform(snapshot="invoices/transferred-and-cancelled") as platform:
        await platform.wait_for_rules_adoption()
        link, cancelled = platform.recorded["link"], platform.recorded["cancelled"]
        await request_invoice(platform, platform.signer.link(cancelled, holder=1), status=403)
        assert (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()[
            "total_minor"
        ] == 23800
        documents = (await request_invoice(platform, link, ADDRESS | {"order": "PO 2"}))["items"]
        assert [document["total_minor"] for document in documents] == [35700, 11900, 1900, 23800, 23800]
        path = f"/v1/registrations/{link}/invoices"
        assert "cancels the lines below on PARTY-0001" in text_of_pdf(
            (await platform.public.get(f"{path}/2/pdf")).content
        )
        assert "Paid. Thank you" in text_of_pdf((await platform.public.get(f"{path}/5/pdf")).content)
        assert "cancels lines of PARTY-0001" in (await platform.public.get(f"/r/{link}/invoice")).text
        _, _, sums, still_open = await sheets_of_month(platform)
        differences = [row[AMOUNT] for row in sums[4:]]  # the first four rows are totals
        assert differences == [0.0] * 4
        assert still_open == []


async def test_a_ticket_that_older_rules_charged_twice_is_corrected_after_the_update():
    """A bug of rules 8 put one ticket on an invoice twice."""
    async with running_platform(snapshot="invoices/ticket-invoiced-twice") as platform:
        await platform.wait_for_rules_adoption()
        registration, foundation = platform.recorded["registration"], platform.service.foundation

        async def is_corrected():
            documents = (await platform.organizer.get(f"/v1/registrations/{registration}/invoices")).json()[
                "items"
            ]
            return [document["total_minor"] for document in documents[-2:]] == [2 * 11900, 11900]

        await foundation.stores.reactions.add_backlog(Backlog(partition=0))  # as after an update
        await eventually(is_corrected)


async def test_cancelling_an_event_cancels_the_unpaid_part_of_each_invoice():
    async with invoicing_platform() as (platform, event):
        unpaid, fully_paid, partly_paid = [
            (await register_buyer(platform, event, name))[0] for name in ("Ada", "Bo", "Cleo")
        ]
        for registration_id in (unpaid, fully_paid, partly_paid):
            await request_invoice(platform, registration_id)
        await post_payment(platform, fully_paid, 11900)
        await post_payment(platform, partly_paid, 5000)
        await platform.organizer.post(f"/v1/events/{event}/cancel")

        async def documents_of(registration):
            documents = (await platform.organizer.get(f"/v1/registrations/{registration}/invoices")).json()[
                "items"
            ]
            return [(document["cancels"], document["about"]) for document in documents]

        async def is_cancelled():
            return await documents_of(unpaid) == [(False, None), (True, "PARTY-0001")]

        await eventually(is_cancelled)
        assert await documents_of(fully_paid) == [(False, None)]

        async def is_reduced_to_paid_amount():
            documents = (await platform.organizer.get(f"/v1/registrations/{partly_paid}/invoices")).json()[
                "items"
            ]
            return [document["total_minor"] for document in documents] == [11900, 11900, 5000]

        await eventually(is_reduced_to_paid_amount)
        _, _, sum_rows, _ = await sheets_of_month(platform)
        sums = {row[LABEL]: row[AMOUNT] for row in sum_rows}
        assert sums["Invoices"] + sums["Cancellations"] == sums["Payments"] == 169.0
        assert not any(value for name, value in sums.items() if "paid" in name.lower())


async def test_data_export_has_issued_and_requested_invoices_even_after_transfer():
    async with invoicing_platform() as (platform, event):
        _, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        free_event = await platform.open_event(slug="free", categories=[{"key": "std", "title": "Standard"}])
        body = order_body("Ada") | {"invoice": {"name": "Example Engines Ltd"}}
        assert (await platform.register(free_event, body)).status_code == 201

        async def invoices_of(name):
            query = {"email": f"{name}@example.org"}
            events = (await platform.organizer.get("/v1/people/export", params=query)).json()["events"]
            return [
                (document["number"], document["buyer"]["name"])
                for event_data in events
                for document in event_data["invoices"]
            ]

        expected = [(None, COMPANY["name"]), ("PARTY-0001", COMPANY["name"])]
        assert sorted(await invoices_of("ada"), key=str) == sorted(expected, key=str)
        by_link = (await platform.public.get(f"/v1/registrations/{link}/export")).json()["events"][0]
        assert [document["attendees"] for document in by_link["invoices"]] == [["Ada"]]
        contact = {"contact": {"name": "Bo", "email": "bo@example.org"}}
        await platform.public.post(
            f"/v1/registrations/{link}/transfer",
            json=contact,
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert sorted(await invoices_of("ada"), key=str) == sorted(expected, key=str)
        assert await invoices_of("bo") == []


async def test_an_address_for_an_invoice_that_was_never_written_is_erased():
    """No legal retention period applies without an invoice."""
    async with invoicing_platform() as (platform, _):
        free_event = await platform.open_event(slug="free", categories=[{"key": "std", "title": "Standard"}])
        created = (await platform.register(free_event, order_body("Ada") | {"invoice": COMPANY})).json()
        registration = await platform.service.foundation.ports.queries.registration(
            created["registration"]["id"]
        )
        assert (
            await read_requested_invoice(platform.service.foundation.ports.vault, registration)
        ).buyer.name == COMPANY["name"]
        erased = await platform.organizer.post(
            f"/v1/events/{free_event}/erasures",
            json={"email": "ada@example.org"},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert erased.status_code == 200, erased.text

        async def is_gone():
            return await read_requested_invoice(platform.service.foundation.ports.vault, registration) is None

        await eventually(is_gone)


async def test_invoice_form_is_prefilled_with_the_company_from_the_order():
    async with online_shop() as (platform, _, event):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        link = (await platform.register(event, order_body("Ada") | {"invoice": COMPANY})).json()["link"]
        page = (await platform.public.get(f"/r/{link}/invoice")).text
        assert f'value="{COMPANY["name"]}"' in page
        assert "comes with the confirmation" in page and "Create invoice" in page


async def test_order_in_test_mode_offers_no_invoice_and_is_not_in_the_books():
    async with invoicing_platform(payment={"online": {}}) as (platform, event):
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        body = order_body("Ada") | {"invoice": COMPANY}
        created = (await platform.register(event, body)).json()
        link = created["link"]
        assert 'id="invoice"' not in (await platform.public.get(f"/r/{link}")).text
        assert (await request_invoice(platform, link, status=409))["type"].endswith("practice_invoice")
        path = f"/practice-payments/{(await start_online_payment(platform, link))['id']}"
        assert (await platform.public.post(path, data={"do": "pay"})).status_code == 303
        page = (await platform.public.get(f"/r/{link}/paid", follow_redirects=True)).text
        assert "You’re going" in page
        dialog = await fetch_page_text(platform, f"/r/{link}/invoice")
        assert "comes with the confirmation" not in dialog
        assert "Create invoice" not in dialog
        assert (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()["may_ask"] is False
        assert (await request_invoice(platform, link, status=409))["type"].endswith("practice_invoice")
        _, payments, sums, _ = await sheets_of_month(platform)
        assert (payments, sums) == ([], [])


@pytest.mark.parametrize("requested_at_checkout", [True, False])
async def test_invoice_in_test_mode_is_a_marked_sample_and_uses_no_number(requested_at_checkout):
    async with invoicing_platform(payment={"online": {}, "transfer": BANK}) as (platform, event):
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        body = (
            order_body("Ada")
            | {"payment": "online"}
            | ({"invoice": COMPANY} if requested_at_checkout else {})
        )
        created = (await platform.register(event, body)).json()
        registration = created["registration"]["id"]
        link = created["link"]
        path = f"/v1/registrations/{registration}"
        payment = (await start_online_payment(platform, link))["id"]
        assert (await platform.organizer.get(f"{path}/invoices")).json()["items"] == []
        await platform.public.post(f"/practice-payments/{payment}", data={"do": "pay"}, follow_redirects=True)
        (sample,) = (await request_invoice(platform, registration))["items"]
        assert (sample["number"], sample["practice"], sample["electronic"]) == ("PRACTICE-0000", True, False)
        assert (await request_invoice(platform, registration, {"name": "Other"}, status=409))[
            "type"
        ].endswith("practice_invoice")
        refund = {"payment": payment, "amount_minor": 1900, "accept_less": True}
        assert (await platform.organizer.post(f"{path}/refunds", json=refund)).status_code == 200
        text = text_of_pdf((await platform.organizer.get(f"{path}/invoices/{sample['id']}/pdf")).content)
        assert all(part in text for part in ("Only for practice", COMPANY["name"], "€100.00"))
        assert "PRACTICE-0000 (PDF)" in (await platform.public.get(f"/r/{link}/invoice")).text
        assert (await platform.organizer.get(f"{path}/history")).status_code == 200
        documents, payments, sums, _ = await sheets_of_month(platform)
        assert documents == payments == sums == []
        real_order_link = (await platform.register(event, order_body("Bo") | {"payment": "transfer"})).json()[
            "link"
        ]
        (invoice,) = (await request_invoice(platform, real_order_link))["items"]
        assert (invoice["id"], invoice["practice"]) == (1, False)


async def test_order_by_bank_transfer_is_not_offered_online_payment_in_test_mode():
    async with invoicing_platform(payment={"online": {}, "transfer": BANK}) as (platform, event):
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        created = (await platform.register(event, order_body("Ada") | {"payment": "transfer"})).json()
        assert "Pay online" not in (await platform.public.get(f"/r/{created['link']}")).text
        await request_invoice(platform, created["link"])
        page = (await platform.public.get(f"/r/{created['link']}")).text
        assert "Please transfer" in page
        assert "Pay online" not in page


async def test_monthly_totals_explain_the_gap_between_invoices_and_payments():
    async with invoicing_platform(payment={"transfer": BANK}, pools=[{"key": "main", "capacity": 9}]) as (
        platform,
        event,
    ):
        for name in ("Ada", "Bo"):
            registration, _ = await register_buyer(platform, event, name)
            await post_payment(platform, registration, 11900)
        await request_invoice(platform, registration)
        _, payments, *_ = await sheets_of_month(platform)
        view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
        assert payments[-1][REFERENCE] == view["payment"]["reference"], (
            "as on the invoice and the bank statement"
        )
        await post_payment(platform, registration, 2000)  # an overpayment
        cleo, link = await register_buyer(platform, event, "Cleo", tickets=2)
        await post_payment(platform, cleo, 23800)
        await request_invoice(platform, cleo)
        ticket = (await platform.organizer.get(f"/v1/registrations/{cleo}")).json()["registration"]["seats"][
            1
        ]
        contact = {"name": "Dan", "email": "dan@example.org"}
        await platform.public.post(
            f"/v1/registrations/{link}/transfer",
            json={"contact": contact, "seat": ticket["number"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        eve, _ = await register_buyer(platform, event, "Eve")
        await request_invoice(platform, eve)
        [*_, sums, unpaid] = await sheets_of_month(platform)
        assert [(row[NUMBER], row[BUYER], row[AMOUNT]) for row in unpaid] == [
            ("PARTY-0003", COMPANY["name"], 119.0)
        ]
        assert [(row[LABEL], row[AMOUNT]) for row in sums] == [
            ("Invoices", 476.0),
            ("Cancellations", 0.0),
            ("Payments", 496.0),
            ("Refunds", 0.0),
            ("Paid without an invoice, refunds deducted", 119.0),
            ("Invoiced this month but not paid in it, or refunded for an earlier month", 119.0),
            ("Paid beyond the invoices of this month", 20.0),
            ("Open invoices", 119.0),
        ]


async def test_monthly_vat_includes_uninvoiced_sales_less_refunds():
    dinner = {
        "key": "dinner",
        "title": "Dinner",
        "price": {"amount_minor": 10700, "currency": "EUR"},
        "tax_percent": 7,
    }
    ticket_types = [*TAXED_EVENT["categories"], dinner]
    async with invoicing_platform(payment={"transfer": BANK}, categories=ticket_types) as (platform, event):
        tickets = [{"category": "std"}, {"category": "dinner"}]
        registration = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()[
            "registration"
        ]
        await post_payment(platform, registration["id"], 22600)
        await request_invoice(platform, (await register_buyer(platform, event, "Bo"))[0])
        month = local_today().strftime("%Y-%m")

        async def taxes():
            """Return the label's first word, the VAT rate, and the net, VAT and gross amounts of each row."""
            with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            return [
                (row[LABEL].split()[0], *row[VAT_RATE:])
                for row in sheets.get_sheet_by_index(TAX_SHEET).to_python()[1:]
            ]

        with_invoice = ("With", 19.0, 100.0, 19.0, 119.0)
        total_at_19_percent = (19.0, 200.0, 38.0, 238.0)
        assert await taxes() == [
            with_invoice,
            ("Without", 7.0, 100.0, 7.0, 107.0),
            ("Without", 19.0, 100.0, 19.0, 119.0),
            ("Together", 7.0, 100.0, 7.0, 107.0),
            ("Together", *total_at_19_percent),
        ]
        await platform.organizer.post(
            f"/v1/registrations/{registration['id']}/cancel",
            json={"seat": registration["seats"][1]["number"]},
            headers={"idempotency-key": new_idempotency_key()},
        )
        await post_payment(platform, registration["id"], -10700)
        assert [row for row in await taxes() if row[AMOUNT]] == [
            with_invoice,
            ("Without", 19.0, 100.0, 19.0, 119.0),
            ("Together", *total_at_19_percent),
        ]


async def test_overpayments_are_not_sales_and_price_reductions_lower_sales():
    async with invoicing_platform(payment={"transfer": BANK}, pools=[{"key": "main", "capacity": 9}]) as (
        platform,
        event,
    ):
        ids = [(await register_buyer(platform, event, name))[0] for name in ("Ada", "Bo", "Cleo", "Dan")]
        await request_invoice(platform, ids[0])

        async def gross_sales():
            """Check that the sums reconcile, and return the gross sales with and without an invoice."""
            month = local_today().strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            taxes, sums = (
                sheets.get_sheet_by_index(index).to_python()[1:] for index in (TAX_SHEET, SUM_SHEET)
            )
            invoices, cancelled, received, refunded, uninvoiced, unpaid, overpaid, _ = (
                row[AMOUNT] for row in sums
            )
            assert round(invoices + cancelled + uninvoiced - received - refunded - unpaid + overpaid, 2) == 0
            return [row[AMOUNT] for row in taxes[:2]]

        for registration in ids[:2]:
            await post_payment(platform, registration, 21900)
        assert await gross_sales() == [119.0, 119.0]
        for registration in ids[:2]:
            await post_payment(platform, registration, -10000)
        assert await gross_sales() == [119.0, 119.0]
        await platform.organizer.post(
            f"/v1/registrations/{ids[2]}/cancel", json={}, headers={"idempotency-key": new_idempotency_key()}
        )
        await post_payment(platform, ids[2], 11900)  # a payment for a cancelled order
        assert await gross_sales() == [119.0, 119.0]
        await post_payment(platform, ids[3], 11900)
        for path, body in (
            ("money-returns", {"percent": 10}),
            ("payments", {"amount_minor": -1190}),
        ):
            response = await platform.organizer.post(
                f"/v1/registrations/{ids[3]}/{path}",
                json=body,
                headers={"idempotency-key": new_idempotency_key()},
            )
            assert response.status_code == 200, response.text
        assert await gross_sales() == [119.0, 226.1]


async def test_payment_for_a_cancelled_ticket_is_a_sale_only_if_kept():
    price = {"amount_minor": 10700, "currency": "EUR"}
    dinner = {"key": "dinner", "title": "Dinner", "price": price, "tax_percent": 7, "addon_to": ["std"]}
    offer = {"payment": {"transfer": BANK}, "categories": [*TAXED_EVENT["categories"], dinner]}
    async with invoicing_platform(**offer, pools=[{"key": "main", "capacity": 9}]) as (platform, event):

        async def post(path, **body):
            response = await platform.organizer.post(
                path, json=body, headers={"idempotency-key": new_idempotency_key()}
            )
            assert response.status_code == 200, response.text
            return response.json()

        async def uninvoiced_sales():
            """Return the gross sales without an invoice, by VAT rate."""
            month = local_today().strftime("%Y-%m")
            with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
                sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
            rows = sheets.get_sheet_by_index(TAX_SHEET).to_python()[1:]
            return {
                row[VAT_RATE]: row[AMOUNT] for row in rows if row[LABEL].startswith("Without") and row[AMOUNT]
            }

        order = order_body("Ada") | {"seats": [{"category": "std", "addons": ["dinner"]}]}
        ada = (await platform.register(event, order)).json()["registration"]
        await post(f"/v1/registrations/{ada['id']}/cancel", seat=ada["seats"][1]["number"])
        await post_payment(platform, ada["id"], 22600)
        assert await uninvoiced_sales() == {19: 119.0}
        await post_payment(platform, ada["id"], -10700)
        bo, _ = await register_buyer(platform, event, "Bo")
        await post_payment(platform, bo, 11900)
        await post(f"/v1/registrations/{bo}/cancel")
        await post_payment(platform, bo, -11900)
        await post_payment(platform, bo, 11900)  # paid again after the refund
        assert await uninvoiced_sales() == {19: 119.0}
        cleo, _ = await register_buyer(platform, event, "Cleo")
        await post_payment(platform, cleo, 11900)
        ticket = (await platform.ledger.registration(cleo)).items[0].number
        chosen = await post(f"/v1/registrations/{cleo}/addons", seat=ticket, category="dinner")
        await post(f"/v1/registrations/{cleo}/cancel", seat=chosen["registration"]["seats"][1]["number"])
        await post_payment(platform, cleo, 10700)
        await post(f"/v1/registrations/{cleo}/money-returns", keep=True)
        assert await uninvoiced_sales() == {7: 107.0, 19: 238.0}
        dan, _ = await register_buyer(platform, event, "Dan")
        await post(f"/v1/events/{event}/cancel")
        await post_payment(platform, dan, 11900)
        assert await uninvoiced_sales() == {7: 107.0, 19: 238.0}


async def test_edit_form_is_prefilled_and_the_replaced_invoice_is_marked_cancelled():
    async with invoicing_platform() as (platform, event):
        _, link = await register_buyer(platform, event)
        assert re.search('name="city"[^>]* value=""', (await platform.public.get(f"/r/{link}/invoice")).text)
        await request_invoice(platform, link)
        page = (await platform.public.get(f"/r/{link}/invoice?edit=1")).text
        for text in ('value="Example Engines Ltd"', 'value="London"', 'value="PO 7781"'):
            assert text in page
        assert '<option value="GB" selected>' in page
        assert "cancelled" not in await fetch_page_text(platform, f"/r/{link}/invoice")
        await request_invoice(platform, link, COMPANY | {"city": "Leeds"})
        page = (await platform.public.get(f"/r/{link}/invoice")).text
        assert page.count(" · cancelled<") == 1, "only the replaced invoice is marked"


async def test_an_invoice_over_a_large_sum_needs_the_buyers_address():
    message = "is missing, and an invoice over €250.00 needs it"
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event, tickets=3)
        for id_or_link in (registration, link):
            refused = await request_invoice(platform, id_or_link, {"name": "Example Engines Ltd"}, status=422)
            assert [(error["field"], error["fault"]) for error in refused["errors"]] == [
                ("/buyer/street", message),
                ("/buyer/postal_code", message),
                ("/buyer/city", message),
            ]
        listing = (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()
        assert (listing["total_minor"], listing["needs_address"]) == (35700, True)
        form = {
            "key": new_idempotency_key(),
            "name": "Example Engines Ltd",
            "city": "London",
            "country": "GB",
        }
        page = await platform.public.post(f"/r/{link}/invoice?lang=en", data=form)
        assert page.status_code == 422
        assert message in page.text
        assert 'value="Example Engines Ltd"' in page.text, "the form keeps the input"
        order = order_body("Bob", tickets=3) | {"invoice": {"city": "London"}}
        refused = await platform.register(event, order)
        assert [error["field"] for error in refused.json()["errors"]] == [
            "/invoice/street",
            "/invoice/postal_code",
        ]
        order = order_body("Bob") | {"invoice": {"vat_id": "none"}}
        refused = await platform.register(event, order)
        assert [error["field"] for error in refused.json()["errors"]] == ["/invoice/vat_id"]
        assert (
            await platform.register(event, order_body("Cleo", tickets=2) | {"invoice": {}})
        ).status_code == 201
        without_postcode = {"street": "1 Example Road", "city": "Dubai", "country": "AE"}
        (invoice,) = (await request_invoice(platform, link, without_postcode))["items"]
        assert not invoice["lacks_address"], "the country has no postcodes"


async def test_order_page_asks_for_the_address_once_the_invoice_exceeds_the_threshold():
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event, tickets=2)
        await request_invoice(platform, link, ADDRESS | {"postal_code": ""})
        message = "needs your full address"
        assert message not in (await platform.public.get(f"/r/{link}?lang=en")).text
        added = await platform.organizer.post(
            f"/v1/registrations/{registration}/seats",
            json={"category": "std"},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert added.status_code == 200, added.text
        documents = (await platform.public.get(f"/v1/registrations/{link}/invoices")).json()["items"]
        assert [document["lacks_address"] for document in documents] == [False, False, True]
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert f"Your invoice {message}" in page
        assert f"/r/{link}/invoice?lang=en&amp;edit=1" in page
        documents = (await request_invoice(platform, link, ADDRESS))["items"]
        assert not any(document["lacks_address"] for document in documents)
        await post_payment(platform, registration, 35700)
        page = (await platform.public.get(f"/r/{link}?lang=en")).text
        assert message not in page
        page = (await platform.public.get(f"/r/{link}/invoice")).text
        assert " · paid<" in page, "although the document still asks for money"


async def test_free_ticket_adds_no_vat_line():
    free = {"key": "child", "title": "Child"}
    async with invoicing_platform(categories=[*TAXED_EVENT["categories"], free]) as (platform, event):
        body = order_body("Ada") | {"seats": [{"category": "std"}, {"category": "child"}]}
        link = (await platform.register(event, body)).json()["link"]
        await request_invoice(platform, link)
        pdf_text = text_of_pdf(
            (await platform.public.get(f"/v1/registrations/{link}/invoices/1/pdf")).content
        )
        assert "19% VAT on €100.00" in pdf_text
        assert "0% VAT on" not in pdf_text.replace("19%", "")


async def test_invoice_is_reissued_on_request_after_the_event_is_rescheduled():
    async with invoicing_platform() as (platform, event):
        _, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        spec = (await platform.organizer.get(f"/v1/events/{event}")).json()
        later = {name: f"{int(spec[name][:4]) + 1}{spec[name][4:]}" for name in ("starts_at", "ends_at")}
        changed = await platform.organizer.patch(f"/v1/events/{event}", json=later)
        assert changed.status_code == 200, changed.text
        documents = (await request_invoice(platform, link))["items"]
        assert [document["cancels"] for document in documents] == [False, True, False]
        assert len((await request_invoice(platform, link))["items"]) == 3


async def test_invoice_issued_by_the_organizer_uses_the_buyers_language():
    async with invoicing_platform() as (platform, event):
        ada = order_body("Ada") | {"contact": {"name": "Ada", "email": "ada@example.org", "locale": "de"}}
        registration = (await platform.register(event, ada)).json()["registration"]["id"]
        for buyer in ({}, COMPANY):
            [*_, invoice] = (await request_invoice(platform, registration, buyer))["items"]
            path = f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf"
            assert f"Rechnung {invoice['number']}" in text_of_pdf(
                (await platform.organizer.get(path)).content
            )


async def test_no_invoice_is_issued_in_a_language_that_may_be_unfinished(monkeypatch):
    """The invoice would change when its labels are translated."""
    monkeypatch.setattr("veltrix.features.invoices.issuing.written_languages", lambda *_: ("de", "pl"))
    async with invoicing_platform() as (platform, event):
        ada = order_body("Ada") | {"contact": {"name": "Ada", "email": "ada@example.org", "locale": "pl"}}
        registration = (await platform.register(event, ada)).json()["registration"]["id"]
        [invoice] = (await request_invoice(platform, registration))["items"]
        path = f"/v1/registrations/{registration}/invoices/{invoice['id']}/pdf"
        assert f"Rechnung {invoice['number']}" in text_of_pdf((await platform.organizer.get(path)).content)


async def test_cancellation_document_states_that_nothing_is_due():
    async with invoicing_platform(payment={"transfer": BANK}) as (platform, event):
        registration, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        await platform.organizer.post(
            f"/v1/registrations/{registration}/cancel",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        pdf_text = text_of_pdf(
            (await platform.public.get(f"/v1/registrations/{link}/invoices/2/pdf")).content
        )
        assert "Nothing is to be paid on this document. It cancels an invoice over €119.00." in pdf_text
        assert "IBAN" not in pdf_text


async def test_cancelled_order_offers_no_new_invoice():
    async with invoicing_platform() as (platform, event):
        registration, link = await register_buyer(platform, event)
        await request_invoice(platform, link)
        assert "Change name or address" in (await platform.public.get(f"/r/{link}/invoice?lang=en")).text
        await platform.organizer.post(
            f"/v1/registrations/{registration}/cancel",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        assert "Change name or address" not in (await platform.public.get(f"/r/{link}/invoice?lang=en")).text
        listing = (await platform.organizer.get(f"/v1/registrations/{registration}/invoices")).json()
        assert len(listing["items"]) == 2
        assert listing["total_minor"] == 0
        assert listing["may_ask"] is False


async def test_events_with_similar_long_slugs_get_distinct_prefixes(monkeypatch):
    """After too many collisions, the prefix falls back to the event id."""
    async with invoicing_platform() as (platform, _):
        prefixes = set()
        for number in range(1, 5):
            event = await platform.open_event(
                **(TAXED_EVENT | {"slug": f"pottery-for-beginners-2031-03-0{number}"})
            )
            response = await platform.organizer.get(f"/v1/events/{event}/invoice-prefix")
            prefixes.add(response.json()["prefix"])
        assert prefixes == {f"PFB-31030{number}-" for number in range(1, 5)}
        monkeypatch.setattr(number_prefixes, "_SUFFIX_LIMIT", 2)
        for slug in ("a-very-long-address-here", "a-very-long-address-there"):
            event = await platform.open_event(**(TAXED_EVENT | {"slug": slug}))
            prefix = (await platform.organizer.get(f"/v1/events/{event}/invoice-prefix")).json()["prefix"]
        assert prefix == f"{event[-19:].upper()}-"


async def test_buyer_can_request_an_invoice_until_six_months_after_the_event(monkeypatch):
    async with invoicing_platform() as (platform, event):
        _, link = await register_buyer(platform, event)
        deadline = datetime(2031, 11, 2, tzinfo=ZoneInfo("Europe/Berlin"))
        for seconds, is_over in ((-1, False), (1, True)):
            now_ms = round(deadline.timestamp() + seconds) * 1000
            wall_clock.freeze(now_ms)
            page = (await platform.public.get(f"/r/{link}/invoice")).text
            assert ("Create invoice" not in page, "please ask the organizer" in page) == (is_over, is_over)


async def test_payments_and_refunds_with_equal_timestamps_keep_their_order():
    """The second payment arrives after the cancellation and refund, so it must not count as a sale."""
    async with invoicing_platform(payment={"transfer": BANK}) as (platform, event):
        registration, _ = await register_buyer(platform, event, "Bo")
        wall_clock.freeze()
        await post_payment(platform, registration, 11900)
        await platform.organizer.post(f"/v1/registrations/{registration}/cancel")
        await post_payment(platform, registration, -11900)
        await post_payment(platform, registration, 11900)
        wall_clock.resume()
        month = local_today().strftime("%Y-%m")
        with zipfile.ZipFile(io.BytesIO(await export_accounting(platform, month))) as archive:
            sheets = CalamineWorkbook.from_filelike(io.BytesIO(archive.read(f"{month}.xlsx")))
        rows = sheets.get_sheet_by_index(TAX_SHEET).to_python()[1:]
        assert [row for row in rows if row[LABEL].startswith("Without") and row[AMOUNT]] == []


async def test_a_guests_erasure_lists_the_invoice_that_keeps_their_name():
    async with invoicing_platform() as (platform, event):
        body = order_body("Ada", 2)
        body["seats"][1] = body["seats"][1] | {"attendee": {"name": "Grace", "email": "grace@example.org"}}
        link = (await platform.register(event, body)).json()["link"]
        [invoice] = (await request_invoice(platform, link))["items"]
        erased = await platform.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "grace@example.org"}
        )
        assert erased.json()["kept_invoices"] == [{"number": "PARTY-0001", "until": invoice["kept_until"]}]
