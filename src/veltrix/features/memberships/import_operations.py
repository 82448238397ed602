"""Imports a spreadsheet into a membership list: upload it, preview the changes, and import it.

An import writes each block of the list at most once, so it needs no background job. After an interruption,
importing the same file again completes it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Mapping
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.imports.file_reader import field_fault, run_isolated
from veltrix.features.imports.jobs import UPLOAD_MEDIA_TYPES, UPLOAD_PREFIX
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.features.memberships.editing import LIST_PATH, ListEditor, check_household, check_limits
from veltrix.features.memberships.import_plan import ImportPlan
from veltrix.features.memberships.schemas import (
    MembershipImportIn,
    MembershipImportOut,
    MembershipUploadOut,
    RowFault,
)
from veltrix.features.memberships.spreadsheet import Sheet, read_membership_file
from veltrix.features.memberships.store import MEMBERSHIP_PREFIX, Household
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.jobs.files import ANY_EVENT, StoredFile, TemporaryFiles
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.spreadsheets.code_pages import CodePages
from veltrix.foundation.web.operations import MEMBERSHIPS, BodySchema, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, require_media_type
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.registration import Ports

_UPLOAD_PATH: Final = LIST_PATH + "/uploads/{upload}"


class MembershipImportOperations:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        editor: ListEditor,
        files: TemporaryFiles,
        isolation: Isolation,
        code_pages: CodePages,
    ) -> None:
        self._clock = ports.clock
        self._settings = settings
        self._editor = editor
        self._files = files
        self._isolation = isolation
        self._code_pages = code_pages
        self._uploads = RecordStore(ports.documents, signer, ports.entropy, "membership-upload", StoredFile)

    @Operation(
        "POST",
        LIST_PATH + "/uploads",
        "uploadMemberships",
        "Upload a spreadsheet of memberships",
        MEMBERSHIPS,
        "A workbook (.xlsx, .ods, .xls) or CSV. Nothing changes before `importMemberships`. The file is"
        " deleted after a day, or when somebody is erased.",
        scope=Scope.WRITE,
        replay="upload",
        body=tuple(BodySchema(None, media_type, "The spreadsheet") for media_type in UPLOAD_MEDIA_TYPES),
        returns="The upload",
        problems=("not_found",),
    )
    async def upload(
        self, request: HttpRequest, organizer: str, membership_list_id: str
    ) -> MembershipUploadOut:
        media_type = require_media_type(request.headers.get(b"content-type"), UPLOAD_MEDIA_TYPES)
        await self._editor.load(organizer, membership_list_id)
        raw = await request.body(self._settings.current.import_max_bytes, limits.UPLOAD_TIMEOUT_S)
        sheet = await self._parse(organizer, raw, MembershipImportIn())

        async def content() -> AsyncIterator[bytes]:
            yield raw

        upload_id = UPLOAD_PREFIX + request.derive_bytes("upload", 16).hex()
        if await self._uploads.get(organizer, upload_id) is None:
            file = await self._files.write(organizer, ANY_EVENT, "memberships", media_type, content())
            now_ms = self._clock.now_ms()
            await self._uploads.put(organizer, upload_id, None, file, now_ms, expires_ms=file.expires_ms)
        return MembershipUploadOut(upload_id, len(sheet.rows), sheet.encoding or msgspec.UNSET)

    @Operation(
        "POST",
        _UPLOAD_PATH + "/preview",
        "previewMembershipImport",
        "Preview the import of memberships",
        MEMBERSHIPS,
        scope=Scope.WRITE,
        idempotency=Idempotency.READ_ONLY,
        example={},
        returns="What would change",
        problems=("not_found", "unknown_file"),
    )
    async def preview(
        self, organizer: str, membership_list_id: str, upload_id: str, body: MembershipImportIn
    ) -> MembershipImportOut:
        await self._editor.load(organizer, membership_list_id)
        sheet = await self._read_upload(organizer, upload_id, body)
        stored = await self._editor.store.households.read(organizer, membership_list_id)
        today = await self._editor.days.today(organizer)
        plan = await _compared(ImportPlan(sheet, body, self._clock.now_ms(), today, str), stored)
        check_limits({**stored, **plan.changed})
        return plan.report

    @Operation(
        "POST",
        _UPLOAD_PATH + "/import",
        "importMemberships",
        "Import memberships",
        MEMBERSHIPS,
        "Adds and updates memberships, and mails nobody. Rows that share an address each count.",
        scope=Scope.WRITE,
        replay="preview",
        example={"end_missing": True},
        returns="What has changed. A repeated request shows what would change now",
        problems=("not_found", "unknown_file"),
    )
    async def run(
        self,
        request: HttpRequest,
        organizer: str,
        membership_list_id: str,
        upload_id: str,
        body: MembershipImportIn,
    ) -> MembershipImportOut:
        def id_of_row(number: int) -> str:
            return MEMBERSHIP_PREFIX + request.derive_bytes(f"row {number}", 16).hex()

        async with self._editor.locked(organizer, membership_list_id):
            sheet = await self._read_upload(organizer, upload_id, body)
            _check_importable(sheet)
            stored = await self._editor.store.households.read(organizer, membership_list_id)
            today = await self._editor.days.today(organizer)
            plan = await _compared(ImportPlan(sheet, body, self._clock.now_ms(), today, id_of_row), stored)
            await self._editor.write(organizer, membership_list_id, stored, plan.changed)
        return plan.report

    async def _read_upload(self, organizer: str, upload_id: str, body: MembershipImportIn) -> Sheet:
        record = await self._uploads.get(organizer, upload_id)
        if record is None:
            raise Problem("unknown_file")
        raw = b"".join([part async for part in self._files.read(organizer, record.value)])
        return await self._parse(organizer, raw, body)

    async def _parse(self, organizer: str, raw: bytes, body: MembershipImportIn) -> Sheet:
        options = ReadOptions(
            ticket_types={},
            questions=[],
            rows_max=limits.MEMBERSHIPS_PER_LIST_MAX,
            code_pages=await self._code_pages.likely(organizer, body.encoding),
            columns=dict(body.columns),
            dates=body.dates or "",
        )
        with await run_isolated(self._isolation, read_membership_file, raw, options) as output:
            sheet = msgspec.json.decode(output.read(), type=Sheet)
        if sheet.faults:
            raise invalid_body(*map(field_fault, sheet.faults))
        return sheet


async def _compared(plan: ImportPlan, stored: Mapping[str, Household]) -> ImportPlan:
    """Compare every address of the file and the list, and let other requests run in between."""
    for addresses in small_batches(list({**plan.rows, **stored})):
        for address in addresses:
            check_household(address, len(plan.rows.get(address, ())))
            plan.compare(address, stored.get(address, ()))
        await asyncio.sleep(0)
    return plan


def _check_importable(sheet: Sheet) -> None:
    """Refuse to guess dates, and to end a whole list because the wrong column was chosen."""
    if not any(row.address for row in sheet.rows):
        raise invalid_body(FieldFault("/columns", "no_addresses"))
    for row in sheet.rows:
        if row.fault is RowFault.AMBIGUOUS_DATE:
            raise invalid_body(FieldFault("/dates", "ambiguous_date", {"given": row.given}))
