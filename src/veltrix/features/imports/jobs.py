"""Imports a spreadsheet of attendees as a background job.

1. `upload` stores the file, encrypted and for a day, and suggests a field for each column.
2. `preview` takes the organizer's mapping, such as column B to "email", and creates the job.
3. The job runner calls `step` for a dry run, and again for the real import once the organizer begins it.

Each row's command id is derived from the job and the row, and an id is decided only once. An interrupted
import therefore restarts from the first row without registering anybody twice.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, QuestionKind
from veltrix.domain.orders.registration import Arrangement, RegistrationStatus
from veltrix.features.bulk.job_operations import JobOut, job_created
from veltrix.features.bulk.job_reports import ItemResult, JobReports, ListedPerson, ReportProgress
from veltrix.features.events.operations import load_own_event
from veltrix.features.imports.file_reader import (
    ImportList,
    ListReader,
    place_fields,
)
from veltrix.features.imports.operations import IMPORT_MEDIA_TYPES, IMPORT_ROUTE, NDJSON
from veltrix.features.imports.parsing.column_mapping import present_fields
from veltrix.features.imports.report import RowReport
from veltrix.features.imports.run import Importer, ImportOptions, ImportSpec
from veltrix.formats.formatting.date_parsing import DayMonth
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RequestIdentity
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.due_work import INTERNAL
from veltrix.foundation.jobs.files import StoredFile, TemporaryFiles, event_files_subject
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.spreadsheets.code_pages import ENCODING, chosen_code_page
from veltrix.foundation.spreadsheets.file_overview import (
    ChosenStatus,
    CodePage,
    FileOverview,
    SeenColumn,
    TextEncoding,
)
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.foundation.web.problems import TYPE_PREFIX, FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    created_response,
    require_media_type,
)
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports

UPLOAD_PREFIX: Final = "upl_"
UPLOAD_MEDIA_TYPES: Final = tuple(media_type for media_type in IMPORT_MEDIA_TYPES if media_type != NDJSON)
# The fields to which a column can be mapped at any event.
_FIELDS: Final = (
    "name", "first", "last", "email", "categories", "variation", "quantity", "guests", "status", "cancelled",
    "paid", "price", "order", "buyer_name", "buyer_first", "buyer_last", "buyer_email", "locale",
    "form_version",
)  # fmt: skip
_METADATA_PREFIX: Final = "metadata."
_SUMMARY_PREFIX: Final = b'{"summary":'

_QUERY_HINT: Final = re.compile(r" \(API\s?: [^)]*\)")
"""Matches the hint about a query parameter in an error message, which does not apply to jobs."""


class UploadOut(msgspec.Struct):
    """An uploaded list. Each column has sample values and a suggested `field`.

    `fields` lists the fields that a column can be mapped to; `metadata.NAME` stores the column as metadata.
    `product` is the product that exported the list, if recognized. `arrangements` lists the applicable
    payment arrangements. `rows_without_email` counts the rows that need the option `missing_email`.
    """

    id: str
    rows: int
    sheet: str
    other_sheets: list[str]
    columns: list[SeenColumn]
    fields: list[str]
    product: str
    arrangements: list[Arrangement]
    rows_without_email: int = 0
    encoding: TextEncoding | UnsetType = UNSET


class ImportBody(msgspec.Struct, forbid_unknown_fields=True):
    """The field of each column, by column letter. Other columns are ignored.

    `category` is the ticket of rows that name none. `again`: also register people whose registration was
    cancelled. `dates`: whether day or month comes first in dates such as 3/10/2031, if the file does not show
    it. `incomplete`: also register people who lack answers to required questions. `tickets`: the category of
    each ticket name; empty to leave its rows out. `arrangement`: for rows that do not say whether they are
    paid. `statuses`: what each value in the column of statuses means; empty to leave its rows out.
    `missing_email`: also register people without an e-mail address. `encoding` replaces the upload's.
    """

    columns: Annotated[
        dict[Annotated[str, Meta(pattern="^[A-Z]{1,3}$")], Annotated[str, Meta(max_length=80)]],
        Meta(min_length=1, max_length=limits.SPREADSHEET_COLUMNS_MAX),
    ]
    ticket_type: Annotated[str, Meta(max_length=64)] = msgspec.field(default="", name="category")
    again: bool = False
    dates: DayMonth | UnsetType = UNSET
    incomplete: bool | UnsetType = UNSET
    tickets: (
        Annotated[
            dict[Annotated[str, Meta(max_length=limits.IMPORT_TICKET_NAME_MAX_CHARS)], str],
            Meta(max_length=limits.IMPORT_TICKET_NAMES_MAX),
        ]
        | UnsetType
    ) = UNSET
    arrangement: Arrangement | UnsetType = UNSET
    statuses: (
        Annotated[
            dict[Annotated[str, Meta(max_length=limits.IMPORT_TICKET_NAME_MAX_CHARS)], ChosenStatus],
            Meta(max_length=limits.IMPORT_STATUSES_MAX),
        ]
        | UnsetType
    ) = UNSET
    missing_email: bool | UnsetType = UNSET
    encoding: CodePage | UnsetType = UNSET


class ImportParams(ImportBody, kw_only=True):
    """The parameters of an import job. With `quiet`, the import sends no mail."""

    upload: str
    quiet: bool | UnsetType = UNSET


class ImportProgress(ReportProgress):
    """`mails` is the number of mails that the import sends."""

    mails: int | UnsetType = UNSET


class _StoredUpload(msgspec.Struct):
    """The stored record of an upload: the encrypted file, and the overview of its columns."""

    file: StoredFile
    seen: FileOverview

    @property
    def code_page(self) -> CodePage | None:
        return CodePage.named(self.seen.file.charset)


_Context = JobContext[ImportParams, ImportProgress]
_row_decoder = msgspec.json.Decoder(RowReport)


class ImportJobs:
    """The upload and preview operations, and the step of the import job."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        jobs: JobRunner,
        files: TemporaryFiles,
        reports: JobReports,
        requests: JobApiClient,
        reader: ListReader,
        importer: Importer,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._jobs = jobs
        self._files = files
        self._reports = reports
        self._api_client = requests
        self._reader = reader
        self._importer = importer
        self._uploads = RecordStore(ports.documents, signer, ports.entropy, "upload", _StoredUpload)
        self.job_kind = JobKind("import", ImportParams, ImportProgress, self.step)

    @Operation(
        "POST",
        "/v1/events/{event}/uploads",
        "uploadList",
        "Upload a list of people",
        ORGANIZER,
        "A spreadsheet (.xlsx, .ods, .xls) or CSV. The response lists its columns, each with a suggested "
        "field. Nobody is registered before `importUpload`. The list is deleted after a day.",
        scope=Scope.WRITE,
        query=(ENCODING,),
        body=tuple(BodySchema(None, media_type, "The list") for media_type in UPLOAD_MEDIA_TYPES),
        returns="The list's columns",
        problems=("unknown_event",),
    )
    async def upload(self, request: HttpRequest, organizer: str, query: Query) -> Created[UploadOut]:
        """Store a file and detect its columns."""
        media_type = require_media_type(request.headers.get(b"content-type"), UPLOAD_MEDIA_TYPES)
        event = (await load_own_event(self._event_cache, request)).event
        raw = await request.body(self._settings.current.import_max_bytes, limits.UPLOAD_TIMEOUT_S)
        overview = await cancel_on_disconnect(
            request, self._reader.inspect(raw, event, chosen_code_page(query))
        )

        async def content() -> AsyncIterator[bytes]:
            yield raw

        file = await self._files.write(organizer, event.id, "list", media_type, content())
        upload_id = UPLOAD_PREFIX + request.derive_bytes("upload", 16).hex()
        now_ms = self._ports.clock.now_ms()
        record = self._uploads.new(
            organizer, upload_id, _StoredUpload(file, overview), now_ms,
            event=event.id, about=event_files_subject(event.id), expires_ms=file.expires_ms,
        )  # fmt: skip
        await self._uploads.add(record)
        path = f"/v1/events/{event.id}/uploads/{upload_id}"
        return created_response(self._upload_out(upload_id, overview, event), path)

    @Operation(
        "GET",
        "/v1/events/{event}/uploads/{upload}",
        "getUpload",
        "Read the columns of an uploaded list",
        ORGANIZER,
        scope=Scope.WRITE,
        query=(ENCODING,),
        returns="The list's columns",
        problems=("unknown_event", "unknown_file"),
    )
    async def read(self, upload_id: str, event: Event, query: Query) -> UploadOut:
        upload = await self._load_upload(event.organizer, event.id, upload_id)
        overview = await self._overview(upload, event, chosen_code_page(query))
        return self._upload_out(upload_id, overview, event)

    @Operation(
        "POST",
        "/v1/events/{event}/uploads/{upload}/import",
        "importUpload",
        "Preview the import of a list",
        ORGANIZER,
        "Checks every row by the rules of a registration, but registers nobody. `getJobReport` has the result"
        " of each row, and `beginJob` imports them.",
        scope=Scope.WRITE,
        example={"columns": {"A": "name", "B": "email"}, "category": "regular"},
        returns="The job, with the status `preview` when it is ready",
        problems=("unknown_event", "unknown_file"),
    )
    async def preview(
        self, request: HttpRequest, key: ApiKey, upload_id: str, body: ImportBody, event: Event
    ) -> Created[JobOut]:
        """Start a job that does a dry run and then waits until the organizer begins it."""
        upload = await self._load_upload(event.organizer, event.id, upload_id)
        if body.encoding is upload.code_page:
            body.encoding = UNSET  # an older process can then run the job too
        overview = await self._overview(upload, event, body.encoding or None)
        if faults := list(_mapping_faults(body, event, overview)):
            raise invalid_body(*faults)
        params = ImportParams(**msgspec.structs.asdict(body), upload=upload_id)
        started = await self._jobs.start(
            key, self.job_kind, params, event=event.id, total=overview.rows,
            dedup_key=request.recorded_key, language=request.language,
        )  # fmt: skip
        job = await self._jobs.wait_for(started, limits.JOB_PREVIEW_WAIT_S)
        return job_created(job, request.language)

    async def step(self, context: _Context) -> NextStep:
        """Process all rows from the start: as a dry run until the job is begun, then for real."""
        if not context.job.begun:
            await self._process_rows(context)
            return Step.PREVIEWED
        await self._keep_upload(context, self._ports.clock.now_ms() + limits.JOB_KEPT_DAYS * limits.DAY_MS)
        await self._process_rows(context)
        await self._keep_upload(context, until_ms=None)
        return Step.CONTINUE if context.stopping else Step.DONE

    async def _keep_upload(self, context: _Context, until_ms: int | None) -> None:
        """Keep the upload until `until_ms`, so that the import survives a long outage.

        None restores the normal expiry. A change of less than a day is skipped.
        """
        record = await self._uploads.get(context.organizer, context.params.upload)
        if record is None:
            return
        file = record.value.file
        expires_ms = until_ms or file.expires_ms
        if abs(expires_ms - record.document.expires_ms) >= limits.DAY_MS:
            await self._files.keep_until(context.organizer, file, expires_ms)
            await self._uploads.change(record, record.value, expires_ms=expires_ms)

    async def _process_rows(self, context: _Context) -> None:
        """Run the import and record each row's result.

        Raises `Problem` if an outage left a row undecided; the other rows keep their results when the step is
        retried.
        """
        job = context.job
        reports = self._reports
        params = context.params
        reports.reset(context)
        import_list = await self._read_rows(context)
        job.total = len(import_list.rows)
        cached_event = await self._event_cache.latest(context.event)
        path = f"/v1/events/{context.event}/imports"
        # The importer expects an HTTP request, so build one. The job's id is the idempotency key.
        http_request = self._api_client.build_request(
            context, "POST", path, b"", {"accept-language": job.language}
        )
        identity = RequestIdentity(
            IMPORT_ROUTE, job.by, context.id, is_key_generated=False, actor=Actor.ORGANIZER
        )
        options = ImportOptions(
            dry_run=not job.begun,
            reregister_cancelled=params.again,
            allow_missing_answers=params.incomplete is True,
            allow_missing_email=params.missing_email is True,
            quiet=params.quiet is True,
        )
        import_run = self._importer.prepare(
            ImportSpec(http_request, cached_event, identity, import_list, options)
        )
        # Jobs slow down while visitors' requests are waiting. Declare the import's own requests, so that the
        # runner does not mistake them for visitors.
        self._jobs.rush.job_requests += self._settings.current.import_in_flight
        unsaved_rows = list[RowReport]()
        needs_retry = False
        try:
            async with aclosing(import_run.report()) as lines:
                async for line in lines:
                    if context.stopping:
                        return
                    if len(unsaved_rows) == limits.JOB_CHUNK:
                        chunk, unsaved_rows = unsaved_rows, []
                        await self._add_results(context, chunk)
                        await context.throttle()
                    if not line.startswith(_SUMMARY_PREFIX):
                        row = _row_decoder.decode(line)
                        needs_retry = needs_retry or _is_interrupted(row)
                        unsaved_rows.append(row)
        finally:
            self._jobs.rush.job_requests -= self._settings.current.import_in_flight
            await self._add_results(context, unsaved_rows)
        context.progress.mails = import_run.mail_count
        if needs_retry:
            raise Problem("overloaded")

    async def _add_results(self, context: _Context, rows: list[RowReport]) -> None:
        """Add rows to the job's report.

        Erasing a person's data deletes the upload. From then on no names are stored, as one could be theirs.
        """
        results = [_job_result(row) for row in rows]
        people: dict[int, ListedPerson] = {
            row.sheet_row or row.row: row.person for row in rows if row.person is not UNSET
        }
        if people and await self._uploads.get(context.organizer, context.params.upload) is not None:
            await self._reports.store_people(context, people)
        await self._reports.add(context, results)

    async def _read_rows(self, context: _Context) -> ImportList:
        """Parse the uploaded file with the job's column mapping. Raises `Problem`."""
        params = context.params
        upload = await self._load_upload(context.organizer, context.event, params.upload)
        raw = await self._content(context.organizer, upload)
        cached_event = await self._event_cache.latest(context.event)
        read_options = await self._reader.options(cached_event.event, params.encoding or upload.code_page)
        read_options.columns = params.columns
        read_options.ticket_type = params.ticket_type
        read_options.dates = params.dates or ""
        read_options.tickets = params.tickets or {}
        read_options.reregister_cancelled = params.again
        read_options.arrangement, read_options.statuses = params.arrangement or None, params.statuses or {}
        return await self._reader.read(raw, read_options)

    async def _overview(self, upload: _StoredUpload, event: Event, chosen: CodePage | None) -> FileOverview:
        """Return the stored overview, or read the file again if another code page was chosen."""
        if chosen in (None, upload.code_page):
            return upload.seen
        return await self._reader.inspect(await self._content(event.organizer, upload), event, chosen)

    async def _content(self, organizer: str, upload: _StoredUpload) -> bytes:
        return b"".join([part async for part in self._files.read(organizer, upload.file)])

    async def _load_upload(self, organizer: str, event: str, upload_id: str) -> _StoredUpload:
        """Load an upload of the event. Raises `Problem` unknown_file if there is none."""
        record = await self._uploads.get(organizer, upload_id)
        if record is None or record.document.event != event:
            raise Problem("unknown_file")
        return record.value

    @staticmethod
    def _upload_out(upload_id: str, overview: FileOverview, event: Event) -> UploadOut:
        has_prices = any(ticket_type.price_minor for ticket_type in event.spec.ticket_types)
        # An arrangement, such as "paid elsewhere", matters only if tickets cost money or need confirming.
        may_arrange = has_prices or event.spec.holds is not None
        return UploadOut(
            upload_id,
            overview.rows,
            overview.file.sheet,
            overview.file.other_sheets,
            overview.columns,
            _mappable_fields(event),
            overview.file.product,
            list(Arrangement) if may_arrange else [],
            overview.rows_without_email,
            overview.file.encoding or UNSET,
        )


