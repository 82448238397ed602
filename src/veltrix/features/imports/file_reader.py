"""Parses an organizer's list of attendees into rows, each with a registration request in JSON.

NDJSON already has one request on each line, and is split here. Workbooks and CSV are untrusted input for
complex parsers, so a separate reader process parses them under memory and time limits. That process receives
a JSON line of `ReadOptions`, followed by the file. It answers with a header line and one line for each row.
"""

from __future__ import annotations

from codecs import BOM_UTF8
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from decimal import Decimal
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, QuestionKind, QuestionScope
from veltrix.domain.events.event import Question as AskedQuestion
from veltrix.domain.events.local_times import local_time
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.orders.registration import Arrangement
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.slots.timetable import event_slots
from veltrix.features.imports.parsing.list_reader import inspect_import_file, read_import_file
from veltrix.features.imports.parsing.reader_protocol import (
    ImportQuestion,
    ParsedRow,
    ReadOptions,
    ResultHeader,
)
from veltrix.features.imports.parsing.seating_plans import FilePlan, read_seating_plan
from veltrix.features.registrations.readable_rows import place_columns
from veltrix.formats.texts import CONSOLE_LANGUAGES
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.countries import country_names, frozen_country_name
from veltrix.foundation.schemas.registration_requests import RegisterBody
from veltrix.foundation.spreadsheets.code_pages import CodePages
from veltrix.foundation.spreadsheets.file_overview import CodePage, FileOverview, FileReport, ReaderFault
from veltrix.foundation.spreadsheets.workbook_reader import is_workbook
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import decode_body
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limit, Limits, Task, TaskFailed

_log = get_logger("registration")

_LINE_MAX_CHARS: Final = 64 * 1024
_CHUNK_BYTES: Final = 256 * 1024
_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    limits.SPREADSHEET_READ_FILE_MAX_BYTES,
    limits.SPREADSHEET_READ_CPU_S,
    limits.SPREADSHEET_READ_TOTAL_S,
)
# The validation error code for each way in which the reader process can fail.
_FAULT_BY_LIMIT: Final = {
    Limit.MEMORY: "large_workbook",
    Limit.SIZE: "large_workbook",
    Limit.TIME: "large_workbook",
    Limit.CRASHED: "no_workbook",
}
_body_decoder = msgspec.json.Decoder(RegisterBody)
_row_decoder = msgspec.json.Decoder(ParsedRow)


@dataclass(slots=True)
class ImportRow:
    """One row of an import. `raw` holds its registration request as undecoded JSON."""

    number: int
    raw: bytes
    sheet_row: int = 0
    """The row number in the spreadsheet, or 0 for NDJSON."""
    unknown_ticket_types: list[str] = field(default_factory=list)
    """The ticket names in the row that match no ticket type."""
    problem: Problem | None = None
    """Why the row could not be read. `body` raises it, so that only this row fails."""
    registration: str = ""
    """The registration id, if the file is a Veltrix export."""
    is_inactive: bool = False
    """Whether the exported registration was cancelled, expired or refused."""
    skip_reason: FieldFault | None = None
    """The reason why the file's own content marks this row to be skipped, if it does."""
    warnings: list[FieldFault] = field(default_factory=list)
    arrangement: Arrangement | None = None
    """A special payment arrangement, such as paid elsewhere or pay later."""
    amount_paid: Decimal = Decimal()
    """What the file says was already paid, in major currency units such as euros."""

    def body(self) -> RegisterBody:
        """The row as a registration request. Raises `Problem`."""
        if self.problem is not None:
            raise self.problem
        return decode_body(_body_decoder, self.raw)


@dataclass(slots=True)
class ImportList:
    """The rows of an import; `file` says how a spreadsheet was interpreted."""

    rows: list[ImportRow]
    file: FileReport | None = None

    @property
    def headings(self) -> dict[str, str]:
        """The column headings by field."""
        return {} if self.file is None else {field: heading for heading, field in self.file.columns.items()}


def is_ndjson(raw: bytes, *, labelled: bool) -> bool:
    """Return whether a file is NDJSON.

    A file that is `labelled` as NDJSON by its Content-Type counts unless it is a workbook. Any other file
    must begin with `{`.
    """
    if labelled:
        return not is_workbook(raw)
    return raw.removeprefix(BOM_UTF8).lstrip().startswith(b"{")


def read_ndjson(raw: bytes, rows_max: int) -> ImportList:
    """Read one registration a line. Raises `Problem`."""
    try:
        text = raw.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise invalid_body(FieldFault("", "no_utf8")) from None
    rows = []
    for number, line in enumerate(text.split("\n"), start=1):
        if not line.strip():
            continue
        row = ImportRow(number, line.encode())
        if len(line) > _LINE_MAX_CHARS:
            row.problem = Problem("body_too_large", params={"most_bytes": _LINE_MAX_CHARS})
        rows.append(row)
    if len(rows) > rows_max:
        raise invalid_body(FieldFault("", "too_many", {"most": rows_max}))
    return ImportList(rows)


