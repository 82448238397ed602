"""Derives an `Account` for a registration that was last changed by versions 1 to 10 of the business rules.

Those rules stored only a summary, `registration.payment`, with lists of received (`money`) and refunded
(`returned`) amounts. An account also says what each part of a payment is for. For example, two €20 tickets
and a €50 payment give two charges and three `Funds`: €20 for each ticket's price (`Pot.PRICE`), and €10 to
refund (`Pot.OWED`). Charges and payers are identified by order ids, and each successive holder of a
registration has their own.

Apart from VAT rates, the derived account depends only on the registration, so it agrees with the accounting
journal that is converted from the same history.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import (
    Account,
    Funds,
    MoneySource,
    Pot,
    Rates,
    ReceivedPayment,
    Refund,
    RefundStatus,
    TicketCharge,
)
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.events.event import EventSpec
from veltrix.domain.history import payers, refunds
from veltrix.domain.identifiers import PAYMENT, REGISTRATION, is_id
from veltrix.domain.money.allocation import is_charged, is_undecided, rates_of, retainable_minor
from veltrix.domain.money.bookkeeper import Bookkeeper, Claim, Position
from veltrix.domain.money.orders import order_of, order_of_holder, order_of_purchase, payment_id, refund_id
from veltrix.domain.orders.registration import (
    AddOnStatus,
    Invoice,
    Money,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace

_SHARED_ID_PREFIX_LENGTH: Final = len(REGISTRATION) + 16
"""The length of the id prefix that a transferred ticket's registration shares with the original one."""
_WITHOUT_SOURCE: Final = Money(MoneySource.BY_HAND, 0)
"""A placeholder for payments recorded before rules version 6, which stored no source."""


def account_of(spec: EventSpec, registration: Registration) -> Account:
    """The account of any registration; an empty one if it costs nothing and has no money."""
    if registration.account is not UNSET:
        return registration.account
    return derive_account(registration, lambda ticket: rates_of(spec.ticket_type(ticket.ticket_type)))


def derive_account(registration: Registration, rates: Callable[[Ticket], Rates]) -> Account:
    """Derive the account of a registration that has no stored one, using these VAT rates."""
    return _plain_account(registration, rates) or _full_account(registration, rates)


def _plain_account(registration: Registration, rates: Callable[[Ticket], Rates]) -> Account | None:
    """Derive the account quickly if nothing was paid, or one payment covers it exactly; else return None."""
    holder_order_id = order_of(registration)
    charged_order_id = charged_order(registration)
    charges = []
    total_minor = 0
    for ticket in registration.items:
        if ticket.kept_minor or ticket.held_until_ms is not None:
            return None  # the ticket has a cancellation fee, or a payment deadline of its own
        if ticket.price_minor and is_charged(registration, ticket):
            charges.append(
                TicketCharge(
                    ticket.number,
                    charged_order_id,
                    Pot.PRICE,
                    ticket.price_minor,
                    ticket.ticket_type,
                    rates(ticket),
                )
            )
            total_minor += ticket.price_minor
    summary = registration.payment
    if summary is UNSET or not (summary.paid_minor or summary.returned):
        return Account(holder_order_id, tuple(charges))
    if summary.returned or not summary.money or summary.paid_minor != total_minor:
        return None
    first_payment = summary.money[0]
    # `of_giver` means that a previous holder paid.
    if first_payment.amount_minor != total_minor or first_payment.of_giver:
        return None
    received_id = _payment_id(registration, first_payment)
    received = ReceivedPayment(
        received_id,
        payer=holder_order_id,
        source=first_payment.source,
        reference=first_payment.reference,
        at_ms=first_payment.at_ms or 0,
        day=first_payment.day or "",
        arrived_minor=total_minor,
    )
    funds = [
        Funds(
            received_id,
            Pot.PRICE,
            charge.ticket_number,
            charged_order_id,
            refund="",
            amount_minor=charge.amount_minor,
        )
        for charge in charges
    ]
    return Account(holder_order_id, tuple(charges), tuple(funds), (received,))


