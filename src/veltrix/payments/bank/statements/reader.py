"""Parses the incoming payments in a bank statement: a table, CAMT, MT940, or a ZIP archive of these. Runs in
a separate process, because the files are untrusted.

A payment has a stable `key`, which stays the same when the statement is exported again, saved by a
spreadsheet program, or comes in another format.
"""

from __future__ import annotations

import re
import zipfile
from collections import Counter
from collections.abc import Iterable, Iterator
from datetime import date
from decimal import Decimal
from hashlib import blake2b
from io import BytesIO
from typing import BinaryIO, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.money.payment_reference import event_key, find_payment_references, named_event
from veltrix.formatting.name_matching import fold_name, name_key
from veltrix.payments.bank.statements import columns as bank_columns
from veltrix.payments.bank.statements.camt import read_camt
from veltrix.payments.bank.statements.mt940 import is_mt940, read_mt940
from veltrix.payments.bank.statements.table import StatementTable, bookings, table_of
from veltrix.payments.bank.statements.transactions import BankTransaction
from veltrix.spreadsheets.column_mapping import column_letters
from veltrix.spreadsheets.csv_reader import decode, read_delimited
from veltrix.spreadsheets.reader_protocol import (
    FileOverview,
    FileReport,
    ReaderFault,
    SeenColumn,
    UnreadableFile,
)
from veltrix.spreadsheets.workbook_reader import is_workbook, read_workbook

_SHOWN_CHARS: Final = 300
_LOOKED_AT: Final = 20
_SAMPLES: Final = 3
_SAMPLE_CHARS: Final = 80
_ZIP: Final = (b"PK\x03\x04", b"PK\x05\x06")  # the second one is empty
_XML: Final = re.compile(rb"(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)?[\0\s]*<")
_OF_WORKBOOKS: Final = frozenset({"[Content_Types].xml", "content.xml"})


class StatementParseParams(msgspec.Struct):
    """How to read the file of an event.

    `others` are the organizer's other events. `currency` is that of files which name none. `columns` has the
    fields of columns by letter, and `decimal` the decimal sign, if somebody chose them.
    """

    rows_max: int
    charset: str = ""
    event: str = ""
    others: list[str] = []
    currency: str = "EUR"
    columns: dict[str, str] = {}
    decimal: str = ""


class StatementPayment(msgspec.Struct):
    """An incoming payment that is booked.

    `amount_minor` is in minor units of `currency`. `day` is ISO 8601 or empty, `text` what the payer wrote,
    `references` the ticket numbers in it. `key` is the same whenever a file has this payment; `old_keys` are
    those that releases before 0.2 gave it. `elsewhere` is another event that it has a reference to.
    """

    row: int
    amount_minor: int
    currency: str
    key: str
    text: str
    day: str = ""
    payer: str = ""
    account: str = ""
    bank_id: str = ""
    references: list[int] = []
    old_keys: list[str] = []
    elsewhere: str = ""


class ParsedStatement(msgspec.Struct):
    """The payments in a file, or what is wrong with it."""

    rows: list[StatementPayment] = []
    faults: list[ReaderFault] = []


def read_bank_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `StatementParseParams` and the file after it; write a `ParsedStatement`."""
    order = msgspec.json.decode(source.readline(), type=StatementParseParams)
    try:
        found = ParsedStatement(list(_identified(source.read(), order)))
    except UnreadableFile as error:
        found = ParsedStatement(faults=list(error.faults))
    output.write(msgspec.json.encode(found))


def look_at_bank_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `StatementParseParams` and the table after it; write an `FileOverview` of its columns."""
    order = msgspec.json.decode(source.readline(), type=StatementParseParams)
    seen = FileOverview(FileReport())
    try:
        table = _table(source.read(), order)
        rows = [row for row in table.rows[table.start :] if row]
        seen.rows, seen.file.header_row = len(rows), table.start
        for index, column in enumerate(table.columns):
            heading = table.heading[index].strip() if index < len(table.heading) else ""
            cells = [row[index].strip() for row in rows[:_LOOKED_AT] if index < len(row)]
            samples = [cell[:_SAMPLE_CHARS] for cell in cells if cell][:_SAMPLES]
            if heading or samples:
                seen.columns.append(SeenColumn(column_letters(index), heading, samples, column.field))
    except UnreadableFile as error:
        seen.faults = error.faults
    output.write(msgspec.json.encode(seen))


