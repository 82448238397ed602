"""Writes an invoice as XML that the buyer's accounting software can import.

The content follows the European standard EN 16931, in the syntax of the UN/CEFACT Cross Industry Invoice. A
national `Profile` adds fields for France, or for German public bodies (XRechnung). `_leaf` and `_node` omit
empty elements, so optional fields need no conditions.

Ticket prices include VAT, but the standard wants net line amounts. Rounding differences are distributed among
the lines, so that they add up to the total of their tax rate.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from decimal import Decimal
from html import escape
from typing import Final

from msgspec import UNSET

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.invoicing import line_nets, rate_sums
from veltrix.domain.orders.registration import Invoice
from veltrix.features.invoices.content import InvoiceParty, InvoiceTexts, Profile, owed_minor, title_of
from veltrix.features.invoices.profiles import siren_of
from veltrix.formats.formatting.vat_ids import international_vat_id

_EN_16931: Final = "urn:cen.eu:en16931:2017"
_XRECHNUNG: Final = f"{_EN_16931}#compliant#urn:xeinkauf.de:kosit:xrechnung_3.0"
_BUSINESS_PROCESSES: Final = {
    None: "",
    Profile.XRECHNUNG: "urn:fdc:peppol.eu:2017:poacc:billing:01:1.0",
    # An invoice for services. S2, for a paid one, needs the day of the payment, which invoices do not store.
    Profile.FRANCE: "S1",
}
_DIGITS_MAX: Final = 2
"""The standard has no amounts with more decimals."""
_INVOICE, _CREDIT_NOTE = "380", "381"  # document type codes (UNTDID 1001)
_SELLER: Final = "ram:SellerTradeParty"
_SEPA, _TRANSFER, _MEANS_NOT_DEFINED = "58", "30", "1"  # payment means codes (UNTDID 4461)
# Identifier schemes. A Leitweg-ID addresses a German public body; a SIREN identifies a French company.
_EMAIL, _LEITWEG_ID, _SIREN, _FRENCH_DIRECTORY = "EM", "0204", "0002", "0225"
_NAMESPACES: Final = " ".join(
    f'xmlns:{prefix}="urn:un:unece:uncefact:{name}:100"'
    for prefix, name in (
        ("rsm", "data:standard:CrossIndustryInvoice"),
        ("ram", "data:standard:ReusableAggregateBusinessInformationEntity"),
        ("udt", "data:standard:UnqualifiedDataType"),
        ("qdt", "data:standard:QualifiedDataType"),
    )
)
_NOT_IN_XML: Final = re.compile("[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def has_electronic(invoice: Invoice, texts: InvoiceTexts) -> bool:
    """Whether the invoice has an electronic form.

    Receipts and test-mode samples have none, and neither do invoices with an amount that needs a third
    decimal, as in Kuwaiti dinars.
    """
    smallest_writable_minor = 10 ** max(0, MINOR_DIGITS.get(invoice.currency, 2) - _DIGITS_MAX)
    sums = [amount for rate in rate_sums(invoice.lines) for amount in (rate.net_minor, rate.tax_minor)]
    amounts = [*sums, *line_nets(invoice.lines), owed_minor(invoice)]
    has_writable_amounts = all(amount % smallest_writable_minor == 0 for amount in amounts)
    return has_writable_amounts and not texts.receipt and not invoice.is_test_mode


def write_electronic(invoice: Invoice, texts: InvoiceTexts, terms: str, notes: Mapping[str, str]) -> bytes:
    """Return the invoice as XML.

    `terms` is the text that says how to pay, or which document is corrected. `notes` maps subject codes to
    notes; a general note has the code "".
    """
    specification = _XRECHNUNG if texts.profile is Profile.XRECHNUNG else _EN_16931
    type_code = _CREDIT_NOTE if invoice.cancels else _INVOICE
    content = (
        _node(
            "rsm:ExchangedDocumentContext",
            _node(
                "ram:BusinessProcessSpecifiedDocumentContextParameter",
                _leaf("ram:ID", _BUSINESS_PROCESSES[texts.profile]),
            ),
            _node("ram:GuidelineSpecifiedDocumentContextParameter", _leaf("ram:ID", specification)),
        )
        + _node(
            "rsm:ExchangedDocument",
            _leaf("ram:ID", invoice.name),
            _leaf("ram:TypeCode", type_code),
            _node("ram:IssueDateTime", _date(invoice.date)),
            _node("ram:IncludedNote", _leaf("ram:Content", texts.note)),
            *(
                _node("ram:IncludedNote", _leaf("ram:Content", note), _leaf("ram:SubjectCode", code))
                for code, note in notes.items()
            ),
        )
        + _node(
            "rsm:SupplyChainTradeTransaction",
            *_lines(invoice, texts),
            _agreement(texts),
            _delivery(invoice),
            _settlement(invoice, texts, terms),
        )
    )
    return (
        '<?xml version="1.0" encoding="UTF-8"?>\n'
        f"<rsm:CrossIndustryInvoice {_NAMESPACES}>{content}</rsm:CrossIndustryInvoice>\n"
    ).encode()


def _lines(invoice: Invoice, texts: InvoiceTexts) -> list[str]:
    """Return an XML element for each invoice line.

    The unit code `C62` means one item.
    """
    items = []
    for line_number, (line, net_minor) in enumerate(
        zip(invoice.lines, line_nets(invoice.lines), strict=True), start=1
    ):
        net = _amount(net_minor, invoice.currency)
        count = str(len(line.ticket_numbers))
        title = title_of(line, texts, invoice.language)
        names = ", ".join(
            texts.names[ticket_number]
            for ticket_number in line.ticket_numbers
            if ticket_number in texts.names
        )
        items.append(
            _node(
                "ram:IncludedSupplyChainTradeLineItem",
                _node("ram:AssociatedDocumentLineDocument", _leaf("ram:LineID", str(line_number))),
                _node("ram:SpecifiedTradeProduct", _leaf("ram:Name", title), _leaf("ram:Description", names)),
                _node(
                    "ram:SpecifiedLineTradeAgreement",
                    _node(
                        "ram:NetPriceProductTradePrice",
                        _leaf("ram:ChargeAmount", net),
                        _leaf("ram:BasisQuantity", count, 'unitCode="C62"'),
                    ),
                ),
                _node("ram:SpecifiedLineTradeDelivery", _leaf("ram:BilledQuantity", count, 'unitCode="C62"')),
                _node(
                    "ram:SpecifiedLineTradeSettlement",
                    _node("ram:ApplicableTradeTax", _leaf("ram:TypeCode", "VAT"), *_rate(line.tax_bp)),
                    _node(
                        "ram:SpecifiedTradeSettlementLineMonetarySummation", _leaf("ram:LineTotalAmount", net)
                    ),
                ),
            )
        )
    return items


def _delivery(invoice: Invoice) -> str:
    """Return the date of delivery (BT-72), which is optional. The schema requires its parent element."""
    if invoice.undated and not invoice.postponement_in_xml:
        return "<ram:ApplicableHeaderTradeDelivery/>"
    day = _node("ram:OccurrenceDateTime", _date(invoice.ends[:10]))
    return _node("ram:ApplicableHeaderTradeDelivery", _node("ram:ActualDeliverySupplyChainEvent", day))


def _agreement(texts: InvoiceTexts) -> str:
    """Return the element with the seller, the buyer and the buyer's references."""
    seller = texts.seller
    buyer = texts.buyer
    is_french = texts.profile is Profile.FRANCE
    seller_siren, buyer_siren = (siren_of(seller), siren_of(buyer)) if is_french else ("", "")
    contact = _contact(seller) if texts.profile is Profile.XRECHNUNG else ""
    buyer_routing_address = (
        _identifier("ram:URIID", buyer.leitweg_id, _LEITWEG_ID)
        or _identifier("ram:URIID", buyer_siren, _FRENCH_DIRECTORY)
        or _identifier("ram:URIID", texts.buyer_email, _EMAIL)
    )
    seller_routing_address = _identifier("ram:URIID", seller.email, _EMAIL)
    return _node(
        "ram:ApplicableHeaderTradeAgreement",
        _leaf("ram:BuyerReference", buyer.leitweg_id),
        _party(_SELLER, seller, seller_siren, seller_routing_address, contact),
        _party("ram:BuyerTradeParty", buyer, buyer_siren, buyer_routing_address),
        _node("ram:BuyerOrderReferencedDocument", _leaf("ram:IssuerAssignedID", texts.buyer.order)),
    )


