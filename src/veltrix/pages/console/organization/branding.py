"""The organization's settings page, and the dialogs for its languages and branding (name, logo, colour).

The branding dialog edits the organization's defaults or, if the URL names an event, that event's overrides.
An empty value is inherited: by an event from the organization, and by the organization from the defaults.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.colours import is_colour
from veltrix.features.messaging.webhook_endpoints import EndpointPage
from veltrix.features.organizers.branding import BrandingOut
from veltrix.features.organizers.legal_text_store import LEGAL_TEXTS
from veltrix.features.people.expiry_operations import NAME_EXPIRY_PATH, NameExpiryOut
from veltrix.formats.formatting.formats import offered_languages
from veltrix.formats.texts import LANGUAGES, language_names
from veltrix.foundation.schemas.countries import country_names
from veltrix.foundation.web.form_merging import field_hashes
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.edit_conflicts import EditConflict, form_error_messages, merge_edits
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.uploads import attach_errors_to_field, read_upload, upload_image
from veltrix.pages.console.organization.mail_account import mail_account_of
from veltrix.pages.console.organization.seller import (
    ORGANIZATION_SETTINGS_PAGE,
    branding_text,
    save_branding,
    seller_of,
)
from veltrix.ports.access import Scope

_DEFAULT_COLOUR: Final = "#3b3fb6"
"""The colour of unbranded pages, needed because a colour input cannot be empty."""
_SELLER_FIELDS: Final = ("address", *LEGAL_TEXTS)


class BrandingPages(PageGroup):
    @console_page("GET", "/branding", "branding", Scope.READ)
    async def settings(self, visitor: Visitor) -> HttpResponse:
        seller = await seller_of(visitor)
        return visitor.page(
            "organization.html",
            seller=seller,
            languages=[language_names()[tag] for tag in offered_languages(tuple(seller.branding.languages))],
            region=_regions(visitor)[seller.branding.region],
            account=await mail_account_of(visitor),
            name_expiry=await visitor.api.read(NameExpiryOut, NAME_EXPIRY_PATH),
            webhooks=len((await visitor.api.read(EndpointPage, "/v1/endpoints")).items),
        )

    @console_page("GET", "/branding/look", "look", Scope.WRITE)
    @console_page("GET", "/events/{event}/branding", "eventBranding", Scope.READ)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        return await self._dialog(visitor, await visitor.api.read(BrandingOut, _api_path(visitor)), {})

    @console_page("POST", "/branding", "saveBranding", Scope.WRITE)
    @console_page("POST", "/events/{event}/branding", "saveEventBranding", Scope.WRITE)
    async def save(self, visitor: Visitor) -> HttpResponse:
        """Save the branding. The form is read as a file upload, because it may contain a logo."""
        path = _api_path(visitor)
        try:
            form = await read_upload(visitor, limits.IMAGE_MAX_BYTES)
        except Problem as problem:
            # Only validation errors can be shown at the logo's input.
            if not problem.errors:
                raise
            return await self._dialog(
                visitor,
                await visitor.api.read(BrandingOut, path),
                {},
                attach_errors_to_field(problem, "logo"),
            )
        saved = await visitor.api.read(BrandingOut, path)
        inherited_colour = await self._inherited_colour(visitor)
        try:
            # Keep changes that somebody else saved while the form was open.
            merged = merge_edits(form.fields, _fields(saved, inherited_colour))
            changes = {
                name: branding_text(name, merged[name]) for name in ("name", "contact", *_SELLER_FIELDS)
            }
            if "alias" in merged:
                changes["alias"] = merged["alias"]
            colour = merged["colour"].lower()
            # The input always submits a colour. Storing the inherited one would stop the inheritance.
            changes["colour"] = "" if colour == inherited_colour else colour
            if form.content:
                changes["logo"] = await upload_image(visitor, form.content, "logo")
            elif form.fields.get("remove"):
                changes["logo"] = ""
            await save_branding(visitor, saved, changes, path)
        except EditConflict as problem:
            return await self._dialog(visitor, saved, problem.merge.fields, problem)
        except Problem as problem:
            return await self._dialog(visitor, saved, form.fields, problem)
        return visitor.redirect(_back(visitor), "saved")

    @console_page("GET", "/branding/languages", "languages", Scope.WRITE)
    async def languages(self, visitor: Visitor) -> HttpResponse:
        saved = await visitor.api.read(BrandingOut, "/v1/branding")
        fields = {f"language.{tag}": "1" for tag in offered_languages(tuple(saved.languages))}
        return _languages_dialog(visitor, fields | {"region": saved.region})

    @console_form("/branding/languages", "saveLanguages", Scope.WRITE)
    async def save_languages(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        saved = await visitor.api.read(BrandingOut, "/v1/branding")
        chosen = tuple(tag for tag in LANGUAGES if fields.get(f"language.{tag}"))
        try:
            if not chosen:
                raise invalid_body(FieldFault("/languages", "too_few", {"least": 1}))
            await save_branding(visitor, saved, {"languages": chosen, "region": fields.get("region", "")})
        except Problem as problem:
            return _languages_dialog(visitor, fields, problem)
        return visitor.redirect(ORGANIZATION_SETTINGS_PAGE, "saved")

    async def _inherited_colour(self, visitor: Visitor) -> str:
        """Return the organization's colour for an event, and the default colour for the organization."""
        if "event" not in visitor.request.params:
            return _DEFAULT_COLOUR
        return (await self.console.brandings.find(visitor.member.organizer)).colour or _DEFAULT_COLOUR

    async def _dialog(
        self, visitor: Visitor, saved: BrandingOut, submitted: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        event = await read_event(visitor) if "event" in visitor.request.params else None
        fields = _fields(saved, await self._inherited_colour(visitor))
        # Show the seller fields that the event overrides. Members who are restricted to certain events see
        # all of them, because they cannot edit the organization's values.
        overrides = [name for name in _SELLER_FIELDS if event and (fields[name] or visitor.member.events)]
        return visitor.page(
            "look.html",
            problem,
            event=event,
            back=_back(visitor),
            fields=fields | submitted,
            faults={
                pointer.strip("/"): text for pointer, text in form_error_messages(visitor, problem).items()
            },
            has_logo=bool(saved.logo),
            overrides=overrides,
            # Hashes of the stored values, by which `merge_edits` later tells who changed which field.
            seen=field_hashes(fields),
        )


def _languages_dialog(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    faults = {pointer.strip("/"): text for pointer, text in form_error_messages(visitor, problem).items()}
    regions = _regions(visitor).items()
    return visitor.page(
        "languages.html",
        problem,
        back=ORGANIZATION_SETTINGS_PAGE,
        fields=fields,
        faults=faults,
        regions=regions,
    )


def _regions(visitor: Visitor) -> dict[str, str]:
    return {"": visitor.text["localization"]["no_region"], **country_names(visitor.language)}


def _fields(branding: BrandingOut, inherited_colour: str) -> Fields:
    values = msgspec.to_builtins(branding)
    colour = branding.colour if is_colour(branding.colour) else inherited_colour
    names = ("name", "alias", "contact", *_SELLER_FIELDS)
    return {name: values[name] for name in names if name in values} | {"colour": colour}


def _api_path(visitor: Visitor) -> str:
    event_id = visitor.request.params.get("event")
    return f"/v1/events/{event_id}/branding" if event_id else "/v1/branding"


def _back(visitor: Visitor) -> str:
    event_id = visitor.request.params.get("event")
    return f"/console/events/{event_id}/settings" if event_id else ORGANIZATION_SETTINGS_PAGE
