"""Tests of the German and French variants of electronic invoices.

German public bodies get an XRechnung (an XML format), addressed by their Leitweg-ID (a routing number).
French invoices identify companies by their SIREN (a register number). `values` returns the texts of an XML
element.
"""

import msgspec
import pytest

from tests.support.console.browsing import running_console
from tests.support.invoices.business import (
    SELLER,
    TAXED_EVENT,
    invoicing_platform,
    register_buyer,
    request_invoice,
)
from tests.support.invoices.electronic import (
    FRENCH_COMPANY,
    FRENCH_SELLER,
    GERMAN_SELLER,
    PUBLIC_BODY,
    values,
    xml_documents,
)
from tests.support.platform import order_body, running_platform
from veltrix.features.invoices.content import InvoiceParty
from veltrix.features.invoices.profiles import siren_of
from veltrix.formats.formatting.leitweg_ids import parse_leitweg_id
from veltrix.foundation.schemas.registration_requests import Buyer

pytestmark = pytest.mark.extended

SELLER_DETAILS_PATH = "/v1/invoice-details"


@pytest.mark.parametrize(
    "pasted",
    [
        " 04011000-ab12-08\t",
        "04011000 \u2013 AB12 \u2011 08",
        "\ufeff04011000-AB\u200b12-08\u00a0",
        "Leitweg-ID: 04011000-AB12-08.",
        "0204:04011000-AB12-08",
    ],
)
def test_pasted_leitweg_id_is_normalized(pasted):
    assert parse_leitweg_id(pasted) == "04011000-AB12-08"


@pytest.mark.parametrize(
    ("field", "text", "siren"),
    [
        ("registration", "RCS Marseille 123 456 782", "123456782"),
        ("registration", "SIRET 123\u00a0456\u00a0782\u00a000010", "123456782"),
        ("tax_number", "12345678200010", "123456782"),
        ("vat_id", "FR11123456782", "123456782"),
        ("registration", "123456789", ""),
        ("registration", "RNA W123456782", ""),
        ("vat_id", "FR53000004605", ""),
    ],
)
def test_siren_is_extracted_from_valid_company_identifiers(field, text, siren):
    """The invalid cases are a wrong check digit, an association's number and a VAT ID from Monaco."""
    assert siren_of(InvoiceParty("Société", **{field: text})) == siren


async def test_a_leitweg_id_needs_its_check_digits_and_an_address():
    async with invoicing_platform(GERMAN_SELLER) as (platform, event):
        wrong = {"name": "Stadt Beispiel", "leitweg_id": "991-12354-73"}
        refused = (await platform.register(event, order_body() | {"invoice": wrong})).json()
        names = ["leitweg_id", "postal_code", "city"]
        assert [error["field"] for error in refused["errors"]] == [f"/invoice/{name}" for name in names]
        registration, link = await register_buyer(platform, event)
        refused = await request_invoice(platform, link, wrong, status=422)
        assert [error["field"] for error in refused["errors"]] == [f"/buyer/{name}" for name in names]
        await request_invoice(
            platform, link, PUBLIC_BODY | {"leitweg_id": "Leitweg-ID 991\u201312345\u201373"}
        )
        (item,) = (await request_invoice(platform, link, PUBLIC_BODY))["items"]
        assert item["buyer"]["leitweg_id"] == "991-12345-73"
        (xml,) = await xml_documents(platform, registration)
        assert values(xml, "BuyerReference") == ["991-12345-73"]


def test_empty_leitweg_id_is_omitted_from_the_encoded_buyer():
    """Otherwise the hash of a request would change with an upgrade, and its retry would be rejected."""
    assert b"leitweg" not in msgspec.json.encode(Buyer())


async def test_invoice_becomes_an_xrechnung_only_when_reissued_to_a_public_body():
    """The seller must have contact details too.

    Each of the two reissues adds a cancellation and an invoice.
    """
    async with invoicing_platform() as (platform, event):
        registration, _ = await register_buyer(platform, event)
        assert not (await request_invoice(platform, registration, PUBLIC_BODY))["xrechnung"]
        (before,) = await xml_documents(platform, registration)
        refused = await platform.organizer.put(SELLER_DETAILS_PATH, json=GERMAN_SELLER | {"phone": "none"})
        assert [error["field"] for error in refused.json()["errors"]] == ["/phone"]
        saved = await platform.organizer.put(
            SELLER_DETAILS_PATH, json=GERMAN_SELLER | {"phone": "040\u00a0123\u20134567 "}
        )
        assert saved.json()["phone"] == "040 123-4567"
        assert (await request_invoice(platform, registration, PUBLIC_BODY))["xrechnung"]
        await request_invoice(platform, registration, {})
        documents = await xml_documents(platform, registration)
        assert documents[0] == before
        assert [b"xrechnung_3.0" in xml for xml in documents] == [False, False, True, True, False]
        assert values(documents[-1], "CompleteNumber") == values(documents[-1], "BuyerReference") == []


