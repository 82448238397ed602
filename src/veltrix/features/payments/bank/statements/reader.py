"""Parses a bank statement: a table, CAMT (XML), MT940 (SWIFT text), or a ZIP archive of these.

The files are untrusted, so the functions that take a `source` run in a separate process. Their input
is one line of JSON parameters followed by the file, and their output is JSON.

Every row becomes an incoming payment or an `IgnoredRow`. A payment's `key` is a hash of its normalized
content, by which a later import recognizes it, even if the statement was exported again.
"""

from __future__ import annotations

import re
import zipfile
from collections import ChainMap, Counter, defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from decimal import Decimal
from hashlib import blake2b
from io import BytesIO
from typing import BinaryIO, Final, NamedTuple

import msgspec
from charset_normalizer.constant import IANA_SUPPORTED

from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.money.payment_reference import event_key, find_payment_references, named_event
from veltrix.features.payments.bank.statements import columns as bank_columns
from veltrix.features.payments.bank.statements.camt import read_camt
from veltrix.features.payments.bank.statements.mt940 import is_mt940, read_mt940
from veltrix.features.payments.bank.statements.own_accounts import matches_own_account
from veltrix.features.payments.bank.statements.table import StatementTable, detect_table, read_table
from veltrix.features.payments.bank.statements.transactions import (
    BankTransaction,
    IgnoredRow,
    IgnoreReason,
    StatementRow,
)
from veltrix.formats.formatting.name_matching import fold_name, fold_with_umlauts, name_key
from veltrix.foundation.spreadsheets.cells import cell_at, column_letters
from veltrix.foundation.spreadsheets.csv_reader import read_delimited
from veltrix.foundation.spreadsheets.decoding import decode, other_readings
from veltrix.foundation.spreadsheets.file_overview import (
    CodePage,
    FileOverview,
    FileReport,
    ReaderFault,
    SeenColumn,
    TextEncoding,
    UnreadableFile,
)
from veltrix.foundation.spreadsheets.workbook_reader import is_workbook, read_workbook

_SHOWN_CHARS: Final = 300
_SAMPLED_ROWS: Final = 20
_SAMPLES_PER_COLUMN: Final = 3
_SAMPLE_CHARS: Final = 80
_ZIP_SIGNATURES: Final = (b"PK\x03\x04", b"PK\x05\x06")  # the second signature is an empty archive's
_XML_START: Final = re.compile(rb"(?:\xef\xbb\xbf|\xff\xfe|\xfe\xff)?[\0\s]*<")
"""Matches `<` after an optional byte order mark and white space, in UTF-8 or UTF-16."""
_WORKBOOK_MEMBERS: Final = frozenset({"[Content_Types].xml", "content.xml"})
"""XLSX and ODS workbooks are ZIP archives too. These members tell them from an archive of statements."""


class StatementParseParams(msgspec.Struct):
    """The options for parsing a statement."""

    rows_max: int
    code_pages: tuple[CodePage, ...] = (CodePage.WESTERN,)
    """The encodings that the file may have beside Unicode."""
    events: dict[str, str] = {}
    """The currency of each of the organizer's events, by event id. Used for rows without a currency."""
    currency: str = "EUR"
    """The currency for rows that have none and refer to no event."""
    columns: dict[str, str] = {}
    """The field of each column by letter, if the organizer chose them."""
    decimal: str = ""
    """The decimal separator, or empty to detect it."""
    own_ibans: frozenset[str] = frozenset()
    """The organizer's own accounts."""
    stored_keys: frozenset[str] = frozenset()
    """The keys that `find_stored_keys` looks for."""


class StatementPayment(msgspec.Struct, kw_only=True):
    """An incoming payment that the bank has booked."""

    row: int
    amount_minor: int
    currency: str
    key: str
    """The hash that identifies the payment. Identical rows of one file get different keys."""
    old_keys: list[str]
    """The hashes of the whole row, under which it may have been imported."""
    day: str
    """The booking date in ISO 8601, or empty."""
    text: str
    """The payer's message."""
    payer: str
    account: str
    """The payer's account. Empty if the row names the organizer's own account."""
    references: dict[str, list[int]]
    """The ticket numbers in the row's payment references, by event id."""
    sender: str
    """The payer's name, or else the message, normalized for comparison across file formats."""
    files: list[int]
    """The indexes of the archive's files that contain this payment."""
    unreadable_day: str = ""
    """The raw text of a date that could not be parsed."""


