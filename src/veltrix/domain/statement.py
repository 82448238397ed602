"""Computes statements: the money totals that pages, mails, the API and exports show.

A registration's account lists charges (prices and cancellation fees) and funds. Funds are the parts of a
payment, each in the `Pot` that says what the money is for. Suppose that Ann pays 100 for two tickets and
cancels one for a fee of 10. Her payment is split into 50 in `PRICE`, 10 in `FEE` and 40 in `OWED`, and her
statement shows a total of 60, 100 paid and 40 refundable.

An account identifies each person by the id of their order. If Ann transfers her ticket to Ben,
`account.order` becomes Ben's, but she stays the payer. The organizer, the holder and the buyer therefore get
different statements. The `if_…` functions preview a change on a copy of the registration.

Amounts are in minor units, such as cents.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Set
from copy import copy
from dataclasses import dataclass
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace as replace_fields

from veltrix.domain.accounts.account import (
    Account,
    Funds,
    Handover,
    MoneySource,
    Pot,
    ReceivedPayment,
    Refund,
    RefundStatus,
    TicketCharge,
)
from veltrix.domain.commands import ReturnMoney, Withdraw
from veltrix.domain.events.event import Day, Event, EventStatus, TicketType
from veltrix.domain.history.accounts import account_of, open_account, unrecorded_promises
from veltrix.domain.money.allocation import is_undecided, settle
from veltrix.domain.money.currencies import SEPA_CURRENCY
from veltrix.domain.money.day_refunds import apply_missed_reductions, pending_days
from veltrix.domain.money.early_end import end_early
from veltrix.domain.money.fees import apply_return
from veltrix.domain.money.orders import refund_recipient
from veltrix.domain.money.repricing import reprice_ticket, share_quantity_discount
from veltrix.domain.money.returns import ReturnedBy, donations_of_others, judge_return
from veltrix.domain.orders.registration import SEATED, PaymentState, Registration, RegistrationStatus, Ticket
from veltrix.domain.passes import apply_withdrawal
from veltrix.domain.rules.admission import ticket_code_at
from veltrix.domain.rules.lookup import mark_account, tickets_with
from veltrix.domain.rules.rebooking import hand_over_tickets
from veltrix.domain.rules.refunds import apply_decision

_ZERO_BY_POT: Final = dict.fromkeys(Pot, 0)
_PENDING_REFUND_POTS: Final = (Pot.OWED, Pot.SENDING)


@dataclass(slots=True)
class PaymentLine:
    """How the money of one payment is currently allocated in one registration."""

    registration: str
    payment: ReceivedPayment
    by_previous_holder: bool
    """Whether the payer is somebody other than the current holder."""
    refund_source: MoneySource
    """How a refund is sent.

    This is the payment's own source, except that tickets ordered by bank transfer are refunded by bank
    transfer, however the organizer recorded the payment.
    """
    held_minor: int = 0
    """The part of the payment that has not been refunded."""
    undecided_minor: int = 0
    """The part that the organizer has yet to either keep as a fee or refund."""
    owed_minor: int = 0
    """The part that must be refunded."""
    failed_minor: int = 0
    """The part of `owed_minor` whose refund has failed."""
    sending_minor: int = 0
    """The part that a bank or payment provider has been told to refund."""
    refunded_minor: int = 0

    @property
    def refundable_minor(self) -> int:
        """The amount that no longer pays for anything and has not been refunded yet."""
        return self.undecided_minor + self.owed_minor + self.sending_minor

    @property
    def reversible_minor(self) -> int:
        """The amount that can be reversed as a mistake; 0 for online payments and during a refund."""
        return 0 if self.payment.source is MoneySource.PROVIDER or self.sending_minor else self.held_minor

    @property
    def automatic_minor(self) -> int:
        """The amount owed that will be refunded automatically."""
        return self.owed_minor - self.failed_minor if self.payment.source is MoneySource.PROVIDER else 0


@dataclass(slots=True)
class Statement:
    """The totals, payments and refunds of registrations, in minor units. Only the balance can be negative."""

    currency: str
    total_minor: int
    """The sum of ticket prices and cancellation fees."""
    fee_minor: int
    due_minor: int
    """The unpaid part of `total_minor`."""
    promised_minor: int
    """The pending refunds for tickets whose cancellation fee is still undecided."""
    payments: list[PaymentLine]
    refunds: list[Refund]
    """The refunds, oldest first like `payments`, each with only its parts for this statement."""
    arrivals: list[ReceivedPayment]
    """The payments recorded for these registrations, even if the money has since moved to others."""
    own_minor: int = 0
    """The amount paid by the person whose statement this is, for any order, including refunded money."""
    others_minor: int = 0
    """The amount that other people paid towards these charges, including refunded money."""
    charged_back_minor: int = 0
    """What was paid, and has been offset against chargebacks."""
    withdrawn_minor: int = 0
    """The total that banks have withdrawn in chargebacks, including open disputes."""
    kept_donation_minor: int = 0
    """The part of `total_minor` that the organizer keeps from cancelled donations."""

    @property
    def paid_minor(self) -> int:
        """The amount paid, less the refunds that have been sent."""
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
    def sent_refunds(self) -> list[Refund]:
        return [refund for refund in self.refunds if refund.status is RefundStatus.SENT]

    @property
    def needs_refund_account(self) -> bool:
        """Whether money may be refunded by bank transfer, to an account that its payer can enter."""
        return self.currency == SEPA_CURRENCY and any(
            line.refundable_minor and line.refund_source is MoneySource.TRANSFER for line in self.payments
        )

    @property
    def balance_minor(self) -> int:
        """The amount due; if there is none, what is refundable as a negative amount."""
        return self.due_minor or -self.refundable_minor

    @property
    def states(self) -> tuple[PaymentState, ...]:
        """The applicable payment states; empty if there is nothing to pay or refund."""
        states = []
        if self.due_minor:
            states.append(PaymentState.DUE)
        if self.refundable_minor:
            states.append(PaymentState.REFUND_OWED)
        if not states and self.total_minor:
            states.append(PaymentState.PAID)
        return tuple(states)

    @property
    def returnable_minor(self) -> int:
        """What a full refund for a cancelled event would pay out; 0 if all of that is already owed."""
        returnable_minor = self.paid_minor - self.sending_minor - self.fee_minor
        return returnable_minor if returnable_minor > self.owed_minor else 0

    @property
    def reversible(self) -> PaymentLine | None:
        """The newest payment, if it can be taken back as a mistake."""
        line = next((line for line in reversed(self.payments) if line.held_minor), None)
        return line if line is not None and line.reversible_minor else None

    @property
    def reversible_minor(self) -> int:
        return 0 if (line := self.reversible) is None else line.held_minor

    @property
    def reversible_cash_minor(self) -> int:
        line = self.reversible
        return line.held_minor if line is not None and line.payment.source is MoneySource.AT_DOOR else 0


_Selection = Callable[[Account, Pot, str, str, str], bool]
"""A filter `(account, pot, order, payer, recipient)` that says whether an amount belongs on a statement.

