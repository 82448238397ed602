"""Combines a month's journal entries into payments and refunds as a bank or provider statement shows them.

The journal has a separate entry (a share) for each ticket and registration that a payment concerns.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.accounts.journal import CASH_SIGNS, CHARGEBACK_KINDS, Entry, EntryKind
from veltrix.ports.journal import JournalRow

REFUND_KINDS: Final = (EntryKind.REFUND, EntryKind.REFUND_FAILED)


class FactPosition(NamedTuple):
    partition: int
    seq: int


class CashEntry(NamedTuple):
    """An entry that moves real money. `origin` is the fact that brought its payment or refund to the
    registration. It has the reference, which the registration may have dropped since."""

    row: JournalRow
    entry: Entry
    origin: FactPosition


class CashDetails(NamedTuple):
    """The references and payer of a payment or refund.

    `reference` is the bank's or provider's, and `own_reference` the registration's. `payer` is the name on
    the bank statement, else the buyer's, and is empty after an erasure. `is_converted` marks rules 10 or
    earlier.
    """

    reference: str
    own_reference: str
    payer: str
    is_converted: bool


@dataclass(slots=True)
class CashLine:
    """One payment or refund; money that left is negative. `row`, `entry` and `details` are those of its first
    share."""

    row: JournalRow
    entry: Entry
    details: CashDetails
    amount_minor: int
    orders: list[str]
    registrations: set[str]

    def absorb(self, share: CashLine) -> None:
        self.amount_minor += share.amount_minor
        self.orders += [order for order in share.orders if order not in self.orders]
        self.registrations |= share.registrations


def cash_lines(entries: Iterable[tuple[CashEntry, CashDetails]]) -> list[CashLine]:
    """Merge entries into lines, sorted by day. A payment that was reversed within the month is omitted."""
    by_id: dict[tuple[EntryKind, str, str], CashLine] = {}
    payments: dict[str, CashLine] = {}
    for (row, entry, _), details in sorted(entries, key=lambda pair: _sort_key(pair[0].row)):
        amount_minor = CASH_SIGNS[entry.kind] * entry.amount_minor
        share = CashLine(row, entry, details, amount_minor, [entry.order], {row.registration})
        line = payments.get(entry.payment) if entry.kind is EntryKind.REVERSAL else None
        line = line or by_id.setdefault((entry.kind, entry.refund or entry.payment, entry.day), share)
        if line is not share:
            line.absorb(share)
        if entry.kind is EntryKind.PAYMENT:
            payments[entry.payment] = line
    return _join_shares(line for line in by_id.values() if line.amount_minor)


def _sort_key(row: JournalRow) -> tuple[str, int, int, int, int]:
    return row.row.day, row.at_ms, row.partition, row.seq, row.index


def _join_shares(lines: Iterable[CashLine]) -> list[CashLine]:
    """Join the shares of a booking that have ids of their own: those of a refund, and those of a payment
    under rules 10 or earlier. A provider refunds each occurrence separately."""
    joined: list[CashLine] = []
    latest: dict[tuple[str, ...], CashLine] = {}
    for line in lines:
        entry = line.entry
        key = entry.kind, entry.payer, entry.day, entry.source, line.details.reference, line.row.currency
        goes_to_payer = entry.kind in (*REFUND_KINDS, *CHARGEBACK_KINDS)
        may_be_share = (
            entry.source is not MoneySource.PROVIDER if goes_to_payer else line.details.is_converted
        )
        earlier = latest.get(key) if may_be_share else None
        if earlier is not None and earlier.registrations.isdisjoint(line.registrations):
            earlier.absorb(line)
        else:
            latest[key] = line
            joined.append(line)
    return joined
