"""What a background job did with each item: GET /v1/jobs/{job}/report."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.jobs.runner import Job, JobContext, Jobs
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, Records
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.spreadsheets import xlsx_export
from veltrix.spreadsheets.csv_writer import csv_line
from veltrix.spreadsheets.xlsx_writer import Column, Kind, WriteOrder
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, Param, Shape
from veltrix.web.problems import Problem, explain, invalid_query
from veltrix.web.requests import Call, Sendable, StreamedAnswer, json_answer

_CSV: Final = b"text/csv; charset=utf-8"
_FORMATS: Final = ("json", "excel", "xlsx")
EXPLAINED: Final = "explained"
"""Stands for all rows with an explanation, also good ones."""


class Result(msgspec.Struct, array_like=True):
    """The result of a registration or of a file's row. It has no names, so that erased people are gone."""

    result: str
    registration: str = ""
    row: int = 0
    explanation: str = ""


class ReportProgress(msgspec.Struct, omit_defaults=True):
    """The progress of a job with a report: its last rows, and the number and name of the parts that have the
    earlier rows."""

    report_rows: list[Result] | UnsetType = msgspec.field(default=UNSET, name="report")
    report_parts: int | UnsetType = UNSET
    report_name: str = ""


class ReportRow(msgspec.Struct):
    """What became of a person or a row. `row` counts from the top of the spreadsheet."""

    result: str
    registration: str | UnsetType = UNSET
    row: int | UnsetType = UNSET
    name: str | UnsetType | None = UNSET
    email: str | UnsetType | None = UNSET
    explanation: str | UnsetType = UNSET


_COLUMNS: Final = [
    Column(name, Kind.NUMBER if name == "row" else Kind.TEXT) for name in ReportRow.__struct_fields__
]


class ReportPage(msgspec.Struct):
    """A page of a job's report."""

    items: list[ReportRow]
    next_cursor: str | None


def explained(problem: Problem, language: str) -> str:
    """A problem in one line."""
    faults = [f"{each.fault}. {each.remedy}" for each in explain(problem.errors, language)]
    return " ".join(faults) or problem.body(language, "").title


