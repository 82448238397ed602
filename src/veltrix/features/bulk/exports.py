"""Exports the registrations that match a filter in a background job, for large events.

The job writes a temporary file, which the organizer downloads through the jobs API.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.features.bulk.actions import read_registrations
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.registrations.exports import RegistrationExports
from veltrix.features.registrations.selections import people_query, select_registration_ids
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.jobs.files import FileProgress, TemporaryFiles
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.spreadsheets.xlsx_export import XLSX
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Queries


class ExportFormat(StrEnum):
    """A file format. `excel` is CSV for spreadsheet programs, and `readable` a workbook with localized
    headings, ticket names and answers."""

    XLSX = "xlsx"
    READABLE = "readable"
    EXCEL = "excel"
    CSV = "csv"
    NDJSON = "ndjson"


class ExportRows(StrEnum):
    """Whether a row is a registration or a seat."""

    REGISTRATION = "registration"
    SEAT = "seat"


MetadataKeys = Annotated[
    list[Annotated[str, Meta(min_length=1, max_length=limits.METADATA_KEY_MAX_CHARS)]],
    Meta(max_length=limits.METADATA_MAX_KEYS),
]


class ExportBody(msgspec.Struct, forbid_unknown_fields=True):
    """An export, and its selection as filters of `listRegistrations`, such as `{"status": "waitlisted"}`.

    `metadata` has the keys that get a column; without it, all that the event's registrations have.
    """

    people: Annotated[dict[str, str], Meta(max_length=20)] = {}
    format: ExportFormat = ExportFormat.XLSX
    by: ExportRows = ExportRows.REGISTRATION
    metadata: MetadataKeys | UnsetType = UNSET


_CONTENT_TYPES: Final = {
    ExportFormat.XLSX: XLSX,
    ExportFormat.READABLE: XLSX,
    ExportFormat.NDJSON: "application/x-ndjson",
    ExportFormat.CSV: "text/csv; charset=utf-8",
    ExportFormat.EXCEL: "text/csv; charset=utf-8",
}


class ExportJobs:
    def __init__(
        self,
        queries: Queries,
        signer: Signer,
        event_cache: EventCache,
        jobs: JobRunner,
        files: TemporaryFiles,
        exports: RegistrationExports,
        people: PeopleSearch,
    ) -> None:
        self._queries = queries
        self._signer = signer
        self._event_cache = event_cache
        self._jobs = jobs
        self._files = files
        self._exports = exports
        self._people = people
        self.job_kind = JobKind("export", ExportBody, FileProgress, self.step)

    @Operation(
        "POST",
        "/v1/events/{event}/exports",
        "startExport",
        "Export people in the background",
        ORGANIZER,
        "For large events, and for groups that a search finds. When the job is done, `getJobFile` downloads"
        " the file.",
        scope=Scope.READ,
        example={"people": {"status": "confirmed"}, "format": "xlsx"},
        returns="The job",
        problems=("unknown_event",),
    )
    async def start(
        self, request: HttpRequest, key: ApiKey, body: ExportBody, cached_event: CachedEvent
    ) -> Created[JobOut]:
        people_query(self._signer, cached_event.event, body.people)  # validates the filter
        started_job = await self._jobs.start(
            key, self.job_kind, body,
            event=cached_event.event.id, dedup_key=request.recorded_key, language=request.language,
        )  # fmt: skip
        job = await self._jobs.wait_for(started_job, limits.JOB_PREVIEW_WAIT_S)
        return job_created(job, request.language)

    async def step(self, context: JobContext[ExportBody, FileProgress]) -> NextStep:
        """Write the whole file. After a crash, the export starts over."""
        body = context.params
        cached_event = await self._event_cache.latest(context.event)
        ids = await select_registration_ids(self._people, self._signer, cached_event.event, body.people)
        context.job.done, context.job.total = 0, len(ids)

        async def pages() -> AsyncIterator[list[Registration]]:
            async for page in read_registrations(self._queries, context.event, ids):
                yield page
                context.job.done += len(page)
                # Let waiting requests run before the next page.
                await context.throttle()

        metadata_keys = body.metadata or []
        if body.metadata is UNSET:
            metadata_keys = await self._exports.metadata_keys(cached_event.event.id)
        suffix = {ExportFormat.EXCEL: "csv", ExportFormat.READABLE: "xlsx"}.get(
            body.format, body.format.value
        )
        context.progress.file = await self._files.write(
            context.organizer,
            context.event,
            f"{cached_event.event.spec.slug}-{body.by}s.{suffix}",
            _CONTENT_TYPES[body.format],
            self._exports.stream_file(
                cached_event, pages(), body.by, body.format, metadata_keys, context.job.language
            ),
        )
        return Step.DONE
