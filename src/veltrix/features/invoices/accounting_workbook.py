"""Lays out the spreadsheet that an organizer hands to their accountant each month.

The figures arrive already computed, as `Books`. The sheets list invoices and credit notes, payments and
refunds, VAT, totals, sales without an invoice, open amounts, and the balance at the payment providers. The
dictionaries below define each sheet's columns; their keys select the translated headings.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from itertools import islice
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.accounts.journal import CHARGEBACK_KINDS
from veltrix.domain.money.invoicing import rate_sums
from veltrix.features.invoices.accounting_payments import CashLine
from veltrix.features.invoices.accounting_reader import Books
from veltrix.features.invoices.content import gift_minor
from veltrix.features.invoices.monthly_report import MonthlyReport, ReportDocument
from veltrix.features.invoices.provider_balance import ProviderBalance
from veltrix.features.payments.bank.refund_files import is_file_id
from veltrix.features.payments.operations import is_imported_reference
from veltrix.formats.texts import texts
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_export import Sheet
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec
from veltrix.ports.journal import JournalRow

_TEXT, _DAY, _PRICE = ColumnType.TEXT, ColumnType.DAY, ColumnType.PRICE
# "about" is the number of the invoice that a document refers to, and "gift" the donated part of its amount.
_DOCUMENT_COLUMNS: Final = {
    "number": _TEXT, "date": _DAY, "event": _TEXT, "buyer": _TEXT, "country": _TEXT, "vat_id": _TEXT,
    "about": _TEXT, "gift": _PRICE, "rate": ColumnType.NUMBER, "currency": _TEXT, "net": _PRICE,
    "tax": _PRICE, "gross": _PRICE,
}  # fmt: skip
_CASH_COLUMNS: Final = {
    "date": _DAY, "event": _TEXT, "who": _TEXT, "number": _TEXT, "source": _TEXT, "reference": _TEXT,
    "currency": _TEXT, "amount": _PRICE,
}  # fmt: skip
_TAX_COLUMNS: Final = {
    "what": _TEXT, "currency": _TEXT, "rate": ColumnType.NUMBER, "net": _PRICE, "tax": _PRICE,
    "gross": _PRICE,
}  # fmt: skip
_OPEN_INVOICE_COLUMNS: Final = {
    "number": _TEXT, "date": _DAY, "due": _DAY, "event": _TEXT, "buyer": _TEXT, "currency": _TEXT,
    "amount": _PRICE,
}  # fmt: skip
# Money at a payment provider that no order accounts for, as after restoring a backup.
_UNACCOUNTED_COLUMNS: Final = {
    "date": _DAY,
    "source": _TEXT,
    "reference": _TEXT,
    "currency": _TEXT,
    "amount": _PRICE,
}
_TOTAL_COLUMNS: Final = {"what": _TEXT, "currency": _TEXT, "amount": _PRICE}
_ORDER_COLUMNS: Final = {"event": _TEXT, "who": _TEXT, "reference": _TEXT, "currency": _TEXT}
_SALE_COLUMNS: Final = {"date": _DAY, **_ORDER_COLUMNS, "rate": ColumnType.NUMBER, "gross": _PRICE}
_OPEN_AMOUNT_COLUMNS: Final = {
    **_ORDER_COLUMNS,
    "number": _TEXT,
    "in_dispute": _PRICE,
    "receivable": _PRICE,
    "refundable": _PRICE,
}
_TRANSACTION_COLUMNS: Final = {
    "date": _DAY, "provider": _TEXT, "kind": _TEXT, "reference": _TEXT, "transaction": _TEXT,
    "currency": _TEXT, "amount": _PRICE, "fee": _PRICE,
}  # fmt: skip
# The rows of the totals sheet, as computed by `MonthlyReport.sums`. "credited" sums credit notes without a
# refund, and "not_offset" the chargebacks that have not been deducted from an order.
_TOTALS_SHOWN_IF_NONZERO: Final = ("gifts", "credited", "chargebacks", "not_offset")
_TOTALS_ALWAYS_SHOWN: Final = (
    *("invoices", "cancellations", "payments", "refunds"),
    *("uninvoiced", "unpaid", "overpaid", "open"),
)


def sheets_of(books: Books, language: str) -> Iterator[Sheet]:
    """Yield the workbook's sheets in order, with labels in `language`."""
    labels = texts(language, "invoices")["books"]
    report = books.report

    def sheet(title: str, types: Mapping[str, ColumnType], rows: Iterable[list[Any]]) -> Sheet:
        columns = [Column(name, kind, labels[name]) for name, kind in types.items()]
        return Sheet(SheetSpec(columns, "UTC", title=labels[title]), _pages(rows))

    documents = (row for document in report.documents for row in _document_rows(report, document, language))
    yield sheet("documents", _DOCUMENT_COLUMNS, documents)
    yield sheet("money", _CASH_COLUMNS, (_cash_row(report, line, language) for line in books.cash_lines))
    taxes = [
        [
            labels[f"{kind}_taxes"],
            tax.currency,
            tax.tax_percent,
            tax.net_minor,
            tax.tax_minor,
            tax.total_minor,
        ]
        for kind, totals in report.taxes()._asdict().items()
        for tax in totals
    ]
    yield sheet("taxes", _TAX_COLUMNS, taxes)
    sums = report.sums()
    rows = [
        [labels[kind], currency, sums[currency, kind]]
        for currency in sorted({currency for currency, _ in sums})
        for kind in (*_TOTALS_ALWAYS_SHOWN, *_TOTALS_SHOWN_IF_NONZERO)
        if kind in _TOTALS_ALWAYS_SHOWN or sums[currency, kind]
    ]
    yield sheet("sums", _TOTAL_COLUMNS, rows)
    yield sheet("open", _OPEN_INVOICE_COLUMNS, _open_rows(report, language))
    if books.unaccounted:
        rows = [
            [day, labels[f"unaccounted_{entry.kind}"], item.shown_id, item.currency, entry.amount_minor]
            for day, entry, item in books.unaccounted
        ]
        yield sheet("unaccounted", _UNACCOUNTED_COLUMNS, rows)
    if report.has_old_layout:  # it has none of the following sheets
        return
    yield sheet("sales", _SALE_COLUMNS, _sale_rows(books, language))
    yield sheet("owed", _OPEN_AMOUNT_COLUMNS, _owed_rows(books, language))
    # The last two sheets come from the payment providers' statements. A row names each unread statement.
    rows = [[labels[name], currency, amount_minor] for name, currency, amount_minor in books.provider.lines()]
    if rows:
        if books.provider.is_itemized and len(books.provider.statements) > 1:
            rows += [
                [labels["closing_at"].format(provider=account.capitalize()), currency, amount_minor]
                for (account, currency), amount_minor in sorted(books.provider.closing_balances.items())
            ]
        unread = [name for name, is_read in books.provider.statements.items() if not is_read]
        rows += [[labels["unread"].format(provider=name.capitalize()), "", None] for name in unread]
        yield sheet("balance", _TOTAL_COLUMNS, rows)
        yield sheet("transactions", _TRANSACTION_COLUMNS, _transaction_rows(books.provider, language))


