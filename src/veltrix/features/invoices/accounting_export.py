"""The background job that exports a month for the organizer's accountant.

The API calls the export "books".

The result is a ZIP archive of the month's documents (invoices and credit notes), and a workbook with their
totals and the month's payments and refunds. The first export of a past month closes that month, which freezes
its figures.
"""

from __future__ import annotations

import asyncio
import zipfile
from collections.abc import AsyncIterator, Iterator, Sequence
from itertools import chain
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.domain import limits
from veltrix.domain.orders.registration import Invoice
from veltrix.features.bulk.job_operations import AccountingProgress, JobOut, job_created
from veltrix.features.invoices.accounting_reader import BooksReader
from veltrix.features.invoices.accounting_workbook import sheets_of
from veltrix.features.invoices.layout import render_input_of
from veltrix.features.invoices.monthly_report import ReportDocument
from veltrix.features.invoices.operations import InvoiceOperations
from veltrix.features.invoices.pdf import InvoiceRenderInput, render_pdfs
from veltrix.features.payments.bank.unmatched_payments import UnmatchedPaymentStore
from veltrix.formats.formatting.formats import language_of
from veltrix.foundation.jobs.files import ANY_EVENT, ArchiveBuffer, TemporaryFiles
from veltrix.foundation.jobs.runner import JobContext, JobKind, JobRunner
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.spreadsheets import xlsx_export
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.requests import Created, HttpRequest
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation

_ZIP: Final = "application/zip"


class BooksBody(msgspec.Struct, forbid_unknown_fields=True):
    """A monthly accounting export. Without `files`, only the workbook."""

    month: Annotated[str, Meta(pattern=r"^[0-9]{4}-(0[1-9]|1[0-2])$", examples=["2027-05"])]
    files: bool = True


_Context = JobContext[BooksBody, AccountingProgress]


