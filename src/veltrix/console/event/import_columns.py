"""The page to say what the columns of an uploaded list are."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote

from veltrix.console.common.events import best, event_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.domain.registration import Arrangement
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_KEEP: Final = "metadata"
_KEY_MAX_CHARS: Final = 64
_LEAVE_OUT: Final = "-"


class ImportPages:
    """Handlers of this page."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/lists/{upload}", "columns", Scope.WRITE)
    @signed_in
    async def columns(self, visitor: Visitor) -> HttpResponse:
        """The columns with some of their cells, and what each probably is."""
        return await self._columns(visitor)

    @console_page("POST", "/events/{event}/lists/{upload}", "chooseColumns", Scope.WRITE)
    @signed_in
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """Make a preview with the chosen columns."""
        fields, event = await visitor.form(), visitor.call.params["event"]
        upload = quote(visitor.call.params["upload"])
        chosen = {name.removeprefix("column."): field for name, field in fields.items()
                  if name.startswith("column.") and field}  # fmt: skip
        for column, field in chosen.items():
            if field == _KEEP:
                name = fields.get(f"heading.{column}") or column
                chosen[column] = f"{_KEEP}.{name[:_KEY_MAX_CHARS]}"
        body: dict[str, Any] = {
            "columns": chosen, "category": fields.get("category", ""), "again": bool(fields.get("again")),
            "incomplete": bool(fields.get("incomplete")),
        }  # fmt: skip
        if fields.get("dates"):
            body["dates"] = fields["dates"]
        if fields.get("arrangement"):
            body["arrangement"] = fields["arrangement"]
        seen = await visitor.api.get(f"/v1/events/{event}/uploads/{upload}")
        ticket_column, unknown = _unknown_tickets(seen, fields)
        if unknown and not ticket_column["field"] and not unknown.keys() & fields.keys():
            return await self._columns(visitor, fields)  # the page has not asked for these names yet
        choices = {name: fields[field] for field, name in unknown.items() if fields.get(field)}
        if choices:
            body["tickets"] = {name: "" if key == _LEAVE_OUT else key for name, key in choices.items()}
        path = f"/v1/events/{event}/uploads/{upload}/import"
        try:
            job = await visitor.api.post(path, body, key=fields.get("key", ""))
        except Problem as problem:
            return await self._columns(visitor, fields, problem)
        return visitor.go(f"/console/events/{event}/jobs/{job['id']}")

    async def _columns(
        self, visitor: Visitor, fields: Fields | None = None, problem: Problem | None = None
    ) -> HttpResponse:
        event, upload = await event_of(visitor), quote(visitor.call.params["upload"])
        seen = await visitor.api.get(f"/v1/events/{event['id']}/uploads/{upload}")
        required = {f"answers.{each['key']}" for each in event["form"]["questions"] if each["required"]}
        if fields is None:
            fields = {f"column.{each['column']}": each["field"] or "" for each in seen["columns"]}
            fields["incomplete"] = "" if required <= set(fields.values()) else "1"
            fields["arrangement"] = Arrangement.PAY_LATER
        return visitor.page(
            "columns.html", problem, event=event, seen=seen, fields=fields, key=new_key(visitor),
            faults={} if problem is None else visitor.faults(problem), names=_names(visitor, event, seen),
            asks_date=any(each["ambiguous_dates"] for each in seen["columns"]), required=bool(required),
            unknown_tickets=_unknown_tickets(seen, fields)[1], leave_out=_LEAVE_OUT,
        )  # fmt: skip


def _unknown_tickets(seen: dict[str, Any], fields: Fields) -> tuple[dict[str, Any], dict[str, str]]:
    """The column that is chosen for tickets, and its unknown names by the form field that maps each."""
    for column in seen["columns"]:
        if fields.get(f"column.{column['column']}") == "categories":
            names = enumerate(column["unknown_tickets"])
            return column, {f"ticket.{column['column']}.{index}": name for index, name in names}
    return {}, {}


def _names(visitor: Visitor, event: dict[str, Any], seen: dict[str, Any]) -> dict[str, str]:
    """The names of all that a column can be."""
    words = visitor.text["columns"]
    labels = {f"answers.{each['key']}": best(each["label"], visitor) for each in event["form"]["questions"]}
    names = {field: labels.get(field) or words.get(field, "") for field in seen["fields"]}
    return {field: name for field, name in names.items() if name} | {_KEEP: words["keep"]}