def _full_account(registration: Registration, rates: Callable[[Ticket], Rates]) -> Account:
    """Derive the account in the general case, with fees, refunds and any number of payments."""
    books = Bookkeeper(Account(order_of(registration)))
    charged_order_id = charged_order(registration)
    for ticket in registration.items:
        books.rates[ticket.number] = ticket.ticket_type, rates(ticket)
        if is_charged(registration, ticket):
            books.charge(Claim(ticket.number, charged_order_id, Pot.PRICE), ticket.price_minor)
        books.charge(Claim(ticket.number, charged_order_id, Pot.FEE), ticket.fee_minor)
    if registration.payment is not UNSET:
        balances = _add_payments(books, registration)
        # Money beyond the charges either awaits the organizer's decision or must be refunded.
        undecided, owed = _split_excess(registration, balances)
        _allocate_payments(books, registration, balances - undecided - owed, owed)
        _add_refundable(books, registration, charged_order_id, undecided, owed)
    return books.account()


def open_account(spec: EventSpec, before: Registration, after: Registration) -> None:
    """Convert a registration with prices or money when the current rules first change it.

    The new version, `after`, gets the account derived from `before` and loses the fields that it replaces.
    """
    if before.account is not UNSET:
        return
    summary = before.payment
    has_money = summary is not UNSET and bool(summary.paid_minor or summary.returned)
    if not has_money and not before.has_price():
        return
    if after.account is UNSET:
        after.account = account_of(spec, before)
    if after.payment is not UNSET:
        open_checkout = after.payment.opened
        if open_checkout is not UNSET and open_checkout.of_giver:
            open_checkout = replace(open_checkout, of_giver=UNSET, payer=previous_order(before))
        after.payment = replace(after.payment, money=UNSET, returned=UNSET, opened=open_checkout)
    promised_refunds = unrecorded_promises(spec, before) if has_money else {}
    after.items = tuple(
        replace(
            ticket, paid_by=UNSET, promised_minor=promised_refunds.get(ticket.number, ticket.promised_minor)
        )
        for ticket in after.items
    )


def previous_order(registration: Registration) -> str:
    """Return an order id for the tickets' previous holder, whom the old rules did not record.

    Holder version 1 is the original buyer; 0 gives a placeholder id for an unknown holder.
    """
    if registration.from_booking is not UNSET and not _has_transferred_invoice(registration):
        return order_of_purchase(registration.from_booking)
    is_from_first_buyer = registration.is_passed_on and not _has_transferred_invoice(registration)
    return order_of_holder(registration, 1 if is_from_first_buyer else 0)


def is_first_buyer(registration: Registration, order: str) -> bool:
    """Whether the buyer of this order made the registration, and did not receive its tickets."""
    is_received = registration.payment is not UNSET and registration.payment.bought_ms is not UNSET
    return not is_received and order == order_of_holder(registration, 1)


def order_of_invoice(registration: Registration, invoice: Invoice) -> str:
    """Return the id of the invoice's order. For old invoices, infer it from the booking or the holder."""
    if invoice.order is not UNSET:
        return invoice.order
    if registration.booking is not UNSET and any(line.day for line in invoice.lines):
        return order_of_purchase(registration.booking)  # even if the first date was transferred
    return order_of_holder(registration, registration.held_since(invoice.holder))


def _has_transferred_invoice(registration: Registration) -> bool:
    return any(invoice.received for invoice in registration.invoices or ())


def charged_order(registration: Registration) -> str:
    """Return the order to charge.

    Old rules put all tickets on one invoice, which may be that of a booking.
    """
    if registration.invoices:
        return order_of_invoice(registration, registration.invoices[-1])
    booking = registration.booking or registration.from_booking
    return order_of(registration) if booking is UNSET else order_of_purchase(booking)


def unrecorded_promises(spec: EventSpec, registration: Registration) -> dict[int, int]:
    """Return the refunds that were promised but not stored for cancelled tickets, by ticket number."""
    percent = refunds.promised_percent(spec, registration)
    if not percent or registration.checked_in() or spec.sells_passes:
        return {}
    return {
        ticket.number: refunds.refund_minor(ticket.price_minor, percent, ticket.currency)
        for ticket in registration.items
        if is_undecided(registration, ticket) and ticket.promised_minor is UNSET
    }


def _payment_id(registration: Registration, money: Money) -> str:
    """Return the provider payment's own id, or derive a reproducible one, since the old rules stored none."""
    if money.source is MoneySource.PROVIDER and is_id(PAYMENT, money.reference):
        return money.reference
    scope = registration.id[:_SHARED_ID_PREFIX_LENGTH]
    return payment_id(registration.event, scope, money.source, money.reference, str(money.at_ms or 0))


