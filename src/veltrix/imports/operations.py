"""Imports lists of people: POST /v1/events/{event}/imports. Each row becomes an ordinary registration."""

from __future__ import annotations

from collections import Counter
from email.message import Message
from typing import Final

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.events.operations import owned
from veltrix.imports.file_reader import ImportList, is_ndjson, read_ndjson, read_order, read_spreadsheet
from veltrix.imports.report import RowReport
from veltrix.imports.run import Importer, ImportOrder, Options
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.spreadsheets.date_parsing import DayMonth
from veltrix.spreadsheets.xlsx_export import XLSX
from veltrix.web.disconnects import unless_gone
from veltrix.web.meters import Meters
from veltrix.web.operations import ORGANIZER, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Call, StreamedAnswer, require_type

ROUTE: Final = "POST /v1/events/{event}/imports"
NDJSON: Final = "application/x-ndjson"
TYPES: Final = (
    NDJSON,
    "text/csv",
    XLSX,
    "application/vnd.oasis.opendocument.spreadsheet",
    "application/vnd.ms-excel",
    "application/octet-stream",
)
_EXAMPLES: Final = {
    NDJSON: '{"contact": {"name": "Grace Hopper", "email": "grace@example.org"}, '
    '"seats": [{"category": "regular"}]}\n',
    "text/csv": "name,email,categories\r\nAlan Turing,alan@example.org,regular\r\n",
}
_ALSO_TAKEN: Final = "application/ndjson"
_BODY_TIMEOUT_S: Final = 600.0
_CHOICES: Final = {
    "dry_run": ("false", "true"),
    "unknown_columns": ("refuse", "ignore"),
    "again": ("cancelled",),
    "dates": tuple(DayMonth),
    "unanswered": ("accept",),
    "mail": ("true", "false"),
}


class Imports:
    """The handler for imports."""

    def __init__(
        self,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        meters: Meters,
        importer: Importer,
        isolation: Isolation,
    ) -> None:
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._meters = meters
        self._importer = importer
        self._isolation = isolation
        self._running: Counter[str] = Counter()

    @Operation(
        "POST",
        "/v1/events/{event}/imports",
        "importRegistrations",
        "Import registrations",
        ORGANIZER,
        "From a spreadsheet (.xlsx, .ods, .xls), CSV, or JSON with one registration per line. Columns"
        " are recognized by common headings, such as Name, E-Mail and Ticket. Rows that were imported"
        " before are skipped. The report has one line for each row, and a summary as the last line.",
        scope=Scope.WRITE,
        keyed=True,
        problems=("unknown_event", "imports_busy"),
        query=(
            Param(
                "dry_run",
                "`true`: check everything, but register nobody.",
                {"type": "string", "enum": ["false", "true"], "default": "false"},
            ),
            Param(
                "unknown_columns",
                "What to do with unknown columns. By default they are ignored and listed in the "
                "summary, except that CSV with the headings `name,email,categories` is refused.",
                {"type": "string", "enum": ["refuse", "ignore"]},
            ),
            Param(
                "again",
                "`cancelled`: register people again whose registration was cancelled.",
                {"type": "string", "enum": ["cancelled"]},
            ),
            Param(
                "dates",
                "What comes first in dates such as 3/10/2031, if the list does not tell.",
                {"type": "string", "enum": list(DayMonth)},
            ),
            Param(
                "unanswered",
                "`accept`: also register people who lack answers to required questions.",
                {"type": "string", "enum": ["accept"]},
            ),
            Param(
                "mail",
                "`false`: register people without a mail about it.",
                {"type": "string", "enum": ["true", "false"], "default": "true"},
            ),
        ),
        body=tuple(
            Shape(None, media_type, "The rows", example=_EXAMPLES.get(media_type)) for media_type in TYPES
        ),
        answers={200: Shape(RowReport, "application/x-ndjson", "The report")},
    )
    async def run(self, call: Call) -> StreamedAnswer:
        """Read the file, then register row by row. The report is streamed as decisions come."""
        settings = self._settings.current
        options = _options(call)
        kind = require_type(call.headers.get(b"content-type"), (*TYPES, _ALSO_TAKEN))
        entry = await owned(self._event_cache, call)
        request = self._submitter.request(call, ROUTE)
        organizer, most = entry.event.organizer, settings.imports_at_once
        # One organizer cannot use all slots.
        if self._running.total() >= most or (most > 1 and self._running[organizer] >= most - 1):
            self._meters.turned_away("imports_busy")
            raise Problem("imports_busy").retry_after(5)
        self._running[organizer] += 1

        def ended() -> None:
            self._running[organizer] -= 1
            if not self._running[organizer]:
                del self._running[organizer]

        try:
            raw = await call.body(settings.import_max_bytes, _BODY_TIMEOUT_S)
            found = await self._read(call, raw, kind, entry, options)
        except BaseException:
            ended()
            raise
        importing = self._importer.prepare(ImportOrder(call, entry, request, found, options))
        return StreamedAnswer(importing.report, NDJSON.encode(), closed=ended)

    async def _read(
        self, call: Call, raw: bytes, kind: str, entry: CachedEvent, options: Options
    ) -> ImportList:
        most = self._settings.current.import_max_rows
        if is_ndjson(raw, labelled=kind in (NDJSON, _ALSO_TAKEN)):
            return read_ndjson(raw, most)
        order = read_order(entry.event.spec, most, _charset(call), options.unknown_columns, options.dates)
        return await unless_gone(call, read_spreadsheet(self._isolation, raw, order))


def _options(call: Call) -> Options:
    query = call.query(*_CHOICES)
    for name, value in query.items():
        if value not in _CHOICES[name]:
            raise invalid_query(name, "wrong_value", expected=", ".join(_CHOICES[name]))
    return Options(
        query.get("dry_run") == "true",
        query.get("unknown_columns", ""),
        "again" in query,
        query.get("dates", ""),
        incomplete="unanswered" in query,
        quiet=query.get("mail") == "false",
    )


def _charset(call: Call) -> str:
    """The encoding in the Content-Type, if any."""
    header = Message()
    header["content-type"] = call.headers.get(b"content-type", b"").decode("latin-1")
    return header.get_content_charset("")
