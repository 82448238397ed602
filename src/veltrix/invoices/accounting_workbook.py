"""Writes the workbook of the monthly accounting export: documents by tax rate, payments and refunds, and the
totals of both."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any, Final

from veltrix.domain.money.invoicing import rate_sums
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.invoices.content import gift_minor
from veltrix.invoices.monthly_report import MonthlyReport, ReportDocument
from veltrix.invoices.uninvoiced_sales import CashMovement, as_on_the_account
from veltrix.organizers.bulk.job_operations import OpenInvoice
from veltrix.spreadsheets.xlsx_export import Sheet
from veltrix.spreadsheets.xlsx_writer import Column, ColumnType, SheetSpec
from veltrix.texts import texts

_TEXT, _DAY, _PRICE = ColumnType.TEXT, ColumnType.DAY, ColumnType.PRICE
_DOCUMENTS: Final = {
    "number": _TEXT, "date": _DAY, "event": _TEXT, "buyer": _TEXT, "country": _TEXT, "vat_id": _TEXT,
    "about": _TEXT, "gift": _PRICE, "rate": ColumnType.NUMBER, "currency": _TEXT, "net": _PRICE,
    "tax": _PRICE, "gross": _PRICE,
}  # fmt: skip
_MONEY: Final = {
    "date": _DAY, "event": _TEXT, "who": _TEXT, "number": _TEXT, "source": _TEXT, "reference": _TEXT,
    "currency": _TEXT, "amount": _PRICE,
}  # fmt: skip
_TAXES: Final = {
    "what": _TEXT, "currency": _TEXT, "rate": ColumnType.NUMBER, "net": _PRICE, "tax": _PRICE,
    "gross": _PRICE,
}  # fmt: skip
_OPEN: Final = {
    "number": _TEXT, "date": _DAY, "due": _DAY, "event": _TEXT, "buyer": _TEXT, "currency": _TEXT,
    "amount": _PRICE,
}  # fmt: skip
_SUMS: Final = {"what": _TEXT, "currency": _TEXT, "amount": _PRICE}
_SUMMED: Final = (
    *("invoices", "cancellations", "payments", "refunds"),
    *("uninvoiced", "unpaid", "overpaid", "open"),
)


def sheets_of(month: MonthlyReport, language: str) -> Iterator[Sheet]:
    """The sheets."""
    words = texts(language, "invoices")["books"]
    payments = texts(language, "console")["payments"]

    def sheet(title: str, columns: Mapping[str, ColumnType], rows: list[list[Any]]) -> Sheet:
        made = [Column(name, kind, words[name]) for name, kind in columns.items()]
        return Sheet(SheetSpec(made, "UTC", title=words[title]), _once(rows))

    yield sheet("documents", _DOCUMENTS, [row for each in month.documents for row in _rows(each, language)])
    moved = as_on_the_account(month.movements, month.booking_of)
    yield sheet("money", _MONEY, [_row(each, month, language, payments) for each in moved])
    taxes = [
        [
            words[f"{of}_taxes"],
            each.currency,
            each.tax_percent,
            each.net_minor,
            each.tax_minor,
            each.total_minor,
        ]
        for of, some in month.taxes()._asdict().items()
        for each in some
    ]
    yield sheet("taxes", _TAXES, taxes)
    sums = month.sums()
    rows = [
        [words[kind], currency, sums[currency, kind]]
        for currency in sorted({currency for currency, _ in sums})
        for kind in (*_SUMMED, *(["gifts"] if sums[currency, "gifts"] else []))
    ]
    yield sheet("sums", _SUMS, rows)
    yield sheet("open", _OPEN, [_open_row(month, each) for each in month.open(language) if each.open_minor])


def _rows(document: ReportDocument, language: str) -> Iterator[list[Any]]:
    """A row for each tax rate of a document."""
    event, invoice, said = document
    buyer = ["", "", ""] if said is None else [said.buyer.name, said.buyer.country, said.buyer.vat_id]
    sign = -1 if invoice.cancels else 1
    sums = rate_sums(invoice.lines)
    for each in sums:
        yield [
            invoice.name,
            invoice.date,
            event.spec.title.best(language),
            *buyer,
            invoice.about or "",
            sign * gift_minor(invoice, said) if said is not None and each is sums[0] else 0,
            each.tax_bp / 100,
            invoice.currency,
            sign * each.net_minor,
            sign * each.tax_minor,
            sign * each.gross_minor,
        ]


def _open_row(month: MonthlyReport, each: OpenInvoice) -> list[Any]:
    said = month.last[each.registration].texts
    buyer = "" if said is None else said.buyer.name
    return [each.number, each.date, each.due or "", each.event_title, buyer, each.currency, each.open_minor]


def _row(movement: CashMovement, month: MonthlyReport, language: str, words: Mapping[str, Any]) -> list[Any]:
    found = movement.registration
    return [
        movement.day,
        movement.event.spec.title.best(language),
        month.names.get(found.id) or words["erased_person"],
        ", ".join(month.invoice_names(found)),
        words["sources"][movement.source],
        movement.reference or payment_reference(found),
        found.seats[0].currency,
        movement.amount_minor,
    ]


async def _once(rows: list[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    yield rows
