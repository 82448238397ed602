"""What pages need to know of the organizer's invoices, or receipts."""

from __future__ import annotations

from typing import Any

from veltrix.console.common.pages import Visitor
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem


async def invoice_details(visitor: Visitor) -> dict[str, Any]:
    """What stands on all invoices; empty if there are none, or if the member may not know."""
    try:
        return {} if visitor.member.events else await visitor.api.get("/v1/invoice-details")
    except Problem as problem:
        if problem.code != "no_invoice_details":
            raise
        return {}


def lacks_exemption_reason(visitor: Visitor, details: dict[str, Any]) -> bool:
    """Whether invoices do not say why tickets have no VAT, and the member may change that."""
    return bool(details) and not (details["exempt"] or details["receipts"]) and visitor.api.may(Scope.ADMIN)


async def receipts_hint(visitor: Visitor) -> str:
    """What stands beside a tax rate, unless the member knows that the organizer writes no receipts."""
    may_write_them = visitor.member.events or (await invoice_details(visitor)).get("receipts")
    return str(visitor.text["receipts"]["vat_hint"]) if may_write_them else ""


def document_words(visitor: Visitor, *, receipts: bool) -> dict[str, Any]:
    """The texts about invoices, or about receipts."""
    return {**visitor.text["invoices"], **(visitor.text["receipts"] if receipts else {})}
