"""Imports a bank statement, for the event in the page's path or for all. If its columns are not recognized, a
page asks for them."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

import msgspec

from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.console.common.uploads import Upload, post_file
from veltrix.payments.bank.statement_report import BankReport
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_COLUMN_FAULTS: Final = frozenset({"no_amounts", "two_readings", "unknown_direction"})


async def import_statement(visitor: Visitor, upload: Upload) -> BankReport | HttpResponse:
    """The report, or a redirect to the page that asks for the columns. Raises `Problem`."""
    query = {"dry_run": "true"} if upload.fields.get("action") == "check" else {}
    try:
        return msgspec.convert(await post_file(visitor, _api_path(visitor), upload, query), BankReport)
    except Problem as problem:
        if _COLUMN_FAULTS.isdisjoint(error.code for error in problem.errors):
            raise
    stored = await post_file(visitor, f"{_api_path(visitor)}/uploads", upload)
    return visitor.go(f"{payments_page(visitor)}/files/{stored['id']}")


def payments_page(visitor: Visitor) -> str:
    """The page with the unmatched payments of this page's event, or of all."""
    event = visitor.call.params.get("event")
    return f"/console/events/{event}/payments" if event else "/console/finances"


class BankFilePages:
    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/finances/files/{upload}", "statementColumns", Scope.WRITE)
    @console_page("GET", "/events/{event}/payments/files/{upload}", "bankColumns", Scope.WRITE)
    @signed_in
    async def columns(self, visitor: Visitor) -> HttpResponse:
        """The columns with some of their cells, and what each probably is."""
        return await self._page(visitor)

    @console_page("POST", "/finances/files/{upload}", "chooseStatementColumns", Scope.WRITE)
    @console_page("POST", "/events/{event}/payments/files/{upload}", "chooseBankColumns", Scope.WRITE)
    @signed_in
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """Record the payments with the chosen columns, or only say what would happen."""
        fields = await visitor.form()
        body = {
            "columns": {
                name.removeprefix("column."): field
                for name, field in fields.items()
                if name.startswith("column.") and field
            },
            "decimal": fields.get("decimal", ""),
            "dry_run": fields.get("action") != "record",
        }
        try:
            report = await visitor.api.call(BankReport, "POST", f"{_upload_path(visitor)}/record", body)
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return await self._page(visitor, fields, report=report)

    @staticmethod
    async def _page(
        visitor: Visitor,
        fields: Fields | None = None,
        problem: Problem | None = None,
        report: BankReport | None = None,
    ) -> HttpResponse:
        seen = await visitor.api.get(_upload_path(visitor))
        if fields is None:
            fields = {f"column.{column['column']}": column["field"] or "" for column in seen["columns"]}
        event: dict[str, Any] | None = await event_of(visitor) if "event" in visitor.call.params else None
        return visitor.page(
            "bank_file.html", problem, event=event, seen=seen, fields=fields, report=report,
            faults={} if problem is None else visitor.faults(problem),
        )  # fmt: skip


def _api_path(visitor: Visitor) -> str:
    event = visitor.call.params.get("event")
    return f"/v1/events/{event}/payments" if event else "/v1/bank-statements"


def _upload_path(visitor: Visitor) -> str:
    return f"{_api_path(visitor)}/uploads/{quote(visitor.call.params['upload'])}"
