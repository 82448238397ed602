"""The dialog for importing and exporting attendees. Its form also accepts a bank statement."""

from __future__ import annotations

from typing import Final

from veltrix.features.bulk.job_operations import JobPage
from veltrix.features.imports.jobs import UploadOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import PageGroup, Visitor, console_page
from veltrix.pages.console.common.uploads import post_file, read_upload
from veltrix.pages.console.event.job_view import JOB_KINDS, job_status, job_title
from veltrix.pages.console.money.statement_import import import_statement
from veltrix.ports.access import Scope

_EXPORT_PARAMS: Final = ("by", "format", "status", "payment", "category")
"""The query parameters that are passed on to the export API."""
_JOBS_SHOWN: Final = 10


class FilePages(PageGroup):
    """Handlers of uploads and downloads."""

    @console_page("GET", "/events/{event}/files", "files", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        return await files_page(visitor)

    @console_page("GET", "/events/{event}/export", "exportFile", Scope.READ)
    async def export(self, visitor: Visitor) -> Sendable:
        """A file with the people that the filters select."""
        event, parameters = visitor.event_id, visitor.query
        query = {name: parameters[name] for name in _EXPORT_PARAMS if parameters.get(name)}
        return await visitor.api.send("GET", f"/v1/events/{event}/export", query=query)

    @console_page("POST", "/events/{event}/files", "uploadFile", Scope.WRITE)
    async def upload(self, visitor: Visitor) -> HttpResponse:
        """Upload an attendee list, or import a bank statement."""
        submitted = await read_upload(visitor)
        event = visitor.event_id
        if not submitted.content:
            return await files_page(visitor, fault=visitor.text["files"]["missing"])
        try:
            if submitted.fields.get("kind") == "payments":
                return await import_statement(visitor, submitted)
            upload = await post_file(visitor, UploadOut, f"/v1/events/{event}/uploads", submitted)
            return visitor.redirect(f"/console/events/{event}/lists/{upload.id}")
        except Problem as problem:
            return await files_page(visitor, problem)


async def files_page(visitor: Visitor, problem: Problem | None = None, fault: str = "") -> HttpResponse:
    event = await read_event(visitor)
    jobs = await visitor.api.read(JobPage, "/v1/jobs", event=event.id, limit=_JOBS_SHOWN)
    if problem is not None:
        fault = " ".join(visitor.faults(problem).values())
    recent = [
        (job, job_title(visitor, event, job), job_status(visitor, job))
        for job in jobs.items
        if job.kind in JOB_KINDS
    ]
    return visitor.page("files.html", problem, event=event, recent=recent, fault=fault)
