"""Detects the meaning of each column in a tabular bank statement, since every bank has its own layout.

A heading is looked up in the multilingual word lists of `bank_words.toml`, and the cells then confirm or
correct the result. For example, `Valuta` is a date in German but a currency in Italian, which cells such as
"EUR" reveal. Without headings, `guess_columns` uses only the format of the cells.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Sequence, Set
from enum import StrEnum
from importlib.resources import files
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.number_parsing import ParsedNumber, currency_of, parse_number
from veltrix.foundation.spreadsheets.cells import cell_at, filled_cells


class StatementField(StrEnum):
    """The meaning of a column. An `AMOUNT` is either signed or accompanied by a `DIRECTION` column."""

    DAY = "day"
    AMOUNT = "amount"
    CREDIT = "credit"
    DEBIT = "debit"
    DIRECTION = "direction"
    CURRENCY = "currency"
    TEXT = "text"  # the payer's message
    PAYER = "payer"
    ACCOUNT = "account"  # the payer's account
    BANK_ID = "bank_id"  # the bank's id for the transaction
    STATUS = "status"  # whether the transaction is booked or still pending
    BALANCE = "balance"


_VOCABULARY: Final = tomllib.loads((files(__package__) / "bank_words.toml").read_text("utf-8"))
_HEADINGS: Final = {
    StatementField(field): frozenset(names.split()) for field, names in _VOCABULARY["headings"].items()
}
_FIELD_BY_HEADING: Final = {name: field for field, names in _HEADINGS.items() for name in names}
_AMOUNT_FIELDS: Final = frozenset({StatementField.AMOUNT, StatementField.CREDIT})
# Headings that are not in the list are understood by a word in them, such as `Transaction amount`.
# The excluded words are reliable only as a whole heading: `Value` is an amount, but `Value date` is not.
_KEYWORDS: Final = {
    field: _HEADINGS[field] - {"value", "total", "valor", "vs", "label"}
    for field in (StatementField.AMOUNT, StatementField.TEXT)
}
_GENERIC_NAME_HEADINGS: Final = frozenset({"name", "naam", "payee"})
"""Headings that mean the payer, unless another column has a more specific heading."""
_IBAN: Final = "iban"
"""The heading that means the payer's account, unless another column has a more specific one."""
_OWN_ACCOUNT_HEADINGS: Final = frozenset(_VOCABULARY["own_account"].split())
_OTHER_AMOUNT_WORDS: Final = re.compile(
    "fee|gebuhr|entgelt|tax|steuer|ust|vat|original|ursprung|ausland|fremd|foreign|local|exchange|limit|cashback"
)
"""Words in the headings of amounts other than the payment, such as fees and foreign amounts."""
_FILLER_WORDS: Final = frozenset(
    ["in", "en", "em", "w", "v", "im", "der", "des", "de", "la", "le", "the", "of"]
)


def _cell_values(name: str) -> frozenset[str]:
    cells = _VOCABULARY["cells"]
    return frozenset([*cells[name].split(), *cells[f"{name}_phrases"]])


_CREDIT_WORDS: Final = _cell_values("came_in")
_DEBIT_WORDS: Final = _cell_values("went_out")
_BOOKED_WORDS: Final = _cell_values("booked")
_NOT_ARRIVED_WORDS: Final = _cell_values("not_arrived")
_BALANCE_ROW: Final = re.compile(
    "(?:opening|closing|start|end|final|initial|previous|new) balance|balance (?:brought|carried)|turnover$"
    "|(?:anfangs|end|schluss)saldo|(?:alter|neuer) (?:saldo|kontostand)"
    "|saldo(?:vortrag| inicial| final| iniziale)|solde (?:initial|final|precedent)|(?:in|ut)gaende saldo"
    "|(?:begin|eind)saldo|(?:alg|lopp)saldo|kaive$|likutis |apyvarta$|(?:sakuma|beigu) atlikums|apgrozijums"
)
_WORDS: Final = re.compile(r"[^\W\d_]+")
_BRACKETS: Final = re.compile(r"\(([^)]*)\)|\[([^]]*)\]")
_MIN_KNOWN_HEADINGS: Final = 2
_DIRECTION_MAX_CHARS: Final = 12
_CELL_FORMATS: Final = (
    (StatementField.DAY, re.compile(r"\d{1,4}[./-]\d{1,2}[./-]\d{1,4}(?:[ T].*)?").fullmatch),
    (StatementField.AMOUNT, re.compile(r"[+-]?\d[\d.,' ]*[.,]\d\d?").fullmatch),
    (StatementField.ACCOUNT, re.compile(r"[A-Z]{2}\d\d[A-Z0-9 ]{10,}").fullmatch),
    (StatementField.CURRENCY, MINOR_DIGITS.__contains__),
    (StatementField.TEXT, re.compile(r"(?s).*[^\W\d_].*").fullmatch),
)
"""The cell formats by which columns without a heading are recognized. The first match wins."""


