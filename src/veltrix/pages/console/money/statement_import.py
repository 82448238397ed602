"""Pages that import a bank statement and match its transfers to orders.

The import covers the event in the URL or, without one, all events. If the file's columns are not recognized,
the member maps them by hand. Transfers that match no order are called `questions` in the API.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any, Final
from urllib.parse import quote

from veltrix.features.payments.bank.statement_operations import BankUploadOut
from veltrix.features.payments.bank.statement_report import BankReport
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.common.uploads import Upload, chosen_encoding, post_file, read_upload
from veltrix.pages.console.money.views import (
    FINANCES_PAGE,
    event_in_path,
    event_name,
    event_query,
    payments_page,
)
from veltrix.ports.access import Scope

_API_PATH: Final = "/v1/bank-statements"
_COLUMN_FAULTS: Final = frozenset({"no_amounts", "two_readings", "unknown_direction"})
"""The error codes after which the member is asked to map the columns by hand."""


class BankFilePages(PageGroup):
    @console_page("GET", "/events/{event}/payments/files", "bankFile", Scope.WRITE)
    async def form(self, visitor: Visitor) -> HttpResponse:
        return await _dialog(visitor)

    @console_page("POST", "/events/{event}/payments/files", "importBankFile", Scope.WRITE)
    async def upload(self, visitor: Visitor) -> HttpResponse:
        return await import_statement(visitor, await read_upload(visitor))

    @console_page("GET", "/finances/files/{upload}", "statementColumns", Scope.WRITE)
    @console_page("GET", "/events/{event}/payments/files/{upload}", "bankColumns", Scope.WRITE)
    async def columns(self, visitor: Visitor) -> HttpResponse:
        """Show the statement's columns with sample cells and suggested fields."""
        return await _columns_dialog(visitor, None)

    @console_form("/finances/files/{upload}", "chooseStatementColumns", Scope.WRITE)
    @console_form("/events/{event}/payments/files/{upload}", "chooseBankColumns", Scope.WRITE)
    async def choose(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Record the payments using the chosen columns, or preview the result."""
        body = {
            "columns": {
                name.removeprefix("column."): field
                for name, field in fields.items()
                if name.startswith("column.") and field
            },
            "decimal": fields.get("decimal", ""),
            "dry_run": fields.get("action") != "record",
            **chosen_encoding(fields),
        }
        path = f"{_upload_path(visitor)}/record"
        try:
            report = await visitor.api.call(BankReport, "POST", path, body, query=event_query(visitor))
        except Problem as problem:
            return await _columns_dialog(visitor, fields, problem)
        if report.dry_run:
            return await _columns_dialog(visitor, fields, report=report)
        return await _dialog(visitor, report=report)


async def import_statement(visitor: Visitor, upload: Upload) -> HttpResponse:
    """Import a statement and show the report, or redirect to the column mapping page."""
    query = event_query(visitor)
    dry_run = {"dry_run": "true"} if upload.fields.get("action") == "check" else {}
    try:
        try:
            report = await post_file(visitor, BankReport, _API_PATH, upload, query | dry_run)
        except Problem as problem:
            if _COLUMN_FAULTS.isdisjoint(error.code for error in problem.errors):
                raise
            stored = await post_file(visitor, BankUploadOut, f"{_API_PATH}/uploads", upload, query)
            return visitor.redirect(f"{payments_page(visitor)}/files/{stored.id}")
    except Problem as problem:
        faults = visitor.fault_texts(problem) if upload.content else [visitor.text["files"]["missing"]]
        return await _dialog(visitor, problem, fault_texts=faults)
    return await _dialog(visitor, report=report)


async def _dialog(
    visitor: Visitor,
    problem: Problem | None = None,
    report: BankReport | None = None,
    template: str = "bank_file.html",
    **values: Any,
) -> HttpResponse:
    event = await event_in_path(visitor)
    back = payments_page(visitor)
    questions = [payment for payment in report.payments if payment.question] if report else []
    concerns_other_events = any(
        event and payment.event and payment.event.id != event.id for payment in questions
    )
    return visitor.page(
        template,
        problem,
        event=event,
        back=back,
        upload_to=f"{back}/files" if event else back,
        report=report,
        outcome=list(_outcome(visitor, report)) if report else [],
        questions_page=(FINANCES_PAGE if concerns_other_events else back) if questions else "",
        event_name=partial(event_name, visitor),
        **values,
    )


def _outcome(visitor: Visitor, report: BankReport) -> Iterator[str]:
    """Yield sentences that summarize the import, starting with the recorded payments."""
    words = visitor.text["bank_report"]["outcome"]
    sums = report.summary
    if sums.recorded:
        money = visitor.fmt.money(sums.recorded_minor, sums.currency)
        yield words["would_record" if report.dry_run else "recorded"].format(count=sums.recorded, sum=money)
    else:
        yield words["none"]
    for name in ("questions", "known", "skipped", "other_events"):
        if count := getattr(sums, name):
            yield words[name].format(count=count)


async def _columns_dialog(
    visitor: Visitor, fields: Fields | None, problem: Problem | None = None, report: BankReport | None = None
) -> HttpResponse:
    query = event_query(visitor) | chosen_encoding(fields or {})
    upload = await visitor.api.read(BankUploadOut, _upload_path(visitor), **query)
    words = visitor.text["bank_file"]
    if fields is None:
        fields = {f"column.{column.column}": column.field or "" for column in upload.columns}
    faults = {}
    others = []
    for pointer, text in visitor.faults(problem).items():
        if pointer.startswith(("/columns/", "/decimal")):
            faults[pointer[1:].replace("columns/", "column.")] = text
        else:
            others.append(f"{words.get(pointer[1:], '')} {text}".strip())
    return await _dialog(
        visitor,
        problem,
        report,
        "bank_columns.html",
        columns=upload.columns,
        encoding=upload.encoding,
        meanings=[("", words["ignore"]), *((field, words[field]) for field in upload.fields)],
        fields=fields,
        faults=faults,
        fault_texts=others,
    )


def _upload_path(visitor: Visitor) -> str:
    return f"{_API_PATH}/uploads/{quote(visitor.request.params['upload'])}"
