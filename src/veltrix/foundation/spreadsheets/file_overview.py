"""The result of reading an uploaded CSV file or workbook: its format, its columns and its errors."""

from __future__ import annotations

from typing import Any, Literal

import msgspec

ChosenStatus = Literal["attending", "paid", "unpaid", ""]
"""The meaning that the organizer assigns to a status value. "" skips the rows with that value."""


class ReaderFault(msgspec.Struct, array_like=True):
    """An invalid field: a JSON pointer, and the code of the error text."""

    field: str
    code: str
    params: dict[str, Any] = {}


class UnreadableFile(Exception):
    def __init__(self, *faults: ReaderFault) -> None:
        super().__init__(*(fault.code for fault in faults))
        self.faults = list(faults)


class FileReport(msgspec.Struct, omit_defaults=True):
    """How a file was interpreted.

    `columns` maps each heading to its field. `product` names the software that exported the file, if known.
    """

    format: str = ""
    charset: str = ""
    separator: str = ""
    sheet: str = ""
    other_sheets: list[str] = []
    header_row: int = 1
    columns: dict[str, str] = {}
    ignored_columns: list[str] = []
    product: str = ""


class SeenColumn(msgspec.Struct):
    """A column of a file: its letter, its heading, sample values, and the suggested field.

    `ambiguous_dates`: it has dates such as 3/10/2031, in which day and month are ambiguous.
    `unknown_tickets`: the names to map, if it is the column of tickets.
    `statuses`: what each value means, if it is the column of statuses; null if that is unknown.
    """

    column: str
    heading: str
    samples: list[str]
    field: str | None = None
    ambiguous_dates: bool = False
    unknown_tickets: list[str] = []
    statuses: dict[str, ChosenStatus | None] = {}


class FileOverview(msgspec.Struct):
    """The columns and the number of rows of a file, or why it cannot be used."""

    file: FileReport
    rows: int = 0
    columns: list[SeenColumn] = []
    faults: list[ReaderFault] = []
    rows_without_email: int = 0
