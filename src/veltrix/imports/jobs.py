"""Imports in the background: upload a list, say what its columns are, see a preview, and begin.

The list is stored encrypted for a day. A row becomes an ordinary registration whose command id is made of the
job and the row, so an import that was interrupted continues from the start without registering anybody twice.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import Request
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, QuestionKind
from veltrix.domain.registration import RegistrationStatus
from veltrix.events.operations import owned
from veltrix.imports.file_reader import ImportList, look_at_spreadsheet, read_order, read_spreadsheet
from veltrix.imports.operations import NDJSON, ROUTE, TYPES
from veltrix.imports.report import RowReport
from veltrix.imports.run import Importer, ImportOrder, Options
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.files import Files, StoredFile, files_of
from veltrix.jobs.runner import PREVIEWED, JobContext, JobKind, Jobs
from veltrix.organizers.bulk.job_operations import JobOut, job_out
from veltrix.organizers.bulk.job_reports import JobReports, ReportProgress, Result
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports
from veltrix.records.store import Records
from veltrix.spreadsheets.date_parsing import DayMonth
from veltrix.spreadsheets.reader_protocol import Overview, SeenColumn
from veltrix.web.disconnects import unless_gone
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer, require_type

UPLOAD: Final = "upl_"
_BODY_TIMEOUT_S: Final = 600.0
_AGAIN_MAX: Final = 4
_TYPES: Final = tuple(each for each in TYPES if each != NDJSON)
_FIELDS: Final = ("name", "first", "last", "email", "categories", "locale", "form_version")
_METADATA: Final = "metadata."
_SUMMARY: Final = b'{"summary":'
_UNSETTLED: Final = ("undecided", "failed")


class UploadOut(msgspec.Struct):
    """An uploaded list. Each column has some of its cells, and the `field` that it probably is.

    `fields` are all that a column can be; with `metadata.` and a name, it is kept as metadata.
    """

    id: str
    rows: int
    sheet: str
    other_sheets: list[str]
    columns: list[SeenColumn]
    fields: list[str]


class ImportBody(msgspec.Struct, forbid_unknown_fields=True):
    """What the columns of a list are, by their letters. Others are ignored.

    `category` is the ticket of rows that name none. `again`: also register people whose registration was
    cancelled. `dates`: what comes first in dates such as 3/10/2031, if the list does not tell. `incomplete`:
    also register people who lack answers to required questions.
    """

    columns: Annotated[
        dict[Annotated[str, Meta(pattern="^[A-Z]{1,3}$")], Annotated[str, Meta(max_length=80)]],
        Meta(min_length=1, max_length=limits.SPREADSHEET_COLUMNS_MAX),
    ]
    category: Annotated[str, Meta(max_length=64)] = ""
    again: bool = False
    dates: DayMonth | UnsetType = UNSET
    incomplete: bool | UnsetType = UNSET


class ImportParams(ImportBody, kw_only=True):
    """What a job imports. `quiet`: without a mail to anybody."""

    upload: str
    quiet: bool | UnsetType = UNSET


class ImportProgress(ReportProgress):
    """`mails` is the number of mails that the import sends."""

    mails: int | UnsetType = UNSET


class _Upload(msgspec.Struct):
    """What is stored about a list."""

    file: StoredFile
    seen: Overview


_Context = JobContext[ImportParams, ImportProgress]
_decoder = msgspec.json.Decoder(ImportBody)
_row = msgspec.json.Decoder(RowReport)


class ImportJobs:
    """Takes lists, and imports them."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        jobs: Jobs,
        files: Files,
        reports: JobReports,
        requests: JobRequests,
        isolation: Isolation,
        importer: Importer,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._jobs = jobs
        self._files = files
        self._reports = reports
        self._requests = requests
        self._isolation = isolation
        self._importer = importer
        self._uploads = Records(ports.documents, signer, ports.entropy, "upload", _Upload)
        self.job_kind = JobKind("import", ImportParams, ImportProgress, self.step)

    @Operation(
        "POST",
        "/v1/events/{event}/uploads",
        "uploadList",
        "Upload a list of people",
        ORGANIZER,
        "A spreadsheet (.xlsx, .ods, .xls) or CSV. The answer has its columns, and what each probably is."
        " Nobody is registered before `importUpload`. The list is deleted after a day.",
        scope=Scope.WRITE,
        body=tuple(Shape(None, media_type, "The list") for media_type in _TYPES),
        answers={201: Shape(UploadOut, meaning="The list's columns")},
        problems=("unknown_event",),
    )
    async def upload(self, call: Call) -> Answer:
        """Store a list and look at its columns."""
        organizer = call.organizer_key.organizer
        kind = require_type(call.headers.get(b"content-type"), _TYPES)
        event = (await owned(self._event_cache, call)).event
        raw = await call.body(self._settings.current.import_max_bytes, _BODY_TIMEOUT_S)
        order = read_order(event.spec, self._settings.current.import_max_rows)
        seen = await unless_gone(call, look_at_spreadsheet(self._isolation, raw, order))

        async def content() -> AsyncIterator[bytes]:
            yield raw

        file = await self._files.write(organizer, event.id, "list", kind, content())
        upload, now_ms = UPLOAD + self._ports.entropy.token(16).hex(), self._ports.clock.now_ms()
        record = self._uploads.new(
            organizer, upload, _Upload(file, seen), now_ms,
            event=event.id, about=files_of(event.id), expires_ms=file.expires_ms,
        )  # fmt: skip
        await self._uploads.add(record)
        path = f"/v1/events/{event.id}/uploads/{upload}"
        return json_answer(_out(upload, seen, event), 201, [(b"location", path.encode())])

    @Operation(
        "GET",
        "/v1/events/{event}/uploads/{upload}",
        "getUpload",
        "Read the columns of an uploaded list",
        ORGANIZER,
        scope=Scope.WRITE,
        answers={200: Shape(UploadOut, meaning="The list's columns")},
        problems=("unknown_event", "unknown_file"),
    )
    async def read(self, call: Call) -> Answer:
        """The columns again."""
        event = (await owned(self._event_cache, call)).event
        found = await self._find(event.organizer, event.id, call.params["upload"])
        return json_answer(_out(call.params["upload"], found.seen, event))

    @Operation(
        "POST",
        "/v1/events/{event}/uploads/{upload}/import",
        "importUpload",
        "Preview the import of a list",
        ORGANIZER,
        "Checks every row by the rules of a registration, but registers nobody. `getJobReport` has the result"
        " of each row, and `beginJob` imports them.",
        scope=Scope.WRITE,
        keyed=True,
        body=(Shape(ImportBody, example={"columns": {"A": "name", "B": "email"}, "category": "regular"}),),
        answers={201: Shape(JobOut, meaning="The job, with the status `preview` when it is ready")},
        problems=("unknown_event", "unknown_file"),
    )
    async def preview(self, call: Call) -> Answer:
        """Start a job that checks the rows and waits for its beginning."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        event = (await owned(self._event_cache, call)).event
        upload = call.params["upload"]
        found = await self._find(event.organizer, event.id, upload)
        if faults := list(_faults(body, event, found.seen)):
            raise invalid_body(*faults)
        params = ImportParams(**msgspec.structs.asdict(body), upload=upload)
        started = await self._jobs.start(
            call.organizer_key, self.job_kind, params,
            event=event.id, total=found.seen.rows, once=call.idempotency_key() or "", language=call.language,
        )  # fmt: skip
        job = await self._jobs.rested(started, limits.JOB_PREVIEW_WAIT_S)
        return json_answer(job_out(job, call.language), 201, [(b"location", f"/v1/jobs/{job.id}".encode())])

    async def step(self, context: _Context) -> int | None:
        """Check all rows, or import them."""
        job, reports = context.job, self._reports
        params = context.params
        reports.begin_again(context)
        found = await self._list(context)
        job.total = len(found.rows)
        entry, path = await self._event_cache.latest(context.event), f"/v1/events/{context.event}/imports"
        call = self._requests.call(context, "POST", path, b"", {"accept-language": job.language})
        request = Request(ROUTE, job.by, context.id, False, Actor.ORGANIZER)
        options = Options(
            not job.begun,
            again=params.again,
            incomplete=params.incomplete is True,
            quiet=params.quiet is True,
        )
        importing = self._importer.prepare(ImportOrder(call, entry, request, found, options))
        self._jobs.requests += self._settings.current.import_in_flight
        rows: list[Result] = []
        try:
            async with aclosing(importing.report()) as lines:
                async for line in lines:
                    if context.stopping:
                        return 0
                    if len(rows) == limits.JOB_CHUNK:
                        await reports.add(context, rows)
                        await context.give_way()
                        rows = []
                    if not line.startswith(_SUMMARY):
                        rows.append(_result(_row.decode(line)))
        finally:
            self._jobs.requests -= self._settings.current.import_in_flight
            await reports.add(context, rows)
        context.progress.mails = importing.mails
        if any(each in job.counts for each in _UNSETTLED) and job.attempts <= _AGAIN_MAX:
            raise Problem("overloaded")  # rows that are decided keep their result when the step is repeated
        return None if job.begun else PREVIEWED

    async def _list(self, context: _Context) -> ImportList:
        """The rows of the list. Raises `Problem`."""
        params = context.params
        upload = await self._find(context.organizer, context.event, params.upload)
        raw = b"".join([part async for part in self._files.read(context.organizer, upload.file)])
        entry = await self._event_cache.latest(context.event)
        reading = read_order(entry.event.spec, self._settings.current.import_max_rows)
        reading.columns, reading.category, reading.dates = params.columns, params.category, params.dates or ""
        return await read_spreadsheet(self._isolation, raw, reading)

    async def _find(self, organizer: str, event: str, upload: str) -> _Upload:
        """An uploaded list. Raises `Problem` unknown_file."""
        found = await self._uploads.get(organizer, upload)
        if found is None or found.document.event != event:
            raise Problem("unknown_file")
        return found.value


def _out(upload: str, seen: Overview, event: Event) -> UploadOut:
    return UploadOut(upload, seen.rows, seen.file.sheet, seen.file.other_sheets, seen.columns, _fields(event))


def _fields(event: Event) -> list[str]:
    """What a column can be."""
    return [*_FIELDS, *(f"answers.{each.key}" for each in event.spec.form.questions)]


def _faults(body: ImportBody, event: Event, seen: Overview) -> Iterator[FaultAt]:
    """What is wrong with the chosen columns."""
    known, chosen = _fields(event), list(body.columns.values())
    for column, field in body.columns.items():
        if field not in known and not (field.startswith(_METADATA) and field != _METADATA):
            yield FaultAt(f"/columns/{column}", "wrong_value", {"expected": ", ".join(known)})
        elif chosen.count(field) > 1:
            yield FaultAt(f"/columns/{column}", "twice")
    categories = [each.key for each in event.spec.categories if each.addon_to is None]
    if body.category and body.category not in categories:
        yield FaultAt("/category", "wrong_value", {"expected": ", ".join(categories)})
    if not {"name", "first", "last"} & set(chosen):
        yield FaultAt("/name", "not_chosen")
    if "email" not in chosen:
        yield FaultAt("/email", "not_chosen")
    if "categories" not in chosen and not body.category and len(categories) > 1:
        yield FaultAt("/category", "not_chosen")
    dates = {f"answers.{each.key}" for each in event.spec.form.questions if each.kind is QuestionKind.DATE}
    if body.dates is UNSET and any(
        each.ambiguous_dates and body.columns.get(each.column) in dates for each in seen.columns
    ):
        yield FaultAt("/dates", "not_chosen")


def _result(row: RowReport) -> Result:
    """A row of the report. Who would only wait is counted apart."""
    texts = [row.explanation or ""] if row.errors is UNSET else []
    found = (*(row.errors or ()), *(row.warnings or ()))
    texts += [f"{each.column or each.field}: {each.fault}, {each.remedy}." for each in found]
    waits = row.result == "accepted" and row.status == RegistrationStatus.WAITLISTED
    return Result(
        RegistrationStatus.WAITLISTED.value if waits else row.result,
        row.registration or "",
        row.sheet_row or row.row,
        " ".join(filter(None, texts)),
    )
