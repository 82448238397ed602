"""The background job that exports a month for accounting: an archive of all invoices and credit notes, and a
workbook with their totals.

The workbook also lists the month's payments and refunds, so that they can be reconciled with the documents.
"""

from __future__ import annotations

import asyncio
import io
import zipfile
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import chain
from typing import Annotated, Any, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.registration import Invoice, Registration, RegistrationStatus
from veltrix.formatting.formats import language_of
from veltrix.invoices.accounting_workbook import sheets_of
from veltrix.invoices.content import read_texts
from veltrix.invoices.layout import sheet_of
from veltrix.invoices.monthly_report import MonthlyReport, ReportDocument
from veltrix.invoices.operations import InvoiceOperations
from veltrix.invoices.pdf import InvoiceRenderInput, draw
from veltrix.invoices.uninvoiced_sales import needs_history
from veltrix.jobs.files import TemporaryFiles
from veltrix.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.organizers.bulk.job_operations import AccountingProgress, JobOut, job_out
from veltrix.ports.access import Scope
from veltrix.ports.isolation import Isolation
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.bookings import rebooking_records
from veltrix.registrations.history import facts_about
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.spreadsheets import xlsx_export
from veltrix.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.web.requests import HttpRequest, HttpResponse, json_response

_ZIP: Final = "application/zip"


class BooksBody(msgspec.Struct, forbid_unknown_fields=True):
    """The books of a month. Without `files`, only the workbook."""

    month: Annotated[str, Meta(pattern=r"^[0-9]{4}-(0[1-9]|1[0-2])$", examples=["2027-05"])]
    files: bool = True


_Context = JobContext[BooksBody, AccountingProgress]
_decoder = msgspec.json.Decoder(BooksBody)


