"""Messages between an import and the process that reads its file: one JSON value a line."""

from __future__ import annotations

from typing import Any

import msgspec


class Fault(msgspec.Struct, array_like=True):
    """An invalid field: a JSON pointer, and the code of the error text."""

    field: str
    code: str
    params: dict[str, Any] = {}


class Question(msgspec.Struct):
    """A question of the form, with all texts that may name it or one of its choices."""

    key: str
    kind: str
    of_seats: bool = False
    labels: list[str] = []
    choices: dict[str, list[str]] = {}


class ReadOrder(msgspec.Struct):
    """How to read a file. `categories` has the titles by key.

    `charset` is the declared encoding. `unknown_columns` is `refuse`, `ignore`, or empty to decide by the
    file. `columns` has the fields by the letters of their columns, if somebody chose them; then `category` is
    the ticket of rows that name none.

    `addons` has the tickets that each add-on goes with; none means all. `starts` is the day of the event, and
    `dates` what comes first in a date, `day_first` or `month_first`, if somebody said so.
    """

    categories: dict[str, list[str]]
    questions: list[Question]
    rows_max: int
    charset: str = ""
    unknown_columns: str = ""
    columns: dict[str, str] = {}
    category: str = ""
    addons: dict[str, list[str]] = {}
    starts: str = ""
    dates: str = ""


class FileReport(msgspec.Struct, omit_defaults=True):
    """How a file was interpreted; `columns` has the field of each heading."""

    format: str = ""
    charset: str = ""
    separator: str = ""
    sheet: str = ""
    other_sheets: list[str] = []
    header_row: int = 1
    columns: dict[str, str] = {}
    ignored_columns: list[str] = []


class Head(msgspec.Struct):
    """The first line of the result: how the file was interpreted, or why it cannot be used."""

    file: FileReport
    faults: list[Fault] = []


class SeenColumn(msgspec.Struct):
    """A column of a file: its letter, its heading, some of its cells, and the field that it probably is.

    `ambiguous_dates`: it has dates such as 3/10/2031, and nothing says what comes first.
    """

    column: str
    heading: str
    samples: list[str]
    field: str | None = None
    ambiguous_dates: bool = False


class Overview(msgspec.Struct):
    """What is in a file, or why it cannot be used."""

    file: FileReport
    rows: int = 0
    columns: list[SeenColumn] = []
    faults: list[Fault] = []


class ReadRow(msgspec.Struct):
    """A row as a registration request body.

    `row` counts from the heading, `sheet_row` from the top of the sheet. `unknown_categories`: texts that
    match no ticket category. `registration` is its id in a list that we exported, and `ended` whether it was
    cancelled or expired then.
    """

    row: int
    sheet_row: int
    body: msgspec.Raw = msgspec.Raw(b"null")
    faults: list[Fault] = []
    unknown_categories: list[str] = []
    registration: str = ""
    ended: bool = False


class Unreadable(Exception):
    """The file cannot be used."""

    def __init__(self, *faults: Fault) -> None:
        super().__init__(*(fault.code for fault in faults))
        self.faults = list(faults)
