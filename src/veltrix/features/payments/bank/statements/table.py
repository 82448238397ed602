"""Parses the incoming payments in a tabular bank statement (CSV or a workbook).

`detect_table` finds the heading, which may follow lines about the account, and the meaning of each column.
`read_table` then turns each row into an incoming `BankTransaction`, or an `IgnoredRow` with a reason.

Banks mark outgoing money in one of three ways: a negative amount, separate credit and debit columns, or a
direction column with a marker such as "D".
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from hashlib import blake2b
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.features.payments.bank.statements import columns as bank_columns
from veltrix.features.payments.bank.statements.columns import StatementColumn, StatementField
from veltrix.features.payments.bank.statements.own_accounts import matches_own_account, own_accounts
from veltrix.features.payments.bank.statements.transactions import (
    BankTransaction,
    IgnoredRow,
    IgnoreReason,
    StatementRow,
)
from veltrix.formats.formatting.date_parsing import DateColumn, DayMonth
from veltrix.formats.formatting.number_parsing import detect_decimal_separator, parse_number
from veltrix.foundation.spreadsheets.cells import column_index
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile
from veltrix.foundation.spreadsheets.workbook_reader import NumberCell

Row = Sequence[str]
_AMOUNT_FIELDS: Final = (
    StatementField.AMOUNT,
    StatementField.CREDIT,
    StatementField.DEBIT,
    StatementField.BALANCE,
)
_STATUS_FIELDS: Final = (StatementField.DAY, StatementField.STATUS)
"""The columns that can say that a payment is pending. Such a word may stand in place of the date."""


class _Amount(NamedTuple):
    value: Decimal
    currency: str


@dataclass(slots=True)
class StatementTable:
    """A file's rows and the meaning of its columns. `start` is the index of the first transaction row."""

    rows: list[list[str]]
    start: int
    columns: list[StatementColumn]

    @property
    def heading(self) -> Row:
        """The heading row; empty if the table has none."""
        return self.rows[self.start - 1] if self.start else []


def detect_table(rows: list[list[str]], currency: str, chosen: Mapping[str, str]) -> StatementTable:
    """Detect the heading and the columns. `chosen`, a field per column letter, overrides the detection."""
    candidates = range(min(len(rows), limits.SPREADSHEET_HEADER_ROWS_MAX))
    heading_index = max(candidates, key=lambda index: bank_columns.heading_score(rows[index]), default=0)
    if rows and bank_columns.heading_score(rows[heading_index]):
        table = StatementTable(
            rows,
            heading_index + 1,
            bank_columns.detect_columns(rows[heading_index], rows[heading_index + 1 :], currency),
        )
    else:
        # No heading was recognized. Skip the first non-empty row if it looks like a heading.
        first_index = next((index for index, row in enumerate(rows) if row), None)
        start = first_index + 1 if first_index is not None and _may_be_heading(rows[first_index]) else 0
        table = StatementTable(rows, start, bank_columns.guess_columns([row for row in rows[start:] if row]))
    if chosen:
        fields = {column_index(letters): StatementField(field) for letters, field in chosen.items()}
        width = max(len(table.columns), *fields) + 1
        currencies = [column.currency for column in table.columns] + [""] * width  # padded for new columns
        table.columns = [StatementColumn(fields.get(index), currencies[index]) for index in range(width)]
    return table


def read_table(table: StatementTable, currency: str, decimal: str) -> Iterator[StatementRow]:
    """Yield the non-blank rows below the heading. Raises `UnreadableFile`.

    `currency` resolves symbols such as `$`. `decimal` is the decimal separator, or empty to detect it.
    """
    if not any(table.rows):
        raise UnreadableFile(ReaderFault("", "no_bank_file"))
    parser = _RowParser(table, currency, decimal)
    yield from _earlier_tables(table)
    for number, row in enumerate(table.rows[table.start :], start=table.start + 1):
        if _join_cells(row, range(len(row))):
            yield parser.parse(number, row)


def _earlier_tables(table: StatementTable) -> Iterator[IgnoredRow]:
    """Yield the rows of any tables above the main one as unreadable, because their columns differ."""
    is_in_table = False
    for number, row in enumerate(table.rows[: max(table.start - 1, 0)], start=1):
        text = _join_cells(row, range(len(row)))
        if not text or bank_columns.heading_score(row):
            # A blank row ends a table, and a heading without digits begins one.
            is_in_table = bool(text) and not any(map(str.isdigit, text))
        elif is_in_table:
            yield IgnoredRow(number, IgnoreReason.UNREADABLE, text)


