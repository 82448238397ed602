"""Lays out the report across events as a workbook, with a sheet for each table."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any, Final

from veltrix.features.reports.schemas import SalesReport, SalesRow
from veltrix.formats.texts import texts
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_export import Sheet
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec

_MONTHLY_TYPES: Final = "months_and_ticket_types"
_TABLES: Final = ("months", "events", "ticket_types", "referrals", _MONTHLY_TYPES)
_COMPARED_FIGURES: Final = ("tickets", "people", "checked_in", "sales_minor")
_FIGURES: Final = (*_COMPARED_FIGURES, "due_minor", "to_refund_minor", "received_minor")
_RARE_FIGURES: Final = ("extras", "reserved_minor", "prepaid_minor", "disputed_minor", "external_minor")
"""The figures that get a column only if they are not zero."""


def report_sheets(report: SalesReport, language: str) -> Iterator[Sheet]:
    translations = texts(language, "console")
    words = translations["sales_report"]
    totals = [sales.total for sales in report.currencies]
    rare_figures = [name for name in _RARE_FIGURES if any(getattr(total, name) for total in totals)]
    for table in _TABLES:
        columns = _columns(table, [*_FIGURES, *rare_figures], translations)
        rows = [_cells(row, currency, month, columns) for currency, month, row in _rows(report, table, words)]
        if not report.complete:
            rows.insert(0, [words["incomplete"], *[None] * (len(columns) - 1)])
        yield Sheet(SheetSpec(columns, "UTC", title=words["tables"][table]), _single_page(rows))


def _columns(table: str, figures: list[str], translations: Mapping[str, Any]) -> list[Column]:
    """Return a sheet's columns. The name of a figure's column is its path in a `SalesRow`."""
    words = translations["sales_report"]
    labels = {name: translations["figures"][name.removesuffix("_minor")] for name in figures}
    labels["received_minor"] = words["received"]
    headings = {"month": "months", "name": "ticket_types"} if table == _MONTHLY_TYPES else {"name": table}
    columns = [Column(name, title=words["tables"][heading]) for name, heading in headings.items()]
    columns.append(Column("currency", title=words["currency"]))
    columns += [Column(f"figures.{name}", _type_of(name), labels[name]) for name in figures]
    if table == "events":
        columns.insert(1, Column("day", ColumnType.DAY, translations["series"]["date"]))
        return columns
    for name in _COMPARED_FIGURES:
        title = words["year_earlier"].format(value=labels[name])
        columns.append(Column(f"year_earlier.{name}", _type_of(name), title))
    return columns


def _rows(report: SalesReport, table: str, words: Mapping[str, Any]) -> Iterator[tuple[str, str, SalesRow]]:
    """Yield each row with its currency, and with its month in the table that has a column for that."""
    for sales in report.currencies:
        if table == _MONTHLY_TYPES:
            for month in sales.months:
                yield from ((sales.currency, month.label, row) for row in month.ticket_types)
        else:
            yield from ((sales.currency, "", row) for row in getattr(sales, table))
        yield sales.currency, "", SalesRow("", words["total"], None, sales.total, sales.year_earlier)
        if sales.postponed:
            yield sales.currency, "", SalesRow("", words["postponed"], None, sales.postponed, None)


def _cells(row: SalesRow, currency: str, month: str, columns: list[Column]) -> list[Any]:
    values: dict[str, Any] = {"name": row.label, "currency": currency, "month": month, "day": row.day}
    for name in (*_FIGURES, *_RARE_FIGURES):
        values[f"figures.{name}"] = getattr(row.figures, name)
        values[f"year_earlier.{name}"] = getattr(row.year_earlier, name) if row.year_earlier else None
    return [values[column.name] for column in columns]


def _type_of(figure: str) -> ColumnType:
    return ColumnType.PRICE if figure.endswith("_minor") else ColumnType.NUMBER


async def _single_page(rows: list[list[Any]]) -> AsyncIterator[list[list[Any]]]:
    yield rows