def _contact(seller: InvoiceParty) -> str:
    return _node(
        "ram:DefinedTradeContact",
        _leaf("ram:PersonName", seller.contact),
        _node("ram:TelephoneUniversalCommunication", _leaf("ram:CompleteNumber", seller.phone)),
        _node("ram:EmailURIUniversalCommunication", _leaf("ram:URIID", seller.email)),
    )


def _party(tag: str, party: InvoiceParty, siren: str, electronic_address: str, contact: str = "") -> str:
    """Return the seller's or buyer's element. The scheme `FC` marks a tax number, and `VA` a VAT id."""
    vat_id = international_vat_id(party.vat_id, party.country)
    # A number that has no international form cannot be sent as a VAT id.
    national_id = "" if vat_id else party.vat_id
    tax_number = (party.tax_number or national_id) if tag == _SELLER else ""  # buyers have no such field
    return _node(
        tag,
        # Rule BR-CO-26 of the standard requires a seller's VAT id, commercial register entry (`registration`)
        # or general id. The tax number serves as the general id if there is no other.
        _leaf("ram:ID", national_id or ("" if vat_id or party.registration else party.tax_number)),
        _leaf("ram:Name", party.name),
        _node(
            "ram:SpecifiedLegalOrganization",
            _identifier("ram:ID", siren, _SIREN) or _leaf("ram:ID", party.registration),
        ),
        contact,
        _node(
            "ram:PostalTradeAddress",
            _leaf("ram:PostcodeCode", party.postal_code),
            _leaf("ram:LineOne", party.street),
            _leaf("ram:CityName", party.city),
            _leaf("ram:CountryID", party.country),
            _leaf("ram:CountrySubDivisionName", party.region),
        ),
        _node("ram:URIUniversalCommunication", electronic_address),
        _node("ram:SpecifiedTaxRegistration", _identifier("ram:ID", tax_number, "FC")),
        _node("ram:SpecifiedTaxRegistration", _identifier("ram:ID", vat_id, "VA")),
    )