def is_converted(registration: Registration, payment: ReceivedPayment) -> bool:
    """Whether old rules recorded the payment, in which case its shares at other dates have other ids."""
    return payment.id == _payment_id(registration, Money(payment.source, 0, payment.reference, payment.at_ms))


def summarized_online_payments(registration: Registration) -> set[str]:
    """Return the ids of the online payments of a registration that has no account yet."""
    money = () if registration.payment is UNSET else registration.payment.money or ()
    return {part.reference for part in money if part.source is MoneySource.PROVIDER}


def _sum_by_payment(registration: Registration, parts: Iterable[Money], total_minor: int = 0) -> Counter[str]:
    """Sum the parts by payment id. Any shortfall from `total_minor` counts as money without a source."""
    amounts = Counter[str]()
    for part in parts:
        amounts[_payment_id(registration, part)] += part.amount_minor
    amounts[_payment_id(registration, _WITHOUT_SOURCE)] += max(0, total_minor - amounts.total())
    # Unary plus drops the amounts that are not positive.
    return +amounts


def _add_payments(books: Bookkeeper, registration: Registration) -> Counter[str]:
    """Add the payments and refunds to `books`, and return the unrefunded balance of each payment by id."""
    assert registration.payment is not UNSET, "the caller has checked it"
    unrefunded_parts = registration.payment.money or ()
    old_refunds = registration.payment.returned or ()
    balances = _sum_by_payment(registration, unrefunded_parts, registration.payment.paid_minor)
    received = balances.copy()
    order = charged_order(registration)
    for old_refund in old_refunds:
        refunded = _sum_by_payment(registration, old_refund.taken or (), old_refund.amount_minor)
        received += refunded
        derived_id = refund_id(
            registration.id, old_refund.source, old_refund.reference, str(old_refund.at_ms or 0)
        )
        existing_parts = books.refunds[derived_id].parts if derived_id in books.refunds else ()
        parts = (
            *existing_parts,
            *(
                Funds(payment, Pot.OWED, ticket_number=0, order=order, refund="", amount_minor=minor)
                for payment, minor in refunded.items()
            ),
        )
        books.refunds[derived_id] = Refund(
            derived_id,
            RefundStatus.SENT,
            old_refund.source,
            old_refund.reference,
            old_refund.at_ms or 0,
            old_refund.day or "",
            parts,
        )
    all_parts = [
        _WITHOUT_SOURCE,
        *(part for old_refund in old_refunds for part in old_refund.taken or ()),
        *unrefunded_parts,
    ]
    for part in sorted(all_parts, key=lambda part: part.at_ms or 0):
        derived_id = _payment_id(registration, part)
        if received[derived_id]:
            payer = previous_order(registration) if part.of_giver else books.order
            payment = ReceivedPayment(
                derived_id,
                payer,
                part.source,
                part.reference,
                part.at_ms or 0,
                part.day or "",
                received[derived_id],
            )
            books.payments[derived_id] = replace(books.payments.get(derived_id, payment), payer=payer)
    return balances


def _split_excess(registration: Registration, balances: Counter[str]) -> tuple[Counter[str], Counter[str]]:
    """Split the money that exceeds the charges into (undecided, owed) by payment id, as the old rules did.

    For example, a paid €20 ticket was cancelled with a promised refund of €15. Those €15 are owed, and €5 are
    undecided: the organizer may still keep or refund them.
    """
    excess_minor = max(0, balances.total() - refunds.total_minor(registration))
    # Start with the payments that the old rules would refund. `&` caps each amount at the payment's balance.
    excess = _sum_by_payment(registration, payers.going_back(registration), excess_minor) & balances
    # Take any remaining excess from the other balances, starting with the last payment.
    excess += Counter(
        dict(take_in_order(excess_minor - excess.total(), reversed((balances - excess).items())))
    )
    # Find what is refunded even if the organizer keeps as much of each price as is allowed.
    must_refund = Counter[str]()
    if registration.status is not RegistrationStatus.EXPIRED:
        retainable = [_retainable_price_minor(ticket) for ticket in registration.items]
        must_refund = _sum_by_payment(registration, payers.shares(registration, retainable))
    undecided_minor = refunds.undecided_minor(registration)
    undecided = Counter(dict(take_in_order(undecided_minor, (excess - must_refund).items())))
    return undecided, excess - undecided


