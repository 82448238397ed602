"""Validates XML invoices against the European standard EN 16931 and the additional French rules (BR-FR).

The official rule sets ship with the factur-x library. `any_invoice` generates a random invoice with its names
and addresses (`texts`), and `electronic_of` renders them as XML.
"""

import re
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
from veltrix.domain.orders.registration import InvoiceLine
from veltrix.domain.values import replace
from veltrix.features.invoices.content import InvoiceParty
from veltrix.features.invoices.layout import electronic_of

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def en16931_violations():
    """Yield a function that returns the EN 16931 rules that an XML invoice violates."""
    with rule_set(EN_16931) as find_violations:
        yield find_violations


async def test_french_invoices_obey_the_french_rules(en16931_violations):
    """The French VAT rates are 20% and 5.5%.

    A seller without a SIREN (company number, required by BR-FR-10) issues plain EN 16931 invoices.
    """
    documents = await documents_of_all_kinds(FRENCH_SELLER, [FRENCH_COMPANY, {}, ADDRESS], (20, 5.5))
    without_siren = FRENCH_SELLER | {"vat_id": "", "tax_number": "1"}
    plain = (await documents_of_all_kinds(without_siren, [{}], (20, 5.5)))[0]
    with rule_set(BR_FR) as french_violations:
        for xml in documents:
            facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
            assert en16931_violations(xml) + french_violations(xml) == [], xml.decode()
        # French e-invoicing platforms mark business-to-business invoices, which enables more rules.
        note = b"<ram:Content>B2B</ram:Content><ram:SubjectCode>BAR</ram:SubjectCode>"
        end = b"</rsm:ExchangedDocument>"
        assert (
            french_violations(
                documents[0].replace(end, b"<ram:IncludedNote>%s</ram:IncludedNote>%s" % (note, end))
            )
            == []
        )
        assert en16931_violations(plain) == []
        assert any("BR-FR-10" in rule for rule in french_violations(plain))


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
def test_no_tax_number_is_dropped(en16931_violations, number, country, vat_id):
    """A VAT ID gets a country prefix.

    Any other number appears three times: as each party's identifier and as the seller's tax registration.
    """
    invoice, texts = any_invoice(Random(1))
    texts.seller = texts.buyer = InvoiceParty("Example", "Quay 1", "1000", "Town", country, number)
    xml = electronic_of(invoice, texts)
    facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
    assert en16931_violations(xml) == []
    assert re.findall('schemeID="VA">([^<]*)', xml.decode()) == ([vat_id] * 2 if vat_id else [])
    assert vat_id or xml.decode().count(f">{number}<") == 3


def test_invoices_obey_the_official_schema_and_rules(en16931_violations):
    random = Random(1)
    for _ in range(25):
        xml = electronic_of(*any_invoice(random))
        facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
        assert en16931_violations(xml) == [], xml.decode()


def test_validation_detects_a_wrong_total(en16931_violations):
    xml = electronic_of(*any_invoice(Random(2))).decode()
    wrong = re.sub(r"<ram:GrandTotalAmount>[^<]*", "<ram:GrandTotalAmount>0.12", xml)
    assert any("BR-CO-15" in violation for violation in en16931_violations(wrong.encode()))


def test_cancellation_fee_line_is_labelled_as_kept():
    """Otherwise the buyer's accounts would show the cancelled ticket as a purchase."""
    invoice, texts = any_invoice(Random(3))
    line = InvoiceLine("Ticket", "std", (1,), price_minor=1_000, tax_bp=1_900)
    xml = electronic_of(replace(invoice, lines=(line, replace(line, kept=True)), language="en"), texts)
    names = ElementTree.fromstring(xml).iterfind(".//{*}SpecifiedTradeProduct/{*}Name")
    assert [name.text for name in names] == ["Ticket", "Ticket (cancelled, amount kept)"]


@pytest.mark.parametrize("currency", ["BHD", "KWD", "TND"])
def test_three_decimal_currency_has_xml_only_if_the_third_decimal_is_zero(en16931_violations, currency):
    """EN 16931 allows only two decimals."""
    random = Random(4)
    invoice, texts = any_invoice(random, currency)

    def xml_for_price(price_minor):
        line = InvoiceLine("Ticket", "std", (1,), price_minor, tax_bp=1_000)
        return electronic_of(replace(invoice, lines=(line,), paid_minor=0), texts)

    xml = xml_for_price(11_000)
    assert b"<ram:GrandTotalAmount>11.00<" in xml
    facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
    assert en16931_violations(xml) == []
    assert xml_for_price(11_005) is None
    assert xml_for_price(10_000) is None, "the tax has a third decimal"