def _mappable_fields(event: Event) -> list[str]:
    return [
        *_FIELDS,
        *place_fields(event.spec),
        *(f"answers.{question.key}" for question in event.spec.form.questions),
    ]


def _mapping_faults(body: ImportBody, event: Event, overview: FileOverview) -> Iterator[FieldFault]:
    """The validation errors in a column mapping."""
    allowed = _mappable_fields(event)
    mapped = list(body.columns.values())
    for column, field in body.columns.items():
        names_metadata_key = field.startswith(_METADATA_PREFIX) and field != _METADATA_PREFIX
        if field not in allowed and not names_metadata_key:
            yield FieldFault(f"/columns/{column}", "wrong_value", {"expected": ", ".join(allowed)})
        elif mapped.count(field) > 1:
            yield FieldFault(f"/columns/{column}", "twice")
    main_type_keys = [
        ticket_type.key for ticket_type in event.spec.ticket_types if ticket_type.addon_to is None
    ]
    if body.ticket_type and body.ticket_type not in main_type_keys:
        yield FieldFault("/category", "wrong_value", {"expected": ", ".join(main_type_keys)})
    all_type_keys = [ticket_type.key for ticket_type in event.spec.ticket_types]
    if not set((body.tickets or {}).values()) <= {"", *all_type_keys}:
        yield FieldFault("/tickets", "wrong_value", {"expected": ", ".join(all_type_keys)})
    for name in ("name",) if body.missing_email else ("name", "email"):
        if name not in present_fields(mapped):
            yield FieldFault(f"/{name}", "not_chosen")
    if "categories" not in mapped and not body.ticket_type and len(main_type_keys) > 1:
        yield FieldFault("/category", "not_chosen")
    date_fields = {
        f"answers.{question.key}"
        for question in event.spec.form.questions
        if question.kind is QuestionKind.DATE
    }
    if body.dates is UNSET and any(
        seen_column.ambiguous_dates and body.columns.get(seen_column.column) in date_fields
        for seen_column in overview.columns
    ):
        yield FieldFault("/dates", "not_chosen")


def _is_interrupted(row: RowReport) -> bool:
    """Whether an outage or timeout hit the row, so that it needs a retry. Internal errors are not retried."""
    return row.result == "undecided" or (row.result == "failed" and row.problem != TYPE_PREFIX + INTERNAL)


def _job_result(row: RowReport) -> ItemResult:
    """Convert the importer's report of a row for the job, which counts waitlisted rows separately."""
    texts = [row.explanation or ""] if row.errors is UNSET else []
    faults = (*(row.errors or ()), *(row.warnings or ()))
    texts += [
        f"{fault.column or fault.field}: {fault.fault}, {_QUERY_HINT.sub('', fault.remedy)}."
        for fault in faults
    ]
    is_waitlisted = row.result == "accepted" and row.status == RegistrationStatus.WAITLISTED
    return ItemResult(
        RegistrationStatus.WAITLISTED.value if is_waitlisted else row.result,
        row.registration or "",
        row.sheet_row or row.row,
        " ".join(filter(None, texts)),
    )
