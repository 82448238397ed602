"""The pages for the seller details and VAT settings that appear on an organizer's invoices.

The first visit shows one setup form. Afterwards the page is a summary, in which each row (a "part", such as
"seller" or "vat") opens a dialog with its own fields.

The settings must fit the ticket types. If a paid ticket has no VAT, invoices must state the reason
(`exempt`). An organizer who charges no VAT at all can issue plain `receipts` instead.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.features.invoices.content import Profile
from veltrix.features.invoices.issuer import InvoiceDetails
from veltrix.features.invoices.profiles import FRENCH_VAT_PERCENTS, missing_for
from veltrix.features.organizers.branding import BrandingOut
from veltrix.formats.formatting.postal_addresses import needs_postcode
from veltrix.formats.formatting.vat_ids import parse_vat_id
from veltrix.foundation.schemas.countries import country_names
from veltrix.foundation.schemas.events import TicketTypeOut
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.invoice_details import document_words, invoice_details
from veltrix.pages.console.common.member_events import current_events
from veltrix.pages.console.common.origins import origin_of, with_origin
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.money.books import start_accounting_export
from veltrix.pages.console.money.views import country_options
from veltrix.ports.access import Scope

_PAGE: Final = "/console/invoices"
_CHECKBOX_FIELDS: Final = ("receipts", "deductible")
_FIELDS_BY_PART: Final = {
    "seller": ("name", "street", "postal_code", "city", "region", "country"),
    # `registration` is the seller's entry in a register, such as a French SIREN.
    "tax": ("vat_id", "tax_number", "registration"),
    # Whether to issue receipts instead of invoices, whether they show donations, and why no VAT is charged.
    "vat": ("receipts", "deductible", "exempt"),
    "note": ("note",),
    # The additional details that German and French electronic invoices require.
    "xrechnung": ("contact", "phone", "email"),
    "france": ("late_penalty", "email"),
}
"""The fields of each dialog. A form without a part has all fields."""
_SETUP_FIELDS: Final = (*_FIELDS_BY_PART["seller"], "vat_id", "tax_number")
_VAT_COUNTRIES: Final = {"EL": "GR", "XI": "GB"}
"""Country codes for the VAT ID prefixes that differ from them."""
_PROFILES: Final = {"DE": Profile.XRECHNUNG, "FR": Profile.FRANCE}
"""E-invoice profiles by the seller's country."""
_ADDRESS: Final = re.compile(r"(?P<street>.+)[,\n]\s*(?P<postal_code>\d{4,5}) (?P<city>[^,\n]+)")


class Setting(NamedTuple):
    """A row of the summary: the name of the dialog that edits it, and a description of its current value."""

    part: str
    sentence: str


class InvoiceSettingPages(PageGroup):
    @console_page("GET", "/invoices", "invoices", Scope.READ)
    async def show(self, visitor: Visitor) -> HttpResponse:
        """Show the summary, the initial setup, or the dialog named by the `part` parameter."""
        saved = await invoice_details(visitor)
        part = visitor.query.get("part", "")
        may_save = visitor.api.may(Scope.ADMIN)
        if may_save and saved is None:
            return await _form(visitor, await _seller_of_branding(visitor))
        if may_save and saved is not None and part in _FIELDS_BY_PART:
            saved.email = saved.email or (await _seller_of_branding(visitor))["email"]
            return await _form(visitor, msgspec.structs.asdict(saved), part)
        return visitor.page(
            "invoices.html",
            i=document_words(visitor, receipts=bool(saved and saved.receipts)),  # the page's texts
            settings=list(_settings(visitor, saved)) if saved else [],
            warnings=await _warnings(visitor, saved) if saved and may_save else [],
            may_save=may_save,
        )

    @console_form("/invoices", "saveInvoices", Scope.ADMIN)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        # These actions start the monthly accounting export instead of saving settings.
        if fields.get("action") in ("archive", "workbook"):
            return await start_accounting_export(visitor, fields)
        saved = await invoice_details(visitor)
        part = fields.get("part", "")
        part = part if saved and part in _FIELDS_BY_PART else ""
        # The API replaces all settings, so start from the saved ones and overwrite this form's fields.
        body = msgspec.structs.asdict(saved or InvoiceDetails(name=""))
        for name in _FIELDS_BY_PART.get(part, InvoiceDetails.__struct_fields__):
            if name in _CHECKBOX_FIELDS:
                body[name] = name in fields  # browsers submit only ticked checkboxes
            else:
                body[name] = fields.get(name, "").strip()
        body["country"] = body["country"] or _country_of(body["vat_id"])
        if part in ("", "vat") and (faults := await _vat_faults(visitor, body, saved)):
            return await _form(visitor, body, part, invalid_body(), faults)
        try:
            if part in ("", "seller") and _lacks_postcode(body):
                raise invalid_body(FieldFault("/postal_code", "missing"))
            await visitor.api.put("/v1/invoice-details", body)
        except Problem as problem:
            return await _form(visitor, body, part, problem, visitor.field_faults(problem))
        return visitor.redirect(origin_of(visitor) or _PAGE, "saved")


