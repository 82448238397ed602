"""The operations that print an event's badges, certificates and attendance list as PDF.

Attendees are selected with the filters of the registration list. Large documents are rendered and streamed in
parts.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, Final

import msgspec

from veltrix.domain import limits
from veltrix.features.events.operations import load_own_event
from veltrix.features.printing.designs import BadgeDesign, PrintDesigns
from veltrix.features.printing.labels import (
    DEFAULT_LABELS,
    LABEL_SHEETS,
    LABELS_PATTERN,
    PAPER_PARAM,
    find_label_sheet,
    parse_paper,
)
from veltrix.features.printing.layouts import PrintLayouts
from veltrix.features.printing.print_data import AttendeePrintData, PrintedFields
from veltrix.features.printing.typesetting import (
    PDF,
    pdf_disposition,
    pdf_response,
    render_pdf,
    render_pdf_in_parts,
)
from veltrix.features.registrations.selections import FILTER_PARAMS, SEARCH_PARAMS
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.holder_versions import verify_ticket
from veltrix.foundation.jobs.runner import Throttle
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.links import Links, parse_scan
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest, Sendable, StreamingResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import Queries

BADGES_PER_BATCH: Final = 500  # badges typeset at once; longer files are sent in parts
ATTENDEES_PER_BATCH: Final = 2_500  # people on an attendance list who are typeset at once

_LABELS: Final = QueryParam(
    "labels",
    "The sheet, by Avery's product number, or one badge a page with its size in millimetres: `90x55`. Without"
    " it, that of the [design](#tag/Organizing/operation/getEventPrintDesign).",
    {"type": "string", "pattern": LABELS_PATTERN, "default": DEFAULT_LABELS},
)
_CODES: Final = QueryParam(
    "codes", "Print the ticket's QR code too.", {"type": "string", "enum": ["true", "false"]}
)
_SKIP: Final = QueryParam(
    "skip",
    "How many labels of the first sheet are already used.",
    {"type": "integer", "minimum": 0, "maximum": limits.LABELS_SKIPPED_MAX, "default": 0},
)


class PrintOperations:
    """The HTTP handlers that render PDFs.

    The throttle from `create_throttle` pauses the rendering while new registrations are arriving.
    """

    def __init__(
        self,
        queries: Queries,
        links: Links,
        event_cache: EventCache,
        isolation: Isolation,
        people: AttendeePrintData,
        designs: PrintDesigns,
        layouts: PrintLayouts,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._queries = queries
        self._links = links
        self._event_cache = event_cache
        self._isolation = isolation
        self._people = people
        self._designs = designs
        self._layouts = layouts
        self._create_throttle = create_throttle

    @Operation(
        "GET",
        "/v1/events/{event}/badges",
        "printBadges",
        "Print badges",
        ORGANIZER,
        "One for each ticket, by last name, in the event's print design. Without `status`, only for "
        "confirmed registrations.",
        scope=Scope.READ,
        query=(_LABELS, _CODES, _SKIP, *FILTER_PARAMS, *SEARCH_PARAMS),
        answers={200: BodySchema(None, PDF, "The badges")},
        problems=("unknown_event",),
    )
    async def badges(self, request: HttpRequest, query: Query) -> Sendable:
        skip = query.get("skip", "0")
        # Strip leading zeros ("007" becomes "7", and "0" stays). The first nine digits then suffice for the
        # range check, which matters because `int` raises an error for thousands of digits.
        skip = skip[:-1].lstrip("0") + skip[-1:]
        if not (skip.isascii() and skip.isdigit() and int(skip[:9]) <= limits.LABELS_SKIPPED_MAX):
            raise invalid_query("skip", "wrong_value", expected=f"0 … {limits.LABELS_SKIPPED_MAX}")
        cached_event = await load_own_event(self._event_cache, request)
        return await self._render_badges(request, cached_event, query, int(skip))

    @Operation(
        "GET",
        "/v1/events/{event}/badge",
        "printBadge",
        "Print one badge",
        ORGANIZER,
        "For the door: the badge of the ticket that was just scanned.",
        scope=Scope.CHECK_IN,
        query=(
            QueryParam(
                "ticket", "The ticket code, or the text of its QR code.", {"type": "string"}, required=True
            ),
            _LABELS,
            _CODES,
        ),
        answers={200: BodySchema(None, PDF, "The badge")},
        problems=("unknown_event", "invalid_ticket"),
    )
    async def badge(self, request: HttpRequest, query: Query, cached_event: CachedEvent) -> Sendable:
        ticket = parse_scan(query.pop("ticket", "")).ticket_code
        if await verify_ticket(self._links, self._queries, cached_event.event.id, ticket) is None:
            raise Problem("invalid_ticket")
        return await self._render_badges(
            request, cached_event, query | {"q": ticket}, skip=0, ticket_code=ticket
        )

    @Operation(
        "GET",
        "/v1/events/{event}/certificates",
        "printCertificates",
        "Print certificates",
        ORGANIZER,
        "A page for each ticket, by last name. Without `checked_in`, only for people who were checked in, "
        "on as many days as the print design requires.",
        scope=Scope.READ,
        query=(PAPER_PARAM, *FILTER_PARAMS, *SEARCH_PARAMS),
        answers={200: BodySchema(None, PDF, "The certificates")},
        problems=("unknown_event",),
    )
    async def certificates(self, request: HttpRequest, query: Query) -> Sendable:
        query = {"checked_in": "true"} | query
        paper = parse_paper(query)
        cached_event = await load_own_event(self._event_cache, request)
        language = request.language
        design = (await self._designs.find(cached_event.event)).certificates
        data = await self._layouts.certificates(cached_event.event, design, paper, language)
        throttle = self._create_throttle()
        people = await self._people.load_selected(cached_event, query, PrintedFields(), language, throttle)
        if query["checked_in"] == "true":  # others of the same registration may not have come
            spec = cached_event.event.spec
            people = [
                person for person in people if person["present"] and design.is_earned(spec, person["days"])
            ]
        return await self._render_response(
            request, cached_event, "certificates", people, data, BADGES_PER_BATCH, throttle
        )

    @Operation(
        "GET",
        "/v1/events/{event}/attendance-list",
        "printAttendanceList",
        "Print the attendance list",
        ORGANIZER,
        "All tickets by last name, with a box to tick, and room to sign if the event's print design says so."
        " Without `status`, only those of confirmed registrations.",
        scope=Scope.READ,
        query=(PAPER_PARAM, *FILTER_PARAMS, *SEARCH_PARAMS),
        answers={200: BodySchema(None, PDF, "The list")},
        problems=("unknown_event",),
    )
    async def attendance(self, request: HttpRequest, query: Query) -> Sendable:
        paper = parse_paper(query)
        cached_event = await load_own_event(self._event_cache, request)
        language = request.language
        design = (await self._designs.find(cached_event.event)).lists
        data = self._layouts.lists(cached_event.event, design, paper, language)
        throttle = self._create_throttle()
        people = await self._people.load_selected(
            cached_event,
            query,
            PrintedFields(columns=design.questions(cached_event.event.spec.form)),
            language,
            throttle,
        )
        return await self._render_response(
            request, cached_event, "attendance", people, data, ATTENDEES_PER_BATCH, throttle
        )

    async def _render_badges(
        self,
        request: HttpRequest,
        cached_event: CachedEvent,
        query: dict[str, str],
        skip: int,
        ticket_code: str = "",
    ) -> Sendable:
        """Render badges with the event's design and the query's overrides.

        The first `skip` labels are left blank. If `ticket_code` is given, only that ticket's badge is
        rendered.
        """
        language = request.language
        design = _override_design(query, (await self._designs.find(cached_event.event)).badges)
        sheet = find_label_sheet(design.labels)
        assert sheet is not None, "the design was checked"
        # Finding a single ticket needs the codes, even if the design does not print them.
        fields = PrintedFields(design.question, design.codes or bool(ticket_code), design.colours)
        throttle = self._create_throttle()
        people = await self._people.load_selected(cached_event, query, fields, language, throttle)
        if ticket_code:
            people = [person for person in people if person.get("code") == ticket_code]
            if not people:
                raise Problem("invalid_ticket")
            if not design.codes:
                del people[0]["code"]
        data = await self._layouts.badges(cached_event.event, design, sheet, language)
        per_sheet = sheet.columns * sheet.rows
        # Round the number of badges per part up to whole sheets.
        part_size = math.ceil(BADGES_PER_BATCH / per_sheet) * per_sheet
        data["skip"] = skip % per_sheet
        return await self._render_response(request, cached_event, "badges", people, data, part_size, throttle)

    async def _render_response(
        self,
        request: HttpRequest,
        cached_event: CachedEvent,
        template: str,
        people: list[dict[str, Any]],
        data: dict[str, Any],
        part_size: int,
        throttle: Throttle,
    ) -> Sendable:
        """Respond with a PDF, streamed in parts if there are more than `part_size` people."""
        name = f"{cached_event.event.spec.slug}-{template}"
        if len(people) <= part_size:
            content = await cancel_on_disconnect(
                request, render_pdf(self._isolation, template, data | {"people": people})
            )
            return pdf_response(content, name)
        skip = data.get("skip", 0)
        # The skipped labels take up room in the first part, which therefore has fewer people.
        ends = range(part_size - skip, len(people) + part_size, part_size)
        parts = (
            data | {"people": people[max(0, end - part_size) : end], "skip": 0 if number else skip}
            for number, end in enumerate(ends)
        )
        return StreamingResponse(
            lambda: render_pdf_in_parts(self._isolation, template, parts, throttle),
            PDF.encode(),
            [pdf_disposition(name)],
        )


def _override_design(query: dict[str, str], design: BadgeDesign) -> BadgeDesign:
    """Return the design with the query's `labels` and `codes` applied. Raises `Problem`."""
    labels, codes = query.get("labels", design.labels), query.get("codes")
    if find_label_sheet(labels) is None:
        raise invalid_query("labels", "wrong_value", expected=f"{', '.join(LABEL_SHEETS)}, 90x55")
    if codes not in (None, "true", "false"):
        raise invalid_query("codes", "wrong_value", expected="true, false")
    return msgspec.structs.replace(
        design, labels=labels, codes=design.codes if codes is None else codes == "true"
    )
