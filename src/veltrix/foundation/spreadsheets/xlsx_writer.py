"""The entry point of the process that writes .xlsx workbooks; `xlsx_export.py` starts it and sends the rows.
It writes row by row, so memory use does not depend on the number of rows."""

from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal
from typing import Any, BinaryIO, Final
from zoneinfo import ZoneInfo

import msgspec
import xlsxwriter

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.number_parsing import answer_number
from veltrix.foundation.spreadsheets.column_types import ColumnType

_WIDTHS: Final = {
    "name": 28,
    "email": 32,
    "contact_name": 28,
    "contact_email": 32,
    "id": 20,
    "registration": 20,
}
_DEFAULT_WIDTH: Final = 14
_TIME_WIDTH: Final = 19
_ANSWER_WIDTH: Final = 24
_ROWS_MAX: Final = 1_048_576  # of one sheet


class Column(msgspec.Struct, array_like=True):
    """A column of an export. `title` is its heading, if that is not its name."""

    name: str
    kind: ColumnType = ColumnType.TEXT
    title: str = ""


class SheetSpec(msgspec.Struct):
    """How to write a sheet; times are shown in `time_zone`. `title` is that of the sheet."""

    columns: list[Column]
    time_zone: str
    title: str | None = None
    currency: str = ""


def write_export(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `SheetSpec` for each sheet, followed by a JSON list of cells for each row; write a workbook."""
    book = xlsxwriter.Workbook(
        output, {"constant_memory": True, "tmpdir": folder or None, "remove_timezone": True}
    )
    decoder = msgspec.json.Decoder(SheetSpec | list[Any])
    sheet = None
    for line in source:
        part = decoder.decode(line)
        if isinstance(part, SheetSpec):
            sheet = _SheetWriter(book, part)
        else:
            assert sheet is not None, "a SheetSpec precedes the rows"
            sheet.add(part)
    book.close()


class _SheetWriter:
    """Writes rows, and starts another sheet when one is full. Numbers are passed as `Decimal`, because the
    float 0.07 would be written as 0.07000000000000001."""

    def __init__(self, book: Any, spec: SheetSpec) -> None:
        self._book = book
        self._columns = spec.columns
        self._sheet_currency = spec.currency
        self._currency_column = next(
            (index for index, column in enumerate(spec.columns) if column.name == "currency"), 0
        )
        self._zone = ZoneInfo(spec.time_zone)
        self._header_format = book.add_format({"bold": True, "bottom": 1})
        self._time_format = book.add_format({"num_format": "yyyy-mm-dd hh:mm:ss"})
        self._day_format = book.add_format({"num_format": "yyyy-mm-dd"})
        self._text_format = book.add_format({"num_format": "@"})
        self._price_formats: dict[str, Any] = {}
        self._start_sheet(spec.title)

    def _start_sheet(self, title: str | None = None) -> None:
        self._sheet = self._book.add_worksheet(title)
        self._sheet.freeze_panes(1, 0)
        for index, column in enumerate(self._columns):
            # Answer columns have dotted names, such as `answers.diet`.
            default_width = _ANSWER_WIDTH if "." in column.name else _DEFAULT_WIDTH
            width = _TIME_WIDTH if column.kind is ColumnType.TIME else _WIDTHS.get(column.name, default_width)
            self._sheet.set_column(
                index, index, width, self._text_format if column.kind is ColumnType.TEXT else None
            )
            self._sheet.write_string(0, index, column.title or column.name, self._header_format)
        self._row = 1

    def add(self, row: list[Any]) -> None:
        if self._row >= _ROWS_MAX:
            self._start_sheet()
        for index, (column, value) in enumerate(zip(self._columns, row, strict=True)):
            if value is None or value == "":
                continue
            position = (self._row, index)
            if isinstance(value, bool):
                self._sheet.write_boolean(*position, value)
            elif column.kind in (ColumnType.NUMBER, ColumnType.TEXT) and not isinstance(value, str):
                self._sheet.write_number(*position, Decimal(str(value)))
            elif column.kind is ColumnType.NUMBER and (number := answer_number(value)) is not None:
                self._sheet.write_number(*position, number)
            elif column.kind is ColumnType.TIME:
                self._sheet.write_datetime(*position, self._local_time(value), self._time_format)
            elif column.kind is ColumnType.DAY:
                self._sheet.write_datetime(*position, date.fromisoformat(value), self._day_format)
            elif column.kind is ColumnType.PRICE:
                currency = self._sheet_currency or row[self._currency_column]
                amount = Decimal(value).scaleb(-MINOR_DIGITS.get(currency, 2))
                self._sheet.write_number(*position, amount, self._price_format(currency))
            else:
                # `write_string` never turns the text into a formula, a link or a number.
                self._sheet.write_string(*position, value, self._text_format)
        self._row += 1

    def _local_time(self, text: str) -> datetime:
        """A time in the event's time zone, because spreadsheets have no time zones."""
        return datetime.fromisoformat(text).astimezone(self._zone).replace(tzinfo=None)

    def _price_format(self, currency: str) -> Any:
        if currency not in self._price_formats:
            digits = MINOR_DIGITS.get(currency, 2)
            number = "#,##0" + ("." + "0" * digits if digits else "")
            self._price_formats[currency] = self._book.add_format({"num_format": f'{number} "{currency}"'})
        return self._price_formats[currency]
