"""Loads the logo and colour for an invoice: those that the organizer had when it was issued."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

from veltrix.domain.events.event import Event
from veltrix.invoices.content import InvoiceBranding
from veltrix.invoices.pdf import InvoiceRenderInput, Looks
from veltrix.ports.branding import Brandings

_COLOUR: Final = "#3b3fb6"


async def present_look(brandings: Brandings, event: Event) -> InvoiceBranding:
    """How a document of this event looks that is written now."""
    branding = await brandings.find(event.organizer, event.id)
    return InvoiceBranding(branding.colour or _COLOUR, branding.logo)


async def looks_of(
    brandings: Brandings,
    read_image: Callable[[str], Awaitable[bytes | None]],
    event: Event,
    drawings: Iterable[InvoiceRenderInput],
) -> Looks:
    """The looks of these documents of an event. One that was written without a look has the present one."""
    found = {}
    for sealed in {each.look for each in drawings}:
        look = sealed or await present_look(brandings, event)
        found[sealed] = shown_of(look.colour, await read_image(look.logo) if look.logo else None)
    return found


def shown_of(colour: str = _COLOUR, logo: bytes | None = None) -> dict[str, Any]:
    """A look as the template takes it."""
    return {"logo": None if logo is None else list(logo), "colour": colour}