def _payment_means(invoice: Invoice, texts: InvoiceTexts) -> str:
    """Return the element with the bank account if an amount is due. XRechnung always requires a type code."""
    account = texts.account
    tag = "ram:SpecifiedTradeSettlementPaymentMeans"
    if account is None or not owed_minor(invoice):
        if texts.profile is Profile.XRECHNUNG:
            return _node(tag, _leaf("ram:TypeCode", _MEANS_NOT_DEFINED))
        return ""
    return _node(
        tag,
        _leaf("ram:TypeCode", _SEPA if invoice.currency == "EUR" else _TRANSFER),
        _node(
            "ram:PayeePartyCreditorFinancialAccount",
            _leaf("ram:IBANID", account.iban.replace(" ", "")),
            _leaf("ram:AccountName", account.holder),
        ),
        _node("ram:PayeeSpecifiedCreditorFinancialInstitution", _leaf("ram:BICID", account.bic)),
    )


def _settlement(invoice: Invoice, texts: InvoiceTexts, terms: str) -> str:
    """Return the element with the payment details, taxes, totals and any referenced invoice (`about`)."""
    currency = invoice.currency
    account = texts.account
    sums = rate_sums(invoice.lines)
    total_minor = invoice.total_minor()
    tax_minor = sum(rate.tax_minor for rate in sums)
    # A credit note (`cancels`) states its whole total as payable, with nothing prepaid.
    due_minor = total_minor if invoice.cancels else owed_minor(invoice)
    taxes = [
        _node(
            "ram:ApplicableTradeTax",
            _leaf("ram:CalculatedAmount", _amount(rate.tax_minor, currency)),
            _leaf("ram:TypeCode", "VAT"),
            _leaf("ram:ExemptionReason", "" if rate.tax_bp else texts.exempt),
            _leaf("ram:BasisAmount", _amount(rate.net_minor, currency)),
            *_rate(rate.tax_bp),
        )
        for rate in sums
    ]
    due = "" if invoice.due is UNSET else _node("ram:DueDateDateTime", _date(invoice.due))
    net = _amount(total_minor - tax_minor, currency)
    return _node(
        "ram:ApplicableHeaderTradeSettlement",
        _leaf("ram:PaymentReference", account.reference if account and owed_minor(invoice) else ""),
        _leaf("ram:InvoiceCurrencyCode", currency),
        _payment_means(invoice, texts),
        *taxes,
        _node("ram:SpecifiedTradePaymentTerms", _leaf("ram:Description", terms), due),
        _node(
            "ram:SpecifiedTradeSettlementHeaderMonetarySummation",
            _leaf("ram:LineTotalAmount", net),
            _leaf("ram:TaxBasisTotalAmount", net),
            _leaf("ram:TaxTotalAmount", _amount(tax_minor, currency), f'currencyID="{currency}"'),
            _leaf("ram:GrandTotalAmount", _amount(total_minor, currency)),
            _leaf("ram:TotalPrepaidAmount", _amount(total_minor - due_minor, currency)),
            _leaf("ram:DuePayableAmount", _amount(due_minor, currency)),
        ),
        _node(
            "ram:InvoiceReferencedDocument",
            _leaf("ram:IssuerAssignedID", invoice.about or ""),
            _node("ram:FormattedIssueDateTime", _date(texts.about_date, "qdt")),
        ),
    )