def _retainable_price_minor(ticket: Ticket) -> int:
    """Return the most that the organizer may keep: the decided fee, or what was not promised back."""
    if ticket.passed_on is True:
        return 0
    if ticket.kept_minor is not UNSET:
        return ticket.kept_minor
    was_never_seated = ticket.addon is not UNSET and ticket.addon.status in (
        AddOnStatus.FULL,
        AddOnStatus.EXPIRED,
    )
    return 0 if was_never_seated and not ticket.active else ticket.price_minor - (ticket.promised_minor or 0)


def _allocate_payments(
    books: Bookkeeper, registration: Registration, unallocated: Counter[str], owed: Counter[str]
) -> None:
    """Allocate payments to charges: first to the tickets that each is known to have paid, then to any others.

    Money that is left over is added to `owed`.
    """
    tickets = {ticket.number: ticket for ticket in registration.items}
    unpaid = Counter(books.charges)
    # A claim identifies a charge. Add-ons that are still held for payment come last.
    claims = sorted(
        unpaid,
        key=lambda claim: (tickets[claim.ticket_number].held_until_ms is not None, claim.ticket_number),
    )

    def pay(claim: Claim, available: list[tuple[str, int]]) -> None:
        for payment, part_minor in take_in_order(unpaid[claim], available):
            books.post(Position(payment, claim.pot, claim.ticket_number, claim.order), part_minor)
            unallocated[payment] -= part_minor
            unpaid[claim] -= part_minor

    for claim in claims:
        for part in payers.paid_for(tickets[claim.ticket_number]):
            matching_payments = [
                (paid.id, min(unallocated[paid.id], part.amount_minor))
                for paid in books.payments.values()
                if (paid.source, paid.reference) == (part.source, part.reference)
            ]
            pay(claim, list(take_in_order(part.amount_minor, matching_payments)))
    for claim in claims:
        pay(claim, list(unallocated.items()))
    owed += unallocated


def _add_refundable(
    books: Bookkeeper, registration: Registration, order: str, undecided: Counter[str], owed: Counter[str]
) -> None:
    """Assign refundable money to the cancelled tickets, up to what each of them cost.

    Undecided money is assigned first, then the refunds already sent, and last the money still owed.
    """
    was_sold = registration.status not in (RegistrationStatus.EXPIRED, RegistrationStatus.WAITLISTED)
    cancelled = [
        ticket
        for ticket in reversed(registration.items)
        if was_sold and (ticket.kept_minor is not UNSET or is_undecided(registration, ticket))
    ]
    # The amount that can still be assigned to each ticket. Number 0 (no ticket) takes the rest.
    assignable = Counter({ticket.number: ticket.price_minor - ticket.fee_minor for ticket in cancelled})
    retainable = Counter({ticket.number: retainable_minor(registration, ticket) for ticket in cancelled})

    def add(pot: Pot, amounts: Counter[str], limits: Counter[int]) -> None:
        """Post the amounts to `pot`. No ticket takes more than its entry in `limits` or in `assignable`."""
        for payment, amount_minor in amounts.items():
            lower_limits = limits & assignable  # `&` takes the minimum for each ticket
            for number, part_minor in take_in_order(amount_minor, [*lower_limits.items(), (0, amount_minor)]):
                books.post(Position(payment, pot, number, order), part_minor)
                limits[number] -= part_minor
                assignable[number] -= part_minor
                if number and pot is Pot.UNDECIDED:
                    books.charge(Claim(number, order, pot), part_minor)

    add(Pot.UNDECIDED, undecided, retainable)
    for refund in list(books.refunds.values()):
        parts = []
        for part in refund.parts:
            for number, part_minor in take_in_order(
                part.amount_minor, [*assignable.items(), (0, part.amount_minor)]
            ):
                parts.append(replace(part, ticket_number=number, amount_minor=part_minor))
                assignable[number] -= part_minor
        books.refunds[refund.id] = replace(refund, parts=tuple(parts))
    add(Pot.OWED, owed, assignable.copy())
