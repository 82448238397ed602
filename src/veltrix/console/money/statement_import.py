"""The page to say what the columns of a bank's file are, and to record its payments then."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from veltrix.console.common.events import event_of
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

ASKED: Final = frozenset({"no_amounts", "two_readings", "unknown_direction"})
"""The faults of a file that the organizer can settle on this page."""


class BankFilePages:
    """Handlers of this page."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/payments/files/{upload}", "bankColumns", Scope.WRITE)
    @signed_in
    async def columns(self, visitor: Visitor) -> HttpResponse:
        """The columns with some of their cells, and what each probably is."""
        return await self._page(visitor)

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
            report = await visitor.api.post(f"{_path(visitor)}/record", body)
        except Problem as problem:
            return await self._page(visitor, fields, problem)
        return await self._page(visitor, fields, report=report)

    @staticmethod
    async def _page(
        visitor: Visitor,
        fields: Fields | None = None,
        problem: Problem | None = None,
        report: dict[str, Any] | None = None,
    ) -> HttpResponse:
        seen = await visitor.api.get(_path(visitor))
        if fields is None:
            fields = {f"column.{each['column']}": each["field"] or "" for each in seen["columns"]}
        return visitor.page(
            "bank_file.html", problem, event=await event_of(visitor), seen=seen, fields=fields, report=report,
            faults={} if problem is None else visitor.faults(problem),
        )  # fmt: skip


def _path(visitor: Visitor) -> str:
    """The path of the uploaded file in the API."""
    params = visitor.call.params
    return f"/v1/events/{params['event']}/payments/uploads/{quote(params['upload'])}"
