"""Electronic invoices obey the official schema and rules of EN 16931 and France, from factur-x."""

import re
from dataclasses import replace
from random import Random
from xml.etree import ElementTree

import facturx
import pytest

from tests.support.invoices.business import ADDRESS
from tests.support.invoices.electronic import (
    BR_FR,
    EN_16931,
    FRENCH_COMPANY,
    FRENCH_SELLER,
    documents_of_all_kinds,
    rule_set,
)
from tests.support.invoices.random_invoices import any_invoice
from veltrix.domain.registration import InvoiceLine
from veltrix.invoices.content import InvoiceParty
from veltrix.invoices.layout import electronic_of


@pytest.fixture(scope="module")
def rules():
    with rule_set(EN_16931) as broken:
        yield broken


async def test_french_invoices_obey_the_french_rules(rules):
    """To companies, private buyers and buyers abroad. A seller without a SIREN writes plain EN 16931."""
    documents = await documents_of_all_kinds(FRENCH_SELLER, [FRENCH_COMPANY, {}, ADDRESS], (20, 5.5))
    without_siren = FRENCH_SELLER | {"vat_id": "", "tax_number": "1"}
    plain = (await documents_of_all_kinds(without_siren, [{}], (20, 5.5)))[0]
    with rule_set(BR_FR) as french_rules:
        for xml in documents:
            facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
            assert rules(xml) + french_rules(xml) == [], xml.decode()
        # A platform that routes it between businesses applies more rules.
        note = b"<ram:Content>B2B</ram:Content><ram:SubjectCode>BAR</ram:SubjectCode>"
        end = b"</rsm:ExchangedDocument>"
        assert (
            french_rules(
                documents[0].replace(end, b"<ram:IncludedNote>%s</ram:IncludedNote>%s" % (note, end))
            )
            == []
        )
        assert rules(plain) == []
        assert any("BR-FR-10" in rule for rule in french_rules(plain))


@pytest.mark.parametrize(
    ("number", "country", "vat_id"),
    [
        ("XI123456727", "GB", "XI123456727"),
        ("EL094259216", "GR", "EL094259216"),
        ("CHE-107.787.577 MWST", "CH", "CHE107787577MWST"),
        ("995 525 828 MVA", "NO", "NO995525828MVA"),
        ("51 824 753 556", "AU", "AU51824753556"),
        ("123456782 RT0001", "CA", "CA123456782RT0001"),
        ("27AAPFU0939F1ZV", "IN", "IN27AAPFU0939F1ZV"),
        ("MAB9307148T4", "MX", "MXMAB9307148T4"),
        ("12-3456789", "US", ""),
        ("100123456700003", "AE", ""),
        ("EU372000041", "US", ""),
    ],
)
def test_no_tax_number_is_dropped(rules, number, country, vat_id):
    """A VAT ID gets its country in front. Another number identifies the party, and is the seller's tax
    registration."""
    invoice, texts = any_invoice(Random(1))
    texts.seller = texts.buyer = InvoiceParty("Example", "Quay 1", "1000", "Town", country, number)
    written = electronic_of(invoice, texts)
    facturx.xml_check_xsd(written, flavor="factur-x", level="en16931")
    assert rules(written) == []
    assert re.findall('schemeID="VA">([^<]*)', written.decode()) == ([vat_id] * 2 if vat_id else [])
    assert vat_id or written.decode().count(f">{number}<") == 3


def test_invoices_obey_the_official_schema_and_rules(rules):
    """Discounts, several rates, free tickets, parts that were kept, cancellations, and yen."""
    random = Random(1)
    for _ in range(25):
        written = electronic_of(*any_invoice(random))
        facturx.xml_check_xsd(written, flavor="factur-x", level="en16931")
        assert rules(written) == [], written.decode()


def test_the_rules_find_a_wrong_sum(rules):
    """So the test above can fail."""
    written = electronic_of(*any_invoice(Random(2))).decode()
    wrong = re.sub(r"<ram:GrandTotalAmount>[^<]*", "<ram:GrandTotalAmount>0.12", written)
    assert any("BR-CO-15" in each for each in rules(wrong.encode()))


def test_a_line_says_that_its_amount_was_kept():
    """As in the PDF: otherwise the buyer's books have a ticket that was given back."""
    invoice, texts = any_invoice(Random(3))
    line = InvoiceLine("Ticket", "std", (1,), 1_000, 1_900)
    written = electronic_of(replace(invoice, lines=(line, replace(line, kept=True)), language="en"), texts)
    names = ElementTree.fromstring(written).iterfind(".//{*}SpecifiedTradeProduct/{*}Name")
    assert [each.text for each in names] == ["Ticket", "Ticket (cancelled, amount kept)"]


@pytest.mark.parametrize("currency", ["BHD", "KWD", "TND"])
def test_three_decimals_are_fine_as_long_as_the_last_is_zero(rules, currency):
    """The standard has two. Other invoices have no electronic form."""
    random = Random(4)
    invoice, texts = any_invoice(random, currency)

    def costs(price_minor):
        line = InvoiceLine("Ticket", "std", (1,), price_minor, 1_000)
        return electronic_of(replace(invoice, lines=(line,), paid_minor=0), texts)

    written = costs(11_000)
    assert b"<ram:GrandTotalAmount>11.00<" in written
    facturx.xml_check_xsd(written, flavor="factur-x", level="en16931")
    assert rules(written) == []
    assert costs(11_005) is None
    assert costs(10_000) is None, "the tax has a third decimal"
