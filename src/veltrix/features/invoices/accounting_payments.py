"""Combines a month's journal entries into payments and refunds as a bank or provider statement shows them.

The journal records every movement of money, with a separate entry (a share) for each ticket and registration
that a payment concerns. The accounting export needs one line per payment instead.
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
    """The partition and sequence number of a fact."""

    partition: int
    seq: int


class CashEntry(NamedTuple):
    """A journal entry for money that was actually received or paid out."""

    row: JournalRow
    """The entry together with its registration, currency and position in the journal."""
    entry: Entry
    origin: FactPosition
    """The fact that recorded the payment or refund, from which its `CashDetails` are read."""


class CashDetails(NamedTuple):
    """The references and payer of a payment or refund."""

    reference: str
    """The reference assigned by the bank or payment provider."""
    payment_reference: str
    """The payment reference that Veltrix assigned to the registration."""
    payer: str
    """The name on the bank statement, else the buyer's name. Empty if the person was erased."""
    is_derived: bool
    """Whether the entry was derived from a registration without an account."""


@dataclass(slots=True)
class CashLine:
    """One payment or refund. Outgoing amounts are negative.

    `row`, `entry` and `details` come from the line's first share.
    """

    row: JournalRow
    entry: Entry
    details: CashDetails
    amount_minor: int
    orders: list[str]
    registrations: set[str]
    paid_tickets: set[tuple[str, int]]
    """The event and number of each ticket that the money went to."""

    def absorb(self, share: CashLine) -> None:
        self.amount_minor += share.amount_minor
        self.orders += [order for order in share.orders if order not in self.orders]
        self.registrations |= share.registrations
        self.paid_tickets |= share.paid_tickets


def cash_lines(entries: Iterable[tuple[CashEntry, CashDetails]]) -> list[CashLine]:
    """Merge entries into lines, sorted by day. A payment that was reversed within the month is omitted."""
    lines_by_id: dict[tuple[EntryKind, str, str], CashLine] = {}
    payments: dict[str, CashLine] = {}
    for (row, entry, _), details in sorted(entries, key=lambda pair: _sort_key(pair[0].row)):
        amount_minor = CASH_SIGNS[entry.kind] * entry.amount_minor
        paid = {(row.event, entry.to_ticket)} if entry.kind is EntryKind.PAYMENT else set()
        share = CashLine(row, entry, details, amount_minor, [entry.order], {row.registration}, paid)
        # A reversal joins the line of the payment that it undoes. Any other share joins the line with the
        # same kind, id and day, or starts that line.
        line_id = (entry.kind, entry.refund or entry.payment, entry.day)
        if entry.kind is EntryKind.REVERSAL and entry.payment in payments:
            line = payments[entry.payment]
            line.absorb(share)
        elif line_id in lines_by_id:
            line = lines_by_id[line_id]
            line.absorb(share)
        else:
            line = lines_by_id[line_id] = share
        if entry.kind is EntryKind.PAYMENT:
            payments[entry.payment] = line
    return _join_shares(line for line in lines_by_id.values() if line.amount_minor)


def _sort_key(row: JournalRow) -> tuple[str, int, int, int, int]:
    """Sort by the day of the row's entry, and then by position in the journal."""
    entry = row.row
    return entry.day, row.at_ms, row.partition, row.seq, row.index


def _join_shares(lines: Iterable[CashLine]) -> list[CashLine]:
    """Merge lines that have different ids but belong to one transaction for a booking of several occurrences.

    This applies to refunds, and to payments whose entries were derived. Refunds through a payment provider
    stay separate, because the provider refunds each occurrence separately.
    """
    joined: list[CashLine] = []
    latest: dict[tuple[str, ...], CashLine] = {}
    for line in lines:
        entry = line.entry
        key = entry.kind, entry.payer, entry.day, entry.source, line.details.reference, line.row.currency
        if entry.kind in (*REFUND_KINDS, *CHARGEBACK_KINDS):
            may_be_share = entry.source is not MoneySource.PROVIDER
        else:
            may_be_share = line.details.is_derived
        earlier = latest.get(key) if may_be_share else None
        if earlier is not None and earlier.registrations.isdisjoint(line.registrations):
            earlier.absorb(line)
        else:
            latest[key] = line
            joined.append(line)
    return joined
