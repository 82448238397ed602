"""Loads an invoice's branding: the logo and colour that the organizer had when the invoice was issued."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

from veltrix.domain.events.event import Event
from veltrix.features.invoices.content import InvoiceBranding
from veltrix.features.invoices.pdf import BrandingData, InvoiceRenderInput
from veltrix.ports.branding import Brandings

_DEFAULT_COLOUR: Final = "#3b3fb6"


async def current_invoice_branding(brandings: Brandings, event: Event) -> InvoiceBranding:
    """Return the colour and logo for an invoice of this event that is issued now."""
    branding = await brandings.find(event.organizer, event.id)
    return InvoiceBranding(branding.colour or _DEFAULT_COLOUR, branding.logo)


async def load_invoice_brandings(
    brandings: Brandings,
    read_image: Callable[[str], Awaitable[bytes | None]],
    event: Event,
    documents: Iterable[InvoiceRenderInput],
) -> BrandingData:
    """Return the PDF template data for each distinct branding (the field `look`) of the documents.

    Documents without a stored branding get the organizer's current branding.
    """
    template_data = {}
    for stored in {document.look for document in documents}:
        branding = stored or await current_invoice_branding(brandings, event)
        template_data[stored] = branding_template_data(
            branding.colour, await read_image(branding.logo) if branding.logo else None
        )
    return template_data


def branding_template_data(colour: str = _DEFAULT_COLOUR, logo: bytes | None = None) -> dict[str, Any]:
    """Return a colour and a logo in the form that the PDF template expects."""
    return {"logo": None if logo is None else list(logo), "colour": colour}
