"""Exports a selection of people as a file."""

from __future__ import annotations

from veltrix.features.bulk.job_operations import JobOut
from veltrix.foundation.web.requests import Sendable
from veltrix.pages.console.common.pages import Fields, Visitor


async def export_people(visitor: Visitor, selection: Fields, by: str, file_format: str) -> Sendable:
    """Start a job, whose file is downloaded at once if it is small.

    While nothing can be saved, the file is streamed instead. That download has no filter by metadata.
    """
    path, options = f"/events/{visitor.event_id}", {"by": by, "format": file_format}
    if not visitor.console.can_save() and "metadata" not in selection:
        return await visitor.api.send("GET", f"/v1{path}/export", query=selection | options)
    # Do not send the form's Idempotency-Key: the page stays open after a download, and submitting it again
    # must create a new file.
    job = await visitor.api.call(JobOut, "POST", f"/v1{path}/exports", {"people": selection, **options})
    return visitor.redirect(f"/console{path}/jobs/{job.id}{'/file' if job.file else ''}")
