"""Job reports: the result of a background job for each registration or imported spreadsheet row.

A bulk cancellation, for example, calls `JobReports.add` with "done" or "refused" for each registration. The
results collect in the job's stored progress. To keep the progress small, they move to a separate document, a
"part", once there are `limits.JOB_REPORT_ROWS` of them. GET /v1/jobs/{job}/report serves all results as JSON,
CSV or a workbook.

Results hold no names, so erasing a person leaves them untouched. Names are looked up on reading: in the
registration or, for an import preview, which has registered nobody yet, in a temporary `PeopleFile`.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Arrangement
from veltrix.foundation.jobs.files import StoredFile, TemporaryFiles
from veltrix.foundation.jobs.runner import Job, JobContext, JobRunner
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query, translate_faults
from veltrix.foundation.web.requests import Sendable, StreamingResponse, attachment, json_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports

_CSV: Final = b"text/csv; charset=utf-8"
_FORMATS: Final = ("json", "excel", "xlsx")
EXPLAINED: Final = "explained"
"""A filter value that selects all rows with an explanation, including successful ones."""


class ItemResult(msgspec.Struct, array_like=True):
    """The result for a registration or an imported row. It has no names, so an erasure need not change it."""

    result: str
    registration: str = ""
    row: int = 0
    explanation: str = ""

    def matches(self, result_filter: frozenset[str]) -> bool:
        """Return whether the filter selects this result. An empty filter selects all."""
        return (
            not result_filter
            or self.result in result_filter
            or bool(self.explanation and EXPLAINED in result_filter)
        )


class ListedTicket(msgspec.Struct, omit_defaults=True):
    """A ticket of an imported row, with the name and address of its attendee if that is not the contact."""

    ticket_type: str = msgspec.field(name="category")
    addons: list[str] = []
    name: str = ""
    email: str = ""


class ListedPerson(msgspec.Struct, omit_defaults=True):
    """An imported row as it would be registered. `amount` was paid elsewhere, as written in the list."""

    name: str
    email: str
    tickets: list[ListedTicket]
    arrangement: Arrangement | None = None
    amount: str = ""


class PeopleFile(msgspec.Struct):
    """A temporary file with the personal data for a range of rows in an import preview.

    The data is kept out of the report so that an erasure can delete it.
    """

    first_row: int
    last_row: int
    file: StoredFile


class ReportProgress(msgspec.Struct, omit_defaults=True):
    """The stored progress of a job that writes a report."""

    report_rows: list[ItemResult] | UnsetType = msgspec.field(default=UNSET, name="report")
    """The latest rows, which have not been moved to a separate document (a part) yet."""
    report_parts: int | UnsetType = UNSET
    """The number of parts that hold the earlier rows."""
    report_name: str = ""
    """A component of the parts' ids, which separates them from the parts of an earlier run."""
    people_files: list[PeopleFile] = []


class ReportRow(msgspec.Struct):
    """The result for a person or a row. `row` counts from the top of the spreadsheet. In the preview of an
    import, `person` holds the row's data, until the list is deleted."""

    result: str
    registration: str | UnsetType = UNSET
    row: int | UnsetType = UNSET
    name: str | UnsetType | None = UNSET
    email: str | UnsetType | None = UNSET
    explanation: str | UnsetType = UNSET
    person: ListedPerson | UnsetType = UNSET


_HEADINGS: Final = ("result", "registration", "row", "name", "email", "explanation")
_COLUMNS: Final = [
    Column(name, ColumnType.NUMBER if name == "row" else ColumnType.TEXT) for name in _HEADINGS
]


class ReportPage(msgspec.Struct):
    """A page of a job's report."""

    items: list[ReportRow]
    next_cursor: str | None


def explain_problem(problem: Problem, language: str) -> str:
    """Describe a problem in one line."""
    faults = [f"{fault.fault}. {fault.remedy}" for fault in translate_faults(problem.errors, language)]
    return " ".join(faults) or problem.body(language, "").title


