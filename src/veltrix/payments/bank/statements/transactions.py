"""The row types that the bank statement parsers return: an incoming payment, or an ignored row."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal
from enum import StrEnum

import msgspec


@dataclass(slots=True)
class BankTransaction:
    """A booked incoming payment.

    `currency` is empty if the file has none. `day` is the ISO 8601 booking date; if it cannot be parsed, it
    is empty and `unreadable_day` has the raw text. `text` is the payer's message, `other` the rest of the
    row, and `unrecognized` the part of `other` in unknown columns. `bank_id` is the bank's transaction id.
    `old_keys` are the row's keys from releases before 0.2. `is_own_account` means that `account` is the
    organizer's.
    """

    row: int
    amount: Decimal
    currency: str
    day: str = ""
    text: str = ""
    payer: str = ""
    account: str = ""
    bank_id: str = ""
    other: str = ""
    unrecognized: str = ""
    old_keys: tuple[str, ...] = ()
    is_own_account: bool = False
    unreadable_day: str = ""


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