class _RowParser:
    """Parses single rows, using what is inferred from the whole table: the decimal separator, the order of
    day and month, and whether amounts are signed.
    """

    def __init__(self, table: StatementTable, currency: str, decimal: str) -> None:
        rows = table.rows[table.start :]
        self._columns_by_field = indexes = {
            field: [index for index, column in enumerate(table.columns) if column.field is field]
            for field in StatementField
        }
        # A table needs a column for incoming amounts and, unless it is empty, an amount in some row.
        self._amount_columns = amount_columns = _incoming_amount_columns(indexes, rows)
        money_columns = [*amount_columns, *indexes[StatementField.DEBIT]]
        has_amount = any(_first_nonblank(row, money_columns) for row in rows)
        if not amount_columns or (rows and not has_amount):
            raise UnreadableFile(ReaderFault("/amount", "no_amounts"))
        self._likely_currency = currency
        self._heading_currency = next(
            filter(None, (table.columns[index].currency for index in amount_columns)), ""
        )
        row_currencies = {
            _first_nonblank(row, indexes[StatementField.CURRENCY]).upper() for row in rows
        } & MINOR_DIGITS.keys()
        # The currency's number of decimals helps to tell whether "1,234" has a decimal separator.
        default_currency = (
            row_currencies.pop() if len(row_currencies) == 1 else self._heading_currency or currency
        )
        self._decimal = decimal or _decimal_separator(
            rows, [index for field in _AMOUNT_FIELDS for index in indexes[field]], default_currency
        )
        self._day_parser = _DayParser(rows, indexes[StatementField.DAY])
        self._own_accounts = own_accounts(table.rows, table.start, table.columns)
        self._has_signed_amounts = any((amount := self._amount(row)) and amount.value < 0 for row in rows)
        self._recognized_columns = {index for columns in indexes.values() for index in columns}
        self._text_and_balance_columns = {*indexes[StatementField.TEXT], *indexes[StatementField.BALANCE]}
        # A stored payment may be identified by a key from these columns; see `_old_keys`.
        self._old_key_columns = [
            index for index, cell in enumerate(table.heading) if not _is_left_out_of_old_key(cell)
        ]
        self._old_key_counts: Counter[str] = Counter()

    def parse(self, number: int, row: Row) -> StatementRow:
        indexes = self._columns_by_field
        amount = self._amount(row)
        columns = range(len(row))
        text = _join_cells(row, indexes[StatementField.TEXT])
        payer = _first_nonblank(row, indexes[StatementField.PAYER])
        is_balance = not payer and bank_columns.is_balance(text)
        if amount is None:
            reason = IgnoreReason.NO_PAYMENT if is_balance else self._reason_for_missing_amount(row)
        elif _not_arrived(row, indexes):
            reason = IgnoreReason.NOT_BOOKED
        # An amount of 0 beside a filled debit cell is an outgoing payment, which the next branch handles.
        elif is_balance or (amount.value == 0 and not _first_nonblank(row, indexes[StatementField.DEBIT])):
            reason = IgnoreReason.NO_PAYMENT
        elif amount.value <= 0 or _is_outgoing(
            row, indexes[StatementField.DIRECTION], signed=self._has_signed_amounts
        ):
            return IgnoredRow(
                number, IgnoreReason.OUTGOING, _join_cells(row, columns), self._day_parser.read(row)
            )
        elif indexes[StatementField.TEXT] and not text and not payer:  # a balance without a label
            reason = IgnoreReason.NO_PAYMENT
        else:
            accounts = [cell for index in indexes[StatementField.ACCOUNT] if (cell := _cell(row, index))]
            payer_accounts = [
                account for account in accounts if not matches_own_account(account, self._own_accounts)
            ]
            day = self._day_parser.read(row)
            return BankTransaction(
                row=number,
                amount=amount.value,
                currency=_first_nonblank(row, indexes[StatementField.CURRENCY]).upper()
                or amount.currency
                or self._heading_currency,
                day=day,
                unreadable_day="" if day else _first_nonblank(row, indexes[StatementField.DAY][:1]),
                text=text,
                payer=payer,
                account=next(iter(payer_accounts or accounts), ""),
                is_own_account=not payer_accounts and bool(accounts),
                bank_id=_first_nonblank(row, indexes[StatementField.BANK_ID]),
                other_text=_join_cells(
                    row, (index for index in columns if index not in self._text_and_balance_columns)
                ),
                unrecognized=_join_cells(
                    row, (index for index in columns if index not in self._recognized_columns)
                ),
                old_keys=tuple(_old_keys(row, self._old_key_columns, self._old_key_counts)),
            )
        return IgnoredRow(number, reason, _join_cells(row, columns))

    def _amount(self, row: Row) -> _Amount | None:
        return _parse_amount(_first_nonblank(row, self._amount_columns), self._decimal, self._likely_currency)

    def _reason_for_missing_amount(self, row: Row) -> IgnoreReason:
        """Classify a row without a valid amount. With a day or a payer, it is an unreadable transaction."""
        if _first_nonblank(row, self._amount_columns):
            return IgnoreReason.UNREADABLE
        if _first_nonblank(row, self._columns_by_field[StatementField.DEBIT]):
            return IgnoreReason.OUTGOING
        if self._day_parser.read(row) or _first_nonblank(row, self._columns_by_field[StatementField.PAYER]):
            return IgnoreReason.UNREADABLE
        return IgnoreReason.NO_PAYMENT


def _may_be_heading(row: Row) -> bool:
    """Whether a row may be a heading in a language that we do not know."""
    return sum(bool(cell.strip()) for cell in row) > 1 and not any(map(str.isdigit, "".join(row)))