def _order_cells(books: Books, journal_row: JournalRow, order_id: str, language: str) -> list[str]:
    """Return the cells for `_ORDER_COLUMNS`."""
    name, reference = books.buyers[order_id]
    name = name or texts(language, "console")["payments"]["erased_person"]
    return [books.report.title(journal_row.event, language), name, reference, journal_row.currency]


def _sale_rows(books: Books, language: str) -> Iterator[list[Any]]:
    """Yield the sales without an invoice. VAT rates are converted from basis points to percent."""
    for journal_row, day, sale in sorted(books.report.sales, key=lambda listed: listed.day):
        yield [
            day,
            *_order_cells(books, journal_row, sale.order, language),
            sale.tax_bp / 100,
            sale.amount_minor,
        ]


def _owed_rows(books: Books, language: str) -> Iterator[list[Any]]:
    """Yield what each buyer owes, or is owed, at the end of the month."""
    for journal_row, order_id, totals, disputed_minor in books.report.open_amounts():
        invoice_numbers = ", ".join(books.report.invoice_names([order_id]))
        # A payment in March for a charge dated April leaves a negative amount due in March. Such an advance
        # is listed as refundable instead.
        advance_minor = max(0, -totals.due_minor)
        receivable_and_refundable = totals.due_minor + advance_minor, totals.refund_minor + advance_minor
        yield [
            *_order_cells(books, journal_row, order_id, language),
            invoice_numbers,
            disputed_minor,
            *receivable_and_refundable,
        ]