class JobReports:
    """Stores and serves the reports of jobs."""

    def __init__(
        self, ports: Ports, signer: Signer, jobs: JobRunner, files: TemporaryFiles, isolation: Isolation
    ) -> None:
        self._files = files
        self._ports = ports
        self._jobs = jobs
        self._isolation = isolation
        self._parts = RecordStore(ports.documents, signer, ports.entropy, "job-report", list[ItemResult])

    async def add(self, context: JobContext[object, ReportProgress], results: Iterable[ItemResult]) -> None:
        """Append results to the report and count them. They are saved when the job's current step ends."""
        progress = context.progress
        new_results = list(results)
        for result in new_results:
            context.count(result.result)
        rows = [*(progress.report_rows or ()), *new_results]
        if len(rows) >= limits.JOB_REPORT_ROWS:
            part_number = progress.report_parts or 0
            now_ms = self._ports.clock.now_ms()
            part = self._parts.new(
                context.organizer, _part_id(context.id, progress, part_number), rows, now_ms,
                event=context.event, about=context.id,
                expires_ms=now_ms + limits.JOB_KEPT_DAYS * limits.DAY_MS,
            )  # fmt: skip
            await self._parts.add(part)  # a retried step has the same rows
            progress.report_parts, rows = part_number + 1, []
        progress.report_rows = rows

    async def store_people(
        self, context: JobContext[object, ReportProgress], people: Mapping[int, ListedPerson]
    ) -> None:
        """Write the personal data of an import preview, keyed by row number, to a temporary file."""

        async def content() -> AsyncIterator[bytes]:
            yield msgspec.json.encode(people)

        file = await self._files.write(context.organizer, context.event, "", "application/json", content())
        context.progress.people_files.append(PeopleFile(min(people), max(people), file))

    @staticmethod
    def reset(context: JobContext[object, ReportProgress]) -> None:
        """Clear the report and the job's counts, for a step that starts over."""
        context.job.done, context.job.counts = 0, {}
        progress = context.progress
        # `job.claim` identifies this run of the job, so the parts of an earlier run are ignored.
        progress.report_rows, progress.report_parts, progress.report_name = [], 0, context.job.claim
        progress.people_files = []

    async def results(
        self, record: Record[Job], first: int = 0
    ) -> AsyncGenerator[tuple[int, ItemResult], None]:
        """Yield the job's results with their indexes, starting at index `first`."""
        progress = msgspec.convert(record.value.state, ReportProgress)
        result_index = 0
        for part_number in range(progress.report_parts or 0):
            part = await self._parts.get(
                record.document.organizer, _part_id(record.id, progress, part_number)
            )
            for result in [] if part is None else part.value:
                if result_index >= first:
                    yield result_index, result
                result_index += 1
        for result in progress.report_rows or ():
            if result_index >= first:
                yield result_index, result
            result_index += 1

    @Operation(
        "GET",
        "/v1/jobs/{job}/report",
        "getJobReport",
        "Read the report of a background job",
        ORGANIZER,
        "One row for each person, or for each row of an imported file. The report of a preview lists the "
        "selected people, or the expected result of each row.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(
            QueryParam(
                "result",
                "Only these results, separated by commas. `explained` selects all rows with an explanation.",
                {"type": "string"},
            ),
            QueryParam(
                "format",
                "`xlsx`: everything as a workbook; `excel`: as CSV with commas.",
                {"type": "string", "enum": list(_FORMATS), "default": "json"},
            ),
            CURSOR,
            LIMIT,
        ),
        answers={
            200: BodySchema(
                ReportPage,
                meaning="A page, or all rows in another format",
                other_media_types=("text/csv", xlsx_export.XLSX),
            )
        },
        problems=("unknown_job", "bad_cursor"),
    )
    async def read(self, key: ApiKey, job_id: str, query: Query) -> Sendable:
        if query.get("format", "json") not in _FORMATS:
            raise invalid_query("format", "wrong_value", expected=", ".join(_FORMATS))
        record = await self._jobs.find(key, job_id)
        result_filter = frozenset(filter(None, query.get("result", "").split(",")))
        if query.get("format") == "excel":
            headers = [attachment("report.csv")]
            return StreamingResponse(lambda: self._csv_lines(record, result_filter), _CSV, headers)
        if query.get("format") == "xlsx":
            headers = [attachment("report.xlsx")]
            sheet = xlsx_export.Sheet(SheetSpec(_COLUMNS, "UTC"), self._rows(record, result_filter))
            workbook = await xlsx_export.write_workbook(self._isolation, sheet)
            return xlsx_export.download(workbook, headers)
        limit = page_size(query)
        cursor_scope = f"{record.id}?{query.get('result', '')}"
        start_index = parse_cursor(query, "report", cursor_scope, int) or 0
        page = list[ItemResult]()
        next_cursor = None
        async for result_index, result in self.results(record, start_index):
            if len(page) == limit:
                next_cursor = encode_cursor("report", cursor_scope, result_index)
                break
            if result.matches(result_filter):
                page.append(result)
        return json_response(ReportPage(await self._rows_with_contacts(record, page), next_cursor))

    async def _csv_lines(
        self, record: Record[Job], result_filter: frozenset[str]
    ) -> AsyncGenerator[bytes, None]:
        yield ("\ufeff" + csv_line(_HEADINGS)).encode()
        async for rows in self._rows(record, result_filter):
            yield "".join([csv_line(row, keep_digits=True) for row in rows]).encode()

    async def _rows(
        self, record: Record[Job], result_filter: frozenset[str]
    ) -> AsyncGenerator[list[list[Any]], None]:
        """Yield the rows of a downloadable report, page by page."""
        page: list[ItemResult] = []
        async for _, result in self.results(record):
            if result.matches(result_filter):
                page.append(result)
            if len(page) == limits.JOB_CHUNK:
                yield await self._cells(record, page)
                page = []
        yield await self._cells(record, page)

    async def _cells(self, record: Record[Job], page: list[ItemResult]) -> list[list[Any]]:
        return [[getattr(row, name) or None for name in _HEADINGS]
                for row in await self._rows_with_contacts(record, page)]  # fmt: skip

    async def _load_import_preview(
        self, record: Record[Job], page: list[ItemResult]
    ) -> dict[int, ListedPerson]:
        """Load an import preview's personal data for a page, by row number. Deleted files are skipped."""
        people: dict[int, ListedPerson] = {}
        for people_file in msgspec.convert(record.value.state, ReportProgress).people_files:
            if not any(people_file.first_row <= result.row <= people_file.last_row for result in page):
                continue
            with suppress(Problem):
                raw = b"".join(
                    [part async for part in self._files.read(record.document.organizer, people_file.file)]
                )
                people |= msgspec.json.decode(raw, type=dict[int, ListedPerson])
        return people

    async def _rows_with_contacts(self, record: Record[Job], page: list[ItemResult]) -> list[ReportRow]:
        """Build report rows with the contacts' current names and addresses."""
        queries = self._ports.queries
        rows = []
        by_id = {result.registration: await queries.registration(result.registration)
                 for result in page if result.registration}  # fmt: skip
        registrations = [registration for registration in by_id.values() if registration is not None]
        decrypted = await decrypt_registrations(self._ports.vault, registrations)
        contacts = {
            registration.id: data.person for registration, data in zip(registrations, decrypted, strict=True)
        }
        imported_people = await self._load_import_preview(record, page)
        for result in page:
            row = ReportRow(result.result)
            if imported_person := imported_people.get(result.row):
                row.name, row.email, row.person = imported_person.name, imported_person.email, imported_person
            if result.registration:
                person = contacts.get(result.registration)
                row.registration = result.registration
                row.name, row.email = (None, None) if person is None else (person.name, person.email)
            row.row, row.explanation = result.row or UNSET, result.explanation or UNSET
            rows.append(row)
        return rows


def _part_id(job: str, progress: ReportProgress, number: int) -> str:
    return f"{job}.{progress.report_name}.{number}"
