"""The statement: every sum about money that pages, mails, the API and exports show.

Readers take their amounts from here, and compute none. The same code makes the statement of a registration,
of its present holder, and of an order across registrations.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Set
from copy import copy
from dataclasses import dataclass, replace

from msgspec import UNSET

from veltrix.domain.account import (
    Account,
    Funds,
    MoneySource,
    Pot,
    ReceivedPayment,
    Refund,
    RefundStatus,
)
from veltrix.domain.commands import ReturnMoney
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.money.allocation import is_undecided, settle
from veltrix.domain.money.fees import charge_cancellation_fees
from veltrix.domain.registration import Registration, RegistrationStatus
from veltrix.domain.rules.bridge.accounts import account_of, open_account
from veltrix.domain.rules.refunds import apply_decision


@dataclass(slots=True)
class PaymentLine:
    """What became of one payment in one registration. `held_minor` is all of it that is not refunded.

    `failed_minor` is the part of `owed_minor` whose refund failed. `by_previous_holder`: the payer is not
    the registration's present holder.
    """

    registration: str
    payment: ReceivedPayment
    by_previous_holder: bool
    held_minor: int = 0
    undecided_minor: int = 0
    owed_minor: int = 0
    failed_minor: int = 0
    sending_minor: int = 0
    refunded_minor: int = 0

    @property
    def refundable_minor(self) -> int:
        """What pays for nothing any more, and has not been refunded yet."""
        return self.undecided_minor + self.owed_minor + self.sending_minor

    @property
    def automatic_minor(self) -> int:
        """What is owed and will be refunded without the organizer."""
        return self.owed_minor - self.failed_minor if self.payment.source is MoneySource.PROVIDER else 0


@dataclass(slots=True)
class Statement:
    """Amounts are in minor units, and none is negative but `balance_minor`.

    `total_minor` is prices and fees, and `due_minor` their unpaid part. `promised_minor` is the part of
    `owed_minor` for seats whose fee is still undecided. Payments and refunds are the oldest first.
    """

    currency: str
    total_minor: int
    fee_minor: int
    due_minor: int
    promised_minor: int
    payments: list[PaymentLine]
    refunds: list[Refund]

    @property
    def paid_minor(self) -> int:
        """What was paid, less the refunds that have been sent."""
        return sum(line.held_minor for line in self.payments)

    @property
    def undecided_minor(self) -> int:
        return sum(line.undecided_minor for line in self.payments)

    @property
    def owed_minor(self) -> int:
        return sum(line.owed_minor for line in self.payments)

    @property
    def sending_minor(self) -> int:
        return sum(line.sending_minor for line in self.payments)

    @property
    def refunded_minor(self) -> int:
        return sum(line.refunded_minor for line in self.payments)

    @property
    def refundable_minor(self) -> int:
        return sum(line.refundable_minor for line in self.payments)

    @property
    def balance_minor(self) -> int:
        """The amount due; if there is none, what is refundable as a negative amount."""
        return self.due_minor or -self.refundable_minor


_Selection = Callable[[Account, Pot, str, str], bool]
"""Whether a charge or money belongs on a statement, by its account, pot, order and payer."""


def statement_of(event: Event, registration: Registration) -> Statement:
    """All money of a registration, as the organizer sees it."""
    return statement_of_all([(event, registration)])


def statement_of_all(registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """The same for several registrations in one currency."""
    return _statement(registrations, lambda account, pot, order, payer: True)


def holder_statement(registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """What concerns the present holder: the prices of their seats, and their own fees and refunds."""
    return _statement(
        registrations, lambda account, pot, order, payer: pot is Pot.PRICE or payer == account.order
    )


def order_statement(order_id: str, registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """What concerns the buyer of an order: its charges with what pays them, and their refunds."""

    def belongs(account: Account, pot: Pot, order: str, payer: str) -> bool:
        return order_id == (order if pot in (Pot.PRICE, Pot.FEE) else payer)

    return _statement(registrations, belongs)


def _statement(registrations: Iterable[tuple[Event, Registration]], belongs: _Selection) -> Statement:
    statement = Statement("", 0, 0, 0, 0, [], [])
    for event, registration in registrations:
        if registration.seats:
            statement.currency = statement.currency or registration.seats[0].currency
            _add(statement, event, registration, belongs)
    return statement


def _add(statement: Statement, event: Event, registration: Registration, belongs: _Selection) -> None:
    account = account_of(event.spec, registration)
    lines = {
        payment.id: PaymentLine(registration.id, payment, payment.payer != account.order)
        for payment in account.payments
    }

    def counts(funds: Funds, pot: Pot) -> bool:
        payer = funds.order if pot is Pot.FEE else lines[funds.payment].payment.payer
        return belongs(account, pot, funds.order, payer)

    charged, paid = Counter[Pot](), Counter[Pot]()
    for charge in account.charges:
        if belongs(account, charge.pot, charge.order, charge.order):
            charged[charge.pot] += charge.amount_minor
    for funds in account.funds:
        if counts(funds, funds.pot):
            paid[funds.pot] += funds.amount_minor
            _add_funds(lines[funds.payment], funds)
    undecided = {seat.number for seat in registration.seats if is_undecided(registration, seat)}
    statement.promised_minor += sum(
        funds.amount_minor
        for funds in account.funds
        if funds.pot in (Pot.OWED, Pot.SENDING) and funds.seat in undecided and counts(funds, funds.pot)
    )
    for refund in account.refunds:
        if parts := [part for part in refund.parts if counts(part, Pot.OWED)]:
            statement.refunds.append(refund)
        for part in parts if refund.status is RefundStatus.SENT else ():
            lines[part.payment].refunded_minor += part.amount_minor
    if event.status is EventStatus.CANCELLED:  # nobody owes for it, even before its accounts are settled
        charged &= paid
    statement.total_minor += charged[Pot.PRICE] + charged[Pot.FEE]
    statement.fee_minor += charged[Pot.FEE]
    statement.due_minor += charged[Pot.PRICE] + charged[Pot.FEE] - paid[Pot.PRICE] - paid[Pot.FEE]
    statement.payments += [line for line in lines.values() if line.held_minor or line.refunded_minor]


def _add_funds(line: PaymentLine, funds: Funds) -> None:
    line.held_minor += funds.amount_minor
    if funds.pot is Pot.UNDECIDED:
        line.undecided_minor += funds.amount_minor
    elif funds.pot is Pot.SENDING:
        line.sending_minor += funds.amount_minor
    elif funds.pot is Pot.OWED:
        line.owed_minor += funds.amount_minor
        line.failed_minor += funds.amount_minor if funds.refund else 0


def if_cancelled(event: Event, registration: Registration, numbers: Set[int], now_ms: int) -> Registration:
    """The registration as it would be if its holder cancelled these seats now."""
    after = _draft(event, registration)
    if all(ticket.number in numbers for ticket in registration.tickets()):
        after.status = RegistrationStatus.CANCELLED
    else:
        after.seats = tuple(
            replace(seat, active=False) if seat.number in numbers else seat for seat in after.seats
        )
    charge_cancellation_fees(event, registration, after, numbers, now_ms)
    settle(event, after)
    return after


def if_decided(
    event: Event, registration: Registration, *, percent: int = 0, keep: bool = False
) -> Registration:
    """The registration as it would be after this decision of the organizer; see `ReturnMoney`."""
    after = _draft(event, registration)
    apply_decision(event, after, ReturnMoney(registration.id, percent or UNSET, keep or UNSET))
    return after


def _draft(event: Event, registration: Registration) -> Registration:
    draft = copy(registration)
    open_account(event.spec, registration, draft)
    settle(event, draft)
    return draft
