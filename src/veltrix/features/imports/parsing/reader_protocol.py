"""The messages between an import and the separate process that parses its file (`list_reader.py`).

Each message is one line of JSON.
"""

from __future__ import annotations

from decimal import Decimal
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain.orders.registration import Arrangement
from veltrix.foundation.spreadsheets.file_overview import ChosenStatus, CodePage, FileReport, ReaderFault

PLACE_FIELDS: Final = frozenset({"section", "row", "spot", "slot", "addon_to", "price_minor"})
"""The fields for a ticket's seat, time slot and chosen price, and for an add-on's ticket."""


class Guess(StrEnum):
    """How the status, payment and party size columns of a hand-made list are detected: not at all, by
    their headings, or by their cells too.
    """

    NONE = "none"
    HEADINGS = "headings"
    CELLS = "cells"


class ImportQuestion(msgspec.Struct):
    """A form question, with all labels that may name it or one of its choices."""

    key: str
    kind: str
    is_per_ticket: bool = msgspec.field(default=False, name="of_seats")
    labels: list[str] = []
    choices: dict[str, list[str]] = {}
    """The labels of each choice, by the choice's key."""


class ReadOptions(msgspec.Struct):
    """The event's data and the organizer's choices, which the reader process needs to parse a file."""

    ticket_types: dict[str, list[str]] = msgspec.field(name="categories")
    """The titles of each ticket type, by key."""
    questions: list[ImportQuestion]
    rows_max: int
    code_pages: tuple[CodePage, ...] = (CodePage.WESTERN,)
    """The encodings that the file may have beside Unicode."""
    unknown_columns: str = ""
    """`refuse`, `ignore`, or empty to refuse unknown columns only in the API's own CSV format."""
    columns: dict[str, str] = {}
    """The field for each column letter, if the organizer chose a mapping."""
    ticket_type: str = msgspec.field(default="", name="category")
    """The ticket type for rows that do not name one."""
    addons: dict[str, list[str]] = {}
    """The ticket types for which each add-on is available; an empty list means all."""
    starts: str = ""
    """The day of the event."""
    dates: str = ""
    """`day_first` or `month_first`, if the organizer specified the date order."""
    tickets: dict[str, str] = {}
    """The ticket type that the organizer chose for each ticket name in the file; "" skips its rows."""
    arrangement: Arrangement | None = None
    """How orders are paid if their rows have no payment information."""
    reregister_cancelled: bool = False
    """Whether people who cancelled are imported too."""
    tickets_max: int = msgspec.field(default=1, name="seats_max")
    """The most tickets per registration. Larger orders are split."""
    prices: dict[str, Decimal] = {}
    """The price of each ticket type, in major currency units."""
    open_prices: list[str] = []
    """The ticket types whose buyers choose the price."""
    statuses: dict[str, ChosenStatus] = {}
    """The meaning that the organizer chose for each value of the status column; "" skips its rows."""
    guess: Guess = Guess.HEADINGS
    seats: list[str] = msgspec.field(default_factory=list, name="spots")
    """The seat keys of the seating plan."""
    slots: dict[str, dict[str, str]] = {}
    """The local start of each time slot, by ticket type and slot key."""
    place_fields: list[str] = []
    """The members of `PLACE_FIELDS` that the event uses."""
    file_fields: list[str] = []
    """The fields of file upload questions. They are ignored, because a list has only file names."""
    allow_missing_email: bool = False
    """Whether the list may lack a column of e-mail addresses."""


class ResultHeader(msgspec.Struct):
    """The first line of the result: how the file was interpreted, or why it cannot be used."""

    file: FileReport
    faults: list[ReaderFault] = []


class ParsedRow(msgspec.Struct):
    """A row as a registration request body.

    - `row` counts from the heading, and `sheet_row` from the top of the sheet.
    - `unknown_ticket_types` lists the texts that match no ticket type.
    - In a re-imported export, `registration` is the row's registration id, and `ended` says whether that
      registration was cancelled, expired or refused.
    - `left_out` is the reason why the row is skipped, if it is.
    - `amount_paid` is what was paid elsewhere, in major currency units, if the list states it.
    """

    row: int
    sheet_row: int
    body: msgspec.Raw = msgspec.Raw(b"null")
    faults: list[ReaderFault] = []
    unknown_ticket_types: list[str] = msgspec.field(default_factory=list, name="unknown_categories")
    registration: str = ""
    ended: bool = False
    left_out: ReaderFault | None = None
    warnings: list[ReaderFault] = []
    arrangement: Arrangement | None = None
    amount_paid: Decimal = Decimal()