async def test_details_that_were_stored_in_two_records_are_complete():
    """The snapshot has `GERMAN_SELLER`, whose newer fields are in a second record, and an event."""
    async with running_platform(snapshot="invoices/german-seller") as platform:
        await platform.wait_for_rules_adoption()
        event = platform.recorded["event"]
        assert (await platform.organizer.get(SELLER_DETAILS_PATH)).json().items() >= GERMAN_SELLER.items()
        registration, _ = await register_buyer(platform, event)
        await request_invoice(platform, registration, PUBLIC_BODY)
        assert b"xrechnung_3.0" in (await xml_documents(platform, registration))[0]


async def test_a_french_invoice_stores_the_email_address_only_without_a_siren():
    """The stored address survives an erasure, so the person's data export must include it."""
    async with invoicing_platform(FRENCH_SELLER | {"late_penalty": "12 % par an."}) as (platform, event):
        registration, _ = await register_buyer(platform, event)
        await request_invoice(platform, registration, {})
        await request_invoice(platform, registration, FRENCH_COMPANY)
        private, credit_note, company = await xml_documents(platform, registration)
        email = order_body()["contact"]["email"]
        address = "BuyerTradeParty/URIUniversalCommunication/URIID"
        assert values(private, address) == [email]
        assert (
            values(company, address)
            == values(company, "BuyerTradeParty/SpecifiedLegalOrganization/ID")
            == ["987654324"]
        )
        assert values(credit_note, "FormattedIssueDateTime/DateTimeString") == values(
            private, "IssueDateTime/DateTimeString"
        )
        assert b"12 % par an.<" in company
        assert b"10 points" not in company
        export = await platform.organizer.get("/v1/people/export", params={"email": email})
        assert [invoice["buyer_email"] for invoice in export.json()["events"][0]["invoices"]] == [
            email,
            email,
            None,
        ]


async def test_settings_say_what_is_missing_and_forms_then_ask_for_the_leitweg_id():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TAXED_EVENT)
        registration, link = await register_buyer(platform, event)
        owner, guest = await sign_in(), await sign_in()
        issue_path = f"/console/events/{event}/people/{registration}/invoices"

        async def save(details):
            await owner.open("/console/invoices?part=seller")
            return await owner.send(details | {"part": ""})

        dialog = f"/r/{link}/invoice?edit=1"

        async def forms_with_leitweg_field():
            return [
                'leitweg_id"' in await guest.open(path)
                for path in (f"/e/{event}?step=details", dialog, issue_path)
            ]

        page = await save(FRENCH_SELLER | {"vat_id": "", "tax_number": "1", "email": ""})
        assert "Add: SIREN (as register number), Contact e-mail." in page
        assert "XRechnung" not in page
        page = await save(FRENCH_SELLER)
        assert "Add: " not in page
        assert "its VAT rate is not a French one" in page
        page = await save(GERMAN_SELLER | {"phone": ""})
        assert "until you add: Phone" in page
        assert "Late payment" not in page
        assert await forms_with_leitweg_field() == [False] * 3
        assert "until you add" not in await save(GERMAN_SELLER)
        assert await forms_with_leitweg_field() == [True] * 3

        await guest.open(dialog)
        form = PUBLIC_BODY | {"country": "DE"}
        assert "is not a valid Leitweg-ID" in await guest.send(
            form | {"leitweg_id": "1"}, f"/r/{link}/invoice"
        )
        await guest.send(form, f"/r/{link}/invoice")
        assert 'value="991-12345-73"' in await guest.open(dialog)
        assert "XRechnung" not in await save(SELLER | {"country": "AT", "vat_id": "ATU12345675"})
        assert await forms_with_leitweg_field() == [False, True, True], "an ID that was entered is kept"
        await owner.open(issue_path)
        await owner.send(form | {"leitweg_id": "04011000-ab12-08"})
        assert values((await xml_documents(platform, registration))[-1], "BuyerReference") == [
            "04011000-AB12-08"
        ]