class AccountingExport:
    """Starts the jobs that write the books, and does them."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        jobs: JobRunner,
        files: TemporaryFiles,
        isolation: Isolation,
        operations: InvoiceOperations,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._jobs = jobs
        self._files = files
        self._isolation = isolation
        self._operations = operations
        self._taken = rebooking_records(ports.documents, signer, ports.entropy)
        self.job_kind = JobKind("invoice_books", BooksBody, AccountingProgress, self.step)

    @Operation(
        "POST",
        "/v1/invoice-books",
        "writeInvoiceBooks",
        "Write the books of a month",
        ORGANIZER,
        "All invoices and cancellations of all your events, with the payments and refunds of the month. When "
        "the job is done, `getJobFile` downloads the file.",
        scope=Scope.ADMIN,
        keyed=True,
        body=(BodySchema(BooksBody, example={"month": "2027-05"}),),
        answers={201: BodySchema(JobOut, meaning="The job")},
    )
    async def start(self, request: HttpRequest) -> HttpResponse:
        """Start the job."""
        body = await request.json(_decoder, self._settings.current.body_max_bytes)
        started = await self._jobs.start(
            request.organizer_key,
            self.job_kind,
            body,
            once=request.idempotency_key() or "",
            language=request.language,
        )
        job = await self._jobs.wait_for(started, limits.JOB_PREVIEW_WAIT_S)
        return json_response(
            job_out(job, request.language), 201, [(b"location", f"/v1/jobs/{job.id}".encode())]
        )

    async def step(self, context: _Context) -> int | None:
        """Write the whole file. If the process dies, another begins again."""
        params, progress = context.params, context.progress
        month = await self.read(context.organizer, params.month, context)
        context.job.done, context.job.total = 0, len(month.documents)
        taxes, unpaid = month.taxes(), month.open(language_of(context.job.language))
        progress.taxes, progress.taxes_uninvoiced = taxes.invoiced, taxes.uninvoiced
        progress.taxes_together = taxes.together
        progress.open_invoices = unpaid[: limits.OPEN_INVOICES_LISTED]
        workbook = await xlsx_export.write_workbook(
            self._isolation, *sheets_of(month, language_of(context.job.language))
        )
        with workbook:
            if params.files:
                name, content_type = f"{params.month}.zip", _ZIP
                content: AsyncIterator[bytes] = self._archive(context, params.month, month, workbook.read())
            else:
                name, content_type = f"{params.month}.xlsx", xlsx_export.XLSX
                content = xlsx_export.chunks(workbook)
            progress.file = await self._files.write(context.organizer, "", name, content_type, content)
        return None

    async def read(self, organizer: str, month: str, context: _Context) -> MonthlyReport:
        """All documents and movements of a month, by event and number."""
        queries, found = self._ports.queries, MonthlyReport(month)
        after = ""
        while views := await queries.events(organizer, after, limits.PAGE_MAX_ROWS):
            for view in views:
                if not context.key.sees(view.event.id):
                    continue
                arrival = -1
                while page := await queries.registrations(
                    Filter(view.event.id), arrival, limits.PAGE_MAX_ROWS
                ):
                    arrival = page[-1].arrival
                    await self._add(found, view.event, page)
                    await context.give_way()
            after = views[-1].event.id
        found.sort()
        payers = list({each.registration.id: each.registration for each in found.movements}.values())
        for begin in range(0, len(payers), limits.PAGE_MAX_ROWS):
            some = payers[begin : begin + limits.PAGE_MAX_ROWS]
            opened = await decrypt_registrations(self._ports.vault, some)
            for each, data in zip(some, opened, strict=True):
                found.names[each.id] = "" if data.person is None else data.person.name
            await context.give_way()
        return found

    async def _add(self, found: MonthlyReport, event: Event, page: Sequence[Registration]) -> None:
        invoiced = [each for each in page if each.invoices]
        said = await read_texts(self._ports.vault, invoiced)
        texts = {each.id: theirs for each, theirs in zip(invoiced, said, strict=True)}
        for each in page:
            facts = await facts_about(self._ports.queries, each) if needs_history(event, each) else []
            history = [then for numbered in facts if (then := numbered.fact.registration) is not None]
            found.add(event, each, texts.get(each.id, ()), history)
            gone = event.status is EventStatus.CANCELLED or each.status is RegistrationStatus.CANCELLED
            if gone and event.spec.series is not None and each.payment is not UNSET:
                taken = await self._taken.get(event.organizer, each.id)
                if taken is not None and taken.value.registration:
                    found.add_change(event, each, taken.value.registration, taken.document.created_ms)

    async def _archive(
        self, context: _Context, name: str, month: MonthlyReport, workbook: bytes
    ) -> AsyncIterator[bytes]:
        """The workbook, and the files of all documents. Two processes draw at the same time."""
        sink = _Sink()
        with zipfile.ZipFile(sink, "w") as archive:
            archive.writestr(f"{name}.xlsx", workbook)
            for some in _portions(month.documents):
                await context.give_way()
                drawings = [await _sheets(part) for part in some]
                looks = await self._operations.looks(some[0][0].event, chain(*drawings))
                drawn = await asyncio.gather(
                    *(draw(self._isolation, looks, part, background=True) for part in drawings)
                )
                for part, sheets, pdfs in zip(some, drawings, drawn, strict=True):
                    kept = [each.invoice for each in part if each.texts is not None]
                    await _add_files(archive, kept, sheets, pdfs)
                    context.job.done += len(part)
                yield sink.taken()
        yield sink.taken()


async def _sheets(documents: Sequence[ReportDocument]) -> list[InvoiceRenderInput]:
    """What to draw. Registrations come in between."""
    sheets = []
    for each in documents:
        if each.texts is not None:
            sheets.append(sheet_of(each.invoice, each.texts))
            await asyncio.sleep(0)
    return sheets


async def _add_files(
    archive: zipfile.ZipFile,
    invoices: Sequence[Invoice],
    sheets: Sequence[InvoiceRenderInput],
    pdfs: Sequence[bytes],
) -> None:
    for invoice, sheet, pdf in zip(invoices, sheets, pdfs, strict=True):
        archive.writestr(f"{invoice.name}.pdf", pdf)
        if sheet.xml:
            archive.writestr(f"{invoice.name}.xml", sheet.xml, zipfile.ZIP_DEFLATED)
        await asyncio.sleep(0)


class _Sink(io.RawIOBase):
    """Collects what an archive writes until it is taken."""

    def __init__(self) -> None:
        super().__init__()
        self._waiting = bytearray()

    def writable(self) -> bool:
        """An archive asks for this."""
        return True

    def write(self, part: Any) -> int:
        """Keep a part."""
        self._waiting += part
        return len(part)

    def taken(self) -> bytes:
        """What was written since the last time."""
        waiting, self._waiting = bytes(self._waiting), bytearray()
        return waiting


def _portions(documents: Sequence[ReportDocument]) -> Iterator[list[list[ReportDocument]]]:
    """Documents of one event at a time, in two parts that are drawn together."""
    together, begin = limits.INVOICES_TOGETHER, 0
    while begin < len(documents):
        some = [
            each for each in documents[begin : begin + 2 * together] if each.event is documents[begin].event
        ]
        begin += len(some)
        half = (len(some) + 1) // 2
        yield [part for part in (some[:half], some[half:]) if part]
