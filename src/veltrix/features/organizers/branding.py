"""API operations on branding: the name, logo, colour and legal links on public pages and in mails.

An organizer has one branding, which each event can override field by field. Both are stored alike, and an
empty event id stands for the organizer's own. This module also serves the style sheet for an accent colour.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Annotated, Final
from urllib.parse import urlsplit

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.colours import is_colour, shades_of
from veltrix.domain.countries import COUNTRIES
from veltrix.domain.events.event import Event
from veltrix.domain.languages import canonical_tag
from veltrix.domain.organizer_names import FORMER_CANARY_ORGANIZER
from veltrix.features.organizers.aliases import AliasChoice
from veltrix.features.organizers.images import ImageOperations
from veltrix.features.organizers.legal_text_store import LEGAL_TEXTS, legal_path
from veltrix.formats.formatting.codes import parse_colour
from veltrix.formats.texts import LANGUAGES
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore, StoredBranding, image_path
from veltrix.foundation.schemas.registration_requests import Locale, check_email, check_line
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.branding import absolute_link

_STYLE: Final = """\
.branded {{ --accent: {light}; --accent-ink: {light_ink}; }}
@media (prefers-color-scheme: dark) {{
  :root:not(.light) .branded {{ --accent: {dark}; --accent-ink: {dark_ink}; }}
}}
.branded-dark {{ --accent: {dark}; --accent-ink: {dark_ink}; }}
"""
_STYLE_SHEET_NAME: Final = re.compile(r"([0-9a-f]{6})\.css", re.ASCII)

WebAddress = Annotated[str, Meta(max_length=limits.WEBHOOK_URL_MAX_CHARS)]


class BrandingIn(msgspec.Struct, forbid_unknown_fields=True):
    """Your branding on public pages and in mails. For an event, empty fields inherit the organizer's
    branding.

    `logo` and `picture` are the `id`s of uploaded images; the picture is on the pages of events. `colour` is
    made darker or lighter where it would be hard to read. `contact` is an e-mail address, and gets the
    replies to mails. `address` is your postal address, and `terms` the URL of your terms of sale.
    Without `contact` or `address`, those of your invoices apply.

    `region` is the code of the country whose formats of dates, times and money you use. `languages` are
    offered for events that have none of their own; empty means English, German and French. Both keep their
    value if they are left out.
    """

    name: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    logo: Annotated[str, Meta(max_length=64)] = ""
    colour: Annotated[str, Meta(max_length=limits.PASTED_VALUE_MAX_CHARS, examples=["#3b3fb6"])] = ""
    contact: Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS)] = ""
    imprint: WebAddress = ""
    privacy: WebAddress = ""
    picture: Annotated[str, Meta(max_length=64)] = ""
    address: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)] = ""
    terms: WebAddress = ""
    region: Annotated[str, Meta(max_length=2, examples=["US"])] | UnsetType = UNSET
    languages: Annotated[list[Locale], Meta(max_length=limits.MESSAGE_LANGUAGES_MAX)] | UnsetType = UNSET
    alias: Annotated[str, Meta(max_length=limits.SLUG_MAX_CHARS)] | UnsetType = UNSET


class BrandingOut(msgspec.Struct):
    """Your branding on public pages and in mails. `logo_url` and `picture_url` are the image URLs, or
    null."""

    name: str
    logo: str
    logo_url: str | None
    colour: str
    contact: str
    imprint: str
    privacy: str
    picture: str
    picture_url: str | None
    address: str
    terms: str
    region: str
    languages: list[str]
    alias: str | UnsetType = UNSET


_EXAMPLE: Final = {
    "name": "Acme e.V.",
    "colour": "#0a7d5a",
    "contact": "events@example.org",
    "imprint": "https://www.example.org/imprint",
    "privacy": "https://www.example.org/privacy",
}


class BrandingOperations:
    """The HTTP handlers. `Operation` takes the method, path, and OpenAPI id, summary and tag."""

    def __init__(
        self,
        settings: LiveSettings,
        links: Links,
        brandings: BrandingStore,
        images: ImageOperations,
        aliases: AliasChoice,
    ) -> None:
        self._aliases = aliases
        self._settings = settings
        self._links = links
        self._brandings = brandings
        self._images = images

    @Operation(
        "GET",
        "/v1/branding",
        "getBranding",
        "Read your branding",
        WEBSITE,
        scope=Scope.READ,
        returns="The branding",
    )
    async def read(self, request: HttpRequest) -> BrandingOut:
        return await self.load(request, event="")

    @Operation(
        "PUT",
        "/v1/branding",
        "saveBranding",
        "Save your branding",
        WEBSITE,
        "Pages and mails show it within seconds.",
        scope=Scope.WRITE,
        example=_EXAMPLE,
        returns="The branding",
    )
    async def save(self, request: HttpRequest, body: BrandingIn) -> BrandingOut:
        return await self.replace(request, event="", body=body)

    @Operation(
        "GET",
        "/v1/events/{event}/branding",
        "getEventBranding",
        "Read an event's branding overrides",
        WEBSITE,
        scope=Scope.READ,
        returns="The branding",
        problems=("unknown_event",),
    )
    async def read_event(self, request: HttpRequest, event: Event) -> BrandingOut:
        return await self.load(request, event.id)

    @Operation(
        "PUT",
        "/v1/events/{event}/branding",
        "saveEventBranding",
        "Save an event's branding overrides",
        WEBSITE,
        "Empty or omitted fields inherit the organizer's branding.",
        scope=Scope.WRITE,
        example={"colour": "#a3182a"},
        returns="The branding",
        problems=("unknown_event",),
    )
    async def save_event(
        self, request: HttpRequest, event: Event, _query: Query, body: BrandingIn
    ) -> BrandingOut:
        return await self.replace(request, event.id, body)

    @Operation(
        "GET",
        "/colours/{sheet}",
        "colour",
        "The style sheet of a colour",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def style_sheet(self, request: HttpRequest) -> HttpResponse:
        """Serve CSS with readable shades of the colour in the path. The response never changes."""
        sheet_match = _STYLE_SHEET_NAME.fullmatch(request.params["sheet"])
        if sheet_match is None:
            raise Problem("not_found")
        text = _STYLE.format_map(shades_of(f"#{sheet_match[1]}")._asdict())
        headers = [
            (b"cache-control", b"public, max-age=31536000, immutable"),
            (b"x-content-type-options", b"nosniff"),
        ]
        return HttpResponse(200, text.encode(), headers, b"text/css; charset=utf-8", private=False)

    async def replace(self, request: HttpRequest, event: str, body: BrandingIn) -> BrandingOut:
        """Validate and save the branding of an event or series, or of the organizer if `event` is empty."""
        organizer = request.organizer_key.organizer
        body.colour = parse_colour(body.colour)
        faults = list(_validate(body, self._settings.current.private_domains))
        for name in ("logo", "picture"):
            image = getattr(body, name)
            if image and not await self._images.exists(organizer, image):
                faults.append(FieldFault(f"/{name}", "unknown_image"))
        if body.alias and not _may_have_alias(organizer, event):
            faults.append(FieldFault("/alias", "unknown_field"))
        if faults:
            raise invalid_body(*faults)
        for name in LEGAL_TEXTS:  # store links to texts hosted here as paths, as the base URL may change
            if getattr(body, name) == self._links.file(legal_path(organizer, name)):
                setattr(body, name, legal_path(organizer, name))
        previous = await self._brandings.stored(organizer, event)
        fields = msgspec.structs.asdict(body)
        fields["region"] = previous.region if body.region is UNSET else body.region.upper()
        fields["languages"] = (
            previous.languages if body.languages is UNSET else tuple(map(canonical_tag, body.languages))
        )
        aliases = previous.aliases
        requested_alias = fields.pop("alias")  # stored as the first of `aliases`
        if requested_alias is not UNSET and requested_alias != previous.alias:
            aliases = await self._aliases.choose(aliases, requested_alias)
        stored = StoredBranding(**fields, aliases=aliases)
        if not await self._brandings.save(organizer, event, stored):
            raise Problem("overloaded").retry_after(1)
        # The contact address is shared with the invoice details, which only admins may change.
        may_change_invoices = not event and has_scope(request.organizer_key, Scope.ADMIN)
        if may_change_invoices and stored.contact not in ("", previous.contact):
            await self._brandings.share_contact(organizer, stored.contact)
        return await self.load(request, event)

    async def load(self, request: HttpRequest, event: str) -> BrandingOut:
        """Return the stored branding of an event or series, or of the organizer if `event` is empty."""
        organizer = request.organizer_key.organizer
        branding = await self._brandings.stored(organizer, event)
        logo, picture = (
            self._links.file(image_path(organizer, name)) if name else None
            for name in (branding.logo, branding.picture)
        )
        fields = {name: getattr(branding, name) for name in BrandingIn.__struct_fields__}
        fields |= {name: absolute_link(fields[name], self._links.file("")) for name in LEGAL_TEXTS}
        if not _may_have_alias(organizer, event):
            del fields["alias"]
        return BrandingOut(**fields, logo_url=logo, picture_url=picture)


def _may_have_alias(organizer: str, event: str) -> bool:
    return organizer == FORMER_CANARY_ORGANIZER and not event


def _validate(body: BrandingIn, private_domains: tuple[str, ...]) -> Iterator[FieldFault]:
    if body.name:
        yield from check_line("/name", body.name)
    if body.colour and not is_colour(body.colour):
        yield FieldFault("/colour", "no_colour")
    if body.contact:
        yield from check_email("/contact", body.contact, private_domains)
    if body.address:
        yield from check_line("/address", body.address)
    if body.region and body.region.upper() not in COUNTRIES:
        yield FieldFault("/region", "answer_country")
    for index, language in enumerate(body.languages or ()):
        if canonical_tag(language) not in LANGUAGES:
            yield FieldFault(f"/languages/{index}", "wrong_value", {"expected": ", ".join(LANGUAGES)})
    for name in ("imprint", "privacy", "terms"):
        url = getattr(body, name)
        if url and not is_web_address(url):
            yield FieldFault(f"/{name}", "no_web_address")


def is_web_address(text: str) -> bool:
    """Whether a text is an http or https URL that a link may lead to."""
    try:
        parts = urlsplit(text)
        port = parts.port
    except ValueError:
        return False
    is_clean = text.isprintable() and not re.search(r'[\s"<>\\]', text)
    return is_clean and parts.scheme in ("http", "https") and bool(parts.hostname) and port != 0
