"""The monthly accounting page: the export for the accountant, its VAT totals, and the unpaid invoices."""

from __future__ import annotations

from collections import defaultdict
from datetime import timedelta
from typing import Final
from urllib.parse import quote

from veltrix.domain import limits
from veltrix.features.bulk.job_operations import JobOut, JobPage, OpenInvoice, TaxSum
from veltrix.features.payments.bank.unmatched_payments import is_in_month
from veltrix.features.payments.online.accounts import AccountOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse, Sendable
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import contact_names_by_id
from veltrix.pages.console.common.invoice_details import document_words, writes_receipts
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.money.finances import chosen_month, present_month
from veltrix.pages.console.money.unmatched_payments import read_unmatched_payments
from veltrix.ports.access import Scope

_PAGE: Final = "/console/finances/books"
_JOBS_SEARCHED: Final = 50
"""The number of recent jobs searched for the latest accounting export."""
_MONTHS_OFFERED: Final = 24
"""The number of recent months offered for export."""


class MonthlyBookPages(PageGroup):
    @console_page("GET", "/finances/books", "monthlyBooks", Scope.ADMIN)
    async def show(self, visitor: Visitor) -> HttpResponse:
        return await _page(visitor)

    @console_form("/finances/books", "makeMonthlyBooks", Scope.ADMIN)
    async def make(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        return await start_accounting_export(visitor, fields)

    @console_page("GET", "/invoices/books/{job}", "invoiceBooks", Scope.ADMIN)
    async def file(self, visitor: Visitor) -> Sendable:
        return await visitor.api.send("GET", f"/v1/jobs/{quote(visitor.request.params['job'])}/file")


async def start_accounting_export(visitor: Visitor, fields: Fields) -> HttpResponse:
    """Start the job that exports a month's accounts.

    Ask for confirmation first if the month has unmatched bank transfers, or if the payment provider's
    statement cannot be read.
    """
    month = fields.get("month", "")
    try:
        unmatched_payments = [] if has_confirmed(fields) else (await read_unmatched_payments(visitor)).items
        count = sum(is_in_month(payment.day, payment.created_at, month) for payment in unmatched_payments)
        if count:
            unmatched_note = visitor.text["invoices"]["open_questions"].format(count=count)
            # `name` selects the dialog's text, and `who` fills its placeholder. No attendees are affected.
            return ask_confirmation(
                visitor, event=None, fields=fields, name="books_with_questions", people=0, who=unmatched_note
            )
        # The field `sure` lists the confirmations that the member has already given.
        accepts_missing_statement = "books_without_statement" in fields.get("sure", "")
        is_past_month = month < f"{present_month(visitor):%Y-%m}"
        if is_past_month and not accepts_missing_statement:
            account = await visitor.api.find(AccountOut, "/v1/payment-account", "no_payment_account")
            if account and not (account.test or account.reads_balance):
                return ask_confirmation(
                    visitor,
                    event=None,
                    fields=fields,
                    name="books_without_statement",
                    people=0,
                    who=account.provider.capitalize(),
                )
        await visitor.api.post(
            "/v1/invoice-books", {"month": month, "files": fields.get("action") == "archive"}
        )
    except Problem as problem:
        return await _page(visitor, problem)
    return visitor.redirect(f"{_PAGE}?month={quote(month)}")


async def _page(visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
    """Render the page with the latest export of the chosen month, by default of the month exported last."""
    jobs = (await visitor.api.read(JobPage, "/v1/jobs", limit=_JOBS_SEARCHED)).items
    exports = [job for job in jobs if job.kind == "invoice_books"]  # `job.order` has a job's parameters
    chosen = chosen_month(visitor, default=exports[0].order["month"] if exports else "")
    job = next((job for job in exports if job.order["month"] == f"{chosen:%Y-%m}"), None)
    unpaid = (job.open_invoices or []) if job else []
    months = [present_month(visitor)]
    while len(months) < _MONTHS_OFFERED:
        months.append((months[-1] - timedelta(days=1)).replace(day=1))
    return visitor.page(
        "books.html",
        problem,
        # The template reads its texts about invoices (or receipts) from `i`.
        i=document_words(visitor, receipts=await writes_receipts(visitor)),
        fields={"month": f"{chosen:%Y-%m}"},
        months=[
            (f"{month:%Y-%m}", visitor.fmt.month(month).capitalize())
            for month in sorted({chosen, *months}, reverse=True)
        ],
        job=job,
        job_month=visitor.fmt.month(chosen),
        taxes=_tax_groups(job) if job else [],
        unpaid=unpaid,
        names=await _names(visitor, unpaid),
        more_unpaid=len(unpaid) == limits.OPEN_INVOICES_LISTED,
    )


def _tax_groups(job: JobOut) -> list[tuple[str, list[TaxSum]]]:
    """Return the VAT totals of invoiced sales, of uninvoiced sales and, if both exist, of all sales."""
    groups = []
    if job.taxes:
        groups.append(("invoiced", job.taxes))
    if job.taxes_uninvoiced:
        groups.append(("uninvoiced", job.taxes_uninvoiced))
    if len(groups) > 1 and job.taxes_together:
        groups.append(("together", job.taxes_together))
    return groups


async def _names(visitor: Visitor, invoices: list[OpenInvoice]) -> dict[str, str | None]:
    """Return the contact names for the invoices, by registration id."""
    by_event, names = defaultdict[str, list[str]](list), dict[str, str | None]()
    for invoice in invoices:
        by_event[invoice.event].append(invoice.registration)
    for event, registrations in by_event.items():
        names |= await contact_names_by_id(visitor, event, registrations)
    return names