class _File(NamedTuple):
    """A statement, or one file of an archive. Workbooks and XML have no `text`: their parsers decode them."""

    raw: bytes
    text: str | None = None
    encoding: TextEncoding | None = None


class ParsedStatement(msgspec.Struct):
    """The rows of a file, or what is wrong with it."""

    payments: list[StatementPayment] = []
    ignored: list[IgnoredRow] = []
    faults: list[ReaderFault] = []
    encoding: TextEncoding | None = None
    """The encoding of the first file that is not Unicode."""


class StoredKeys(msgspec.Struct):
    """The key under which a payment was stored, by the key that it has now."""

    keys: dict[str, str] = {}
    faults: list[ReaderFault] = []


def read_bank_file(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `StatementParseParams` and the file after it; write a `ParsedStatement`."""
    params = msgspec.json.decode(source.readline(), type=StatementParseParams)
    try:
        statement = _parse(source.read(), params)
    except UnreadableFile as error:
        statement = ParsedStatement(faults=list(error.faults))
    output.write(msgspec.json.encode(statement))


def read_bank_file_columns(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `StatementParseParams` and the table after it; write a `FileOverview` of its columns."""
    params = msgspec.json.decode(source.readline(), type=StatementParseParams)
    overview = FileOverview(FileReport())
    try:
        file = _decoded(source.read(), params)
        overview.file.encoding = file.encoding
        table = _table(file, params)
        rows = [row for row in table.rows[table.start :] if row]
        overview.rows, overview.file.header_row = len(rows), table.start
        for index, column in enumerate(table.columns):
            heading = cell_at(table.heading, index)
            cells = [row[index].strip() for row in rows[:_SAMPLED_ROWS] if index < len(row)]
            samples = [cell[:_SAMPLE_CHARS] for cell in cells if cell][:_SAMPLES_PER_COLUMN]
            if heading or samples:
                overview.columns.append(SeenColumn(column_letters(index), heading, samples, column.field))
    except UnreadableFile as error:
        overview.faults = error.faults
    output.write(msgspec.json.encode(overview))


def find_stored_keys(source: BinaryIO, output: BinaryIO, folder: str) -> None:
    """Read a `StatementParseParams` and the file after it; write the `StoredKeys`.

    A key hashes decoded text, and an earlier import may have guessed any encoding. The encoding also decides
    which headings are recognized, so the whole file is parsed in each, until all keys are found.
    """
    params = msgspec.json.decode(source.readline(), type=StatementParseParams)
    finder = _ReferenceFinder(params.events)
    files = (_decoded(raw, params) for raw in _files(source.read()))
    found = StoredKeys()
    missing = set(params.stored_keys)
    for key, other_key in (pair for file in files for pair in _other_keys(file, finder, params)):
        if other_key in missing and key not in found.keys:
            found.keys[key] = other_key
            missing.remove(other_key)
        if not missing:
            break
    output.write(msgspec.json.encode(found))


def _other_keys(
    file: _File, finder: _ReferenceFinder, params: StatementParseParams
) -> Iterator[tuple[str, str]]:
    """Yield the key of each payment together with each key that it has in another encoding."""
    if file.text is None or file.encoding is None:
        return
    keys = _keys_by_row(file, finder, params)
    for _, text in other_readings(file.raw, file.text, (*CodePage, *IANA_SUPPORTED)):
        with suppress(UnreadableFile):
            other_keys = _keys_by_row(_File(file.raw, text), finder, params)
            yield from ((key, other_keys[row]) for row, key in keys.items() if row in other_keys)


def _keys_by_row(file: _File, finder: _ReferenceFinder, params: StatementParseParams) -> dict[int, str]:
    rows = _parse_file(file, finder, params)
    return {row.row: row.key for row in rows if isinstance(row, StatementPayment)}


def _parse(raw: bytes, params: StatementParseParams) -> ParsedStatement:
    payments, ignored = dict[str, StatementPayment](), list[IgnoredRow]()
    finder = _ReferenceFinder(params.events)
    encoding: TextEncoding | None = None
    for file_number, content in enumerate(_files(raw)):
        file = _decoded(content, params)
        encoding = encoding or file.encoding
        for row in _parse_file(file, finder, params):
            if isinstance(row, IgnoredRow):
                ignored.append(row)
                continue
            if row.key in payments:
                ignored.append(IgnoredRow(row.row, IgnoreReason.REPEATED, row.text))
            payments.setdefault(row.key, row).files.append(file_number)
        if len(payments) > params.rows_max:
            raise UnreadableFile(ReaderFault("", "too_many", {"most": params.rows_max}))
    return ParsedStatement(list(payments.values()), ignored, encoding=encoding)


def _parse_file(
    file: _File, finder: _ReferenceFinder, params: StatementParseParams
) -> Iterator[StatementPayment | IgnoredRow]:
    content_counts: Counter[str] = Counter()
    for row in _rows(file, params):
        if isinstance(row, IgnoredRow):
            yield IgnoredRow(row.row, row.reason, row.text[:_SHOWN_CHARS], row.day)
            continue
        payment = _payment(row, finder.find(row), params, content_counts)
        yield payment if payment.amount_minor else IgnoredRow(row.row, IgnoreReason.NO_PAYMENT, payment.text)


class _ReferenceFinder:
    """Finds the payment references to any number of events, in a time that depends only on the text."""

    def __init__(self, events: Iterable[str]) -> None:
        self._events_by_key: dict[str, list[str]] = defaultdict(list)
        """The events by their key in payment references. Keys are short, so two events may share one."""
        for event in events:
            self._events_by_key[event_key(event)].append(event)
        self._one_event_by_key = {key: events[0] for key, events in self._events_by_key.items()}

    def find(self, transaction: BankTransaction) -> dict[str, list[int]]:
        """Return the referenced ticket numbers by event id, preferring the payer's message to other cells."""
        references: dict[str, list[int]] = {}
        for text in (transaction.text, transaction.other_text):
            # A found event's key is blanked in `not_found_yet`, so that the next search finds another event.
            not_found_yet = ChainMap({}, self._one_event_by_key)
            while matched_event := named_event(text, not_found_yet):
                key = event_key(matched_event)
                not_found_yet[key] = ""
                for event in self._events_by_key[key]:
                    references.setdefault(event, find_payment_references(text, event))
        return references


def _files(raw: bytes) -> Iterator[bytes]:
    """Yield the files in a ZIP archive, or the upload itself if it is a single file or a workbook."""
    if not raw.startswith(_ZIP_SIGNATURES):
        yield raw
        return
    try:
        with zipfile.ZipFile(BytesIO(raw)) as archive:
            members = [
                member
                for member in archive.infolist()
                if not member.is_dir() and _is_visible_file(member.filename)
            ]
            if any(member.filename in _WORKBOOK_MEMBERS for member in archive.infolist()):
                yield raw
                return
            if not members:
                raise UnreadableFile(ReaderFault("", "no_bank_file"))
            if len(members) > limits.BANK_FILES_MAX:
                raise UnreadableFile(ReaderFault("", "many_statements", {"most": limits.BANK_FILES_MAX}))
            unpacked_bytes = sum(member.file_size for member in members)
            if unpacked_bytes > limits.SPREADSHEET_READ_FILE_MAX_BYTES:
                raise UnreadableFile(ReaderFault("", "long_statements"))
            estimated_rows = sum(_estimate_rows(archive.read(member)) for member in members)
            if estimated_rows > limits.BANK_ARCHIVE_ROWS_MAX:
                raise UnreadableFile(ReaderFault("", "long_statements"))
            for member in members:
                yield archive.read(member)
    except (zipfile.BadZipFile, ValueError, NotImplementedError, RuntimeError):  # RuntimeError: encrypted
        raise UnreadableFile(ReaderFault("", "no_bank_file")) from None


def _estimate_rows(raw: bytes) -> int:
    """Estimate the number of transactions without parsing.

    In CAMT each has an opening and a closing `Ntry` tag, in MT940 a `:61:` field, and in a table a line.
    """
    if _XML_START.match(raw):
        return raw.count(b"Ntry>") // 2
    return raw.count(b"\n:61:") or raw.count(b"\n")


def _is_visible_file(name: str) -> bool:
    return not name.startswith("__MACOSX/") and not name.rpartition("/")[2].startswith(".")


def _decoded(raw: bytes, params: StatementParseParams) -> _File:
    if is_workbook(raw) or _XML_START.match(raw):
        return _File(raw)
    text, _, encoding = decode(raw, params.code_pages)
    return _File(raw, text, encoding)


def _rows(file: _File, params: StatementParseParams) -> Iterable[StatementRow]:
    if _XML_START.match(file.raw):
        return read_camt(file.raw, params.rows_max)
    if file.text and is_mt940(file.text):
        return read_mt940(file.text)
    return read_table(_table(file, params), params.currency, params.decimal)


def _table(file: _File, params: StatementParseParams) -> StatementTable:
    if is_workbook(file.raw):
        *_, rows = read_workbook(file.raw, params.rows_max, bank_columns.heading_score)
    else:
        text = file.text
        if text is None or text.lstrip()[:1] == "<" or text.startswith(("%PDF", "{\\rtf")) or is_mt940(text):
            raise UnreadableFile(ReaderFault("", "no_bank_file"))
        rows = read_delimited(text, params.rows_max, bank_columns.heading_score, damaged=True)[0]
    return detect_table(rows, params.currency, params.columns)


def _payment(
    transaction: BankTransaction,
    references: dict[str, list[int]],
    params: StatementParseParams,
    content_counts: Counter[str],
) -> StatementPayment:
    """Build a payment with its key.

    `content_counts` counts the file's earlier payments by content. The count is part of the key, so two
    identical rows in one file are two payments, whereas the same row in two files is one.
    """
    currency = transaction.currency or next((params.events[event] for event in references), params.currency)
    digits = MINOR_DIGITS.get(currency, 2)
    amount_minor = round(transaction.amount.scaleb(digits))
    if amount_minor > limits.PRICE_MAX_MINOR:
        maximum = f"{Decimal(limits.PRICE_MAX_MINOR).scaleb(-digits)} {currency}"
        raise UnreadableFile(ReaderFault("/amount", "too_large", {"most": maximum}))
    identifying_cells = [transaction.payer, transaction.account, transaction.bank_id]
    # Unrecognized columns often have notes, which change. But they may be all that tells two payers apart.
    texts = [transaction.text, *identifying_cells, "" if any(identifying_cells) else transaction.unrecognized]
    referenced_tickets = sorted(
        {(event_key(event), number) for event in references for number in references[event]}
    )
    plain_texts = [_alphanumeric(fold_with_umlauts(text)) for text in texts]
    content = repr((transaction.day, amount_minor, currency, plain_texts, referenced_tickets))
    content_counts[content] += 1
    is_own_account = transaction.is_own_account or matches_own_account(transaction.account, params.own_ibans)
    return StatementPayment(
        row=transaction.row,
        amount_minor=amount_minor,
        currency=currency,
        key=blake2b(f"{content}{content_counts[content]}".encode(), digest_size=16).hexdigest(),
        old_keys=list(transaction.old_keys),
        day=transaction.day,
        text=(transaction.text or transaction.other_text)[:_SHOWN_CHARS],
        payer=transaction.payer[:_SHOWN_CHARS],
        account="" if is_own_account else transaction.account[:_SHOWN_CHARS],
        references=references,
        sender=sender_of(transaction.payer, transaction.text),
        files=[],
        unreadable_day=transaction.unreadable_day[:_SAMPLE_CHARS],
    )


def sender_of(payer: str, text: str) -> str:
    return name_key(payer) or _alphanumeric(fold_name(text))


def _alphanumeric(text: str) -> str:
    return "".join(filter(str.isalnum, text))
