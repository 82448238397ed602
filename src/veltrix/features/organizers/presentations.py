"""API operations on an event's presentation: instructions for ticket holders, and sections of the event's
page. A section consists of cards, each of which shows a speaker, host or sponsor."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Annotated, Any, ClassVar, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.events.event import Event, Text
from veltrix.domain.validation.event import check_text
from veltrix.features.organizers.branding import WebAddress, is_web_address
from veltrix.features.organizers.images import ImageOperations
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.formatting.venues import with_https
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.schemas.event_parsing import parse_text
from veltrix.foundation.schemas.payment_methods import TextOrString, TextOut
from veltrix.foundation.schemas.registration_requests import Key, check_line
from veltrix.foundation.web.operations import WEBSITE, Operation
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.access import Scope
from veltrix.ports.presentation import TEXT_FIELDS, Card, Presentation, Section

PRESENTATION_EXAMPLE: Final = {
    "sections": [{"key": "speakers", "title": "Speakers", "cards": [{"key": "ada", "name": "Ada Lovelace"}]}],
    "instructions": "Ring at the side door.",
}


class SectionCardIn(msgspec.Struct, forbid_unknown_fields=True):
    """A speaker, host or sponsor."""

    key: Key
    name: Annotated[str, Meta(min_length=1, max_length=limits.TEXT_MAX_CHARS)]
    line: TextOrString | None = None
    url: WebAddress = ""
    picture: Annotated[str, Meta(max_length=64)] = ""


class SectionIn(msgspec.Struct, forbid_unknown_fields=True):
    """A section of the event's page. It is shown once it has a card."""

    key: Key
    title: TextOrString
    logos: bool = False
    cards: Annotated[list[SectionCardIn], Meta(max_length=limits.CARDS_PER_SECTION_MAX)] = []


class PresentationIn(msgspec.Struct, forbid_unknown_fields=True):
    """What an event shows besides its settings. Omitted fields are emptied."""

    FIELD_SANITIZERS: ClassVar = dict.fromkeys((*TEXT_FIELDS, "ticket_type_instructions"), sanitize_multiline)

    sections: Annotated[list[SectionIn], Meta(max_length=limits.CARD_SECTIONS_MAX)] = []
    instructions: TextOrString | None = None
    ticket_type_instructions: Annotated[dict[str, TextOrString], Meta(max_length=limits.TICKET_TYPES_MAX)] = (
        msgspec.field(default_factory=dict, name="category_instructions")
    )
    join_ticket_types: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] | None = msgspec.field(
        default=None, name="join_categories"
    )


class SectionCardOut(msgspec.Struct):
    """A speaker, host or sponsor."""

    key: str
    name: str
    line: TextOut | None
    url: str
    picture: str


class SectionOut(msgspec.Struct):
    """A section of the event's page."""

    key: str
    title: TextOut
    logos: bool
    cards: list[SectionCardOut]


class PresentationOut(msgspec.Struct):
    """What an event shows besides its settings."""

    sections: list[SectionOut]
    instructions: TextOut | None
    ticket_type_instructions: dict[str, TextOut] = msgspec.field(name="category_instructions")
    join_ticket_types: list[str] | None = msgspec.field(name="join_categories")


