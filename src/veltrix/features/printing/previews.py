"""Renders a PNG preview of a badge, certificate or list design before it is saved: POST
/v1/events/{event}/print-preview."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Final

import msgspec

from veltrix.features.events.operations import load_own_event
from veltrix.features.printing.designs import PrintDesign, validate_design
from veltrix.features.printing.labels import find_label_sheet, preview_sheet
from veltrix.features.printing.layouts import PrintLayouts
from veltrix.features.printing.print_data import AttendeePrintData, PrintedFields
from veltrix.features.printing.typesetting import render_png
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Idempotency, Operation
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation

_PNG: Final = "image/png"
_BADGE_DPI: Final = 200
_PAGE_DPI: Final = 80
_LIST_ROWS: Final = 12


class PrintKind(StrEnum):
    """The kind of document to preview."""

    BADGES = "badges"
    CERTIFICATES = "certificates"
    LISTS = "lists"


class PrintPreviewIn(msgspec.Struct, forbid_unknown_fields=True):
    """A design to preview, without saving it."""

    kind: PrintKind
    design: PrintDesign = msgspec.field(default_factory=PrintDesign)


_EXAMPLE: Final = {"kind": "badges", "design": {"badges": {"labels": "90x55", "codes": True}}}


class PrintPreviewOperations:
    def __init__(
        self,
        event_cache: EventCache,
        isolation: Isolation,
        people: AttendeePrintData,
        layouts: PrintLayouts,
    ) -> None:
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
        "Uses a few of the event's attendees, longest names first.",
        scope=Scope.READ,
        idempotency=Idempotency.READ_ONLY,
        example=_EXAMPLE,
        answers={200: BodySchema(None, _PNG, "A picture")},
        problems=("unknown_event",),
    )
    async def preview(self, request: HttpRequest, body: PrintPreviewIn) -> HttpResponse:
        validate_design(body.design, "/design")
        cached_event = await load_own_event(self._event_cache, request)
        language = request.language
        kind = body.kind
        # Calls `_badges`, `_certificates` or `_lists`.
        data = await getattr(self, f"_{kind.value}")(cached_event, body.design, language)
        template = "attendance" if kind is PrintKind.LISTS else kind.value
        dpi = _BADGE_DPI if kind is PrintKind.BADGES else _PAGE_DPI
        return HttpResponse(200, await render_png(self._isolation, template, data, dpi), [], _PNG.encode())

    async def _badges(self, cached_event: CachedEvent, design: PrintDesign, language: str) -> dict[str, Any]:
        """Return template data for two badges, one with the longest name, or for one if all names match."""
        badges = design.badges
        sheet = find_label_sheet(badges.labels)
        assert sheet is not None, "the design was checked"
        fields = PrintedFields(badges.question, badges.codes, badges.colours)
        people = await self._people.load_sample(cached_event, fields, language)
        others = [person for person in people if person["name"] != people[0]["name"]]
        data = await self._layouts.badges(cached_event.event, badges, preview_sheet(sheet), language)
        # The sample is sorted by the length of the name, so the last one is the shortest.
        return data | {"people": [people[0], *others[-1:]], "outlined": True}

    async def _certificates(
        self, cached_event: CachedEvent, design: PrintDesign, language: str
    ) -> dict[str, Any]:
        data = await self._layouts.certificates(cached_event.event, design.certificates, "a4", language)
        return data | {
            "people": (await self._people.load_sample(cached_event, PrintedFields(), language))[:1]
        }

    async def _lists(self, cached_event: CachedEvent, design: PrintDesign, language: str) -> dict[str, Any]:
        data = self._layouts.lists(cached_event.event, design.lists, "a4", language)
        fields = PrintedFields(columns=design.lists.questions(cached_event.event.spec.form))
        return data | {
            "people": (await self._people.load_sample(cached_event, fields, language))[:_LIST_ROWS]
        }
