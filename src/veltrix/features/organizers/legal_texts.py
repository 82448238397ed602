"""API operations on an organizer's imprint, privacy policy and terms, which are typed in or linked."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.features.organizers.branding import WebAddress, is_web_address
from veltrix.features.organizers.legal_text_store import LEGAL_TEXTS, LegalTextStore, legal_path
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.access import Scope
from veltrix.ports.branding import absolute_link


class LegalTextIn(msgspec.Struct, forbid_unknown_fields=True):
    """Either a `text` in Markdown, which gets a public page, or the `url` of a page of yours. With neither it
    is removed."""

    text: Annotated[str, Meta(max_length=limits.LEGAL_TEXT_MAX_CHARS)] = ""
    url: WebAddress = ""


class LegalTextOut(msgspec.Struct):
    """A legal text. `url` is its page, or empty if there is none. `text` is empty for an external page."""

    text: str
    url: str


class LegalTextsIn(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to your legal texts; omitted ones stay."""

    imprint: LegalTextIn | UnsetType = UNSET
    privacy: LegalTextIn | UnsetType = UNSET
    terms: LegalTextIn | UnsetType = UNSET


class LegalTextsOut(msgspec.Struct):
    """Your imprint, privacy policy and terms of sale."""

    imprint: LegalTextOut
    privacy: LegalTextOut
    terms: LegalTextOut


_EXAMPLE: Final = {
    "privacy": {"url": "https://www.example.org/privacy"},
    "terms": {"text": "If we cancel, you get a **full refund**."},
}


class LegalTextOperations:
    def __init__(self, settings: LiveSettings, brandings: BrandingStore, texts: LegalTextStore) -> None:
        self._settings = settings
        self._brandings = brandings
        self._texts = texts

    @Operation(
        "GET",
        "/v1/legal-texts",
        "getLegalTexts",
        "Read your imprint, privacy policy and terms",
        WEBSITE,
        scope=Scope.READ,
        returns="The legal texts",
    )
    async def read(self, organizer: str) -> LegalTextsOut:
        return await self._response(organizer)

    @Operation(
        "PATCH",
        "/v1/legal-texts",
        "changeLegalTexts",
        "Set your imprint, privacy policy or terms",
        WEBSITE,
        "This sets the links in your branding.",
        scope=Scope.WRITE,
        example=_EXAMPLE,
        returns="The legal texts",
    )
    async def change(self, organizer: str, body: LegalTextsIn) -> LegalTextsOut:
        changes = {name: change for name in LEGAL_TEXTS if (change := getattr(body, name)) is not UNSET}
        for change in changes.values():
            change.text = sanitize_multiline(change.text).strip()
        if faults := list(_validate(changes)):
            raise invalid_body(*faults)
        links = {
            name: legal_path(organizer, name) if change.text else change.url
            for name, change in changes.items()
        }
        for name, change in changes.items():
            if change.text and not await self._texts.save(organizer, name, change.text):
                raise Problem("overloaded").retry_after(1)
        branding = msgspec.structs.replace(await self._brandings.stored(organizer), **links)
        if not await self._brandings.save(organizer, "", branding):
            raise Problem("overloaded").retry_after(1)
        for name, change in changes.items():
            if not change.text:
                await self._texts.remove(organizer, name)
        return await self._response(organizer)

    async def _response(self, organizer: str) -> LegalTextsOut:
        branding = await self._brandings.stored(organizer)
        texts = []
        for name in LEGAL_TEXTS:
            link = getattr(branding, name)
            text = await self._texts.find(organizer, name) if link == legal_path(organizer, name) else ""
            texts.append(LegalTextOut(text, absolute_link(link, self._settings.current.base_url)))
        return LegalTextsOut(*texts)


def _validate(changes: dict[str, LegalTextIn]) -> Iterator[FieldFault]:
    for name, change in changes.items():
        if change.text and change.url:
            yield FieldFault(f"/{name}/url", "text_or_url")
        elif change.url and not is_web_address(change.url):
            yield FieldFault(f"/{name}/url", "no_web_address")
