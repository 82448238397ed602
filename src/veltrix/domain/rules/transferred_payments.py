"""Forwards payments to tickets that were transferred to another person before they were paid.

For example, Ada orders two tickets at 20 each, gives one to Bo, and then pays 40. Bo's ticket was split off
into a new registration, the "recipient", and is marked as `passed_on` among the tickets of Ada's
registration, the "origin". The origin keeps 20 and forwards the other 20.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Iterator

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import ReceivedPayment
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import RecordPayment
from veltrix.domain.events.event import EventStatus
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.invoicing import transferred_ticket_numbers
from veltrix.domain.orders.registration import SEATED, MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.lookup import payment_of
from veltrix.domain.rules.settlement import can_reinstate
from veltrix.domain.state import EventState


def transfer_recipients(
    event: EventState, origin: Registration, depth: int = 0, excluded: Container[int] = ()
) -> Iterator[tuple[str, Registration | None]]:
    """Yield the id and registration of every recipient split off from `origin`, recursively.

    The registration is None if it is not in memory. Ticket numbers in `excluded` are skipped. The processing
    service loads these registrations before it decides a payment.
    """
    # A recipient may have transferred the ticket again. Such a chain is followed only to a limited depth.
    if depth >= limits.PASSED_ON_FOLLOWED:
        return
    for ticket in origin.items:
        if ticket.began_registration and ticket.number not in excluded:
            recipient_id = received_id(origin.id, ticket.number)
            recipient = event.registrations.get(recipient_id)
            yield recipient_id, recipient
            if recipient is not None:
                yield from transfer_recipients(event, recipient, depth + 1)


def excluded_tickets(origin: Registration, body: RecordPayment) -> tuple[int, ...]:
    """Return the numbers of the transferred tickets that this payment must not pay for.

    An online payment covers only the tickets of its checkout, whose id is in `body.question`.
    """
    if body.source is not MoneySource.PROVIDER:
        return ()
    checkout = payment_of(origin).opened  # the online checkout in progress
    if checkout is UNSET or checkout.id != body.question:
        return tuple(transferred_ticket_numbers(origin))  # it is unknown what an earlier checkout covered
    return checkout.not_for or ()  # the tickets transferred before the checkout began


def forwardable_minor(
    context: Context, origin: Registration, payment: ReceivedPayment, excluded: Container[int]
) -> int:
    """Return the part of a payment that goes to the recipients. Any excess stays with `origin`."""
    recipients = payable_recipients(context, origin, excluded)
    if not recipients:
        return 0
    shares = split_payment(context, payment, [origin, *recipients])
    return shares.total() - shares[origin.id]


def payable_recipients(
    context: Context, origin: Registration, excluded: Container[int]
) -> list[Registration]:
    """Return the recipients that can accept another payment."""
    return [
        recipient
        for _, recipient in transfer_recipients(context.event_state, origin, excluded=excluded)
        if recipient is not None
        and not (recipient.account and len(recipient.account.payments) >= limits.PAYMENTS_MAX)
    ]


def split_payment(
    context: Context, payment: ReceivedPayment, registrations: Iterable[Registration]
) -> Counter[str]:
    """Pay what the registrations owe, in their order, and return the shares by registration id.

    An online payment pays for held add-ons last, because they may have been added during its checkout.
    """
    addons_last = payment.source is MoneySource.PROVIDER
    debts, postponed_debts = [], []
    for registration in registrations:
        unpaid_minor = _payable_minor(context, registration)
        postponed_minor = min(unpaid_minor, _held_addons_minor(registration)) if addons_last else 0
        debts.append((registration.id, unpaid_minor - postponed_minor))
        postponed_debts.append((registration.id, postponed_minor))
    shares = Counter[str]()
    for registration_id, part_minor in take_in_order(payment.arrived_minor, debts + postponed_debts):
        shares[registration_id] += part_minor
    return shares


def _held_addons_minor(registration: Registration) -> int:
    return sum(ticket.price_minor for ticket in registration.items if ticket.held_until_ms is not None)


def _payable_minor(context: Context, registration: Registration) -> int:
    """Return the unpaid amount of a held, confirmed, waitlisted or reinstatable registration, or else 0."""
    if context.event.status is EventStatus.CANCELLED:
        return 0
    paid_minor = registration.spendable_minor()
    if registration.status in SEATED:
        return max(0, registration.total_minor() - paid_minor)
    price_minor = sum(ticket.price_minor for ticket in registration.active_tickets())
    is_waitlisted = registration.status is RegistrationStatus.WAITLISTED
    if is_waitlisted or can_reinstate(context, registration, registration.person, price_minor):
        return max(0, price_minor - paid_minor)
    return 0