def _read_options(spec: EventSpec, rows_max: int, code_pages: tuple[CodePage, ...]) -> ReadOptions:
    """Describe the event to the reader process, which matches headings and cells against these texts."""
    hall = hall_of(spec)
    return ReadOptions(
        {ticket_type.key: list(ticket_type.title.values.values()) for ticket_type in spec.ticket_types},
        [
            ImportQuestion(
                question.key,
                question.kind.value,
                question.scope is QuestionScope.TICKET,
                list(question.label.values.values()),
                _choice_texts(question),
            )
            for question in spec.form.questions
            if question.kind is not QuestionKind.FILE
        ],
        rows_max,
        code_pages,
        addons={
            ticket_type.key: list(ticket_type.addon_to)
            for ticket_type in spec.ticket_types
            if ticket_type.addon_to is not None
        },
        prices={
            ticket_type.key: Decimal(ticket_type.price_minor).scaleb(
                -MINOR_DIGITS.get(ticket_type.currency, 2)
            )
            for ticket_type in spec.ticket_types
        },
        starts=spec.planned_start[:10],  # YYYY-MM-DD
        tickets_max=spec.tickets_per_registration,
        seats=list(hall.seats) if hall else [],  # the seats of the seating plan
        slots={
            ticket_type.key: {
                slot.key: local_time(slot.planned_start_ms, spec.time_zone)[:16]  # without seconds
                for slot in event_slots(spec, ticket_type.key)
            }
            for ticket_type in spec.ticket_types
        },
        place_fields=place_fields(spec),
        open_prices=[kind.key for kind in spec.ticket_types if kind.minimum_minor is not None],
        file_fields=[f"answers.{key}" for key in spec.form.file_keys],
    )


def place_fields(spec: EventSpec) -> list[str]:
    """Return the import fields for seats, time slots, add-ons and prices that apply to this event."""
    return place_columns(spec) + (["row", "section"] if spec.hall else [])


def _choice_texts(question: AskedQuestion) -> dict[str, list[str]]:
    """Return the texts by which a cell may name each choice, by the choice's key.

    Country names change between releases, so the frozen names that older exports contain are accepted too.
    """
    if question.kind is QuestionKind.COUNTRY:
        return {
            code: [country_names(language)[code] for language in CONSOLE_LANGUAGES]
            + [frozen_country_name(code, language) for language in CONSOLE_LANGUAGES]
            for code in country_names(CONSOLE_LANGUAGES[0])
        }
    return {key: list(text.values.values()) for key, text in question.known_choices.items()}


class ListReader:
    """Reads an event's workbooks and CSV files in a separate process. Its methods raise `Problem`."""

    def __init__(self, settings: LiveSettings, isolation: Isolation, code_pages: CodePages) -> None:
        self._settings = settings
        self._isolation = isolation
        self._code_pages = code_pages

    async def options(self, event: Event, code_page: CodePage | None) -> ReadOptions:
        """Return the default options for the event. Without a `code_page`, the reader guesses."""
        code_pages = await self._code_pages.likely(event.organizer, code_page)
        return _read_options(event.spec, self._settings.current.import_max_rows, code_pages)

    async def inspect(self, raw: bytes, event: Event, code_page: CodePage | None) -> FileOverview:
        """Return the file's columns."""
        options = await self.options(event, code_page)
        with await run_isolated(self._isolation, inspect_import_file, raw, options) as output:
            overview = msgspec.json.decode(output.read(), type=FileOverview)
        if overview.faults:
            raise invalid_body(*map(field_fault, overview.faults))
        return overview

    async def read(self, raw: bytes, options: ReadOptions) -> ImportList:
        with await run_isolated(self._isolation, read_import_file, raw, options) as output:
            header = msgspec.json.decode(output.readline(), type=ResultHeader)
            if header.faults:
                raise invalid_body(*map(field_fault, header.faults))
            return ImportList([_import_row(line) for line in output], header.file)


async def read_plan_file(
    isolation: Isolation, raw: bytes, columns: dict[str, str], code_pages: tuple[CodePage, ...]
) -> FilePlan:
    """Read a seating plan in a separate process. Raises `Problem` if that exceeds a limit."""
    options = ReadOptions(
        ticket_types={}, questions=[], rows_max=limits.HALL_CELLS_MAX, code_pages=code_pages, columns=columns
    )
    with await run_isolated(isolation, read_seating_plan, raw, options) as output:
        return msgspec.json.decode(output.read(), type=FilePlan)


async def run_isolated(isolation: Isolation, task: Task, raw: bytes, options: ReadOptions) -> BinaryIO:
    """Run a reader in a separate process, and return its output. Raises `Problem`."""

    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode(options) + b"\n"
        for start in range(0, len(raw), _CHUNK_BYTES):
            yield raw[start : start + _CHUNK_BYTES]

    try:
        return await isolation.run(task, content(), _LIMITS)
    except TaskFailed as error:
        _log.warning("spreadsheet_not_read", error=str(error), bytes=len(raw))
        raise invalid_body(FieldFault("", _FAULT_BY_LIMIT[error.limit])) from None


def _import_row(line: bytes) -> ImportRow:
    parsed = _row_decoder.decode(line)
    row = ImportRow(parsed.row, bytes(parsed.body), parsed.sheet_row, parsed.unknown_ticket_types)
    row.registration, row.is_inactive = parsed.registration, parsed.ended
    row.arrangement, row.warnings = parsed.arrangement, list(map(field_fault, parsed.warnings))
    row.amount_paid = parsed.amount_paid
    if parsed.left_out is not None:
        row.skip_reason = field_fault(parsed.left_out)
    if parsed.faults:
        row.problem = invalid_body(*map(field_fault, parsed.faults))
    return row


def field_fault(fault: ReaderFault) -> FieldFault:
    return FieldFault(fault.field, fault.code, fault.params)
