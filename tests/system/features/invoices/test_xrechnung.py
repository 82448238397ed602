"""Validates electronic invoices to German public bodies with the official Schematron rules.

EN 16931 is the European standard for electronic invoices, and XRechnung 3.0 is its stricter German profile.
The samples use the German VAT rates of 19% and 7%.
"""

import zipfile
from random import Random

import facturx
import pypdfium2
from msgspec import structs

from tests.support.invoices.business import SELLER, text_of_pdf
from tests.support.invoices.electronic import (
    EN_16931,
    GERMAN_SELLER,
    PUBLIC_BODY,
    documents_of_all_kinds,
    rule_set,
)
from tests.support.invoices.random_invoices import any_invoice
from tests.support.programs import installed
from veltrix.domain.values import replace
from veltrix.features.invoices.branding import branding_template_data
from veltrix.features.invoices.content import InvoiceParty, Profile
from veltrix.features.invoices.layout import electronic_of, render_input_of
from veltrix.features.invoices.pdf import render_pdf, template
from veltrix.features.printing.typesetting import typst_compiler

STYLESHEET = "external/schematron/3.0.2/XRechnung-CII-validation.xslt"
SPECIFICATION = b"#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0"
"""The suffix of the specification id by which a document declares itself an XRechnung."""


def random_xrechnung(random):
    invoice, texts = any_invoice(random)
    seller = InvoiceParty(**{name: value for name, value in GERMAN_SELLER.items() if name != "note"})
    buyer = InvoiceParty(**PUBLIC_BODY, country="DE")
    return invoice, structs.replace(texts, seller=seller, buyer=buyer, profile=Profile.XRECHNUNG)


async def test_documents_obey_the_official_rules(tmp_path):
    """Warnings count as violations. If the seller has no contact details, documents are plain EN 16931."""
    (jar,) = installed("xrechnung").glob("*.jar")
    with zipfile.ZipFile(jar) as archive:
        stylesheet = archive.extract(STYLESHEET, tmp_path)
    random = Random(6)
    documents = await documents_of_all_kinds(GERMAN_SELLER, [PUBLIC_BODY], rates=(19, 7))
    documents += [electronic_of(*random_xrechnung(random)) for _ in range(10)]
    without_contact = await documents_of_all_kinds(SELLER, [PUBLIC_BODY], rates=(19, 7))
    with rule_set(stylesheet) as xrechnung_rules, rule_set(EN_16931) as european_rules:
        for xml in documents:
            facturx.xml_check_xsd(xml, flavor="factur-x", level="en16931")
            assert xrechnung_rules(xml) == [], xml.decode()
            assert european_rules(xml.replace(SPECIFICATION, b"")) == [], "must be valid EN 16931"
        for xml in without_contact:
            assert b"xrechnung" not in xml
            assert european_rules(xml) == []
            rules = {rule.split()[0] for rule in xrechnung_rules(xml)}
            # BR-DE-1 requires payment instructions, which only some of these documents have.
            assert rules - {"BR-DE-1"} == {
                "BR-DE-2",  # the seller's contact is missing
                "BR-DE-21",  # the document does not declare itself an XRechnung
                "PEPPOL-EN16931-R001",  # the business process is missing
                "PEPPOL-EN16931-R020",  # the seller's electronic address is missing
            }


def test_pdf_embeds_the_xml_with_the_xrechnung_file_name_and_level():
    invoice, texts = random_xrechnung(Random(7))
    pdf = render_pdf(
        typst_compiler(),
        template(),
        branding_template_data(),
        render_input_of(replace(invoice, language="en"), texts),
    )
    assert pypdfium2.PdfDocument(pdf).get_attachment(0).get_name() == "xrechnung.xml"
    assert b"<fx:DocumentFileName>xrechnung.xml<" in pdf
    assert b"<fx:ConformanceLevel>XRECHNUNG<" in pdf
    assert "Leitweg-ID 991-12345-73" in text_of_pdf(pdf)
    assert "Accounts, +49 40 1234567" in text_of_pdf(pdf)
