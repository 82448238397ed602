"""Tests for country-specific formatting of addresses and invoices."""

import msgspec
import pypdfium2
import pytest

from tests.support.invoices.business import (
    SELLER,
    invoicing_platform,
    register_buyer,
    request_invoice,
    text_of_pdf,
)
from veltrix.domain.countries import COUNTRIES
from veltrix.features.invoices.content import read_texts
from veltrix.features.invoices.layout import render_input_of
from veltrix.formats.formatting.postal_addresses import (
    PostalAddress,
    address_lines,
    needs_postcode,
    normalize_postcode,
)


@pytest.mark.parametrize(
    ("country", "code", "city", "region", "lines"),
    [
        ("DE", "D-20457", "Hamburg", "Hamburg", "20457 Hamburg"),
        ("CH", "CH-8001", "Zürich", "", "8001 Zürich"),
        ("LU", "4750", "Pétange", "", "L-4750 Pétange"),
        ("LU", "L-4750", "Pétange", "", "L-4750 Pétange"),
        ("NL", "1012ab", "Amsterdam", "", "1012 AB Amsterdam"),
        ("PL", "00950", "Warszawa", "", "00-950 Warszawa"),
        ("LV", "1050", "Rīga", "", "Rīga, LV-1050"),
        ("GB", "n11aa", "London", "", "London|N1 1AA"),
        ("IE", "", "Ennis", "Co. Clare", "Ennis|Co. Clare"),
        ("US", "94107", "San Francisco, CA", "", "San Francisco, CA 94107"),
        ("US", "941071234", "San Francisco", "california", "San Francisco, CA 94107-1234"),
        ("US", "10001", "New York", "", "New York, NY 10001"),
        ("CA", "m5v2t6", "Toronto", "", "Toronto ON M5V 2T6"),
        ("AU", "2000", "Sydney", "NSW", "Sydney NSW 2000"),
        ("IT", "00144", "Roma", "", "00144 Roma RM"),
        ("ES", "28039", "Madrid", "Madrid", "28039 Madrid"),
        ("SG", "546080", "Singapore", "", "Singapore 546080"),
        ("AE", "", "Dubai", "", "Dubai"),
        ("FR", "no idea", "Paris", "", "no idea Paris"),
        ("", "1", "Town", "", "1 Town"),
    ],
)
def test_address_and_postcode_are_formatted_for_their_country(country, code, city, region, lines):
    assert address_lines(PostalAddress("Street 1", code, city, region, country)) == [
        "Street 1",
        *lines.split("|"),
    ]


@pytest.mark.parametrize("street", ["Quay 7", "港区7"])
def test_every_country_keeps_all_address_parts_and_normalizes_idempotently(street):
    for country in COUNTRIES:
        text = "\n".join(address_lines(PostalAddress(street, "?9", "Town", "", country)))
        assert [text.count(part) for part in (street, "?9", "Town", "%")] == [1, 1, 1, 0], country
        assert address_lines(PostalAddress("", "", "", "", country)) == [], country
        for typed in ("1234", "12345", "ab1 2cd", "123456"):
            code = normalize_postcode(typed, country)
            assert normalize_postcode(code, country) == code, country


def test_postcode_is_required_only_in_some_countries():
    assert [needs_postcode(country) for country in ("DE", "US", "IE", "HK", "AE")] == [True] * 2 + [False] * 3


async def issue_invoice(platform, event, buyer, language="en"):
    """Issue an invoice, and return its PDF and XML."""
    _, link = await register_buyer(platform, event)
    platform.public.headers["accept-language"] = language
    await request_invoice(platform, link, buyer)
    path = f"/v1/registrations/{link}/invoices"
    path += "/" + str((await platform.public.get(path)).json()["items"][-1]["id"])
    return (await platform.public.get(f"{path}/pdf")).content, (await platform.public.get(f"{path}/xml")).text


async def test_an_invoice_from_canada_follows_its_conventions():
    """Paper size, dates and tax name follow the seller's country. Each address follows its own country."""
    address = {"country": "CA", "postal_code": "k1a0b1", "city": "Ottawa", "region": "Ontario"}
    async with invoicing_platform(SELLER | address | {"vat_id": "", "tax_number": "123"}) as (
        platform,
        event,
    ):
        buyer = {
            "name": "Works",
            "street": "1 Road",
            "postal_code": "n11aa",
            "city": "London",
            "country": "GB",
        }
        pdf, xml = await issue_invoice(platform, event, buyer)
        text = " ".join(text_of_pdf(pdf).split())
        assert "Ottawa ON K1A 0B1 Canada" in text
        assert "1 Road London N1 1AA United Kingdom" in text
        assert "19% GST/HST on" in text
        assert "VAT" not in text
        assert not text.partition(" Date ")[2][0].isdigit()  # the month comes first
        assert pypdfium2.PdfDocument(pdf)[0].get_size() == (612, 792)  # US Letter, in points
        assert "<ram:PostcodeCode>N1 1AA<" in xml
        assert "</ram:CountryID><ram:CountrySubDivisionName>Ontario<" in xml


async def test_a_swiss_invoice_has_swiss_words_and_numbers():
    address = {"country": "CH", "postal_code": "8001", "city": "Zürich", "vat_id": "CHE-100.155.212 MWST"}
    async with invoicing_platform(SELLER | address) as (platform, event):
        text = text_of_pdf((await issue_invoice(platform, event, {"name": "Werk", "city": "Bern"}, "de"))[0])
        assert "MWST auf € 100.00" in text
        assert "USt" not in text
        assert "Schweiz" not in text


async def test_issued_invoice_keeps_its_address_layout_when_the_library_changes(monkeypatch):
    """An invoice from release 0.7.0 has no stored conventions and keeps the German layout."""
    async with invoicing_platform() as (platform, event):
        registration_id, link = await register_buyer(platform, event)
        await request_invoice(
            platform, link, {"name": "Works", "postal_code": "N1 1AA", "city": "London", "country": "GB"}
        )
        registration = await platform.ledger.registration(registration_id)
        ((texts,),) = await read_texts(platform.service.foundation.ports.vault, [registration])
    monkeypatch.setattr("veltrix.formats.formatting.postal_addresses._rules", lambda _: {})
    (invoice,), old_texts = registration.invoices, msgspec.structs.replace(texts, conventions=None)
    assert render_input_of(invoice, texts).data["buyer"][1:3] == ["London", "N1 1AA"]
    assert render_input_of(invoice, old_texts).data["buyer"][1] == "N1 1AA London"
