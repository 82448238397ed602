"""Handles bank statements whose columns are not recognized automatically. The upload is stored encrypted for
a day, and imported once the organizer has mapped its columns."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from veltrix.commands.event_cache import EventCache
from veltrix.commands.rules_versions import RulesVersions
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.rules_versions import MONEY_SOURCES
from veltrix.events.operations import load_own_event
from veltrix.jobs.files import StoredFile, TemporaryFiles, event_files_subject
from veltrix.payments.bank.statement_import import TYPES, BankReport, StatementImportOperations
from veltrix.payments.bank.statements.columns import StatementField
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy
from veltrix.records.store import RecordStore
from veltrix.spreadsheets.reader_protocol import FileOverview, SeenColumn
from veltrix.web.disconnects import cancel_on_disconnect
from veltrix.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.web.problems import FieldFault, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse, json_response, require_media_type

UPLOAD: Final = "pay_"
_BODY_TIMEOUT_S: Final = 600.0
_SIGNS: Final = {"": "", "point": ".", "comma": ","}
_MONEY: Final = (StatementField.AMOUNT, StatementField.CREDIT)
_SEVERAL: Final = (StatementField.TEXT, StatementField.PAYER)


class BankUploadOut(msgspec.Struct):
    """An uploaded bank file. Each column has some of its cells, and the `field` that it probably is.

    `fields` are all that a column can be. `amount` is negative for money that went out, or has a `direction`
    beside it; `credit` and `debit` are columns for what came in and went out.
    """

    id: str
    rows: int
    columns: list[SeenColumn]
    fields: list[str]


class BankColumns(msgspec.Struct, forbid_unknown_fields=True):
    """What the columns of a bank file are, by their letters. Others are ignored.

    `decimal` is the sign before the cents, if the file does not tell it. With `dry_run`, nothing is recorded.
    """

    columns: Annotated[
        dict[Annotated[str, Meta(pattern="^[A-Z]{1,3}$")], Annotated[str, Meta(max_length=20)]],
        Meta(min_length=1, max_length=limits.SPREADSHEET_COLUMNS_MAX),
    ]
    decimal: Literal["", "point", "comma"] = ""
    dry_run: bool = False


class _Upload(msgspec.Struct):
    """What is stored about a file."""

    file: StoredFile
    seen: FileOverview


_decoder = msgspec.json.Decoder(BankColumns)


class StatementUploadOperations:
    """Takes bank files, shows their columns, and records them as the organizer reads them."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        rules: RulesVersions,
        files: TemporaryFiles,
        payments: StatementImportOperations,
    ) -> None:
        self._clock = clock
        self._entropy = entropy
        self._settings = settings
        self._event_cache = event_cache
        self._rules = rules
        self._files = files
        self._payments = payments
        self._uploads = RecordStore(documents, signer, entropy, "bank-file", _Upload)

    @Operation(
        "POST",
        "/v1/events/{event}/payments/uploads",
        "uploadPayments",
        "Upload a bank's file to say what its columns are",
        ORGANIZER,
        "For tables in which `importPayments` does not find the amounts. Nothing is recorded before"
        " `recordUploadedPayments`. The file is deleted after a day.",
        scope=Scope.WRITE,
        body=tuple(BodySchema(None, media_type, "The file") for media_type in TYPES),
        answers={201: BodySchema(BankUploadOut, meaning="The file's columns")},
        problems=("unknown_event",),
    )
    async def upload(self, request: HttpRequest) -> HttpResponse:
        """Store a file and look at its columns."""
        kind = require_media_type(request.headers.get(b"content-type"), TYPES)
        entry = await load_own_event(self._event_cache, request)
        event, raw = entry.event, await request.body(self._settings.current.import_max_bytes, _BODY_TIMEOUT_S)
        seen = await cancel_on_disconnect(request, self._payments.look(raw, entry))

        async def content() -> AsyncIterator[bytes]:
            yield raw

        file = await self._files.write(event.organizer, event.id, "payments", kind, content())
        upload, now_ms = UPLOAD + self._entropy.token(16).hex(), self._clock.now_ms()
        record = self._uploads.new(
            event.organizer, upload, _Upload(file, seen), now_ms,
            event=event.id, about=event_files_subject(event.id), expires_ms=file.expires_ms,
        )  # fmt: skip
        await self._uploads.add(record)
        path = f"/v1/events/{event.id}/payments/uploads/{upload}"
        return json_response(_out(upload, seen), 201, [(b"location", path.encode())])

    @Operation(
        "GET",
        "/v1/events/{event}/payments/uploads/{upload}",
        "getUploadedPayments",
        "Read the columns of an uploaded bank file",
        ORGANIZER,
        scope=Scope.WRITE,
        answers={200: BodySchema(BankUploadOut, meaning="The file's columns")},
        problems=("unknown_event", "unknown_file"),
    )
    async def read(self, request: HttpRequest) -> HttpResponse:
        """The columns again."""
        event = (await load_own_event(self._event_cache, request)).event
        found = await self._find(event.organizer, event.id, request.params["upload"])
        return json_response(_out(request.params["upload"], found.seen))

    @Operation(
        "POST",
        "/v1/events/{event}/payments/uploads/{upload}/record",
        "recordUploadedPayments",
        "Record the payments in an uploaded bank file",
        ORGANIZER,
        "Like `importPayments`, with the columns that you choose.",
        scope=Scope.WRITE,
        body=(BodySchema(BankColumns, example={"columns": {"A": "day", "B": "text", "C": "amount"}}),),
        answers={200: BodySchema(BankReport, meaning="What became of each payment")},
        problems=("unknown_event", "unknown_file", "upgrade_in_progress"),
    )
    async def record(self, request: HttpRequest) -> HttpResponse:
        """Record the payments with these columns."""
        body = await request.json(_decoder, self._settings.current.body_max_bytes)
        entry = await load_own_event(self._event_cache, request)
        event = entry.event
        await self._rules.require(entry.partition, MONEY_SOURCES)
        found = await self._find(event.organizer, event.id, request.params["upload"])
        if faults := list(_faults(body)):
            raise invalid_body(*faults)
        raw = b"".join([part async for part in self._files.read(event.organizer, found.file)])
        rows = self._payments.read(raw, entry, body.columns, _SIGNS[body.decimal])
        report = await self._payments.take(
            request, entry, await cancel_on_disconnect(request, rows), dry_run=body.dry_run
        )
        return json_response(report)

    async def _find(self, organizer: str, event: str, upload: str) -> _Upload:
        """An uploaded file. Raises `Problem` unknown_file."""
        found = await self._uploads.get(organizer, upload)
        if found is None or found.document.event != event:
            raise Problem("unknown_file")
        return found.value


def _out(upload: str, seen: FileOverview) -> BankUploadOut:
    return BankUploadOut(upload, seen.rows, seen.columns, [field.value for field in StatementField])


def _faults(body: BankColumns) -> Iterator[FieldFault]:
    """What is wrong with the chosen columns."""
    known, chosen = [field.value for field in StatementField], list(body.columns.values())
    for column, field in body.columns.items():
        if field not in known:
            yield FieldFault(f"/columns/{column}", "wrong_value", {"expected": ", ".join(known)})
        elif chosen.count(field) > 1 and field not in _SEVERAL:
            yield FieldFault(f"/columns/{column}", "twice")
    if not set(_MONEY) & set(chosen):
        yield FieldFault("/amount", "not_chosen")