def _country_of(vat_id: str) -> str:
    """Return the country that a VAT ID's prefix stands for, such as "DE"; empty if it is unknown."""
    prefix = (parse_vat_id(vat_id, "") or vat_id)[:2].upper()
    country = _VAT_COUNTRIES.get(prefix, prefix)
    return country if country in country_names("en") else ""


async def _vat_questions(visitor: Visitor, values: dict[str, Any]) -> list[str]:
    """Return the VAT fields that the setup must ask for, given the ticket types' tax rates."""
    if not await _find_ticket_type(visitor, _has_vat, "draft", "open"):
        return ["receipts", "exempt"]
    vat_free_ticket = await _find_ticket_type(visitor, _lacks_vat, "draft", "open", "closed")
    # Some tickets have VAT: show "receipts" only if it is checked, and "exempt" only if others have no VAT.
    field_names = []
    if values.get("receipts"):
        field_names.append("receipts")
    if vat_free_ticket:
        field_names.append("exempt")
    return field_names


async def _form(
    visitor: Visitor,
    values: dict[str, Any],
    part: str = "",
    problem: Problem | None = None,
    faults: Fields | None = None,
) -> HttpResponse:
    """Render a part's dialog, or the full setup if no part is given or other fields have errors."""
    faults = {name: text for name, text in (faults or {}).items() if name in values}
    is_dialog = bool(part) and faults.keys() <= set(_FIELDS_BY_PART[part])
    # The setup form starts small, and adds the relevant VAT fields and any field with an error.
    required_fields = [] if is_dialog else [*await _vat_questions(visitor, values), *faults]
    extra_fields = [name for name in dict.fromkeys(required_fields) if name not in _SETUP_FIELDS]
    visible_fields = _FIELDS_BY_PART[part] if is_dialog else (*_SETUP_FIELDS, *extra_fields)
    origin = origin_of(visitor)
    address_parts = [values.get(name) for name in ("name", "street", "postal_code", "city")]
    is_address_complete = all(address_parts) and not faults.keys() & {
        *_FIELDS_BY_PART["seller"],
        "tax_number",
    }
    return visitor.page(
        "invoice_setting.html" if is_dialog else "invoice_setup.html",
        problem,
        i=document_words(visitor, receipts=bool(values.get("receipts"))),
        part=part,
        shown=visible_fields,
        further=extra_fields,
        seller="{}, {}, {} {}".format(*address_parts) if is_address_complete else "",
        action=with_origin(_PAGE, origin),
        back=origin or (_PAGE if is_dialog else "/console/finances"),
        # Values without a visible input are submitted as hidden fields, so that saving keeps them.
        kept={
            name: "1" if value is True else value
            for name, value in values.items()
            if value and name not in visible_fields
        },
        fields=values,
        faults=faults,
        countries=country_options(visitor),
    )


def _settings(visitor: Visitor, details: InvoiceDetails) -> Iterator[Setting]:
    words = visitor.text["invoices"]
    summary_texts = words["summary"]
    seller = details.seller
    country = country_names(visitor.language).get(seller.country, "")
    town = f"{seller.postal_code} {seller.city}".strip()
    yield Setting(
        "seller", ", ".join(filter(None, (seller.name, seller.street, town, seller.region, country)))
    )
    numbers = [
        f"{words[name]} {value}" for name in _FIELDS_BY_PART["tax"] if (value := getattr(details, name))
    ]
    yield Setting("tax", " · ".join(numbers) or summary_texts["none"])
    if details.receipts:
        yield Setting("vat", summary_texts["gift_receipts" if details.deductible else "receipts"])
    else:
        yield Setting(
            "vat", summary_texts["exempt" if details.exempt else "invoices"].format(reason=details.exempt)
        )
    yield Setting("note", details.note or summary_texts["none"])
    profile = _profile(details)
    if profile is Profile.XRECHNUNG or details.contact or details.phone:
        missing = _missing_field_labels(visitor, details) if profile is Profile.XRECHNUNG else ""
        contact = " · ".join(filter(None, (details.contact, details.phone)))
        yield Setting("xrechnung", words["xrechnung_missing"].format(missing=missing) if missing else contact)
    if profile is Profile.FRANCE or details.late_penalty:
        yield Setting("france", details.late_penalty or summary_texts["default_penalty"])