class JobReports:
    """Stores and shows reports. The last rows are in the job itself, the others in documents of their own."""

    def __init__(self, ports: Ports, signer: Signer, jobs: Jobs, isolation: Isolation) -> None:
        self._ports = ports
        self._jobs = jobs
        self._isolation = isolation
        self._parts = Records(ports.documents, signer, ports.entropy, "job-report", list[Result])

    async def add(self, context: JobContext[object, ReportProgress], results: Iterable[Result]) -> None:
        """Add results, and count them. Saved with the step."""
        progress, found = context.progress, list(results)
        for each in found:
            context.count(each.result)
        rows = [*(progress.report_rows or ()), *found]
        if len(rows) >= limits.JOB_REPORT_ROWS:
            number, now_ms = progress.report_parts or 0, self._ports.clock.now_ms()
            part = self._parts.new(
                context.organizer, _part(context.id, progress, number), rows, now_ms,
                event=context.event, about=context.id,
                expires_ms=now_ms + limits.JOB_KEPT_DAYS * limits.DAY_MS,
            )  # fmt: skip
            await self._parts.add(part)  # a repeated step has the same rows
            progress.report_parts, rows = number + 1, []
        progress.report_rows = rows

    @staticmethod
    def begin_again(context: JobContext[object, ReportProgress]) -> None:
        """Forget the report, for jobs whose step does everything."""
        context.job.done, context.job.counts = 0, {}
        progress = context.progress
        progress.report_rows, progress.report_parts, progress.report_name = [], 0, context.job.claim

    async def results(self, record: Record[Job], first: int = 0) -> AsyncGenerator[tuple[int, Result], None]:
        """Results with their numbers, from `first` on."""
        progress, number = msgspec.convert(record.value.state, ReportProgress), 0
        for index in range(progress.report_parts or 0):
            part = await self._parts.get(record.document.organizer, _part(record.id, progress, index))
            for each in [] if part is None else part.value:
                if number >= first:
                    yield number, each
                number += 1
        for each in progress.report_rows or ():
            if number >= first:
                yield number, each
            number += 1

    @Operation(
        "GET",
        "/v1/jobs/{job}/report",
        "getJobReport",
        "Read what a background job did",
        ORGANIZER,
        "One row for each person, or for each row of an imported file. That of a preview has the people who"
        " are meant, or what would become of each row.",
        scope=Scope.READ,
        by_event=True,
        query=(
            Param(
                "result",
                "Only these results, separated by commas. `explained` are all with an explanation.",
                {"type": "string"},
            ),
            Param(
                "format",
                "`xlsx`: everything as a workbook; `excel`: as CSV with commas.",
                {"type": "string", "enum": list(_FORMATS), "default": "json"},
            ),
            CURSOR,
            LIMIT,
        ),
        answers={
            200: Shape(
                ReportPage,
                meaning="A page, or all rows in another format",
                also=("text/csv", xlsx_export.XLSX),
            )
        },
        problems=("unknown_job", "bad_cursor"),
    )
    async def read(self, call: Call) -> Sendable:
        """A page of a report, or all in a file."""
        query = call.query("result", "format", "cursor", "limit")
        if query.get("format", "json") not in _FORMATS:
            raise invalid_query("format", "wrong_value", expected=", ".join(_FORMATS))
        record = await self._jobs.find(call.organizer_key, call.params["job"])
        wanted = frozenset(filter(None, query.get("result", "").split(",")))
        if query.get("format") == "excel":
            headers = [(b"content-disposition", b'attachment; filename="report.csv"')]
            return StreamedAnswer(lambda: self._lines(record, wanted), _CSV, headers)
        if query.get("format") == "xlsx":
            headers = [(b"content-disposition", b'attachment; filename="report.xlsx"')]
            sheet = xlsx_export.Sheet(WriteOrder(_COLUMNS, "UTC"), self._rows(record, wanted))
            written = await xlsx_export.write_workbook(self._isolation, sheet)
            kind = xlsx_export.XLSX.encode()
            return StreamedAnswer(lambda: xlsx_export.chunks(written), kind, headers, closed=written.close)
        limit, of = page_size(query), f"{record.id}?{query.get('result', '')}"
        first, page, following = read_cursor(query, "report", of, int) or 0, list[Result](), None
        async for number, each in self.results(record, first):
            if len(page) == limit:
                following = write_cursor("report", of, number)
                break
            if not wanted or each.result in wanted or (each.explanation and EXPLAINED in wanted):
                page.append(each)
        return json_answer(ReportPage(await self._named(page), following))

    async def _lines(self, record: Record[Job], wanted: frozenset[str]) -> AsyncGenerator[bytes, None]:
        yield ("\ufeff" + csv_line(ReportRow.__struct_fields__)).encode()
        async for rows in self._rows(record, wanted):
            yield "".join([csv_line(row, keep_digits=True) for row in rows]).encode()

    async def _rows(
        self, record: Record[Job], wanted: frozenset[str]
    ) -> AsyncGenerator[list[list[Any]], None]:
        """The cells of a file, in pages."""
        page: list[Result] = []
        async for _, each in self.results(record):
            if not wanted or each.result in wanted:
                page.append(each)
            if len(page) == limits.JOB_CHUNK:
                yield await self._cells(page)
                page = []
        yield await self._cells(page)

    async def _cells(self, page: list[Result]) -> list[list[Any]]:
        return [[getattr(row, name) or None for name in ReportRow.__struct_fields__]
                for row in await self._named(page)]  # fmt: skip

    async def _named(self, page: list[Result]) -> list[ReportRow]:
        """The rows with the people's present names."""
        queries, rows = self._ports.queries, []
        found = {each.registration: await queries.registration(each.registration)
                 for each in page if each.registration}  # fmt: skip
        there = [each for each in found.values() if each is not None]
        opened = await decrypt_registrations(self._ports.vault, there)
        people = {each.id: data.person for each, data in zip(there, opened, strict=True)}
        for each in page:
            row = ReportRow(each.result)
            if each.registration:
                person = people.get(each.registration)
                row.registration = each.registration
                row.name, row.email = (None, None) if person is None else (person.name, person.email)
            row.row, row.explanation = each.row or UNSET, each.explanation or UNSET
            rows.append(row)
        return rows


def _part(job: str, progress: ReportProgress, number: int) -> str:
    """The id of a part of a report."""
    return f"{job}.{progress.report_name}.{number}"
