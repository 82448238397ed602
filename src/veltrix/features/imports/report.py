"""The NDJSON report of an import: one line for each row, and a summary as the last line."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.features.bulk.job_reports import ListedPerson
from veltrix.foundation.spreadsheets.file_overview import FileReport
from veltrix.foundation.web.problems import DecisionRef, Explained, FieldFault, Problem, translate_faults


class CellFault(Explained, frozen=True):
    """An invalid field; for a spreadsheet also the heading of its column."""

    column: str | UnsetType = UNSET


class RowReport(msgspec.Struct, kw_only=True):
    """The result of a row: accepted, refused, undecided (still queued), invalid (not submitted) or failed.

    `row` counts from 1 and includes empty rows; `sheet_row` counts from the top of the sheet. In a dry run,
    accepted and refused say what would happen. `warnings` are possible mistakes that do not prevent a
    registration: missing answers, and people who are listed twice, have not paid or have an unknown status.
    A dry run has the `person` as they would be registered. The rows of one order are reported as the first.
    """

    row: int
    result: str
    sheet_row: int | UnsetType = UNSET
    status: str | UnsetType = UNSET
    registration: str | UnsetType = UNSET
    arrival: str | UnsetType = UNSET
    replayed: bool | UnsetType = UNSET
    refusal: str | UnsetType = UNSET
    problem: str | UnsetType = UNSET
    explanation: str | UnsetType = UNSET
    errors: list[CellFault] | UnsetType = UNSET
    decision: DecisionRef | UnsetType = UNSET
    location: str | UnsetType = UNSET
    warnings: list[CellFault] | UnsetType = UNSET
    person: ListedPerson | UnsetType = UNSET


class Summary(msgspec.Struct):
    """The number of rows with each result."""

    rows: int = 0
    accepted: int = 0
    refused: int = 0
    undecided: int = 0
    invalid: int = 0
    failed: int = 0


class ImportSummary(msgspec.Struct):
    """The last line of a report. To continue an interrupted import, send it again with this key.

    `file` says how a spreadsheet was interpreted.
    """

    summary: Summary
    idempotency_key: str
    dry_run: bool | UnsetType = UNSET
    file: FileReport | UnsetType = UNSET


def explain_cells(
    faults: Iterable[FieldFault], language: str, headings: Mapping[str, str]
) -> list[CellFault]:
    """Explain validation errors in this language, each with its column's heading from `headings`."""
    faults = list(faults)
    return [
        CellFault(
            explained.field,
            explained.fault,
            explained.remedy,
            _heading_for_pointer(fault.field, headings) or UNSET,
        )
        for fault, explained in zip(faults, translate_faults(faults, language), strict=True)
    ]


def problem_report(number: int, problem: Problem, language: str, headings: Mapping[str, str]) -> RowReport:
    """The report of a row that is invalid, or that failed."""
    body = problem.body(language, "")
    return RowReport(
        row=number,
        result="invalid" if problem.status < 500 else "failed",
        problem=body.type,
        explanation=body.detail,
        errors=explain_cells(problem.errors, language, headings) if problem.errors else UNSET,
    )


def _heading_for_pointer(pointer: str, headings: Mapping[str, str]) -> str | None:
    """The column heading for a JSON pointer into a registration request body."""
    segment, _, rest = pointer.removeprefix("/").partition("/")
    # For a column that is not imported, the pointer contains the heading itself.
    if segment == "unused":
        return rest
    if segment == "seats":
        # Skip the ticket's index, as in "/seats/0/attendee/name".
        _, _, rest = rest.partition("/")
        segment, _, rest = rest.partition("/")
        if segment == "attendee":
            return headings.get(rest)
        if segment != "answers":
            return headings.get("categories")
    if segment == "contact":
        fields = (rest, "first", "last") if rest == "name" else (rest,)
        names = (prefix + field for prefix in ("buyer_", "") for field in fields)
        return next(filter(None, map(headings.get, names)), None)
    return headings.get(f"{segment}.{rest}" if rest else segment)
