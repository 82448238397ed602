"""The pages of background work: bulk actions, downloads, and what became of them."""

from __future__ import annotations

from typing import Any, Final
from urllib.parse import quote, urlencode

from veltrix.console.common.events import event_of, titles_of
from veltrix.console.common.forms import new_key
from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.formatting.number_parsing import parse_count
from veltrix.organizers.bulk.actions import DISCONTINUATIONS, Action
from veltrix.organizers.bulk.job_operations import JobOut
from veltrix.organizers.bulk.job_reports import EXPLAINED, ListedPerson, ReportPage
from veltrix.ports.access import Scope
from veltrix.registrations.selections import SELECTION
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse, Sendable
from veltrix.web.url_repair import lenient_query

_ROWS_SHOWN: Final = 100
_GOOD: Final = frozenset({"done", "accepted", "meant"})
_ENDED: Final = frozenset({"done", "stopped", "failed"})


class JobPages:
    """Handlers of these pages."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/events/{event}/actions", "bulkAction", Scope.WRITE)
    @signed_in
    async def choose(self, visitor: Visitor) -> HttpResponse:
        """What to do with everybody whom the address selects. It may name an action to begin with, or
        `end_tickets` for the kinds of tickets that can be ended."""
        return await self._choose(visitor, {"action": lenient_query(visitor.call.scope).get("action", "")})

    @console_page("POST", "/events/{event}/actions", "previewBulkAction", Scope.WRITE)
    @signed_in
    async def preview(self, visitor: Visitor) -> HttpResponse:
        """Make a preview, and show it."""
        fields, event = await visitor.form(), visitor.call.params["event"]
        action = fields.get("action", "")
        body: dict[str, Any] = {"action": action, "people": _selection(visitor)}
        if action in (Action.ADD_TAG, Action.REMOVE_TAG):
            body["tag"] = fields.get("tag", "")
        if action == Action.RETURN_PART and fields.get("percent", "").strip():
            body["percent"] = parse_count(fields["percent"])
        try:
            job = await visitor.api.call(
                JobOut, "POST", f"/v1/events/{event}/actions", body, key=fields.get("key", "")
            )
        except Problem as problem:
            return await self._choose(visitor, fields, problem)
        return visitor.go(f"/console/events/{event}/jobs/{job.id}")

    async def _choose(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event, people = await event_of(visitor), _selection(visitor)
        found = await visitor.api.get(
            f"/v1/events/{event['id']}/registrations", **{"q": " ", **people, "limit": 1}
        )
        faults = {} if problem is None else visitor.faults(problem)
        return visitor.page(
            "bulk_action.html", problem, event=event, found=found, fields=fields, key=new_key(visitor),
            actions=[each.value for each in Action if each not in DISCONTINUATIONS], back=urlencode(people),
            titles=titles_of(visitor, event), faults=faults,
        )  # fmt: skip

    @console_page("POST", "/events/{event}/exports", "startExport", Scope.READ)
    @signed_in
    async def export(self, visitor: Visitor) -> HttpResponse:
        """Make a file of everybody whom the address selects. A small one is downloaded at once."""
        fields, event = await visitor.form(), visitor.call.params["event"]
        status = {"status": fields["status"]} if fields.get("status") else {}
        body = {
            "people": status | _selection(visitor),
            "by": fields.get("by") or "registration",
            "format": fields.get("format") or "readable",
        }
        # Without the form's key: after a download the page stays, and the next file must be a new one.
        job = await visitor.api.call(JobOut, "POST", f"/v1/events/{event}/exports", body)
        path = f"/console/events/{event}/jobs/{job.id}"
        return visitor.go(f"{path}/file" if job.file else path)

    @console_page("GET", "/events/{event}/jobs/{job}", "job", Scope.READ)
    @signed_in
    async def job(self, visitor: Visitor) -> HttpResponse:
        """A preview, the progress, or the result."""
        return await self._job(visitor)

    @console_page("POST", "/events/{event}/jobs/{job}", "jobAction", Scope.WRITE)
    @signed_in
    async def act(self, visitor: Visitor) -> HttpResponse:
        """Begin or stop the work."""
        fields, path = await visitor.form(), f"/v1/jobs/{quote(visitor.call.params['job'])}"
        if fields.get("action") == "begin":
            is_import = (await visitor.api.read(JobOut, path)).kind == "import"
            await visitor.api.post(f"{path}/begin", {"mail": bool(fields.get("mail")) or not is_import})
        elif fields.get("action") == "stop":
            await visitor.api.ask("DELETE", path)
        else:
            raise Problem("not_found")
        return visitor.go(visitor.call.scope["path"])

    @console_page("GET", "/events/{event}/jobs/{job}/file", "jobFile", Scope.READ)
    @signed_in
    async def file(self, visitor: Visitor) -> Sendable:
        """The file that was made."""
        return await visitor.api.send("GET", f"/v1/jobs/{quote(visitor.call.params['job'])}/file")

    @console_page("GET", "/events/{event}/jobs/{job}/report", "jobReport", Scope.READ)
    @signed_in
    async def report(self, visitor: Visitor) -> Sendable:
        """What became of everybody, as a file for spreadsheet programs."""
        path = f"/v1/jobs/{quote(visitor.call.params['job'])}/report"
        return await visitor.api.send("GET", path, query={"format": "xlsx"})

    async def _job(self, visitor: Visitor) -> HttpResponse:
        event, path = await event_of(visitor), f"/v1/jobs/{quote(visitor.call.params['job'])}"
        job = await visitor.api.read(JobOut, path)
        if job.event not in (None, event["id"]):
            raise Problem("unknown_job")
        others = sorted(job.counts.keys() - _GOOD)
        shown = ReportPage([], None)
        if job.status == "preview" and job.kind == "action":
            shown = await visitor.api.read(ReportPage, f"{path}/report", limit=_ROWS_SHOWN)
        elif job.status == "preview" or (others and job.begun and job.status in _ENDED):
            wanted = ",".join([*others, EXPLAINED])
            shown = await visitor.api.read(ReportPage, f"{path}/report", result=wanted, limit=_ROWS_SHOWN)
        rows, has_more = shown.items, shown.next_cursor is not None
        if job.status == "preview" and job.kind == "import":  # first what needs a look, then the others
            people = await visitor.api.read(
                ReportPage, f"{path}/report", result="accepted", limit=_ROWS_SHOWN
            )
            rows = rows + [row for row in people.items if not row.explanation]
            has_more = has_more or people.next_cursor is not None
        holds = job.kind == "import" and any(
            row.result == "accepted" and row.person and _is_held(row.person, event) for row in rows
        )
        return visitor.page(
            "job.html", event=event, job=job, rows=rows, more=has_more, holds=holds,
            ended=job.status in _ENDED, titles=titles_of(visitor, event),
        )  # fmt: skip


def _is_held(person: ListedPerson, event: dict[str, Any]) -> bool:
    """Whether an imported row has a price and falls under the event's payment terms."""
    priced = {category["key"] for category in event["categories"] if category["price"]["amount_minor"]}
    keys = (key for ticket in person.tickets for key in (ticket.category, *ticket.addons))
    return person.arrangement is None and not priced.isdisjoint(keys)


def _selection(visitor: Visitor) -> dict[str, str]:
    """The people whom the address selects, as the page of people does."""
    given = lenient_query(visitor.call.scope)
    return {name: given[name] for name in SELECTION if given.get(name)}