class StatementColumn(NamedTuple):
    """A column's field, and the currency in its heading."""

    field: StatementField | None
    currency: str = ""


def read_heading(text: str, default_currency: str) -> StatementColumn:
    """Parse a heading such as `Amount (GBP)`, `Betrag in €` or `#Kwota`.

    `default_currency` resolves ambiguous currency symbols.
    """
    words = text.replace("*", "").replace("_", " ").split()
    currencies = [_currency(word.strip("()[].:,"), default_currency) for word in words]
    label_words = [word for word, currency in zip(words, currencies, strict=True) if not currency]
    # Removing a currency can leave filler words at the end ("Betrag in"). Drop them, but keep one word.
    while 1 < len(label_words) < len(words) and fold_name(label_words[-1]) in _FILLER_WORDS:
        label_words.pop()
    label = " ".join(label_words)
    name = _normalize(label)
    field = _FIELD_BY_HEADING.get(name) or _FIELD_BY_HEADING.get(_normalize(_BRACKETS.sub("", label)))
    if field is None and not _OTHER_AMOUNT_WORDS.search(name):
        parts = set(_WORDS.findall(fold_name(label)))
        field = next((candidate for candidate, words in _KEYWORDS.items() if words & parts), None)
    return StatementColumn(field, next(filter(None, currencies), ""))


def _currency(word: str, default_currency: str) -> str:
    """Return the currency for a code, a symbol or the word "euro", or else an empty string."""
    may_be_currency = (
        word in MINOR_DIGITS or not word.isalpha() or word.casefold() in ("eur", "euro", "euros")
    )
    return currency_of(word, default_currency) if may_be_currency else ""


def _normalize(text: str) -> str:
    return "".join(_WORDS.findall(fold_name(text)))


def is_own_account_heading(text: str) -> bool:
    return _normalize(text) in _OWN_ACCOUNT_HEADINGS


def names_counterparty(heading: str) -> bool:
    """Whether an account column's heading is specific to the counterparty, unlike a bare `IBAN`."""
    return _normalize(_BRACKETS.sub("", heading)) not in ("", _IBAN)


def heading_score(row: Sequence[str]) -> int:
    """Score a row as the header: its number of known fields, or 0 without an amount and a second field."""
    cells = [cell for cell in row[: limits.SPREADSHEET_COLUMNS_MAX] if cell.strip()]
    fields = {read_heading(cell, "EUR").field for cell in cells} - {None}
    return len(fields) if fields & _AMOUNT_FIELDS and len(fields) >= _MIN_KNOWN_HEADINGS else 0


def detect_columns(
    heading: Sequence[str], rows: Sequence[Sequence[str]], default_currency: str
) -> list[StatementColumn]:
    """Detect each column's field. The cells decide if a heading is missing or ambiguous, like `Valuta`."""
    width = min(max(map(len, [heading, *rows]), default=0), limits.SPREADSHEET_COLUMNS_MAX)
    columns = []
    for index in range(width):
        text = heading[index] if index < len(heading) else ""
        cells = {row[index].strip() for row in rows if index < len(row)} - {""}
        column = read_heading(text, default_currency)
        columns.append(StatementColumn(_field_for_cells(column.field, text, cells), column.currency))
    # Beside a specific heading for the payer's account, a bare `IBAN` is the organizer's account.
    _ignore_generic_columns(columns, heading, StatementField.ACCOUNT, {_IBAN})
    _ignore_generic_columns(columns, heading, StatementField.PAYER, _GENERIC_NAME_HEADINGS)
    return columns


def _ignore_generic_columns(
    columns: list[StatementColumn], heading: Sequence[str], field: StatementField, generic_headings: Set[str]
) -> None:
    """Clear the field's columns that have a generic heading, if another of its columns is more specific."""
    indexes = [index for index, column in enumerate(columns) if column.field is field]
    generic_indexes = [
        index for index in indexes if index < len(heading) and _normalize(heading[index]) in generic_headings
    ]
    if len(generic_indexes) < len(indexes):
        for index in generic_indexes:
            columns[index] = StatementColumn(None)