async def _warnings(visitor: Visitor, details: InvoiceDetails) -> list[str]:
    words = document_words(visitor, receipts=details.receipts)
    warnings = []
    if details.receipts and (ticket_label := await _find_ticket_type(visitor, _has_vat, "draft", "open")):
        warnings.append(words["vat_shown"].format(ticket=ticket_label))
    if _profile(details) is Profile.FRANCE:
        if missing := _missing_field_labels(visitor, details):
            warnings.append(words["france_missing"].format(missing=missing))
        if ticket_label := await _find_ticket_type(visitor, _has_non_french_vat, "draft", "open"):
            warnings.append(words["france_vat"].format(ticket=ticket_label))
    return warnings


def _profile(details: InvoiceDetails) -> Profile | None:
    return None if details.receipts else _PROFILES.get(details.country)


def _missing_field_labels(visitor: Visitor, details: InvoiceDetails) -> str:
    """Return the labels of the missing fields that the e-invoice profile of the seller's country requires."""
    profile = _profile(details)
    names = missing_for(profile, details.seller) if profile else []
    return ", ".join(visitor.text["invoices"][name] for name in names)


async def _vat_faults(visitor: Visitor, body: dict[str, Any], saved: InvoiceDetails | None) -> Fields:
    """Validate VAT settings: invoices need a reason for VAT-free tickets, and receipts must not have VAT."""
    words = visitor.text["invoices"]
    # Only switching to receipts is refused. If they are already in use, `_warnings` reports the VAT.
    if body["receipts"]:
        if saved and saved.receipts:
            return {}
        ticket_label = await _find_ticket_type(visitor, _has_vat, "draft", "open")
        return {"receipts": words["vat_entered"].format(ticket=ticket_label)} if ticket_label else {}
    if body["exempt"]:
        return {}
    ticket_label = await _find_ticket_type(visitor, _lacks_vat, "draft", "open", "closed")
    return {"exempt": words["exempt_needed"].format(ticket=ticket_label)} if ticket_label else {}


def _lacks_postcode(body: dict[str, Any]) -> bool:
    """Whether a required postcode is missing. The API accepts that for backward compatibility."""
    return bool(
        not body["receipts"]
        and body["country"]
        and needs_postcode(body["country"])
        and not body["postal_code"]
    )


def _lacks_vat(ticket_type: TicketTypeOut) -> bool:
    return not ticket_type.tax_percent


def _vat_percents(ticket_type: TicketTypeOut) -> set[float]:
    """Return all VAT rates of a ticket type. Parts of its price, such as a meal, may have their own rates."""
    return {ticket_type.tax_percent, *(part.tax_percent for part in ticket_type.tax_parts)}


def _has_vat(ticket_type: TicketTypeOut) -> bool:
    return any(_vat_percents(ticket_type))


def _has_non_french_vat(ticket_type: TicketTypeOut) -> bool:
    return not _vat_percents(ticket_type) <= FRENCH_VAT_PERCENTS


async def _find_ticket_type(
    visitor: Visitor, predicate: Callable[[TicketTypeOut], bool], *statuses: str
) -> str:
    """Return "TICKET TYPE, EVENT" for the first paid ticket type that matches `predicate`; empty if none.

    Only events with one of the given statuses are searched.
    """
    for event in await current_events(visitor, *statuses):
        for ticket_type in event.ticket_types:
            if ticket_type.price.amount_minor and predicate(ticket_type):
                return f"{text_of(ticket_type.title, visitor)}, {text_of(event.title, visitor)}"
    return ""


async def _seller_of_branding(visitor: Visitor) -> Fields:
    """Prefill the seller from the branding. An address that cannot be parsed goes into `street`."""
    branding = await visitor.api.read(BrandingOut, "/v1/branding")
    address = _ADDRESS.fullmatch(branding.address)
    parts = address.groupdict() if address else {"street": ", ".join(branding.address.splitlines())}
    return {"name": branding.name, "email": branding.contact, **parts}
