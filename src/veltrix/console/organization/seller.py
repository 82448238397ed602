"""The dialogs for who sells: name, address, contact, imprint, privacy policy and terms."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.domain import limits
from veltrix.invoices.issuer import InvoiceDetails
from veltrix.organizers.branding import BrandingIn, BrandingOut
from veltrix.organizers.legal_texts import LegalTextOut, LegalTextsOut
from veltrix.ports.access import Scope
from veltrix.records.legal_texts import LEGAL_TEXTS
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

SETTINGS: Final = "/console/branding"
_BRANDING_FIELDS: Final = {"seller": ("name", "address"), "contact": ("contact",)}
_FORM_MAX_BYTES: Final = len("%E2%80%99") * limits.LEGAL_TEXT_MAX_CHARS


@dataclass(frozen=True, slots=True)
class Seller:
    """`invoice_name` is the name on invoices, if there are any. Name and address are then changed there."""

    branding: BrandingOut
    texts: dict[str, LegalTextOut]
    invoice_name: str

    @property
    def line(self) -> str:
        """Name and address; empty while one is missing."""
        name = self.invoice_name or self.branding.name
        return (
            ", ".join([name, *self.branding.address.splitlines()]) if name and self.branding.address else ""
        )

    @property
    def is_on_invoices(self) -> bool:
        return bool(self.invoice_name and self.branding.address and self.branding.name)

    @property
    def missing(self) -> list[str]:
        """The parts that a paid event still needs."""
        has_seller = self.branding.name and self.branding.address
        return [
            *([] if has_seller else ["seller"]),
            *(name for name in LEGAL_TEXTS if not self.texts[name].url),
        ]


async def seller_of(visitor: Visitor) -> Seller:
    branding = await visitor.api.read(BrandingOut, "/v1/branding")
    texts = await visitor.api.read(LegalTextsOut, "/v1/legal-texts")
    try:
        details = await visitor.api.read(InvoiceDetails, "/v1/invoice-details")
    except Problem as problem:
        if problem.code != "no_invoice_details":
            raise
        details = InvoiceDetails("")
    return Seller(branding, msgspec.structs.asdict(texts), details.name if details.street else "")


async def save_branding(
    visitor: Visitor, saved: BrandingOut, changes: Fields, path: str = "/v1/branding"
) -> None:
    body = {name: getattr(saved, name) for name in BrandingIn.__struct_fields__}
    await visitor.api.ask("PUT", path, body | changes)


def branding_text(name: str, typed: str) -> str:
    """A text of the branding from a form. People type web addresses without https://."""
    text = typed.strip()
    is_bare = name in LEGAL_TEXTS and "://" not in text and "." in text.partition("/")[0]
    return f"https://{text}" if is_bare else text


class SellerPages:
    """`/legal` lists all parts and asks for the first that is missing, for pages that need them. From there
    a part is opened with `?all=1`, and saving it leads back to the list."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/legal", "legal", Scope.READ)
    @signed_in
    async def all_parts(self, visitor: Visitor) -> HttpResponse:
        return await _list(visitor)

    @console_page("GET", "/legal/{part}", "legalPart", Scope.WRITE)
    @signed_in
    async def part(self, visitor: Visitor) -> HttpResponse:
        return _dialog(visitor, await seller_of(visitor), _part(visitor), _is_from_list(visitor))

    @console_page("POST", "/legal/{part}", "saveLegalPart", Scope.WRITE)
    @signed_in
    async def save(self, visitor: Visitor) -> HttpResponse:
        fields, part = await visitor.form(_FORM_MAX_BYTES), _part(visitor)
        seller = await seller_of(visitor)
        try:
            if part in LEGAL_TEXTS:
                await visitor.api.ask("PATCH", "/v1/legal-texts", {part: _legal_text(part, fields)})
            else:
                changes = {name: fields.get(name, "").strip() for name in _BRANDING_FIELDS[part]}
                await save_branding(visitor, seller.branding, changes)
        except Problem as problem:
            return _dialog(visitor, seller, part, _is_from_list(visitor), fields, problem)
        return await _list(visitor) if _is_from_list(visitor) else visitor.go(SETTINGS, "saved")


async def _list(visitor: Visitor) -> HttpResponse:
    seller = await seller_of(visitor)
    missing = seller.missing if visitor.api.may(Scope.WRITE) else []
    return _dialog(visitor, seller, missing[0] if missing else "", lists_all=True)


def _dialog(
    visitor: Visitor,
    seller: Seller,
    part: str,
    lists_all: bool,
    typed: Fields | None = None,
    problem: Problem | None = None,
) -> HttpResponse:
    fields = {name: getattr(seller.branding, name) for name in _BRANDING_FIELDS.get(part, ())}
    if legal := seller.texts.get(part):
        is_linked = bool(legal.url) and not legal.text
        fields = {
            "way": "link" if is_linked else "text",
            "text": legal.text,
            "url": legal.url if is_linked else "",
        }
    faults = {} if problem is None else visitor.faults(problem)
    return visitor.page(
        "seller.html",
        problem,
        seller=seller,
        part=part,
        lists_all=lists_all,
        changed=lists_all and (visitor.call.method == "POST" or _is_from_list(visitor)),
        fields=fields | (typed or {}),
        faults={pointer.rpartition("/")[2]: text for pointer, text in faults.items()},
    )


def _legal_text(part: str, fields: Fields) -> Fields:
    if fields.get("way") == "link":
        return {"url": branding_text(part, fields.get("url", ""))}
    return {"text": fields.get("text", "").replace("\r\n", "\n")}


def _part(visitor: Visitor) -> str:
    part = visitor.call.params["part"]
    if part not in (*_BRANDING_FIELDS, *LEGAL_TEXTS):
        raise Problem("not_found")
    return part


def _is_from_list(visitor: Visitor) -> bool:
    return "all" in lenient_query(visitor.call.scope)
