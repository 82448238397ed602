"""Issues sample electronic invoices (Factur-X XML) through the API, and validates them with Schematron
rules.
"""

from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import facturx
import saxonche

from tests.support.invoices.business import (
    BANK,
    SELLER,
    invoicing_platform,
    post_payment,
    register_buyer,
    request_invoice,
)
from tests.support.platform import order_body

RULE_SETS = Path(facturx.__file__).parent / "xsd_and_schematron"
EN_16931 = RULE_SETS / "facturx-en16931" / "FACTUR-X_EN16931.xslt"
BR_FR = RULE_SETS / "cii-schematron-fr-ctc" / "BR-FR-Flux2-Schematron-CII.xslt"
GERMAN_SELLER = SELLER | {"contact": "Accounts", "phone": "+49 40 1234567", "email": "accounts@example.org"}
PUBLIC_BODY = {"name": "Stadt Beispiel", "postal_code": "50667", "city": "Köln", "leitweg_id": "991-12345-73"}
FRENCH_SELLER = {
    "name": "Société du Port",
    "street": "1 quai du Port",
    "postal_code": "13002",
    "city": "Marseille",
    "country": "FR",
    "vat_id": "FR11123456782",
    "email": "factures@example.org",
}
FRENCH_COMPANY = {"name": "Moteurs SARL", "postal_code": "75001", "city": "Paris", "vat_id": "FR14987654324"}


@contextmanager
def rule_set(stylesheet):
    """Yield a function that lists a document's errors and warnings under a compiled Schematron rule set."""
    with saxonche.PySaxonProcessor(license=False) as processor:
        sheet = processor.new_xslt30_processor().compile_stylesheet(stylesheet_file=str(stylesheet))

        def failed_rules(xml):
            report = sheet.transform_to_string(xdm_node=processor.parse_xml(xml_text=xml.decode()))
            return [
                " ".join([failed.get("id", ""), *"".join(failed.itertext()).split()])
                for failed in ElementTree.fromstring(report).iterfind(".//{*}failed-assert")
            ]

        yield failed_rules


async def xml_documents(platform, registration):
    """Return the XML of each invoice and credit note of a registration."""
    path = f"/v1/registrations/{registration}/invoices"
    listed = (await platform.organizer.get(path)).json()["items"]
    return [(await platform.organizer.get(f"{path}/{item['id']}/xml")).content for item in listed]


def values(xml, path):
    """Return the text of each element at `path`, ignoring namespaces."""
    steps = "/".join(f"{{*}}{step}" for step in path.split("/"))
    return [element.text for element in ElementTree.fromstring(xml).iterfind(f".//{steps}")]


async def documents_of_all_kinds(seller, buyers, rates):
    """Issue a variety of invoices and credit notes, and return their XML.

    The first invoice is payable at the door. Then each buyer gets four documents, with two VAT rates and
    again without VAT: an invoice issued with the order, its credit note and replacement after a partial
    payment, and a paid invoice. Type code 380 is an invoice, and 381 a credit note.
    """
    untaxed = {"key": "std", "title": "Standard", "price": {"amount_minor": 11_900, "currency": "EUR"}}
    food = {"title": "food", "amount_minor": 3_000, "tax_percent": rates[1]}
    taxed = untaxed | {"tax_percent": rates[0], "tax_parts": [food]}
    documents = []
    async with invoicing_platform(seller, categories=[taxed]) as (platform, at_door):
        registration, _ = await register_buyer(platform, at_door)
        await request_invoice(platform, registration, buyers[0])
        documents += await xml_documents(platform, registration)
        for slug, ticket_type in {"taxed": taxed, "untaxed": untaxed}.items():
            changes = {"slug": slug, "categories": [ticket_type], "payment": {"transfer": BANK}}
            event = await platform.open_event(**changes, pools=[{"key": "main", "capacity": 20}])
            for index, buyer in enumerate(buyers):
                response = await platform.register(event, order_body(f"Ada{index}", 2) | {"invoice": buyer})
                registration = response.json()["registration"]["id"]
                await post_payment(platform, registration, 5_000)
                await request_invoice(platform, registration, buyer | {"order": "PO 2"})
                documents += await xml_documents(platform, registration)
                registration, _ = await register_buyer(platform, event, f"Bob{index}")
                await post_payment(platform, registration, 11_900)
                await request_invoice(platform, registration, buyer)
                documents += await xml_documents(platform, registration)
    type_codes = [values(xml, "ExchangedDocument/TypeCode")[0] for xml in documents]
    assert type_codes == ["380", *["380", "381", "380", "380"] * 2 * len(buyers)]
    return documents
