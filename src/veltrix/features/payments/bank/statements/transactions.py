"""The row types that the bank statement parsers return: an incoming payment, or an ignored row."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal
from enum import StrEnum

import msgspec


@dataclass(slots=True)
class BankTransaction:
    """An incoming payment that the bank has booked."""

    row: int
    amount: Decimal
    currency: str
    """The currency code, or empty if the file has none."""
    day: str = ""
    """The booking date in ISO 8601, or empty if it cannot be parsed."""
    text: str = ""
    """The payer's message."""
    payer: str = ""
    account: str = ""
    bank_id: str = ""
    """The bank's transaction id."""
    other_text: str = ""
    """The rest of the row's text."""
    unrecognized: str = ""
    """The part of `other_text` that is in unknown columns."""
    old_keys: tuple[str, ...] = ()
    """The hashes of the whole row, under which it may have been imported."""
    is_own_account: bool = False
    """Whether `account` belongs to the organizer rather than the payer."""
    unreadable_day: str = ""
    """The raw text of a date that could not be parsed."""


class IgnoreReason(StrEnum):
    """Why a row is not treated as an incoming payment."""

    UNREADABLE = "unreadable"
    OUTGOING = "outgoing"
    NOT_BOOKED = "not_booked"
    REVERSAL = "reversal"
    NO_PAYMENT = "no_payment"
    REPEATED = "repeated"


class IgnoredRow(msgspec.Struct):
    """A row from which nothing is recorded.

    `reason`: its amount is `unreadable`; it is `outgoing`, `not_booked` (pending or failed), the `reversal`
    of a debit, or `no_payment` (a balance, a remark, an amount of zero); or it is `repeated` from another
    file of the archive.
    """

    row: int
    reason: IgnoreReason
    text: str = ""
    day: str = ""


StatementRow = BankTransaction | IgnoredRow
