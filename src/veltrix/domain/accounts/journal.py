"""Derives bookkeeping rows by comparing a registration's account before and after a change.

An account divides each payment into pots, which say what the money is for. The journal is the account's
history: a `Charge` row changes what a buyer's order must pay, and an `Entry` row moves money between pots.
Ordering a €50 ticket gives a charge of €50. Paying €60 for it gives two entries: €50 from `OUTSIDE` to
`PRICE`, and €10 from `OUTSIDE` to `OWED`, to be refunded.

To find these entries, `_changes` computes the differences (`OUTSIDE` -60, `PRICE` +50, `OWED` +10), and
`_pair_sides` matches the losses with the gains.

A registration's rows add up to its account without test payments. Rows never change, and hold no names or
free text; a correction is a new row. `tax_bp` is a VAT rate in basis points.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from enum import StrEnum
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from veltrix.domain.accounts.account import (
    Account,
    Dispute,
    MoneySource,
    Pot,
    ReceivedPayment,
    Refund,
    RefundStatus,
)
from veltrix.domain.accounts.amounts import split_proportionally


class Charge(Struct, frozen=True, array_like=True, gc=False):
    """A change of what an order is charged for a ticket at one VAT rate; a negative amount lowers it.

    `pot` is the kind: price, fee or undecided. `day` is the event's local date.
    """

    order: str
    ticket_number: int
    ticket_type: str
    pot: Pot
    tax_bp: int
    amount_minor: int
    day: str


class EntryKind(StrEnum):
    """The reason for a journal entry. Only the first six are on a statement of the bank or the provider."""

    PAYMENT = "payment"
    REVERSAL = "reversal"
    """A payment was recorded by mistake."""
    REFUND = "refund"
    REFUND_FAILED = "refund_failed"
    """A refund that had been sent came back."""
    CHARGEBACK = "chargeback"
    """The payer's bank took money in a dispute."""
    CHARGEBACK_REVERSED = "chargeback_reversed"
    CHARGEBACK_OFFSET = "chargeback_offset"
    """An order's money was offset against a chargeback, or returned from there."""
    ALLOCATION = "allocation"
    """Money moved between the pots or tickets of one order."""
    MOVE = "move"
    """Money moved to or from another registration or order."""


CASH_SIGNS: Final = {
    EntryKind.PAYMENT: 1,
    EntryKind.REVERSAL: -1,
    EntryKind.REFUND: -1,
    EntryKind.REFUND_FAILED: 1,
    EntryKind.CHARGEBACK: -1,
    EntryKind.CHARGEBACK_REVERSED: 1,
}
"""The kinds of entries that move real money, each with its direction."""
CHARGEBACK_KINDS: Final = (EntryKind.CHARGEBACK, EntryKind.CHARGEBACK_REVERSED)
POTS_OUTSIDE_ACCOUNT: Final = (Pot.OUTSIDE, Pot.TRANSIT, Pot.DISPUTED)
"""The pots whose money is in no registration's account."""


class Entry(Struct, frozen=True, array_like=True, gc=False):
    """A movement of a positive amount of one payment between two pots of an order.

    Money assigned to a ticket counts as a sale (see `Funds`).
    """

    order: str
    kind: EntryKind
    payment: str
    payer: str
    source: MoneySource
    """The refund's method if the entry belongs to a refund, otherwise the payment's method."""
    amount_minor: int
    from_pot: Pot
    from_ticket: int
    to_pot: Pot
    to_ticket: int
    day: str
    """The local date on which the money moved."""
    refund: str = ""


class Totals(NamedTuple):
    """The sums of journal rows."""

    received_minor: int = 0
    """Payments, less those that were reversed as mistakes."""
    returned_minor: int = 0
    """Refunds that were sent, less those that came back."""
    due_minor: int = 0
    """Prices and fees that are still unpaid."""
    refund_minor: int = 0
    """Money whose refund is undecided, owed or being sent."""
    withdrawn_minor: int = 0
    """Chargebacks, less their reversals."""

    def plus(self, *others: Totals) -> Totals:
        return Totals(*map(sum, zip(self, *others, strict=True)))


_CHARGED_POTS: Final = (Pot.PRICE, Pot.FEE)
_REFUNDABLE_POTS: Final = (Pot.UNDECIDED, Pot.OWED, Pot.SENDING)


def moves_cash(row: Charge | Entry) -> bool:
    return isinstance(row, Entry) and row.kind in CASH_SIGNS


