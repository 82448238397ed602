"""Prints badges, certificates and lists of an event's people."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import msgspec

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.domain import limits
from veltrix.events.operations import owned
from veltrix.formatting.formats import language_of
from veltrix.jobs.runner import GiveWay
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.printing.designs import BadgeDesign, Designs
from veltrix.printing.labels import DEFAULT, PAPER, PATTERN, SHEETS, paper_of, sheet_of
from veltrix.printing.layouts import Layouts
from veltrix.printing.print_data import PrintedPeople, Shown
from veltrix.printing.typesetting import PDF, pdf_answer, pdf_name, typeset, typeset_parts
from veltrix.registrations.selections import FILTERS, SEARCHES, SELECTION
from veltrix.web.disconnects import unless_gone
from veltrix.web.links import Links, read_scan
from veltrix.web.operations import ORGANIZER, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Call, Sendable, StreamedAnswer

_LABELS: Final = Param(
    "labels",
    "The sheet, by Avery's product number, or one badge a page with its size in millimetres: `90x55`. Without"
    " it, that of the [design](#tag/Organizing/operation/getEventPrintDesign).",
    {"type": "string", "pattern": PATTERN, "default": DEFAULT},
)
_CODES: Final = Param(
    "codes", "Print the ticket's QR code too.", {"type": "string", "enum": ["true", "false"]}
)
_SKIP: Final = Param(
    "skip",
    "How many labels of the first sheet are already used.",
    {"type": "integer", "minimum": 0, "maximum": limits.LABELS_SKIPPED_MAX, "default": 0},
)


class PrintedLists:
    """Handlers that answer with a PDF. Printing rests while people register, as jobs do: `courtesy` makes the
    function for that."""

    def __init__(
        self,
        links: Links,
        event_cache: EventCache,
        isolation: Isolation,
        people: PrintedPeople,
        designs: Designs,
        layouts: Layouts,
        courtesy: Callable[[], GiveWay],
    ) -> None:
        self._links = links
        self._event_cache = event_cache
        self._isolation = isolation
        self._people = people
        self._designs = designs
        self._layouts = layouts
        self._courtesy = courtesy

    @Operation(
        "GET",
        "/v1/events/{event}/badges",
        "printBadges",
        "Print badges",
        ORGANIZER,
        "One for each ticket, by last name, as the event's print design says. Without `status`, only for"
        " confirmed registrations.",
        scope=Scope.READ,
        query=(_LABELS, _CODES, _SKIP, *FILTERS, *SEARCHES),
        answers={200: Shape(None, PDF, "The badges")},
        problems=("unknown_event",),
    )
    async def badges(self, call: Call) -> Sendable:
        """Badges of a group of people."""
        query = call.query("labels", "codes", "skip", *SELECTION)
        skip = query.get("skip", "0")
        if not (skip.isascii() and skip.isdigit() and int(skip[:9]) <= limits.LABELS_SKIPPED_MAX):
            raise invalid_query("skip", "wrong_value", expected=f"0 … {limits.LABELS_SKIPPED_MAX}")
        entry = await owned(self._event_cache, call)
        return await self._badges(call, entry, query, int(skip))

    @Operation(
        "GET",
        "/v1/events/{event}/badge",
        "printBadge",
        "Print one badge",
        ORGANIZER,
        "For the door: the badge of the ticket that was just scanned.",
        scope=Scope.CHECK_IN,
        query=(
            Param(
                "ticket", "The ticket code, or the text of its QR code.", {"type": "string"}, required=True
            ),
            _LABELS,
            _CODES,
        ),
        answers={200: Shape(None, PDF, "The badge")},
        problems=("unknown_event", "invalid_ticket"),
    )
    async def badge(self, call: Call) -> Sendable:
        """The badge of one ticket."""
        query = call.query("ticket", "labels", "codes")
        entry = await owned(self._event_cache, call)
        ticket = read_scan(query.pop("ticket", "")).ticket
        if self._links.prove_ticket(entry.event.id, ticket) is None:
            raise Problem("invalid_ticket")
        return await self._badges(call, entry, query | {"q": ticket}, 0, ticket)

    @Operation(
        "GET",
        "/v1/events/{event}/certificates",
        "printCertificates",
        "Print certificates",
        ORGANIZER,
        "A page for each ticket, by last name. Without `checked_in`, only for people who came.",
        scope=Scope.READ,
        query=(PAPER, *FILTERS, *SEARCHES),
        answers={200: Shape(None, PDF, "The certificates")},
        problems=("unknown_event",),
    )
    async def certificates(self, call: Call) -> Sendable:
        """Certificates for people who came."""
        query = {"checked_in": "true"} | call.query("paper", *SELECTION)
        paper, entry, language = (
            paper_of(query),
            await owned(self._event_cache, call),
            language_of(call.language),
        )
        design = (await self._designs.find(entry.event)).certificates
        data = await self._layouts.certificates(entry.event, design, paper, language)
        give_way = self._courtesy()
        people = await self._people.group(entry, query, Shown(), language, give_way)
        if query["checked_in"] == "true":  # others of the same registration may not have come
            people = [each for each in people if each["present"]]
        return await self._printed(
            call, entry, "certificates", people, data, limits.BADGES_TOGETHER, give_way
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
        query=(PAPER, *FILTERS, *SEARCHES),
        answers={200: Shape(None, PDF, "The list")},
        problems=("unknown_event",),
    )
    async def attendance(self, call: Call) -> Sendable:
        """The attendance list."""
        query = call.query("paper", *SELECTION)
        paper, entry, language = (
            paper_of(query),
            await owned(self._event_cache, call),
            language_of(call.language),
        )
        design = (await self._designs.find(entry.event)).lists
        data = self._layouts.lists(entry.event, design, paper, language)
        give_way = self._courtesy()
        people = await self._people.group(entry, query, Shown(design.question), language, give_way)
        return await self._printed(call, entry, "attendance", people, data, limits.LISTED_TOGETHER, give_way)

    async def _badges(
        self, call: Call, entry: CachedEvent, query: dict[str, str], skip: int, ticket: str = ""
    ) -> Sendable:
        """Badges as the design and the query say; with a `ticket`, only that one."""
        language = language_of(call.language)
        design = _asked(query, (await self._designs.find(entry.event)).badges)
        sheet = sheet_of(design.labels)
        assert sheet is not None, "the design was checked"
        shown = Shown(design.question, design.codes or bool(ticket), design.colours)
        give_way = self._courtesy()
        people = await self._people.group(entry, query, shown, language, give_way)
        if ticket:
            people = [each for each in people if each.get("code") == ticket]
            if not people:
                raise Problem("invalid_ticket")
            if not design.codes:
                del people[0]["code"]
        data = await self._layouts.badges(entry.event, design, sheet, language)
        on_sheet = sheet.columns * sheet.rows
        together = -(-limits.BADGES_TOGETHER // on_sheet) * on_sheet
        data["skip"] = skip % on_sheet
        return await self._printed(call, entry, "badges", people, data, together, give_way)

    async def _printed(
        self,
        call: Call,
        entry: CachedEvent,
        template: str,
        people: list[dict[str, Any]],
        data: dict[str, Any],
        together: int,
        give_way: GiveWay,
    ) -> Sendable:
        """A PDF, which is sent in parts if it has more people than are set `together`."""
        name = f"{entry.event.spec.slug}-{template}"
        if len(people) <= together:
            content = await unless_gone(call, typeset(self._isolation, template, data | {"people": people}))
            return pdf_answer(content, name)
        skip = data.get("skip", 0)
        ends = range(together - skip, len(people) + together, together)
        parts = (
            data | {"people": people[max(0, end - together) : end], "skip": 0 if number else skip}
            for number, end in enumerate(ends)
        )
        return StreamedAnswer(
            lambda: typeset_parts(self._isolation, template, parts, give_way), PDF.encode(), [pdf_name(name)]
        )


def _asked(query: dict[str, str], design: BadgeDesign) -> BadgeDesign:
    """The design, with what the query says instead. Raises `Problem`."""
    labels, codes = query.get("labels", design.labels), query.get("codes")
    if sheet_of(labels) is None:
        raise invalid_query("labels", "wrong_value", expected=f"{', '.join(SHEETS)}, 90x55")
    if codes not in (None, "true", "false"):
        raise invalid_query("codes", "wrong_value", expected="true, false")
    return msgspec.structs.replace(
        design, labels=labels, codes=design.codes if codes is None else codes == "true"
    )
