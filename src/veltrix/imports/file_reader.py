"""Reads the rows of an uploaded import file: NDJSON here, spreadsheets and CSV in a separate process."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.event import EventSpec, QuestionKind, QuestionScope
from veltrix.domain.event import Question as AskedQuestion
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limit, Limits, Task, TaskFailed
from veltrix.schemas.countries import country_names, frozen_country_name
from veltrix.schemas.registration_requests import RegisterBody
from veltrix.spreadsheets.list_reader import look_at_people, read_people
from veltrix.spreadsheets.reader_protocol import (
    FileReport,
    Head,
    Overview,
    Question,
    ReadOrder,
    ReadRow,
)
from veltrix.spreadsheets.workbook_reader import is_workbook
from veltrix.texts import LANGUAGES
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import decode

_log = get_logger("registration")

_LINE_MAX_CHARS: Final = 64 * 1024
_CHUNK_BYTES: Final = 256 * 1024
_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    limits.SPREADSHEET_READ_FILE_MAX_BYTES,
    limits.SPREADSHEET_READ_CPU_S,
    limits.SPREADSHEET_READ_TOTAL_S,
)
_TOO_MUCH: Final = {
    Limit.MEMORY: "large_workbook",
    Limit.SIZE: "large_workbook",
    Limit.TIME: "large_workbook",
    Limit.CRASHED: "no_workbook",
}
_body = msgspec.json.Decoder(RegisterBody)
_row = msgspec.json.Decoder(ReadRow)


@dataclass(slots=True)
class ImportRow:
    """One row, not decoded yet. `sheet_row` is 0 for NDJSON. `registration` and `ended`: see `ReadRow`."""

    number: int
    raw: bytes
    sheet_row: int = 0
    unknown_categories: list[str] = field(default_factory=list)
    problem: Problem | None = None
    registration: str = ""
    ended: bool = False

    def body(self) -> RegisterBody:
        """The row as a registration request. Raises `Problem`."""
        if self.problem is not None:
            raise self.problem
        return decode(_body, self.raw)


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
    """Whether a file is NDJSON. `labelled`: by its Content-Type; the content decides if it disagrees."""
    return not is_workbook(raw) if labelled else raw.removeprefix(b"\xef\xbb\xbf").lstrip()[:1] == b"{"


def read_ndjson(raw: bytes, rows_max: int) -> ImportList:
    """Read one registration a line. Raises `Problem`."""
    try:
        text = raw.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise invalid_body(FaultAt("", "no_utf8")) from None
    rows = []
    for number, line in enumerate(text.split("\n"), start=1):
        if not line.strip():
            continue
        row = ImportRow(number, line.encode())
        if len(line) > _LINE_MAX_CHARS:
            row.problem = Problem("body_too_large", params={"most_bytes": _LINE_MAX_CHARS})
        rows.append(row)
    if len(rows) > rows_max:
        raise invalid_body(FaultAt("", "too_many", {"most": rows_max}))
    return ImportList(rows)


def read_order(
    spec: EventSpec, rows_max: int, charset: str = "", unknown_columns: str = "", dates: str = ""
) -> ReadOrder:
    """How to read a list for an event."""
    return ReadOrder(
        {category.key: list(category.title.values.values()) for category in spec.categories},
        [
            Question(
                question.key,
                question.kind.value,
                question.scope is QuestionScope.SEAT,
                list(question.label.values.values()),
                _choices(question),
            )
            for question in spec.form.questions
        ],
        rows_max,
        charset,
        unknown_columns,
        addons={each.key: list(each.addon_to) for each in spec.categories if each.addon_to is not None},
        starts=spec.starts_local[:10],
        dates=dates,
    )


def _choices(question: AskedQuestion) -> dict[str, list[str]]:
    """The texts of the choices by their keys."""
    if question.kind is QuestionKind.COUNTRY:
        return {
            code: [country_names(language)[code] for language in LANGUAGES]
            + [frozen_country_name(code, language) for language in LANGUAGES]
            for code in country_names(LANGUAGES[0])
        }
    return {key: list(text.values.values()) for key, text in question.known_choices.items()}


async def look_at_spreadsheet(isolation: Isolation, raw: bytes, order: ReadOrder) -> Overview:
    """The columns of a workbook or CSV file, read in a separate process. Raises `Problem`."""
    with await _isolated(isolation, look_at_people, raw, order) as output:
        seen = msgspec.json.decode(output.read(), type=Overview)
    if seen.faults:
        raise invalid_body(*(FaultAt(fault.field, fault.code, fault.params) for fault in seen.faults))
    return seen


async def read_spreadsheet(isolation: Isolation, raw: bytes, order: ReadOrder) -> ImportList:
    """Read a workbook or CSV file in a separate process. Raises `Problem`."""
    with await _isolated(isolation, read_people, raw, order) as output:
        head = msgspec.json.decode(output.readline(), type=Head)
        if head.faults:
            raise invalid_body(*(FaultAt(fault.field, fault.code, fault.params) for fault in head.faults))
        return ImportList([_import_row(line) for line in output], head.file)


async def _isolated(isolation: Isolation, task: Task, raw: bytes, order: ReadOrder) -> BinaryIO:
    async def content() -> AsyncIterator[bytes]:
        yield msgspec.json.encode(order) + b"\n"
        for start in range(0, len(raw), _CHUNK_BYTES):
            yield raw[start : start + _CHUNK_BYTES]

    try:
        return await isolation.run(task, content(), _LIMITS)
    except TaskFailed as error:
        _log.warning("spreadsheet_not_read", error=str(error), bytes=len(raw))
        raise invalid_body(FaultAt("", _TOO_MUCH[error.limit])) from None


def _import_row(line: bytes) -> ImportRow:
    read = _row.decode(line)
    made = ImportRow(read.row, bytes(read.body), read.sheet_row, read.unknown_categories)
    made.registration, made.ended = read.registration, read.ended
    if read.faults:
        made.problem = invalid_body(
            *(FaultAt(fault.field, fault.code, fault.params) for fault in read.faults)
        )
    return made
