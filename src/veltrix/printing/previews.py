"""Pictures of badges, certificates and lists, to see a design before it is saved."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Final

import msgspec

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.printing.designs import PrintDesign, check
from veltrix.printing.labels import preview_of, sheet_of
from veltrix.printing.layouts import Layouts
from veltrix.printing.print_data import PrintedPeople, Shown
from veltrix.printing.typesetting import picture
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.requests import Answer, Call

_PNG: Final = "image/png"
_BADGE_DPI: Final = 200
_PAGE_DPI: Final = 80
_LISTED: Final = 12


class PrintKind(StrEnum):
    """What a picture shows."""

    BADGES = "badges"
    CERTIFICATES = "certificates"
    LISTS = "lists"


class PrintPreviewIn(msgspec.Struct, forbid_unknown_fields=True):
    """A design that need not be saved."""

    kind: PrintKind
    design: PrintDesign = msgspec.field(default_factory=PrintDesign)


_decoder = msgspec.json.Decoder(PrintPreviewIn)
_EXAMPLE: Final = {"kind": "badges", "design": {"badges": {"labels": "90x55", "codes": True}}}


class PrintPreviews:
    """The handler of previews."""

    def __init__(
        self,
        settings: LiveSettings,
        event_cache: EventCache,
        isolation: Isolation,
        people: PrintedPeople,
        layouts: Layouts,
    ) -> None:
        self._settings = settings
        self._event_cache = event_cache
        self._isolation = isolation
        self._people = people
        self._layouts = layouts

    @Operation(
        "POST",
        "/v1/events/{event}/print-preview",
        "previewPrint",
        "Preview badges, certificates or lists",
        ORGANIZER,
        "With a few people of the event, the longest names first.",
        scope=Scope.READ,
        body=(Shape(PrintPreviewIn, example=_EXAMPLE),),
        answers={200: Shape(None, _PNG, "A picture")},
        problems=("unknown_event",),
    )
    async def preview(self, call: Call) -> Answer:
        """A picture of a design."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        check(body.design, "/design")
        entry, language = await owned(self._event_cache, call), language_of(call.language)
        kind = body.kind
        data = await getattr(self, f"_{kind.value}")(entry, body.design, language)
        template = "attendance" if kind is PrintKind.LISTS else kind.value
        dpi = _BADGE_DPI if kind is PrintKind.BADGES else _PAGE_DPI
        return Answer(200, await picture(self._isolation, template, data, dpi), [], _PNG.encode())

    async def _badges(self, entry: CachedEvent, design: PrintDesign, language: str) -> dict[str, Any]:
        """Two badges, one with a long name; one if there is only one person."""
        badges = design.badges
        sheet = sheet_of(badges.labels)
        assert sheet is not None, "the design was checked"
        shown = Shown(badges.question, badges.codes, badges.colours)
        people = await self._people.some(entry, shown, language)
        others = [each for each in people if each["name"] != people[0]["name"]]
        data = await self._layouts.badges(entry.event, badges, preview_of(sheet), language)
        return data | {"people": [people[0], *others[-1:]], "outlined": True}

    async def _certificates(self, entry: CachedEvent, design: PrintDesign, language: str) -> dict[str, Any]:
        data = await self._layouts.certificates(entry.event, design.certificates, "a4", language)
        return data | {"people": (await self._people.some(entry, Shown(), language))[:1]}

    async def _lists(self, entry: CachedEvent, design: PrintDesign, language: str) -> dict[str, Any]:
        data = self._layouts.lists(entry.event, design.lists, "a4", language)
        shown = Shown(design.lists.question)
        return data | {"people": (await self._people.some(entry, shown, language))[:_LISTED]}