def totals_of(row: Charge | Entry) -> Totals:
    """Return what one row adds to the totals."""
    if isinstance(row, Charge):
        return Totals(due_minor=row.amount_minor if row.pot in _CHARGED_POTS else 0)
    paid_minor = _net_flow_minor(row, _CHARGED_POTS)
    refundable_minor = _net_flow_minor(row, _REFUNDABLE_POTS)
    cash_minor = CASH_SIGNS.get(row.kind, 0) * row.amount_minor
    if row.kind in CHARGEBACK_KINDS:
        return Totals(withdrawn_minor=-cash_minor)
    if row.kind in (EntryKind.PAYMENT, EntryKind.REVERSAL):
        return Totals(received_minor=cash_minor, due_minor=-paid_minor, refund_minor=refundable_minor)
    return Totals(returned_minor=-cash_minor, due_minor=-paid_minor, refund_minor=refundable_minor)


def _net_flow_minor(entry: Entry, pots: tuple[Pot, ...]) -> int:
    """Return the amount that the entry moves into a group of pots; negative if money leaves the group."""
    entering_minor = entry.amount_minor if entry.to_pot in pots else 0
    leaving_minor = entry.amount_minor if entry.from_pot in pots else 0
    return entering_minor - leaving_minor


class _Side(NamedTuple):
    """A place that money leaves or enters: the origin or the target of an entry."""

    pot: Pot
    ticket_number: int = 0
    order: str = ""
    """Empty for a side outside the account, such as the payer."""
    kind: EntryKind = EntryKind.ALLOCATION
    """The entry's kind, which the outside end determines. Within an order, an entry is an allocation."""
    refund: Refund | None = None


_TRANSIT = _Side(Pot.TRANSIT, kind=EntryKind.MOVE)
_CHARGEBACK_OFFSET = _Side(Pot.DISPUTED, kind=EntryKind.CHARGEBACK_OFFSET)


def charges_between(before: Account, after: Account, today: str) -> tuple[Charge, ...]:
    """Return a row for each charge that differs between two states of an account, split by VAT rate."""
    before, after = before.without_test_payments(), after.without_test_payments()
    if before.charges == after.charges:
        return ()
    changes: dict[tuple[str, int, str, Pot, int], int] = {}
    for sign, account in ((-1, before), (1, after)):
        for charge in account.charges:
            for tax_bp, amount_minor in split_proportionally(charge.amount_minor, dict(charge.rates)).items():
                key = charge.order, charge.ticket_number, charge.ticket_type, charge.pot, tax_bp
                changes[key] = changes.get(key, 0) + sign * amount_minor
    return tuple(Charge(*key, amount_minor, today) for key, amount_minor in changes.items() if amount_minor)


def entries_between(before: Account, after: Account, today: str) -> tuple[Entry, ...]:
    """Return the movements of money between two states of an account, excluding test payments.

    A payment that was booked and is now marked as a test payment is reversed first.
    """
    if not after.test_payments:
        return _real_entries(before.without_test_payments(), after, today)
    # Leave the reversed payments out of both states, so that the comparison does not book them again.
    before_with_new_marks = replace(before, test_payments=before.test_payments + after.test_payments)
    reversals = _reversals(before.without_test_payments(), after.test_payments, today)
    return (
        *reversals,
        *_real_entries(before_with_new_marks.without_test_payments(), after.without_test_payments(), today),
    )


def _reversals(account: Account, test_ids: tuple[str, ...], today: str) -> Iterator[Entry]:
    """Reverse the unrefunded part of booked payments that turned out to be test payments."""
    payments = {payment.id: payment for payment in account.payments}
    outside = _Side(Pot.OUTSIDE, kind=EntryKind.REVERSAL)
    for funds in account.funds:
        if funds.payment in test_ids:
            origin = _Side(funds.pot, funds.ticket_number, funds.order)
            yield from _entries(payments[funds.payment], origin, outside, funds.amount_minor, today)
    # Reverse their chargebacks too, except for the part that funds have already offset. For that purpose,
    # compare the account with a version in which the bank has withdrawn only the offset part.
    reversed_disputes = tuple(
        Dispute(dispute.payment, withdrawn_minor=dispute.offset_minor)
        for dispute in account.disputes
        if dispute.payment in test_ids
    )
    for payment_id, sides in _chargebacks(account, replace(account, disputes=reversed_disputes)):
        for origin, target, amount_minor in _pair_sides(sides):
            yield from _entries(payments[payment_id], origin, target, amount_minor, today)


def _real_entries(before: Account, after: Account, today: str) -> tuple[Entry, ...]:
    if before.funds == after.funds and before.disputes == after.disputes:
        return ()
    changes = _changes(before, after)
    payments = {payment.id: payment for payment in (*before.payments, *after.payments)}
    entries: list[Entry] = []
    for payment_id, sides in (*_chargebacks(before, after), *changes.items()):
        for origin, target, amount_minor in _pair_sides(sides):
            entries += _entries(payments[payment_id], origin, target, amount_minor, today)
    return tuple(entries)


