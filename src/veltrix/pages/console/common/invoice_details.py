"""Reads and updates the organizer's invoice settings for console pages.

An organizer issues either invoices or plain receipts. Members who are restricted to certain events
(`member.events` is not empty) cannot read these settings.
"""

from __future__ import annotations

from typing import Any

import msgspec

from veltrix.features.invoices.issuer import InvoiceDetails
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.access import Scope


async def invoice_details(visitor: Visitor) -> InvoiceDetails | None:
    """Return the invoice settings, or None if they are missing or the member may not read them."""
    if visitor.member.events:
        return None
    return await visitor.api.find(InvoiceDetails, "/v1/invoice-details", "no_invoice_details")


async def writes_receipts(visitor: Visitor) -> bool:
    details = await invoice_details(visitor)
    return details is not None and details.receipts


async def save_exemption_reason(visitor: Visitor, details: InvoiceDetails, reason: str) -> None:
    await visitor.api.put("/v1/invoice-details", msgspec.structs.replace(details, exempt=reason))


def lacks_exemption_reason(visitor: Visitor, details: InvoiceDetails | None) -> bool:
    """Return whether the invoice settings lack a VAT exemption reason and the member may add it."""
    return details is not None and not (details.exempt or details.receipts) and visitor.api.may(Scope.ADMIN)


async def receipts_hint(visitor: Visitor) -> str:
    """Return the hint shown beside a tax rate; empty if the organizer is known not to issue receipts."""
    may_issue_receipts = visitor.member.events or await writes_receipts(visitor)
    return str(visitor.text["receipts"]["vat_hint"]) if may_issue_receipts else ""


def document_words(visitor: Visitor, *, receipts: bool) -> dict[str, Any]:
    """Return the translated texts of the invoice pages, worded for receipts if `receipts` is true."""
    return {**visitor.text["invoices"], **(visitor.text["receipts"] if receipts else {})}