def _identified(raw: bytes, order: StatementParseParams) -> Iterator[StatementPayment]:
    """The payments of all files, each once."""
    known, own = set(), event_key(order.event)
    others = {key: each for each in order.others if (key := event_key(each)) != own}
    for part in _files(raw):
        twins: Counter[tuple[object, ...]] = Counter()
        for booking in _bookings(part, order):
            row = _row(booking, order.event, twins)
            if row.amount_minor and row.key not in known:
                known.add(row.key)
                row.elsewhere = named_event(f"{booking.text} {booking.other}", others)
                yield row
        if len(known) > order.rows_max:
            raise UnreadableFile(ReaderFault("", "too_many", {"most": order.rows_max}))


def _files(raw: bytes) -> Iterator[bytes]:
    """The file, or those in an archive as banks deliver it."""
    if not raw.startswith(_ZIP):
        yield raw
        return
    try:
        with zipfile.ZipFile(BytesIO(raw)) as archive:
            parts = [part for part in archive.infolist() if not part.is_dir() and _is_shown(part.filename)]
            if any(part.filename in _OF_WORKBOOKS for part in archive.infolist()):
                yield raw
                return
            if not parts:
                raise UnreadableFile(ReaderFault("", "no_bank_file"))
            if len(parts) > limits.BANK_FILES_MAX or (
                sum(part.file_size for part in parts) > limits.SPREADSHEET_READ_FILE_MAX_BYTES
            ):
                raise UnreadableFile(ReaderFault("", "large_workbook"))
            for part in parts:
                yield archive.read(part)
    except (zipfile.BadZipFile, ValueError, NotImplementedError, RuntimeError):  # the last one: a password
        raise UnreadableFile(ReaderFault("", "no_bank_file")) from None


def _is_shown(name: str) -> bool:
    return not name.startswith("__MACOSX/") and not name.rpartition("/")[2].startswith(".")


def _bookings(raw: bytes, order: StatementParseParams) -> Iterable[BankTransaction]:
    if not is_workbook(raw):
        if _XML.match(raw):
            return read_camt(raw, order.rows_max)
        text = decode(raw, order.charset)[0]
        if is_mt940(text):
            return read_mt940(text)
    return bookings(_table(raw, order), order.currency, order.decimal)


def _table(raw: bytes, order: StatementParseParams) -> StatementTable:
    if is_workbook(raw):
        rows = read_workbook(raw, order.rows_max, bank_columns.score)[3]
    else:
        text = decode(raw, order.charset)[0]
        if text.lstrip()[:1] == "<" or text.startswith(("%PDF", "{\\rtf")) or is_mt940(text):
            raise UnreadableFile(ReaderFault("", "no_bank_file"))
        rows = read_delimited(text, order.rows_max, bank_columns.score, damaged=True)[0]
    return table_of(rows, order.currency, order.columns)


def _row(booking: BankTransaction, event: str, twins: Counter[tuple[object, ...]]) -> StatementPayment:
    """The payment with its identity. `twins` counts equal payments in one file."""
    digits = MINOR_DIGITS.get(booking.currency, 2)
    amount_minor = round(booking.amount.scaleb(digits))
    if amount_minor > limits.PRICE_MAX_MINOR:
        most = f"{Decimal(limits.PRICE_MAX_MINOR).scaleb(-digits)} {booking.currency}"
        raise UnreadableFile(ReaderFault("/amount", "too_large", {"most": most}))
    references = find_payment_references(booking.text, event) or find_payment_references(booking.other, event)
    # Formats shorten texts and payers differently, so no more is compared than is needed.
    of = tuple(references) or name_key(booking.payer) or "".join(filter(str.isalnum, fold_name(booking.text)))
    identity = (of, amount_minor, booking.currency, _written_day(booking.day))
    twins[identity] += 1
    key = blake2b(repr((identity, twins[identity])).encode(), digest_size=16).hexdigest()
    return StatementPayment(
        booking.row,
        amount_minor,
        booking.currency,
        key,
        (booking.text or booking.other)[:_SHOWN_CHARS],
        booking.day,
        booking.payer[:_SHOWN_CHARS],
        booking.account[:_SHOWN_CHARS],
        booking.bank_id[:_SHOWN_CHARS],
        references,
        list(booking.old_keys),
    )


def _written_day(day: str) -> tuple[int, ...]:
    """A day for comparison. 4 May and 5 April are the same, because spreadsheets mix them up."""
    if not day:
        return ()
    found = date.fromisoformat(day)
    return (found.year, *sorted((found.month, found.day)))
