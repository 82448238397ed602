"""The common result type of the bank statement parsers: an incoming payment as the statement has it."""

from __future__ import annotations

from dataclasses import dataclass
from decimal import Decimal


@dataclass(slots=True)
class BankTransaction:
    """Money that came in and is booked.

    `day` is the booking day in ISO 8601, or empty. `text` is what the payer wrote, `other` all else that the
    row says. `bank_id` is the bank's own id of the booking. `old_keys`: the identities that releases before
    0.2 gave this row.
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
    old_keys: tuple[str, ...] = ()