def _field_for_cells(field: StatementField | None, heading: str, cells: set[str]) -> StatementField | None:
    """Confirm or correct the field that a column's heading suggests, based on its cells."""
    if not cells or field in (
        StatementField.TEXT,
        StatementField.PAYER,
        StatementField.ACCOUNT,
        StatementField.BANK_ID,
        StatementField.STATUS,
    ):
        return field
    folded_cells = {fold_name(cell) or cell for cell in cells}
    # Under an unknown heading, a single letter such as "D" may be anything, for example a country.
    if folded_cells <= _CREDIT_WORDS | _DEBIT_WORDS:
        has_unknown_heading = field is None and bool(heading.strip())
        has_whole_words = any(len(word) > 1 for word in folded_cells)
        if has_whole_words or not has_unknown_heading:
            return StatementField.DIRECTION
    if folded_cells <= _BOOKED_WORDS | _NOT_ARRIVED_WORDS:
        return StatementField.STATUS
    if field in (
        StatementField.AMOUNT,
        StatementField.CREDIT,
        StatementField.DEBIT,
        StatementField.DIRECTION,
        StatementField.BALANCE,
    ):
        amount_count = sum(read_amount(cell, "") is not None for cell in cells)
        # Most cells must be amounts. A heading such as `Debit/Credit` may be above markers or amounts.
        if amount_count * 2 > len(cells):
            return StatementField.AMOUNT if field is StatementField.DIRECTION else field
        return StatementField.DIRECTION if field is StatementField.DIRECTION else None
    # The keys of `MINOR_DIGITS` are the known currency codes.
    if all(cell.upper() in MINOR_DIGITS for cell in cells):
        return StatementField.CURRENCY
    return None if field is StatementField.CURRENCY else field


def read_amount(cell: str, default_currency: str) -> tuple[ParsedNumber, str] | None:
    """Parse a cell as (amount, currency), or return None. A debit marker makes the amount negative.

    `default_currency` resolves ambiguous currency symbols.
    """
    number = parse_number(cell)
    if number is None:
        return None
    currency = ""
    # Every word beside the digits must be a currency or a direction, as in "12.50 EUR DR".
    for word in number.words:
        sign = parse_direction(word)
        word_currency = currency_of(word, default_currency)
        if sign is None and not word_currency:
            return None
        currency = currency or word_currency
        if sign == -1:
            # `readings` has a value per possible decimal separator: "1,234" is 1.234 or 1234.
            negative_readings = {separator: -abs(value) for separator, value in number.readings.items()}
            number = ParsedNumber(negative_readings, number.words)
    return number, currency


def parse_direction(text: str) -> int | None:
    """Return 1 for a credit marker, -1 for a debit marker, and None for any other text."""
    word = fold_name(text) or text.strip()
    if word in _CREDIT_WORDS:
        return 1
    return -1 if word in _DEBIT_WORDS else None


def has_not_arrived(text: str) -> bool:
    """Whether a status cell says that the payment has not arrived or is not final."""
    return fold_name(text) in _NOT_ARRIVED_WORDS


def is_balance(text: str) -> bool:
    """Whether a row's text labels it as a balance or a total."""
    return bool(_BALANCE_ROW.match(fold_name(text)))


def guess_columns(rows: Sequence[Sequence[str]]) -> list[StatementColumn]:
    """Guess the columns of a file without headings from the format of their cells."""
    columns = detect_columns([], rows, "")
    for index, column in enumerate(columns):
        cells = filled_cells(rows, index)
        if column.field is None and cells:
            columns[index] = StatementColumn(
                next((field for field, fits in _CELL_FORMATS if all(map(fits, cells))), None)
            )
    amounts = [index for index, column in enumerate(columns) if column.field is StatementField.AMOUNT]
    if len(amounts) == 2 and all(
        _is_debit_credit_pair(*(cell_at(row, index) for index in amounts)) for row in rows
    ):
        debit_index, credit_index = amounts
        columns[debit_index] = StatementColumn(StatementField.DEBIT)
        columns[credit_index] = StatementColumn(StatementField.CREDIT)
    elif len(amounts) > 1 or not _is_direction_clear(rows, amounts, columns):
        for index in amounts:  # ambiguous: an amount column may be the balance
            columns[index] = StatementColumn(None)
    return columns


def _is_debit_credit_pair(debit: str, credit: str) -> bool:
    """Whether two cells fit a debit and a credit column: no debit, or a negative debit and no credit."""
    return not debit or (debit[0] == "-" and not credit)


def _is_direction_clear(
    rows: Sequence[Sequence[str]], amounts: list[int], columns: list[StatementColumn]
) -> bool:
    """Whether the amounts' direction is clear.

    It is not if they are unsigned and a column has just two short values, which may mean credit and debit.
    """
    if any("-" in cell_at(row, index) for row in rows for index in amounts):
        return True
    for index, column in enumerate(columns):
        cells = [cell for row in rows if (cell := cell_at(row, index))]
        is_short_text = column.field is StatementField.TEXT and max(map(len, cells)) <= _DIRECTION_MAX_CHARS
        if is_short_text and len(set(cells)) == 2 and len(cells) > 2:
            return False
    return True