def _transaction_rows(provider: ProviderBalance, language: str) -> Iterator[list[Any]]:
    kinds = texts(language, "console")["books"]["kinds"]
    for row in reversed(provider.rows):
        movement = row.movement
        yield [
            row.day, row.account_id.capitalize(), kinds[movement.kind], movement.payment, movement.id,
            movement.currency, movement.amount_minor, -movement.fee_minor,
        ]  # fmt: skip


def _document_rows(report: MonthlyReport, document: ReportDocument, language: str) -> Iterator[list[Any]]:
    """Yield a row for each VAT rate of an invoice, or of a credit note with its amounts negated."""
    invoice, content = document.invoice, document.texts
    buyer = None if content is None else content.buyer
    for index, rate in enumerate(rate_sums(invoice.lines)):
        yield [
            invoice.name,
            invoice.date,
            report.title(document.event.id, language),
            *(("", "", "") if buyer is None else (buyer.name, buyer.country, buyer.vat_id)),
            invoice.about or "",
            # The donation belongs to the whole document, so only the first row shows it.
            document.signed(gift_minor(invoice, content)) if content is not None and index == 0 else 0,
            rate.tax_bp / 100,
            invoice.currency,
            *map(document.signed, (rate.net_minor, rate.tax_minor, rate.gross_minor)),
        ]


def _open_rows(report: MonthlyReport, language: str) -> Iterator[list[Any]]:
    """Yield the unpaid invoices, skipping those that the report lists only for a missing address."""
    for document, invoice in report.open_invoices(language):
        if invoice.open_minor:
            buyer = "" if document.texts is None else document.texts.buyer.name
            dates = invoice.date, invoice.due or ""
            yield [invoice.number, *dates, invoice.event_title, buyer, invoice.currency, invoice.open_minor]


def _cash_row(report: MonthlyReport, line: CashLine, language: str) -> list[Any]:
    """Return the row of a payment, refund or chargeback, by any payment method."""
    labels = texts(language, "console")["payments"]
    kinds = texts(language, "console")["finances"]["kinds"]
    reference = line.details.reference
    # An id that we generated for an import or a refund file means nothing to the accountant. The row then
    # shows the reference that the buyer was asked to quote.
    is_internal = not reference or is_imported_reference(reference) or is_file_id(reference)
    if line.entry.kind in CHARGEBACK_KINDS:
        source = kinds[line.entry.kind]
    else:
        source = labels["sources"][line.entry.source]
    return [
        line.entry.day,
        report.title(line.row.event, language),
        line.details.payer or labels["erased_person"],
        ", ".join(report.invoice_names(line.orders, line.paid_tickets)),
        source,
        line.details.payment_reference if is_internal else reference,
        line.row.currency,
        line.amount_minor,
    ]


async def _pages(rows: Iterable[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    remaining = iter(rows)
    while page := list(islice(remaining, limits.PAGE_MAX_ROWS)):
        yield page
