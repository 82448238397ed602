"""Imports a file of attendees in one request: POST /v1/events/{event}/imports.

Each row becomes an ordinary registration, and the report is streamed as rows are decided. The number of
concurrent imports is limited. `jobs.py` has the background variant.
"""

from __future__ import annotations

from collections import Counter
from email.message import Message
from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import Arrangement
from veltrix.features.events.operations import load_own_event
from veltrix.features.imports.file_reader import (
    ImportList,
    ListReader,
    is_ndjson,
    read_ndjson,
)
from veltrix.features.imports.parsing.reader_protocol import Guess
from veltrix.features.imports.report import RowReport
from veltrix.features.imports.run import Importer, ImportOptions, ImportSpec
from veltrix.formats.formatting.date_parsing import DayMonth
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.spreadsheets.code_pages import ENCODING, chosen_code_page
from veltrix.foundation.spreadsheets.file_overview import CodePage
from veltrix.foundation.spreadsheets.xlsx_export import XLSX
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Idempotency, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest, StreamingResponse, require_media_type
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope

IMPORT_ROUTE: Final = "POST /v1/events/{event}/imports"
NDJSON: Final = "application/x-ndjson"
IMPORT_MEDIA_TYPES: Final = (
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
_NDJSON_ALIAS: Final = "application/ndjson"
# The allowed values of each query parameter. The operation below describes their meanings.
_QUERY_VALUES: Final = {
    "dry_run": ("false", "true"),
    "unknown_columns": ("refuse", "ignore"),
    "again": ("cancelled",),
    "dates": tuple(DayMonth),
    "unanswered": ("accept",),
    "missing_email": ("accept",),
    "mail": ("true", "false"),
    "arrangement": tuple(Arrangement),
    "guess": tuple(Guess),
}


class ImportOperations:
    def __init__(
        self,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        meters: Meters,
        importer: Importer,
        reader: ListReader,
    ) -> None:
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._meters = meters
        self._importer = importer
        self._reader = reader
        # The number of imports that are running in this process, by organizer.
        self._running: Counter[str] = Counter()

    @Operation(
        "POST",
        "/v1/events/{event}/imports",
        "importRegistrations",
        "Import registrations",
        ORGANIZER,
        "From a spreadsheet (.xlsx, .ods, .xls), CSV, or JSON with one registration per line. Columns"
        " are recognized by common headings, such as Name, E-Mail and Ticket. Rows that were imported"
        " before are skipped. The report has one line for each row, and a summary as the last line. A row "
        "counts as imported if it matches a registration's original address, name and tickets, or its "
        "address and order number. A row that appears twice in one list creates two registrations. Expired "
        "holds are registered again. A partial payment is deducted from the price.",
        scope=Scope.WRITE,
        idempotency=Idempotency.COMMAND,
        problems=("unknown_event", "imports_busy"),
        query=(
            QueryParam(
                "dry_run",
                "`true`: check everything, but register nobody.",
                {"type": "string", "enum": ["false", "true"], "default": "false"},
            ),
            QueryParam(
                "unknown_columns",
                "What to do with unknown columns. By default they are ignored and listed in the "
                "summary, except that CSV with the headings `name,email,categories` is refused.",
                {"type": "string", "enum": ["refuse", "ignore"]},
            ),
            QueryParam(
                "again",
                "`cancelled`: register people again whose registration was cancelled.",
                {"type": "string", "enum": ["cancelled"]},
            ),
            QueryParam(
                "dates",
                "Whether the day or the month comes first in ambiguous dates such as 3/10/2031.",
                {"type": "string", "enum": list(DayMonth)},
            ),
            QueryParam(
                "unanswered",
                "`accept`: also register people who lack answers to required questions.",
                {"type": "string", "enum": ["accept"]},
            ),
            QueryParam(
                "missing_email",
                "`accept`: also register people without an e-mail address. They get no mail, and a later "
                "import recognizes them by name and tickets.",
                {"type": "string", "enum": ["accept"]},
            ),
            QueryParam(
                "mail",
                "`false`: register people without a mail about it.",
                {"type": "string", "enum": ["true", "false"], "default": "true"},
            ),
            QueryParam(
                "arrangement",
                "For rows that do not say whether they are paid. By default, the payment terms apply.",
                {"type": "string", "enum": list(Arrangement)},
            ),
            QueryParam(
                "guess",
                "How columns about status, payment and party size are found. `cells` also reads the questions"
                " of form tools, and skips unknown statuses. `none` uses them only in recognized exports.",
                {"type": "string", "enum": list(Guess), "default": Guess.HEADINGS},
            ),
            ENCODING,
        ),
        body=tuple(
            BodySchema(None, media_type, "The rows", example=_EXAMPLES.get(media_type))
            for media_type in IMPORT_MEDIA_TYPES
        ),
        answers={200: BodySchema(RowReport, "application/x-ndjson", "The report")},
    )
    async def run(self, request: HttpRequest, query: Query) -> StreamingResponse:
        settings = self._settings.current
        options = _parse_options(query)
        code_page = chosen_code_page(query) or _declared_code_page(request)
        request.is_dry_run = options.dry_run
        media_type = require_media_type(
            request.headers.get(b"content-type"), (*IMPORT_MEDIA_TYPES, _NDJSON_ALIAS)
        )
        cached_event = await load_own_event(self._event_cache, request)
        identity = self._submitter.request_identity(request, IMPORT_ROUTE)
        organizer = cached_event.event.organizer
        imports_max = settings.concurrent_imports_max
        # If several imports may run at once, one place is always left for other organizers.
        if self._running.total() >= imports_max or (
            imports_max > 1 and self._running[organizer] >= imports_max - 1
        ):
            self._meters.request_rejected("imports_busy")
            raise Problem("imports_busy").retry_after(5)
        self._running[organizer] += 1

        def release_slot() -> None:
            self._running[organizer] -= 1
            if not self._running[organizer]:
                del self._running[organizer]

        try:
            raw = await request.body(settings.import_max_bytes, limits.UPLOAD_TIMEOUT_S)
            import_list = await self._parse_file(request, raw, media_type, cached_event, options, code_page)
        except BaseException:
            release_slot()
            raise
        import_run = self._importer.prepare(ImportSpec(request, cached_event, identity, import_list, options))
        # The rows are imported while the response is streamed, so the import counts until that closes.
        return StreamingResponse(import_run.report, NDJSON.encode(), on_close=release_slot)

    async def _parse_file(
        self,
        request: HttpRequest,
        raw: bytes,
        media_type: str,
        cached_event: CachedEvent,
        options: ImportOptions,
        code_page: CodePage | None,
    ) -> ImportList:
        if is_ndjson(raw, labelled=media_type in (NDJSON, _NDJSON_ALIAS)):
            import_list = read_ndjson(raw, self._settings.current.import_max_rows)
            # Apply the payment arrangement, such as "paid elsewhere". For spreadsheets, the reader does this.
            for row in import_list.rows:
                row.arrangement = options.arrangement
            return import_list
        read_options = await self._reader.options(cached_event.event, code_page)
        read_options.unknown_columns = options.unknown_columns
        read_options.dates = options.date_order
        read_options.reregister_cancelled = options.reregister_cancelled
        read_options.arrangement = options.arrangement
        read_options.guess = options.guess
        read_options.allow_missing_email = options.allow_missing_email
        return await cancel_on_disconnect(request, self._reader.read(raw, read_options))


def _parse_options(query: Query) -> ImportOptions:
    for name, value in query.items():
        if name in _QUERY_VALUES and value not in _QUERY_VALUES[name]:
            raise invalid_query(name, "wrong_value", expected=", ".join(_QUERY_VALUES[name]))
    return ImportOptions(
        dry_run=query.get("dry_run") == "true",
        unknown_columns=query.get("unknown_columns", ""),
        reregister_cancelled="again" in query,
        date_order=query.get("dates", ""),
        allow_missing_answers="unanswered" in query,
        allow_missing_email="missing_email" in query,
        quiet=query.get("mail") == "false",
        arrangement=Arrangement(query["arrangement"]) if "arrangement" in query else None,
        guess=Guess(query.get("guess", Guess.HEADINGS)),
    )


def _declared_code_page(request: HttpRequest) -> CodePage | None:
    """The code page in the Content-Type, if any."""
    header = Message()
    header["content-type"] = request.headers.get(b"content-type", b"").decode("latin-1")
    return CodePage.named(header.get_content_charset(""))
