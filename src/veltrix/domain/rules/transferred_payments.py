"""Forwards payments to tickets that were transferred to another person before they were paid.

For example, Ada orders two tickets at 20 each, gives one to Bo, and then pays 40. Bo's ticket was split off
into a new registration, the "recipient", and is marked as `passed_on` among the tickets (`seats`) of Ada's
registration, the "origin". The origin keeps 20 and forwards the other 20.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

from msgspec import UNSET

from veltrix.domain import limits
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
    service loads these registrations before it decides a payment, under every rules version.
    """
    # A recipient may have transferred the ticket again. Such a chain is followed only to a limited depth.
    for ticket in origin.seats if depth < limits.PASSED_ON_FOLLOWED else ():
        if (
            ticket.passed_on is True
            and not ticket.active
            and ticket.addon is UNSET
            and ticket.number not in excluded
        ):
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
    context: Context, origin: Registration, amount_minor: int, excluded: Container[int]
) -> int:
    """Return the part of a payment that exceeds what `origin` owes, up to what the recipients owe."""
    unpaid_minor = sum(minor for _, minor in unpaid_recipients(context, origin, excluded))
    return unpaid_minor and max(0, min(amount_minor - _payable_minor(context, origin), unpaid_minor))


def unpaid_recipients(
    context: Context, origin: Registration, excluded: Container[int]
) -> Iterator[tuple[Registration, int]]:
    """Yield each recipient that can accept a payment, with its unpaid amount."""
    for _, recipient in transfer_recipients(context.event_state, origin, excluded=excluded):
        if recipient is None or (
            recipient.account and len(recipient.account.payments) >= limits.PAYMENTS_MAX
        ):
            continue
        if unpaid_minor := _payable_minor(context, recipient):
            yield recipient, unpaid_minor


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