class AccountingExport:
    """Starts and runs the monthly export jobs."""

    def __init__(
        self,
        reader: BooksReader,
        jobs: JobRunner,
        files: TemporaryFiles,
        isolation: Isolation,
        operations: InvoiceOperations,
        unmatched_payments: UnmatchedPaymentStore,
    ) -> None:
        self._unmatched_payments = unmatched_payments
        self._reader = reader
        self._jobs = jobs
        self._files = files
        self._isolation = isolation
        self._operations = operations
        self.job_kind = JobKind("invoice_books", BooksBody, AccountingProgress, self.step)

    @Operation(
        "POST",
        "/v1/invoice-books",
        "writeInvoiceBooks",
        "Create a monthly accounting export",
        ORGANIZER,
        "All invoices and credit notes of all your events, with the payments and refunds of the month. When"
        " the job is done, `getJobFile` downloads the file. Exporting a past month closes it: its figures "
        "never change, and later entries for it are booked in the first open month. Only "
        "`missing_statements` are added later; `reads_balance` of your payment account warns of them.",
        scope=Scope.ADMIN,
        example={"month": "2027-05"},
        returns="The job",
    )
    async def start(self, request: HttpRequest, key: ApiKey, body: BooksBody) -> Created[JobOut]:
        started = await self._jobs.start(
            key,
            self.job_kind,
            body,
            dedup_key=request.recorded_key,
            language=request.language,
        )
        job = await self._jobs.wait_for(started, limits.JOB_PREVIEW_WAIT_S)
        return job_created(job, request.language)

    async def step(self, context: _Context) -> NextStep:
        """Write the whole export in one step, which another process repeats if this process dies."""
        params = context.params
        progress = context.progress
        language = language_of(context.job.language)
        erasures = await self._files.erasure_count(context.organizer, ANY_EVENT)
        # Reading a past month also closes it. The job is throttled, so that it does not delay requests.
        books = await self._reader.read(context.organizer, params.month, context.throttle)
        if books is None:
            return Step.CONTINUE
        report = books.report
        context.job.done, context.job.total = 0, len(report.documents)
        # The job's progress also carries a summary for the organizer: tax totals, and what is still open.
        progress.taxes, progress.taxes_uninvoiced, progress.taxes_together = report.taxes()
        listed = report.open_invoices(language)[: limits.OPEN_INVOICES_LISTED]
        progress.open_invoices = [summary for _, summary in listed]
        # "Questions" are bank payments that are not yet matched to an order. `UNSET` omits an empty field.
        progress.open_questions = (
            await self._unmatched_payments.count_open_in_month(context.organizer, params.month) or UNSET
        )
        # The accounts at payment providers whose statements could not be read.
        progress.missing_statements = [
            name for name, is_read in books.provider.statements.items() if not is_read
        ] or UNSET
        workbook = await xlsx_export.write_workbook(self._isolation, *sheets_of(books, language))
        with workbook:
            if params.files:
                name, content_type = f"{params.month}.zip", _ZIP
                content: AsyncIterator[bytes] = self._archive(context, report.documents, workbook.read())
            else:
                name, content_type = f"{params.month}.xlsx", xlsx_export.XLSX
                content = xlsx_export.chunks(workbook)
            progress.file = await self._files.write(
                context.organizer, ANY_EVENT, name, content_type, content, erasures
            )
        return Step.DONE

    async def _archive(
        self, context: _Context, documents: Sequence[ReportDocument], workbook: bytes
    ) -> AsyncIterator[bytes]:
        """Yield the chunks of a ZIP archive with the workbook and the PDF and XML files of all documents."""
        buffer = ArchiveBuffer()
        with zipfile.ZipFile(buffer, "w") as archive:
            archive.writestr(f"{context.params.month}.xlsx", workbook)
            for batches in _batches(documents):
                await context.throttle()
                inputs_by_batch = [await _render_inputs(batch) for batch in batches]
                # All documents in these batches belong to the same event.
                brandings = await self._operations.load_brandings(
                    batches[0][0].event, chain(*inputs_by_batch)
                )
                rendered = await asyncio.gather(
                    *(
                        render_pdfs(self._isolation, brandings, render_inputs, background=True)
                        for render_inputs in inputs_by_batch
                    )
                )
                for batch, render_inputs, pdfs in zip(batches, inputs_by_batch, rendered, strict=True):
                    # `texts` is None once a document's personal data is deleted. It then gets no files.
                    retained = [document.invoice for document in batch if document.texts is not None]
                    await _add_files(archive, retained, render_inputs, pdfs)
                    context.job.done += len(batch)
                yield buffer.drain()
        yield buffer.drain()


async def _render_inputs(documents: Sequence[ReportDocument]) -> list[InvoiceRenderInput]:
    """Build the render input of each document that still has its texts, yielding to other tasks."""
    render_inputs = []
    for document in documents:
        if document.texts is not None:
            render_inputs.append(render_input_of(document.invoice, document.texts))
            await asyncio.sleep(0)
    return render_inputs


async def _add_files(
    archive: zipfile.ZipFile,
    invoices: Sequence[Invoice],
    render_inputs: Sequence[InvoiceRenderInput],
    pdfs: Sequence[bytes],
) -> None:
    for invoice, render_input, pdf in zip(invoices, render_inputs, pdfs, strict=True):
        archive.writestr(f"{invoice.name}.pdf", pdf)
        if render_input.xml:
            archive.writestr(f"{invoice.name}.xml", render_input.xml, zipfile.ZIP_DEFLATED)
        await asyncio.sleep(0)


def _batches(documents: Sequence[ReportDocument]) -> Iterator[list[list[ReportDocument]]]:
    """Yield up to two batches at a time, which are rendered concurrently with one event's branding.

    `documents` must be sorted by event, so that `same_event` is always a prefix of `candidates`.
    """
    start = 0
    while start < len(documents):
        candidates = documents[start : start + 2 * limits.INVOICE_RENDER_BATCH]
        same_event = [document for document in candidates if document.event is candidates[0].event]
        start += len(same_event)
        half = (len(same_event) + 1) // 2
        yield [batch for batch in (same_event[:half], same_event[half:]) if batch]