def _rate(tax_bp: int) -> tuple[str, str]:
    """Return the elements for the tax category (`S` is taxed, `E` exempt) and rate (1900 is 19%)."""
    return (
        _leaf("ram:CategoryCode", "S" if tax_bp else "E"),
        _leaf("ram:RateApplicablePercent", f"{Decimal(tax_bp) / 100:.2f}"),
    )


def _amount(minor: int, currency: str) -> str:
    digits = MINOR_DIGITS.get(currency, 2)
    amount = Decimal(minor).scaleb(-digits)
    return str(amount if digits <= _DIGITS_MAX else amount.quantize(Decimal("0.01")))


def _identifier(tag: str, value: str, scheme: str) -> str:
    return _leaf(tag, value, f'schemeID="{scheme}"')


def _date(day: str, namespace: str = "udt") -> str:
    """Return the element for an ISO date, in format 102 (YYYYMMDD)."""
    return _leaf(f"{namespace}:DateTimeString", day.replace("-", ""), 'format="102"')


def _leaf(tag: str, text: str, attribute: str = "") -> str:
    """Return an XML element with this text, or "" if the text is empty."""
    escaped = escape(_NOT_IN_XML.sub("", text), quote=False).strip()
    return f"<{tag}{' ' if attribute else ''}{attribute}>{escaped}</{tag}>" if escaped else ""


def _node(tag: str, *parts: str) -> str:
    """Return an XML element with these children, or "" if they are all empty."""
    inner = "".join(parts)
    return f"<{tag}>{inner}</{tag}>" if inner else ""