def _chargebacks(before: Account, after: Account) -> Iterator[tuple[str, Counter[_Side]]]:
    """Yield each disputed payment with the change in the amount that the bank has withdrawn."""
    withdrawn_before = {dispute.payment: dispute.withdrawn_minor for dispute in before.disputes}
    for dispute in after.disputes:
        taken_minor = dispute.withdrawn_minor - withdrawn_before.get(dispute.payment, 0)
        kind = EntryKind.CHARGEBACK if taken_minor > 0 else EntryKind.CHARGEBACK_REVERSED
        sides = {_Side(Pot.DISPUTED, kind=kind): -taken_minor, _Side(Pot.OUTSIDE, kind=kind): taken_minor}
        yield dispute.payment, Counter(sides)


def _changes(before: Account, after: Account) -> dict[str, Counter[_Side]]:
    """Return the change of each side, by payment. The changes of a payment add up to zero."""
    changes: dict[str, Counter[_Side]] = {}
    arrived_by_payment = Counter[str]()
    refunded_by_payment_and_refund = Counter[tuple[str, str]]()
    refunds: dict[str, Refund] = {}
    for sign, account in ((-1, before), (1, after)):
        for payment in account.payments:
            changes.setdefault(payment.id, Counter())
            arrived_by_payment[payment.id] += sign * payment.arrived_minor
        for funds in account.funds:
            changes[funds.payment][_Side(funds.pot, funds.ticket_number, funds.order)] += (
                sign * funds.amount_minor
            )
        for dispute in account.disputes:
            changes[dispute.payment][_CHARGEBACK_OFFSET] += sign * dispute.offset_minor
        for refund in account.refunds:
            refunds[refund.id] = refund
            if refund.status is RefundStatus.SENT:
                for part in refund.parts:
                    refunded_by_payment_and_refund[part.payment, refund.id] += sign * part.amount_minor
    for (payment_id, refund_id), amount_minor in refunded_by_payment_and_refund.items():
        kind = EntryKind.REFUND if amount_minor > 0 else EntryKind.REFUND_FAILED
        changes[payment_id][_Side(Pot.OUTSIDE, kind=kind, refund=refunds[refund_id])] += amount_minor
    for payment_id, sides in changes.items():
        kind = EntryKind.PAYMENT if arrived_by_payment[payment_id] > 0 else EntryKind.REVERSAL
        sides[_Side(Pot.OUTSIDE, kind=kind)] -= arrived_by_payment[payment_id]
        # Any remaining difference is money that moved to or from another registration.
        sides[_TRANSIT] -= sides.total()
    return changes


def _pair_sides(sides: Counter[_Side]) -> Iterator[tuple[_Side, _Side, int]]:
    """Pair the sides that lost money with those that gained it, preferring the same ticket."""
    origins = [side for side, change_minor in sides.items() if change_minor < 0]
    targets = [side for side, change_minor in sides.items() if change_minor > 0]
    pairs = [(origin, target) for origin in origins for target in targets]
    # False sorts first, so pairs within one ticket are matched before all others.
    for origin, target in sorted(pairs, key=lambda pair: not _is_same_ticket(*pair)):
        if amount_minor := min(-sides[origin], sides[target]):
            sides[origin] += amount_minor
            sides[target] -= amount_minor
            yield origin, target, amount_minor


def _is_same_ticket(origin: _Side, target: _Side) -> bool:
    return origin.ticket_number != 0 and origin.ticket_number == target.ticket_number


def _entries(
    payment: ReceivedPayment, origin: _Side, target: _Side, amount_minor: int, today: str
) -> Iterator[Entry]:
    """Yield the entries for one movement. Money that changes orders needs two, through transit."""
    if origin.order and target.order and origin.order != target.order:
        yield from _entries(payment, origin, _TRANSIT, amount_minor, today)
        yield from _entries(payment, _TRANSIT, target, amount_minor, today)
        return
    if {origin, target} == {_CHARGEBACK_OFFSET, _TRANSIT}:  # an offset moves with its ticket
        payers_order = _Side(Pot.UNASSIGNED, order=payment.payer)
        yield from _entries(payment, origin, payers_order, amount_minor, today)
        yield from _entries(payment, payers_order, target, amount_minor, today)
        return
    external_side = target if origin.order else origin
    refund = external_side.refund
    # A payment or refund may be recorded days after the money moved. Any other entry is dated today.
    day = ""
    if external_side.kind is EntryKind.PAYMENT:
        day = payment.day
    elif external_side.kind is EntryKind.REFUND and refund is not None:
        day = refund.day
    yield Entry(
        order=origin.order or target.order or payment.payer,
        kind=external_side.kind,
        payment=payment.id,
        payer=payment.payer,
        source=payment.source if refund is None else refund.source,
        amount_minor=amount_minor,
        from_pot=origin.pot,
        from_ticket=origin.ticket_number,
        to_pot=target.pot,
        to_ticket=target.ticket_number,
        day=day or today,
        refund="" if refund is None else refund.id,
    )