The last three are order ids: of who is charged, who paid, and who would get a refund.
"""


def statement_of(event: Event, registration: Registration) -> Statement:
    """All money of a registration, as the organizer sees it."""
    return _statement([(event, registration)], belongs=None)


def without_test_money(event: Event, registration: Registration, statement: Statement) -> Statement:
    """Return the registration's statement without test payments, as overviews count it."""
    if registration.account is UNSET or not registration.account.test_payments:
        return statement
    real = copy(registration)
    real.account = registration.account.without_test_payments()
    return statement_of(event, real)


def statement_of_all(registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """Return the combined statement of several registrations in one currency."""
    return _statement(registrations, belongs=None)


def holder_statement(registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """Return the current holder's statement: their tickets' prices, and their own fees and refunds.

    A price that a previous holder owes again after a chargeback or a reversal is left out.
    """
    registrations = list(registrations)
    statement = _statement(
        registrations,
        lambda account, pot, order, payer, recipient: pot is Pot.PRICE or recipient == account.order,
    )
    others_minor = min(statement.due_minor, sum(each.others_debt_minor() for _, each in registrations))
    statement.total_minor -= others_minor
    statement.due_minor -= others_minor
    return statement


def has_payments(event: Event, registration: Registration) -> bool:
    """Whether the registration has any payment. Cheaper than computing a statement."""
    return bool(account_of(event.spec, registration).payments)


def order_statement(order_id: str, registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """Return a buyer's statement: the order's charges, the funds that pay them, and the buyer's refunds."""
    return orders_statement({order_id}, registrations)


def orders_statement(order_ids: Set[str], registrations: Iterable[tuple[Event, Registration]]) -> Statement:
    """Return the combined statement of several orders of one buyer."""

    def belongs(account: Account, pot: Pot, order: str, payer: str, recipient: str) -> bool:
        return (order if pot in (Pot.PRICE, Pot.FEE) else payer) in order_ids

    return _statement(registrations, belongs)


def refunds_previous_holder(event: Event, registration: Registration) -> bool:
    """Whether money for the current holder's tickets is, or may be, refunded to somebody else."""
    account = account_of(event.spec, registration)
    if not account.payments:
        return False
    ticket_numbers = {ticket.number for ticket in registration.items if not ticket.is_of_former_holder}
    refund_parts = [funds for funds in account.funds if funds.pot in (Pot.UNDECIDED, *_PENDING_REFUND_POTS)]
    refund_parts += [part for refund in account.refunds for part in refund.parts]
    refunded_payment_ids = {part.payment for part in refund_parts if part.ticket_number in ticket_numbers}
    return any(
        payment.id in refunded_payment_ids
        and refund_recipient(registration, account, payment) != account.order
        for payment in account.payments
    )


def recorded_amounts(registration: Registration) -> tuple[int, int]:
    """Return the stored total and paid amount, ignoring a later cancellation of the event."""
    account, balance = registration.account, registration.payment
    total_minor = registration.total_minor() if account is UNSET else account.total_minor()
    return total_minor, 0 if balance is UNSET else balance.paid_minor


def unpaid_minor(event: Event, registration: Registration, numbers: Set[int]) -> int:
    """Return the unpaid part of these tickets' prices, which moves with them in a transfer."""
    account = account_of(event.spec, registration)

    def prices_minor(rows: Iterable[TicketCharge | Funds]) -> int:
        return sum(row.amount_minor for row in rows if row.ticket_number in numbers and row.pot is Pot.PRICE)

    return prices_minor(account.charges) - prices_minor(account.funds)


def payable_minor(registration: Registration) -> int:
    """Return what is missing to pay for the tickets, also if the registration is waitlisted or expired."""
    if registration.status in SEATED:
        price_minor = registration.total_minor()
    elif registration.status in (RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED):
        price_minor = sum(ticket.price_minor for ticket in registration.active_tickets())
    else:
        return 0
    # Spendable money is what was paid, less what is being refunded or is owed to previous holders.
    return max(0, price_minor - registration.spendable_minor())


def _statement(registrations: Iterable[tuple[Event, Registration]], belongs: _Selection | None) -> Statement:
    """Build a statement of the charges and funds that `belongs` selects, or of all if it is None."""
    statement = Statement(
        currency="",
        total_minor=0,
        fee_minor=0,
        due_minor=0,
        promised_minor=0,
        payments=[],
        refunds=[],
        arrivals=[],
    )
    for event, registration in registrations:
        if registration.items:
            statement.currency = statement.currency or registration.items[0].currency
            if registration.payment is not UNSET or registration.has_price():
                _add_registration(statement, event, registration, belongs)
    return statement


def _with_promised_refunds(event: Event, registration: Registration) -> tuple[Registration, Account]:
    """Return the registration and its account, in which promised refunds are owed.

    A registration without an account lacks its promised refunds. Settling a copy moves them from undecided
    to owed.
    """
    account = account_of(event.spec, registration)
    may_lack_promises = registration.account is UNSET and account.funds_minor(Pot.UNDECIDED)
    if may_lack_promises and unrecorded_promises(event.spec, registration):
        registration = _settled_copy(event, registration)
        account = account_of(event.spec, registration)
    return registration, account


def _add_registration(
    statement: Statement, event: Event, registration: Registration, belongs: _Selection | None
) -> None:
    """Add one registration's charges, payments, refunds and disputes to the statement."""
    registration, account = _with_promised_refunds(event, registration)
    lines = {
        payment.id: PaymentLine(
            registration.id,
            payment,
            by_previous_holder=payment.payer != account.order,
            refund_source=_refund_source(registration, payment),
        )
        for payment in account.payments
    }

    donations = donations_of_others(registration) if registration.is_passed_on else set()

    def is_included(row: TicketCharge | Funds, pot: Pot) -> bool:
        if belongs is None:
            return True
        # A fee, or a previous holder's donation, is shown to the person who was charged, whoever paid it.
        if pot is Pot.PRICE and row.ticket_number in donations:
            pot = Pot.FEE
        if pot is Pot.FEE or isinstance(row, TicketCharge):
            return belongs(account, pot, row.order, row.order, row.order)
        payment = lines[row.payment].payment
        return belongs(
            account, pot, row.order, payment.payer, refund_recipient(registration, account, payment)
        )

    charged, paid = _ZERO_BY_POT.copy(), _ZERO_BY_POT.copy()
    for charge in account.charges:
        if is_included(charge, charge.pot):
            charged[charge.pot] += charge.amount_minor
            statement.kept_donation_minor += _kept_donation_minor(registration, charge)
    for funds in account.funds:
        if is_included(funds, funds.pot):
            paid[funds.pot] += funds.amount_minor
            _add_funds(lines[funds.payment], funds)
            if funds.pot in _PENDING_REFUND_POTS and _has_undecided_fee(registration, funds.ticket_number):
                statement.promised_minor += funds.amount_minor
    for refund in account.refunds:  # refunds and chargebacks are shown to the same person as owed money
        if parts := [part for part in refund.parts if is_included(part, Pot.OWED)]:
            statement.refunds.append(replace_fields(refund, parts=tuple(parts)))
        for part in parts if refund.status is RefundStatus.SENT else ():
            lines[part.payment].refunded_minor += part.amount_minor
    for dispute in account.disputes:
        payer = lines[dispute.payment].payment.payer
        if belongs is None or belongs(account, Pot.OWED, "", payer, payer):
            statement.withdrawn_minor += dispute.withdrawn_minor
        statement.charged_back_minor += sum(
            part.amount_minor for part in dispute.parts if is_included(part, Pot.OWED)
        )
    if event.status is EventStatus.CANCELLED:  # nothing is due, even if the account is not updated yet
        charged = {pot: min(minor, paid[pot]) for pot, minor in charged.items()}
    statement.total_minor += charged[Pot.PRICE] + charged[Pot.FEE]
    statement.fee_minor += charged[Pot.FEE]
    statement.due_minor += sum(charged[pot] - paid[pot] for pot in (Pot.PRICE, Pot.FEE))
    if lines:
        _add_payments(statement, account, lines.values(), belongs)


def _add_payments(
    statement: Statement, account: Account, lines: Iterable[PaymentLine], belongs: _Selection | None
) -> None:
    """Add the payment lines, and sum what the statement's person paid and what others paid."""
    received = Counter[str]()
    refunded_parts = (
        part for refund in account.refunds if refund.status is RefundStatus.SENT for part in refund.parts
    )
    chargeback_parts = (part for dispute in account.disputes for part in dispute.parts)
    for funds in (*account.funds, *refunded_parts, *chargeback_parts):
        received[funds.payment] += funds.amount_minor
    for line in lines:
        payment = line.payment
        payer = line.payment.payer
        # A line is empty if none of the payment's money was selected for this statement.
        if line.held_minor or line.refunded_minor:
            statement.payments.append(line)
        if belongs is None or belongs(account, Pot.OWED, "", payer, payer):
            # The payment is the person's own, because money owed to its payer would be on this statement.
            statement.own_minor += received[payment.id]
            if payment.arrived_minor:
                statement.arrivals.append(payment)
        else:
            statement.others_minor += line.held_minor + line.refunded_minor


def _has_undecided_fee(registration: Registration, number: int) -> bool:
    return any(
        ticket.number == number and is_undecided(registration, ticket) for ticket in registration.items
    )


def _refund_source(registration: Registration, payment: ReceivedPayment) -> MoneySource:
    by_bank_transfer = registration.payment and registration.payment.returns_by_transfer(payment.source)
    return MoneySource.TRANSFER if by_bank_transfer else payment.source


def _add_funds(line: PaymentLine, funds: Funds) -> None:
    line.held_minor += funds.amount_minor
    if funds.pot is Pot.UNDECIDED:
        line.undecided_minor += funds.amount_minor
    elif funds.pot is Pot.SENDING:
        line.sending_minor += funds.amount_minor
    elif funds.pot is Pot.OWED:
        line.owed_minor += funds.amount_minor
        # Owed money carries a refund id only if that refund has failed.
        line.failed_minor += funds.amount_minor if funds.refund else 0


def if_cancelled(
    event: Event,
    registration: Registration,
    ticket: Ticket | None,
    now_ms: int,
    by: ReturnedBy = ReturnedBy.CONTACT,
) -> Registration:
    """Return the registration as it would be after the return of a ticket, or of the whole order for None."""
    registration = _with_day_refunds(event, registration)
    after = _settled_copy(event, registration)
    mark_account(after)
    verdict = judge_return(event.spec, registration, ticket, now_ms, by)
    apply_return(event, registration, after, verdict)
    settle(event, after)
    return after


def if_decided(
    event: Event,
    registration: Registration,
    *,
    percent: int = 0,
    keep: bool = False,
    from_day: str = "",
    unused: bool = False,
) -> Registration:
    """Return the registration as it would be after the organizer decides on a refund.

    By default, cancelled tickets are refunded; `keep` retains their money instead. `percent` refunds a share
    of the current tickets. For a cancelled event, `from_day` and `unused` limit the refund to the days from
    that day on, or to unused tickets.
    """
    after = _settled_copy(event, registration)
    apply_decision(
        event,
        after,
        ReturnMoney(
            registration.id,
            percent or UNSET,
            keep or UNSET,
            from_day=from_day or UNSET,
            unused=unused or UNSET,
        ),
    )
    return after


def granted_refund_minor(event: Event, registration: Registration, percent: int = 0) -> int:
    """Return the amount owed if the organizer waives all open fees; 0 if that changes nothing.

    With `percent`, return the amount that this discount adds to the refund.
    """
    before = statement_of(event, registration)
    if not before.paid_minor:
        return 0
    after = statement_of(event, if_decided(event, registration, percent=percent))
    if percent:
        return max(0, after.refundable_minor - before.refundable_minor)
    return after.owed_minor if after.owed_minor > before.owed_minor else 0


def remainder_refund_minor(event: Event, registration: Registration, from_day: str) -> int:
    """Return the additional refund for a cancelled event's days from `from_day` on.

    If `from_day` is empty, return the additional refund for unused tickets.
    """
    after = statement_of(event, if_decided(event, registration, from_day=from_day, unused=not from_day))
    return max(0, after.owed_minor - statement_of(event, registration).owed_minor)


def with_changed_tickets(
    event: Event, registration: Registration, change: Callable[[Ticket], Ticket]
) -> Registration:
    """Return the registration as it would be with this change to each ticket, and no new fee."""
    after = _settled_copy(event, registration)
    after.items = tuple(map(change, after.items))
    settle(event, after)
    return after


def if_moved(
    event: Event, registration: Registration, item: Ticket, target: TicketType, now_ms: int
) -> Registration:
    """Return the registration as it would be if the organizer changed a ticket or add-on to type `target`."""
    registration = _with_day_refunds(event, registration)
    tickets = {other.number: other for other in registration.items}
    # A group ticket changes through its first member. An add-on uses the discount code of its ticket.
    item = tickets[item.part_of or item.number]
    ticket = registration.group_of(tickets[item.addon.ticket])[0] if item.addon else item
    moved = reprice_ticket(event, registration, item, target, ticket_code_at(event.spec, ticket, now_ms))
    after = _settled_copy(event, registration)
    after.items = tickets_with(after, moved)
    share_quantity_discount(event, after)
    settle(event, after)
    return after


def if_ended(event: Event, registration: Registration, number: int, from_day: Day) -> Registration:
    """Return the registration as it would be if the organizer ended a ticket from this day on."""
    after = _settled_copy(event, _with_day_refunds(event, registration))
    end_early(event.spec, after, after.item(number), from_day)
    settle(event, after)
    return after


def if_withdrawn(event: Event, registration: Registration, now_ms: int, command: Withdraw) -> Registration:
    """Return the registration as it would be if the buyer withdrew from buying its multi-visit passes."""
    after = _settled_copy(event, registration)
    after.status = RegistrationStatus.CANCELLED
    apply_withdrawal(event.spec, after, now_ms, command)
    settle(event, after)
    return after


def if_rebooked(event: Event, registration: Registration) -> Handover:
    """Return the prices and payments that a rebooking would move to another occurrence."""
    numbers = [ticket.number for ticket in registration.active_tickets()]
    return hand_over_tickets(event, _settled_copy(event, registration), to="", numbers=numbers)


def _with_day_refunds(event: Event, registration: Registration) -> Registration:
    """Return the registration with pending refunds for cancelled days applied, as before any command."""
    if not pending_days(event, registration):
        return registration
    draft = _settled_copy(event, registration)
    apply_missed_reductions(event.spec, draft)
    settle(event, draft)
    return draft


def _settled_copy(event: Event, registration: Registration) -> Registration:
    """Return a copy that a preview may modify, settled so that its charges and funds match its tickets."""
    draft = copy(registration)
    open_account(event.spec, registration, draft)
    settle(event, draft)
    return draft


def _kept_donation_minor(registration: Registration, charge: TicketCharge) -> int:
    if not (registration.account and registration.account.keeps_donations and charge.pot is Pot.PRICE):
        return 0
    item = registration.find_item(charge.ticket_number)
    return charge.amount_minor if item and item.donation and item.kept_minor else 0
