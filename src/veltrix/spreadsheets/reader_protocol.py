"""The messages between an import and the separate process that parses its file (`list_reader.py`), one JSON
value per line."""

from __future__ import annotations

from decimal import Decimal
from enum import StrEnum
from typing import Any, Final, Literal

import msgspec

from veltrix.domain.orders.registration import Arrangement

ORDER_KEY: Final = "order_elsewhere"
AMOUNT_KEY: Final = "paid_elsewhere"
"""The keys in a registration's metadata for the number of its order in another product, and what was paid
there."""
PLACE_FIELDS: Final = frozenset({"section", "row", "spot", "slot", "addon_to"})
"""The fields for a ticket's seat and time slot, and for an add-on's ticket."""


ChosenStatus = Literal["attending", "paid", "unpaid", ""]
"""What the organizer says that a status means. Empty leaves its rows out."""


class Guess(StrEnum):
    """How the columns about status, payment and party size are found, unless a known product wrote them."""

    NONE = "none"
    HEADINGS = "headings"
    CELLS = "cells"


class ReaderFault(msgspec.Struct, array_like=True):
    """An invalid field: a JSON pointer, and the code of the error text."""

    field: str
    code: str
    params: dict[str, Any] = {}


class ImportQuestion(msgspec.Struct):
    """A form question, with all labels that may name it or one of its choices. `of_seats`: it is asked for
    each ticket."""

    key: str
    kind: str
    of_seats: bool = False
    labels: list[str] = []
    choices: dict[str, list[str]] = {}


class ReadOptions(msgspec.Struct):
    """How to read a file. `categories` has the titles of the ticket types by key.

    `charset` is the declared encoding. `unknown_columns` is `refuse`, `ignore`, or empty to decide by the
    file. `columns` maps column letters to fields, if the organizer chose a mapping; `category` is then the
    ticket of rows that name none.

    `addons` has the tickets that each add-on is available for; an empty list means all. `starts` is the day
    of the event. `dates` is `day_first` or `month_first`, if the organizer specified it.

    `tickets` has the ticket type that the organizer chose for a ticket name; empty to leave its rows out.
    `arrangement` is for rows that say nothing about payment. `again`: people who cancelled are not left out.
    `seats_max`: an order with more tickets becomes several registrations. `prices` are those of the
    ticket types, in major units.

    `spots` are the keys of the seating plan. `slots` has the local start of each time slot, by type and
    key. `place_fields` are those of `PLACE_FIELDS` that the event uses. `file_fields` are not read, because a
    list has only the names of uploaded files.
    """

    categories: dict[str, list[str]]
    questions: list[ImportQuestion]
    rows_max: int
    charset: str = ""
    unknown_columns: str = ""
    columns: dict[str, str] = {}
    category: str = ""
    addons: dict[str, list[str]] = {}
    starts: str = ""
    dates: str = ""
    tickets: dict[str, str] = {}
    arrangement: Arrangement | None = None
    again: bool = False
    seats_max: int = 1
    prices: dict[str, Decimal] = {}
    statuses: dict[str, ChosenStatus] = {}
    guess: Guess = Guess.HEADINGS
    spots: list[str] = []
    slots: dict[str, dict[str, str]] = {}
    place_fields: list[str] = []
    file_fields: list[str] = []


class FileReport(msgspec.Struct, omit_defaults=True):
    """How a file was interpreted; `columns` has the field of each heading. `product` wrote it."""

    format: str = ""
    charset: str = ""
    separator: str = ""
    sheet: str = ""
    other_sheets: list[str] = []
    header_row: int = 1
    columns: dict[str, str] = {}
    ignored_columns: list[str] = []
    product: str = ""


class ResultHeader(msgspec.Struct):
    """The first line of the result: how the file was interpreted, or why it cannot be used."""

    file: FileReport
    faults: list[ReaderFault] = []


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


class ParsedRow(msgspec.Struct):
    """A row as a registration request body.

    `row` counts from the heading, `sheet_row` from the top of the sheet. `unknown_categories`: texts that
    match no ticket type. In a re-imported export, `registration` is the row's registration id, and
    `ended` whether it was cancelled, expired or refused. `left_out`: why the row is not to be registered.
    `amount_paid`: what was paid elsewhere, in major units, if the list states it.
    """

    row: int
    sheet_row: int
    body: msgspec.Raw = msgspec.Raw(b"null")
    faults: list[ReaderFault] = []
    unknown_categories: list[str] = []
    registration: str = ""
    ended: bool = False
    left_out: ReaderFault | None = None
    warnings: list[ReaderFault] = []
    arrangement: Arrangement | None = None
    amount_paid: Decimal = Decimal()


class UnreadableFile(Exception):
    def __init__(self, *faults: ReaderFault) -> None:
        super().__init__(*(fault.code for fault in faults))
        self.faults = list(faults)