def _incoming_amount_columns(indexes: Mapping[StatementField, list[int]], rows: Sequence[Row]) -> list[int]:
    """Return the columns with incoming amounts, preferring credit columns to a signed amount column.

    An empty credit column loses against an amount column, unless a debit column confirms the layout.
    """
    credit = indexes[StatementField.CREDIT]
    is_credit_layout = not indexes[StatementField.AMOUNT] or bool(indexes[StatementField.DEBIT])
    if credit and (is_credit_layout or any(_first_nonblank(row, credit) for row in rows)):
        return credit
    filled = [index for index in indexes[StatementField.AMOUNT] if any(_cell(row, index) for row in rows)]
    return (filled or indexes[StatementField.AMOUNT])[:1]


def _decimal_separator(rows: Iterable[Row], amount_columns: list[int], currency: str) -> str:
    """Detect the decimal separator from all amounts. Raises `UnreadableFile` if it is ambiguous."""
    cells = [cell for row in rows for index in amount_columns if (cell := _cell(row, index))]
    text_cells = [cell for cell in cells if not isinstance(cell, NumberCell)]
    separator = detect_decimal_separator(text_cells, MINOR_DIGITS.get(currency, 2))
    if separator is None:
        for cell in text_cells:
            number = parse_number(cell)
            if number and not number.is_unambiguous:
                raise UnreadableFile(ReaderFault("/decimal", "two_readings", {"given": cell}))
    return separator or "."


def _parse_amount(cell: str, separator: str, default_currency: str) -> _Amount | None:
    """Parse a cell as a signed amount with its currency, or return None if it is not an amount."""
    if isinstance(cell, NumberCell):
        # A workbook's numeric cell does not depend on the decimal separator.
        return _Amount(Decimal(cell), currency="")
    amount = bank_columns.read_amount(cell, default_currency)
    if amount is None:
        return None
    number, currency = amount
    # `readings` has the number's value for each decimal separator that it could be using.
    return _Amount(number.readings.get(separator, next(iter(number.readings.values()))), currency)


def _is_outgoing(row: Row, columns: Iterable[int], *, signed: bool) -> bool:
    """Whether a direction column marks the row as a debit.

    Raises `UnreadableFile` if the marker is unknown and the amounts are unsigned.
    """
    for cell in filter(None, (_cell(row, index) for index in columns)):
        sign = bank_columns.parse_direction(cell)
        if sign is None and not signed:
            raise UnreadableFile(ReaderFault("/direction", "unknown_direction", {"given": cell}))
        if sign == -1:
            return True
    return False


def _not_arrived(row: Row, indexes: Mapping[StatementField, list[int]]) -> bool:
    return any(
        bank_columns.has_not_arrived(_cell(row, index))
        for field in _STATUS_FIELDS
        for index in indexes[field]
    )


class _DayParser:
    """Parses booking dates, inferring the order of day and month from the whole column."""

    def __init__(self, rows: Sequence[Row], columns: list[int]) -> None:
        self._columns = columns[:1]
        cells = [_first_nonblank(row, self._columns) for row in rows]
        order = DateColumn(cells, "").order or DayMonth.DAY_FIRST
        self._dates = DateColumn(cells, "", order)

    def read(self, row: Row) -> str:
        """Return the row's booking date in ISO 8601, or an empty string if it has none."""
        day = self._dates.read(_first_nonblank(row, self._columns))
        return "" if day is None else day.isoformat()


def _cell(row: Row, index: int) -> str:
    cell = row[index] if index < len(row) else ""
    return cell if isinstance(cell, NumberCell) else cell.strip()


def _join_cells(row: Row, columns: Iterable[int]) -> str:
    return " ".join(filter(None, (_cell(row, index) for index in columns)))


def _first_nonblank(row: Row, columns: Iterable[int]) -> str:
    return next((cell for index in columns if (cell := _cell(row, index))), "")


_OLD_KEY_BALANCE_HEADINGS: Final = frozenset(
    {"saldo", "kontostand", "balance", "saldonachbuchung", "runningbalance"}
)
_PENDING_BY_BOOKED_STATUS: Final = {
    "Umsatz gebucht": "Umsatz vorgemerkt",
    "Gebucht": "Vorgemerkt",
    "COMPLETED": "PENDING",
}


def _is_left_out_of_old_key(heading: str) -> bool:
    """Whether a column with this heading counts as the balance in a row's old key."""
    return "".join(filter(str.isalnum, heading.casefold())) in _OLD_KEY_BALANCE_HEADINGS


def _old_keys(row: Row, key_columns: list[int], seen: Counter[str]) -> Iterator[str]:
    """Yield the hashes of the whole row, under which it may have been imported.

    They hashed all cells except the balance, so a row had another key while its status was still pending.
    `seen` numbers identical rows.
    """
    cells = [row[index].strip() for index in key_columns if index < len(row)]
    pending = [_PENDING_BY_BOOKED_STATUS.get(cell, cell) for cell in cells]
    for content in dict.fromkeys(("\0".join(cells), "\0".join(pending))):
        seen[content] += 1
        yield blake2b(f"{content}\0{seen[content]}".encode(), digest_size=16).hexdigest()
