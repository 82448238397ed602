"""Writes an export as .xlsx in a separate process, row by row, so that memory use does not depend on its
length."""

from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal
from enum import StrEnum
from typing import Any, BinaryIO, Final
from zoneinfo import ZoneInfo

import msgspec
import xlsxwriter

from veltrix.domain.currencies import MINOR_DIGITS

_WIDTHS: Final = {
    "name": 28,
    "email": 32,
    "contact_name": 28,
    "contact_email": 32,
    "id": 20,
    "registration": 20,
}
_USUAL_WIDTH: Final = 14
_TIME_WIDTH: Final = 19
_ANSWER_WIDTH: Final = 24
_ROWS_MAX: Final = 1_048_576  # of one sheet


class Kind(StrEnum):
    """The type of a column. A price is in minor units of the order's currency, or else of what the column
    `currency` says."""

    TEXT = "text"
    NUMBER = "number"
    TIME = "time"
    DAY = "day"
    PRICE = "price"


class Column(msgspec.Struct, array_like=True):
    """A column of an export. `title` is its heading, if that is not its name."""

    name: str
    kind: Kind = Kind.TEXT
    title: str = ""


class WriteOrder(msgspec.Struct):
    """How to write a sheet; times are shown in `time_zone`. `title` is that of the sheet."""

    columns: list[Column]
    time_zone: str
    title: str | None = None
    currency: str = ""


def write_export(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `WriteOrder` for each sheet, followed by a JSON list of cells for each row; write a workbook."""
    book = xlsxwriter.Workbook(
        output, {"constant_memory": True, "tmpdir": folder or None, "remove_timezone": True}
    )
    decoder = msgspec.json.Decoder(WriteOrder | list[Any])
    sheet = None
    for line in source:
        part = decoder.decode(line)
        if isinstance(part, WriteOrder):
            sheet = _Writer(book, part)
        else:
            assert sheet is not None, "an order comes first"
            sheet.add(part)
    book.close()


class _Writer:
    """Writes rows, and adds a sheet when one is full. Numbers are decimal: 0.07 as a float is written as
    0.07000000000000001."""

    def __init__(self, book: Any, order: WriteOrder) -> None:
        self._book = book
        self._columns = order.columns
        self._own_currency = order.currency
        self._currency = next((at for at, each in enumerate(order.columns) if each.name == "currency"), 0)
        self._zone = ZoneInfo(order.time_zone)
        self._head = book.add_format({"bold": True, "bottom": 1})
        self._time = book.add_format({"num_format": "yyyy-mm-dd hh:mm:ss"})
        self._day = book.add_format({"num_format": "yyyy-mm-dd"})
        self._text = book.add_format({"num_format": "@"})
        self._prices: dict[str, Any] = {}
        self._begin(order.title)

    def _begin(self, title: str | None = None) -> None:
        self._sheet = self._book.add_worksheet(title)
        self._sheet.freeze_panes(1, 0)
        for index, column in enumerate(self._columns):
            usual = _ANSWER_WIDTH if "." in column.name else _USUAL_WIDTH
            width = _TIME_WIDTH if column.kind is Kind.TIME else _WIDTHS.get(column.name, usual)
            self._sheet.set_column(index, index, width, self._text if column.kind is Kind.TEXT else None)
            self._sheet.write_string(0, index, column.title or column.name, self._head)
        self._row = 1

    def add(self, row: list[Any]) -> None:
        """Write one row."""
        if self._row >= _ROWS_MAX:
            self._begin()
        for index, (column, value) in enumerate(zip(self._columns, row, strict=True)):
            if value is None or value == "":
                continue
            at = (self._row, index)
            if isinstance(value, bool):
                self._sheet.write_boolean(*at, value)
            elif column.kind is Kind.NUMBER or (column.kind is Kind.TEXT and not isinstance(value, str)):
                self._sheet.write_number(*at, Decimal(str(value)))
            elif column.kind is Kind.TIME:
                self._sheet.write_datetime(*at, self._local(value), self._time)
            elif column.kind is Kind.DAY:
                self._sheet.write_datetime(*at, date.fromisoformat(value), self._day)
            elif column.kind is Kind.PRICE:
                currency = self._own_currency or row[self._currency]
                amount = Decimal(value).scaleb(-MINOR_DIGITS.get(currency, 2))
                self._sheet.write_number(*at, amount, self._price(currency))
            else:
                self._sheet.write_string(*at, value, self._text)  # never a formula, a link or a number
        self._row += 1

    def _local(self, text: str) -> datetime:
        """A time in the event's time zone, because spreadsheets have no time zones."""
        return datetime.fromisoformat(text).astimezone(self._zone).replace(tzinfo=None)

    def _price(self, currency: str) -> Any:
        if currency not in self._prices:
            digits = MINOR_DIGITS.get(currency, 2)
            number = "#,##0" + ("." + "0" * digits if digits else "")
            self._prices[currency] = self._book.add_format({"num_format": f'{number} "{currency}"'})
        return self._prices[currency]
