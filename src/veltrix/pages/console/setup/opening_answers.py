"""Saves the seller, VAT and refund fields of release 0.7's form for opening a sale.

Each of these settings now has its own dialog; this module handles submissions of the old form. The field
`returning` says whether buyers may cancel their tickets.
"""

from __future__ import annotations

from typing import Any

from veltrix.features.organizers.branding import BrandingOut
from veltrix.formats.formatting.number_parsing import parse_percent
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.events import event_json
from veltrix.pages.console.common.forms import parse_cancellation_deadline, refund_steps
from veltrix.pages.console.common.invoice_details import invoice_details, save_exemption_reason
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.event.checklist import missing_seller_details
from veltrix.pages.console.organization.seller import branding_text, save_branding
from veltrix.ports.access import Scope


async def save_answers(visitor: Visitor, event: EventOut, fields: Fields) -> None:
    """Save the seller details, VAT rate and refund terms. Raises `Problem`."""
    is_taxed = fields["tax"] != "none"
    may_cancel = fields.get("returning") != "no"
    hundredths = parse_percent(fields.get("percent", ""), fields["lang"]) if is_taxed else 0
    rate = hundredths / 100 if isinstance(hundredths, int) else hundredths
    await _save_seller(visitor, event.id, fields)
    details = await invoice_details(visitor)
    exemption_reason = fields.get("exempt", "").strip()
    if details and exemption_reason and not is_taxed and visitor.api.may(Scope.ADMIN):
        await save_exemption_reason(visitor, details, exemption_reason)
    changes = {
        "categories": [
            _with_vat_rate(event, ticket_type, rate) for ticket_type in event_json(event)["categories"]
        ],
        "returning": may_cancel,
        "returning_until": parse_cancellation_deadline(fields) if may_cancel else None,
        "refund_steps": refund_steps(fields) if may_cancel else [],
    }
    path = f"/v1/events/{event.id}"
    await visitor.api.patch(path, changes, key=fields.get("key", ""), version=event.version)


async def _save_seller(visitor: Visitor, event_id: str, fields: Fields) -> None:
    """Save missing seller details for the organizer or, if the member is restricted, for this event."""
    missing = await missing_seller_details(visitor, event_id)
    if changes := {name: branding_text(name, fields[name]) for name in missing if fields.get(name)}:
        path = f"/v1/events/{event_id}/branding" if visitor.member.events else "/v1/branding"
        await save_branding(visitor, await visitor.api.read(BrandingOut, path), changes, path)


def _with_vat_rate(event: EventOut, ticket_type: dict[str, Any], rate: object) -> dict[str, Any]:
    """Return the ticket type with `rate` applied, if it is paid and has the event's highest VAT rate.

    A rate of 0 removes the VAT from any ticket type.
    """
    if not rate:
        parts = [part | {"tax_percent": 0} for part in ticket_type["tax_parts"]]
        return ticket_type | {"tax_percent": 0, "tax_parts": parts}
    highest = max(other.tax_percent for other in event.ticket_types)
    if ticket_type["price"]["amount_minor"] and ticket_type["tax_percent"] == highest:
        return ticket_type | {"tax_percent": rate}
    return ticket_type