class PresentationOperations:
    def __init__(self, store: PresentationStore, images: ImageOperations) -> None:
        self._store = store
        self._images = images

    @Operation(
        "GET",
        "/v1/events/{event}/presentation",
        "getPresentation",
        "Read an event's cards and instructions",
        WEBSITE,
        scope=Scope.READ,
        returns="The presentation",
        problems=("unknown_event",),
    )
    async def read(self, event: Event) -> PresentationOut:
        return await self.load(event.organizer, event.id, _series_id(event))

    @Operation(
        "PUT",
        "/v1/events/{event}/presentation",
        "savePresentation",
        "Save an event's cards and instructions",
        WEBSITE,
        "Nobody is notified. A date follows its series in the fields and sections that equal the series'.",
        scope=Scope.WRITE,
        upload_max_bytes=limits.PRESENTATION_MAX_BYTES,
        example=PRESENTATION_EXAMPLE,
        returns="The presentation",
        problems=("unknown_event",),
    )
    async def save(self, event: Event, body: PresentationIn) -> PresentationOut:
        ticket_types = [ticket_type.key for ticket_type in event.spec.ticket_types]
        return await self.replace(event.organizer, event.id, body, ticket_types, _series_id(event))

    async def load(self, organizer: str, owner: str, series: str = "") -> PresentationOut:
        """Return the presentation of `owner`, which is the id of an event or a series.

        `series` is the id of the event's series, if any, from which the event inherits fields.
        """
        presentation = await self._store.load(organizer, owner, series)
        return msgspec.convert(presentation, PresentationOut, from_attributes=True)

    async def replace(
        self,
        organizer: str,
        owner: str,
        body: PresentationIn,
        ticket_types: Collection[str],
        series: str = "",
    ) -> PresentationOut:
        """Validate and save the presentation of an event or series. Raises `Problem`."""
        stored = await self._store.load(organizer, owner, series)
        valid_pictures = stored.pictures()
        new_pictures = {card.picture for section in body.sections for card in section.cards} - valid_pictures
        valid_pictures |= {
            name for name in sorted(new_pictures) if await self._images.exists(organizer, name)
        }
        # A client may send back what it has read, even if that names a ticket type that was deleted since.
        valid_ticket_types = {
            *ticket_types,
            *stored.ticket_type_instructions,
            *(stored.join_ticket_types or ()),
        }
        parser = _Parser(valid_ticket_types, valid_pictures)
        await self._store.save(organizer, owner, parser.parse(body), series)
        return await self.load(organizer, owner, series)


def _series_id(event: Event) -> str:
    return event.spec.series.id if event.spec.series else ""


class _Parser:
    """Converts a request's body, and collects all of its faults."""

    def __init__(self, ticket_types: Collection[str], pictures: Collection[str]) -> None:
        self._ticket_types = ticket_types
        self._pictures = pictures
        self._faults: list[FieldFault] = []

    def parse(self, body: PresentationIn) -> Presentation:
        self._check_keys("/sections", body.sections)
        for pointer, keys in (
            ("/category_instructions", body.ticket_type_instructions),
            ("/join_categories", body.join_ticket_types),
        ):
            self._faults += [
                FieldFault(pointer, "not_a_category", {"given": key})
                for key in keys or ()
                if key not in self._ticket_types
            ]
        texts: dict[str, Any] = {
            name: self._text(f"/{name}", text) for name in TEXT_FIELDS if (text := getattr(body, name))
        }
        presentation = Presentation(
            sections=tuple(
                self._section(f"/sections/{index}", section) for index, section in enumerate(body.sections)
            ),
            ticket_type_instructions={
                key: self._text(f"/category_instructions/{key}", text)
                for key, text in body.ticket_type_instructions.items()
                if text and key in self._ticket_types
            },
            join_ticket_types=None if body.join_ticket_types is None else tuple(body.join_ticket_types),
            **texts,
        )
        if self._faults:
            raise invalid_body(*self._faults[: limits.FAULTS_MAX])
        return presentation

    def _section(self, pointer: str, body: SectionIn) -> Section:
        self._check_keys(f"{pointer}/cards", body.cards)
        title = self._text(f"{pointer}/title", body.title, limits.TEXT_MAX_CHARS)
        cards = (self._card(f"{pointer}/cards/{index}", card) for index, card in enumerate(body.cards))
        return Section(body.key, title, body.logos, tuple(cards))

    def _card(self, pointer: str, body: SectionCardIn) -> Card:
        self._faults += check_line(f"{pointer}/name", body.name)
        url = with_https(body.url)
        if url and not (is_web_address(url) and len(url) <= limits.WEBHOOK_URL_MAX_CHARS):
            self._faults.append(FieldFault(f"{pointer}/url", "no_web_address"))
        if body.picture and body.picture not in self._pictures:
            self._faults.append(FieldFault(f"{pointer}/picture", "unknown_image"))
        line = self._text(f"{pointer}/line", body.line, limits.TEXT_MAX_CHARS) if body.line else None
        return Card(body.key, body.name, line, url, body.picture)

    def _text(
        self, pointer: str, body: TextOrString, max_chars: int = limits.PRESENTATION_TEXT_MAX_CHARS
    ) -> Text:
        text = parse_text(pointer, body, self._faults)
        self._faults += [
            FieldFault(pointer, fault.code, fault.params) for fault in check_text("", text, max_chars)
        ]
        return text

    def _check_keys(self, pointer: str, items: Sequence[SectionIn | SectionCardIn]) -> None:
        if len({item.key for item in items}) < len(items):
            self._faults.append(FieldFault(pointer, "entry_key_twice"))
