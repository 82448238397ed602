"""Dialogs for the seller's details: name, address, contact, imprint, privacy policy and terms."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.features.invoices.issuer import InvoiceDetails
from veltrix.features.organizers.branding import BrandingIn, BrandingOut
from veltrix.features.organizers.legal_text_store import LEGAL_TEXTS
from veltrix.features.organizers.legal_texts import LegalTextOut, LegalTextsOut
from veltrix.formats.formatting.venues import with_https
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.origins import origin_of, with_origin
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.ports.access import Scope

ORGANIZATION_SETTINGS_PAGE: Final = "/console/branding"
_BRANDING_FIELDS: Final = {"seller": ("name", "address"), "contact": ("contact",)}
_PARTS: Final = (*_BRANDING_FIELDS, *LEGAL_TEXTS)
_FORM_MAX_BYTES: Final = len("%E2%80%99") * limits.LEGAL_TEXT_MAX_CHARS * len(LEGAL_TEXTS)
"""Room for all legal texts, even if each character is three percent-encoded bytes."""
_LINK: Final = re.compile(r"\w+://\S*|[\w-]+(\.[\w-]+)+(/\S*)?")


@dataclass(frozen=True, slots=True)
class Seller:
    """The seller's details. If `invoice_name` is set, name and address are edited in the invoice settings."""

    branding: BrandingOut
    texts: dict[str, LegalTextOut]
    invoice_name: str

    @property
    def line(self) -> str:
        """The seller's name and address on one line; empty if either is missing."""
        name = self.invoice_name or self.branding.name
        return (
            ", ".join([name, *self.branding.address.splitlines()]) if name and self.branding.address else ""
        )

    @property
    def is_on_invoices(self) -> bool:
        return bool(self.invoice_name and self.branding.address and self.branding.name)


async def seller_of(visitor: Visitor) -> Seller:
    branding = await visitor.api.read(BrandingOut, "/v1/branding")
    texts = await visitor.api.read(LegalTextsOut, "/v1/legal-texts")
    details = await visitor.api.find(InvoiceDetails, "/v1/invoice-details", "no_invoice_details")
    return Seller(branding, msgspec.structs.asdict(texts), details.name if details and details.street else "")


async def save_branding(
    visitor: Visitor, saved: BrandingOut, changes: dict[str, Any], path: str = "/v1/branding"
) -> None:
    body = {name: getattr(saved, name) for name in BrandingIn.__struct_fields__ if name != "alias"}
    await visitor.api.put(path, body | changes)


def branding_text(name: str, submitted: str) -> str:
    """Normalize a submitted branding field."""
    return with_https(submitted) if name in LEGAL_TEXTS else submitted.strip()


class SellerPages(PageGroup):
    """Handlers of `/legal`, which edits all seller details, and `/legal/{part}`, which edits one part."""

    @console_page("GET", "/legal", "legal", Scope.WRITE)
    async def all_parts(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, await seller_of(visitor), "", {})

    @console_form("/legal", "saveLegal", Scope.WRITE, _FORM_MAX_BYTES)
    async def save_all(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        return await _save(visitor, fields, "")

    @console_page("GET", "/legal/{part}", "legalPart", Scope.WRITE)
    async def part(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, await seller_of(visitor), _part(visitor), {})

    @console_form("/legal/{part}", "saveLegalPart", Scope.WRITE, _FORM_MAX_BYTES)
    async def save_part(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        return await _save(visitor, fields, _part(visitor))


async def _save(visitor: Visitor, fields: Fields, part: str) -> HttpResponse:
    """Save the fields that were sent."""
    seller = await seller_of(visitor)
    names = (name for names in _BRANDING_FIELDS.values() for name in names)
    try:
        if changes := {name: fields[name].strip() for name in names if name in fields}:
            await save_branding(visitor, seller.branding, changes)
        if texts := {name: _legal_text(name, fields[name]) for name in LEGAL_TEXTS if name in fields}:
            await visitor.api.patch("/v1/legal-texts", texts)
    except Problem as problem:
        return _dialog(visitor, seller, part, fields, problem)
    return visitor.redirect(origin_of(visitor) or ORGANIZATION_SETTINGS_PAGE, "saved")


def _dialog(
    visitor: Visitor, seller: Seller, part: str, submitted: Fields, problem: Problem | None = None
) -> HttpResponse:
    """Render the dialog for one part or, if `part` is empty, for all."""
    fields = {name: getattr(seller.branding, name) for names in _BRANDING_FIELDS.values() for name in names}
    fields |= {name: legal.text or legal.url for name, legal in seller.texts.items()}
    faults = visitor.faults(problem)
    origin = origin_of(visitor)
    return visitor.page(
        "seller.html",
        problem,
        part=part,
        parts=[part] if part else [name for name in _PARTS if name != "seller" or not seller.is_on_invoices],
        action=with_origin(f"/console/legal/{part}".rstrip("/"), origin),
        back=origin or ORGANIZATION_SETTINGS_PAGE,
        fields=fields | submitted,
        faults={pointer.strip("/").partition("/")[0]: text for pointer, text in faults.items()},
    )


def _legal_text(name: str, submitted: str) -> Fields:
    """Parse a legal text, treating a lone URL as a link."""
    if _LINK.fullmatch(submitted.strip()):
        return {"url": branding_text(name, submitted)}
    return {"text": submitted}


def _part(visitor: Visitor) -> str:
    part = visitor.request.params["part"]
    if part not in _PARTS:
        raise Problem("not_found")
    return part
