"""Parses the incoming payments in MT940 bank statements, in SWIFT's format and the variants of individual
banks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import date
from decimal import Decimal
from typing import Final

from veltrix.features.payments.bank.statements.own_accounts import accounts_in_title, matches_own_account
from veltrix.features.payments.bank.statements.transactions import (
    BankTransaction,
    IgnoredRow,
    IgnoreReason,
    StatementRow,
)

_TAG: Final = re.compile(r"^:(\d\d[A-Z]?|NS):", re.MULTILINE)
# The start of an opening balance (:60:) or of a transaction (:61:), up to its six-digit date.
_STATEMENT: Final = re.compile(r"(?:\A|[\r\n]):(?:60[FM]:[CD]|61:)\d{6}")
_BALANCE: Final = re.compile(r"[CD]?\d{6}(?P<currency>[A-Z]{3})")
_FLOOR_LIMIT: Final = re.compile(r"(?P<currency>[A-Z]{3})")
_TRANSACTION_LINE: Final = re.compile(
    r"(?P<value_day>\d{6})\s*(?P<entry_day>\d{4})?\s*(?P<mark>RC|RD|EC|ED|C|D)([A-Z])?\s*"
    r"(?P<amount>\d[\d.]*(?:,\d*)?)\s*([A-Z][A-Z0-9]{3})?(?P<references>[^\n]*)(.*)",
    re.DOTALL,
)
"""A :61: field: value date, booking date, debit or credit mark, funds code, amount, transaction type,
references, and the rest.
"""
# A three-digit code is followed by the subfield separator: `166?00GUTSCHRIFT?20Thanks?32ADA`.
_SUBFIELD_START: Final = re.compile(r"\d{3}([^\w\s/])(?=\d\d)")
_SEPA_LABELS: Final = re.compile(r"(EREF|KREF|MREF|CRED|DEBT|SVWZ|ABWA|ABWE|IBAN|BIC)\+")
_SLASH_LABELS: Final = re.compile(
    r"/(NAME|REMI|IBAN|EREF|CNTP|ORDP|BENM|TRTP|CSID|MARF|BIC|PREF|RTRN|PURP|ISDT|ULTB|ULTD)/"
)
# The numbers of the :86: subfields with the payer's message, account and name.
_MESSAGE_SUBFIELDS: Final = (*range(20, 30), *range(60, 64))
_ACCOUNT_SUBFIELD: Final = 31
_NAME_SUBFIELDS: Final = (32, 33)
_IGNORED_MARKS: Final = {
    "D": IgnoreReason.OUTGOING,
    "RC": IgnoreReason.OUTGOING,
    "RD": IgnoreReason.REVERSAL,
    "EC": IgnoreReason.NOT_BOOKED,
    "ED": IgnoreReason.NOT_BOOKED,
}
"""The marks that are not incoming payments. D is debit, C credit, R reversal of, and E expected."""


def is_mt940(text: str) -> bool:
    """Whether a text is an MT940 file."""
    return _STATEMENT.search(text) is not None


def read_mt940(text: str) -> list[StatementRow]:
    """Return all transactions, numbered by their line in the file."""
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    currency = ""
    transactions = list[tuple[BankTransaction, IgnoreReason | None]]()
    last_transaction: BankTransaction | None = None
    own_accounts = set[str]()
    # Tags: 25 is the statement's account, 60 the opening balance, 34F a floor limit (both name the currency),
    # 61 a transaction, 86 its details, and 62 the closing balance.
    for line, tag, value in _tags(text):
        if tag == "25":
            own_accounts |= accounts_in_title(value)
        elif tag.startswith("60") or tag == "34F":
            if match := _BALANCE.match(value) or _FLOOR_LIMIT.match(value):
                currency = match["currency"]
        elif tag == "61":
            last_transaction, ignore_reason = _transaction(line, value, currency)
            transactions.append((last_transaction, ignore_reason))
        elif tag == "86" and last_transaction is not None and not last_transaction.other_text:
            # This sets `other_text`, so only a transaction's first :86: field with content is used.
            _add_details(last_transaction, value)
            last_transaction.is_own_account = matches_own_account(last_transaction.account, own_accounts)
        elif tag.startswith("62"):
            last_transaction = None  # what follows is about the whole statement
    return [_statement_row(transaction, ignore_reason) for transaction, ignore_reason in transactions]


def _statement_row(transaction: BankTransaction, ignore_reason: IgnoreReason | None) -> StatementRow:
    if ignore_reason is None:
        return transaction
    day = transaction.day if ignore_reason is IgnoreReason.OUTGOING else ""
    return IgnoredRow(transaction.row, ignore_reason, transaction.text, day)


def _tags(text: str) -> Iterator[tuple[int, str, str]]:
    """Yield the line number, tag and value of each field in the file."""
    line = 1
    position = 0
    tag_matches = list(_TAG.finditer(text))
    for index, tag_match in enumerate(tag_matches):
        line = line + text.count("\n", position, tag_match.start())
        position = tag_match.start()
        end = tag_matches[index + 1].start() if index + 1 < len(tag_matches) else len(text)
        value = text[tag_match.end() : end]
        # A line with "-" or "-}" ends the SWIFT message, and is not part of its last field.
        yield line, tag_match[1], re.split(r"\n-(?:\}|\n|$)", value)[0].strip("\n")


def _transaction(line: int, value: str, currency: str) -> tuple[BankTransaction, IgnoreReason | None]:
    """Parse a :61: line. Also returns the reason to ignore it, or None for an incoming payment."""
    match = _TRANSACTION_LINE.match(value)
    if match is None:
        return BankTransaction(line, Decimal(0), currency, text=value), IgnoreReason.UNREADABLE
    value_day, entry_day, mark = match.group("value_day", "entry_day", "mark")
    amount_text, references = match.group("amount", "references")
    amount = Decimal(amount_text.replace(".", "").replace(",", ".").rstrip("."))
    reference, _, bank_id = (part.strip().replace("NONREF", "") for part in references.partition("//"))
    day = _day(value_day, entry_day)
    transaction = BankTransaction(
        line, amount, currency, day, reference, bank_id=bank_id, unreadable_day="" if day else value_day
    )
    return transaction, _IGNORED_MARKS.get(mark)


def _day(value_day: str, entry_day: str | None) -> str:
    """Return the booking date. MT940 omits its year, so the one nearest to the value date is used."""
    try:
        value = date(2000 + int(value_day[:2]), int(value_day[2:4]), int(value_day[4:]))
    except ValueError:
        return ""
    if not entry_day:
        return value.isoformat()
    days = []
    for year in (value.year - 1, value.year, value.year + 1):
        try:
            days.append(date(year, int(entry_day[:2]), int(entry_day[2:])))
        except ValueError:
            continue  # there is no such day in this year
    return min(days, key=lambda day: abs(day - value), default=value).isoformat()


def _add_details(transaction: BankTransaction, value: str) -> None:
    """Fill in text, payer and account from a :86: field, which is structured or free text."""
    joined = value.replace("\n", "")
    transaction.other_text = joined
    if match := _SUBFIELD_START.match(joined):
        fields = re.split(rf"{re.escape(match[1])}(\d\d)", joined[match.start(1) :])
        parts = [(int(code), text) for code, text in zip(fields[1::2], fields[2::2], strict=True)]
        text = "".join(text for code, text in parts if code in _MESSAGE_SUBFIELDS)
        transaction.text = _split_by_labels(_SEPA_LABELS, text).get("SVWZ", text).strip()
        transaction.payer = "".join(text for code, text in parts if code in _NAME_SUBFIELDS).strip()
        transaction.account = "".join(text for code, text in parts if code == _ACCOUNT_SUBFIELD).strip()
        return
    labelled = _split_by_labels(_SLASH_LABELS, joined)
    transaction.text = (labelled.get("REMI") or value.replace("\n", " ")).strip()
    transaction.payer = labelled.get("NAME", "").strip()
    transaction.account = labelled.get("IBAN", "").strip()


def _split_by_labels(labels: re.Pattern[str], text: str) -> dict[str, str]:
    """Split a text at its labels, and return the text that follows each label."""
    parts = labels.split(text)
    return dict(zip(parts[1::2], parts[2::2], strict=True))
