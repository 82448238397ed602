"""API operations that import bank statements, to record the buyers' transfers as payments.

Usually one request sends and imports the file. A table whose columns are not recognized is uploaded first,
stored encrypted for a day, and imported once the organizer has mapped its columns.

A request covers one event or all events; its `scope` says which. If a request is repeated with the same
idempotency key, the method named by `replay` answers instead, and changes nothing.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import Annotated, Final, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.payments.bank.statement_import import StatementImporter, StatementReader
from veltrix.features.payments.bank.statement_report import BankReport
from veltrix.features.payments.bank.statement_scope import (
    ONE_EVENT,
    EventScope,
    StatementScope,
    event_scope,
    statement_scope,
)
from veltrix.features.payments.bank.statements.columns import StatementField
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.files import ANY_EVENT, StoredFile, TemporaryFiles, event_files_subject
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.spreadsheets.code_pages import ENCODING, chosen_code_page
from veltrix.foundation.spreadsheets.file_overview import CodePage, FileOverview, SeenColumn, TextEncoding
from veltrix.foundation.spreadsheets.xlsx_export import XLSX
from veltrix.foundation.web.disconnects import cancel_on_disconnect
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    created_response,
    require_media_type,
)
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_MEDIA_TYPES: Final = (
    *("text/csv", XLSX, "application/vnd.ms-excel", "application/octet-stream"),
    *("text/plain", "application/xml", "text/xml", "application/zip"),
)
_UPLOAD_PREFIX: Final = "pay_"
_DECIMAL_SEPARATORS: Final = {"": "", "point": ".", "comma": ","}
_AMOUNT_FIELDS: Final = (StatementField.AMOUNT, StatementField.CREDIT)
"""The fields that give incoming amounts. A mapping needs at least one of them."""
_REPEATABLE_FIELDS: Final = (StatementField.TEXT, StatementField.PAYER)
"""The fields to which several columns may be mapped."""


class BankUploadOut(msgspec.Struct):
    """An uploaded bank file. Each column has sample values and a suggested `field`.

    `fields` lists the fields that a column can be mapped to. `amount` is negative for outgoing payments,
    unless there is a `direction` column. `credit` and `debit` are separate columns for incoming and outgoing
    amounts.
    """

    id: str
    rows: int
    columns: list[SeenColumn]
    fields: list[str]
    encoding: TextEncoding | UnsetType = UNSET


class BankColumns(msgspec.Struct, forbid_unknown_fields=True):
    """The field of each column of a bank file, by column letter. Other columns are ignored.

    `decimal` is the decimal separator, if it cannot be detected. With `dry_run`, nothing is recorded.
    `encoding` replaces the upload's.
    """

    columns: Annotated[
        dict[Annotated[str, Meta(pattern="^[A-Z]{1,3}$")], Annotated[str, Meta(max_length=20)]],
        Meta(min_length=1, max_length=limits.SPREADSHEET_COLUMNS_MAX),
    ]
    decimal: Literal["", "point", "comma"] = ""
    dry_run: bool = False
    encoding: CodePage | None = None


class _Upload(msgspec.Struct):
    file: StoredFile
    seen: FileOverview
    """The detected columns, with sample values."""

    @property
    def code_page(self) -> CodePage | None:
        encoding = self.seen.file.encoding
        return encoding.name if encoding else None


_DRY_RUN: Final = QueryParam(
    "dry_run",
    "`true`: report the result without changing anything.",
    {"type": "string", "enum": ["false", "true"], "default": "false"},
)
_STATEMENT_BODY: Final = tuple(
    BodySchema(None, media_type, "The bank statement") for media_type in _MEDIA_TYPES
)


class StatementOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        files: TemporaryFiles,
        reader: StatementReader,
        importer: StatementImporter,
        orders: OrderRows,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._files = files
        self._reader = reader
        self._importer = importer
        self._orders = orders
        self._uploads = RecordStore(ports.documents, signer, ports.entropy, "bank-file", _Upload)

    @Operation(
        "POST",
        "/v1/bank-statements",
        "importBankStatement",
        "Record the payments in a bank statement",
        ORGANIZER,
        "Accepts your bank's export: CSV, CAMT, MT940, a workbook, or a ZIP archive of these. Payments are "
        "matched by their reference. Ambiguous payments are queued for review. Sending the same or an "
        "overlapping file again records nothing twice. With `event`, payments for other events are only "
        "reported.",
        scope=Scope.WRITE,
        replay="_replay_statement",
        filters_by_event=True,
        query=(_DRY_RUN, ONE_EVENT, ENCODING),
        body=_STATEMENT_BODY,
        returns="The result of each row",
        problems=("unknown_event", "upgrade_in_progress"),
    )
    async def import_statement(self, request: HttpRequest, *, is_replay: bool = False) -> BankReport:
        """Import the statement in the request body.

        The replay of an idempotent request is always a dry run.
        """
        require_media_type(request.headers.get(b"content-type"), _MEDIA_TYPES)
        query = request.query("dry_run", "event", "encoding")
        dry_run = query.get("dry_run", "false")
        if dry_run not in ("false", "true"):
            raise invalid_query("dry_run", "wrong_value", expected="false, true")
        scope = await self._scope(request)
        raw = await request.body(self._settings.current.import_max_bytes)
        statement = await cancel_on_disconnect(
            request, self._reader.read(raw, scope, chosen_code_page(query))
        )
        request.is_dry_run = dry_run == "true" or is_replay
        return await self._importer.run(request, scope, statement, dry_run=request.is_dry_run)

    async def _replay_statement(self, request: HttpRequest) -> BankReport:
        return await self.import_statement(request, is_replay=True)

    @Operation(
        "POST",
        "/v1/bank-statements/uploads",
        "uploadBankStatement",
        "Upload a bank statement for column mapping",
        ORGANIZER,
        "For tables in which `importBankStatement` does not find the amounts. Nothing is recorded before"
        " `importUploadedBankStatement`. The file is deleted after a day. Send the same `event`, or none,"
        " in all requests about the file.",
        scope=Scope.WRITE,
        filters_by_event=True,
        query=(ONE_EVENT, ENCODING),
        body=_STATEMENT_BODY,
        returns="The file's columns",
        problems=("unknown_event",),
    )
    async def upload(self, request: HttpRequest, query: Query) -> Created[BankUploadOut]:
        media_type = require_media_type(request.headers.get(b"content-type"), _MEDIA_TYPES)
        scope = await self._scope(request)
        raw = await request.body(self._settings.current.import_max_bytes, limits.UPLOAD_TIMEOUT_S)
        overview = await cancel_on_disconnect(
            request, self._reader.read_columns(raw, scope, chosen_code_page(query))
        )

        async def content() -> AsyncIterator[bytes]:
            yield raw

        event = scope.event or ANY_EVENT
        file = await self._files.write(scope.organizer, event, "payments", media_type, content())
        # The id is derived from the request, so an idempotent retry gets the same id.
        upload_id = _UPLOAD_PREFIX + request.derive_bytes("upload", 16).hex()
        record = self._uploads.new(
            scope.organizer, upload_id, _Upload(file, overview), self._ports.clock.now_ms(),
            event=event, about=event_files_subject(event), expires_ms=file.expires_ms,
        )  # fmt: skip
        await self._uploads.add(record)
        location = f"/v1/bank-statements/uploads/{upload_id}" + (f"?event={event}" if scope.event else "")
        return created_response(_upload_out(upload_id, overview), location)

    @Operation(
        "GET",
        "/v1/bank-statements/uploads/{upload}",
        "getUploadedBankStatement",
        "Read the columns of an uploaded bank statement",
        ORGANIZER,
        scope=Scope.WRITE,
        filters_by_event=True,
        query=(ONE_EVENT, ENCODING),
        returns="The file's columns",
        problems=("unknown_event", "unknown_file"),
    )
    async def read_upload(self, request: HttpRequest, upload_id: str, query: Query) -> BankUploadOut:
        upload = await self._find_upload(request, await event_scope(self._event_cache, request))
        code_page = chosen_code_page(query)
        if code_page in (None, upload.code_page):
            return _upload_out(upload_id, upload.seen)
        scope = await self._scope(request)
        raw = await self._content(scope.organizer, upload)
        return _upload_out(upload_id, await self._reader.read_columns(raw, scope, code_page))

    @Operation(
        "POST",
        "/v1/bank-statements/uploads/{upload}/record",
        "importUploadedBankStatement",
        "Record the payments in an uploaded bank statement",
        ORGANIZER,
        "Like `importBankStatement`, with the columns that you choose.",
        scope=Scope.WRITE,
        replay="_replay_upload",
        filters_by_event=True,
        query=(ONE_EVENT,),
        example={"columns": {"A": "day", "B": "text", "C": "amount"}},
        returns="The result of each row",
        problems=("unknown_event", "unknown_file", "upgrade_in_progress"),
    )
    async def import_upload(
        self, request: HttpRequest, body: BankColumns, *, is_replay: bool = False
    ) -> BankReport:
        scope = await self._scope(request)
        upload = await self._find_upload(request, scope)
        if faults := list(_validate_columns(body)):
            raise invalid_body(*faults)
        raw = await self._content(scope.organizer, upload)
        code_page = body.encoding or upload.code_page
        reading = self._reader.read(raw, scope, code_page, body.columns, _DECIMAL_SEPARATORS[body.decimal])
        statement = await cancel_on_disconnect(request, reading)
        request.is_dry_run = body.dry_run or is_replay
        return await self._importer.run(request, scope, statement, dry_run=request.is_dry_run)

    async def _replay_upload(self, request: HttpRequest, body: BankColumns) -> BankReport:
        return await self.import_upload(request, body, is_replay=True)

    async def _scope(self, request: HttpRequest) -> StatementScope:
        return await statement_scope(
            self._ports.queries, self._orders, await event_scope(self._event_cache, request)
        )

    async def _content(self, organizer: str, upload: _Upload) -> bytes:
        return b"".join([part async for part in self._files.read(organizer, upload.file)])

    async def _find_upload(self, request: HttpRequest, scope: EventScope) -> _Upload:
        """Load the upload in the request's path. Raises `Problem` unknown_file."""
        record = await self._uploads.get(scope.organizer, request.params["upload"])
        if record is None or record.document.event != (scope.event or ANY_EVENT):
            raise Problem("unknown_file")
        return record.value


def _upload_out(upload_id: str, overview: FileOverview) -> BankUploadOut:
    return BankUploadOut(
        upload_id,
        overview.rows,
        overview.columns,
        [field.value for field in StatementField],
        overview.file.encoding or UNSET,
    )


def _validate_columns(body: BankColumns) -> Iterator[FieldFault]:
    known_fields = [field.value for field in StatementField]
    chosen_fields = list(body.columns.values())
    for column, field in body.columns.items():
        if field not in known_fields:
            yield FieldFault(f"/columns/{column}", "wrong_value", {"expected": ", ".join(known_fields)})
        elif chosen_fields.count(field) > 1 and field not in _REPEATABLE_FIELDS:
            yield FieldFault(f"/columns/{column}", "twice")
    if not set(_AMOUNT_FIELDS) & set(chosen_fields):
        yield FieldFault("/amount", "not_chosen")
