"""Forwards money to tickets that were transferred before they were paid.

What arrives for a registration beyond its amount due pays for the registrations that were split off from it.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import replace
from functools import partial

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.invoicing import passed_seats
from veltrix.domain.outcomes import Decided
from veltrix.domain.registration import SEATED, MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.context import Context, accepted
from veltrix.domain.rules.lookup import next_version, payment_of
from veltrix.domain.rules.payment_parts import seats_paid_by, with_received
from veltrix.domain.rules.settlement import can_reinstate, settle_payment
from veltrix.domain.state import EventState


def passed_on_from(
    event: EventState, origin: Registration, depth: int = 0, excluded: Container[int] = ()
) -> Iterator[tuple[str, Registration | None]]:
    """The ids and registrations that were split off from `origin`, recursively; None if one is not loaded.

    Tickets whose seat numbers are `excluded` are left out. Processing loads these registrations before a
    payment is decided, under every rules version.
    """
    for seat in origin.seats if depth < limits.PASSED_ON_FOLLOWED else ():
        if seat.passed_on is True and not seat.active and seat.addon is UNSET and seat.number not in excluded:
            recipient_id = received_id(origin.id, seat.number)
            recipient = event.registrations.get(recipient_id)
            yield recipient_id, recipient
            if recipient is not None:
                yield from passed_on_from(event, recipient, depth + 1)


def excluded_seats(origin: Registration, body: RecordPayment) -> tuple[int, ...]:
    """The transferred seats that this money does not pay for: an online payment is only for its checkout."""
    if body.source is not MoneySource.PROVIDER:
        return ()
    checkout = payment_of(origin).opened
    if checkout is UNSET or checkout.id != body.question:
        return tuple(passed_seats(origin))
    return checkout.not_for or ()


def forwardable_minor(
    context: Context, origin: Registration, amount_minor: int, excluded: Container[int]
) -> int:
    """How much of an amount that arrives for `origin` pays for transferred tickets."""
    if amount_minor <= 0:
        return 0
    recipients = passed_on_from(context.event, origin, excluded=excluded)
    unpaid_minor = sum(_payable_minor(context, recipient) for _, recipient in recipients if recipient)
    if not unpaid_minor:
        return 0
    return max(0, min(amount_minor - _payable_minor(context, origin), unpaid_minor))


def forward_payment(
    context: Context, body: RecordPayment, left_minor: int, excluded: Container[int]
) -> Decided:
    """Pay for the first unpaid transferred ticket, and continue until the money is used up.

    What no ticket can use any more stays with the registration that it arrived for.
    """
    origin = context.event.registrations[body.registration]
    assert origin is not None, "its payment was just recorded"
    for _, recipient in passed_on_from(context.event, origin, excluded=excluded):
        if recipient is None:
            continue
        amount_minor = min(left_minor, _payable_minor(context, recipient))
        if amount_minor and len(payment_of(recipient).money or ()) < limits.MONEY_SOURCES_MAX:
            after = _credited(context, recipient, body, amount_minor)
            after.seats = seats_paid_by(recipient, body, amount_minor)
            kind, reason = settle_payment(context, after, amount_minor, recipient.person)
            rest_minor = left_minor - amount_minor
            then = partial(forward_payment, context, body, rest_minor, excluded) if rest_minor else None
            return Decided([context.fact(kind, after, reason=reason)], then=then)
    after = _credited(context, origin, body, left_minor)
    return accepted(context.fact(FactKind.REGISTRATION_PAYMENT_RECORDED, after))


def _credited(
    context: Context, registration: Registration, body: RecordPayment, amount_minor: int
) -> Registration:
    payment = with_received(payment_of(registration), body, amount_minor, context.now_ms)
    if body.practice is True:
        payment = replace(payment, practice=True)
    return next_version(context, registration, payment=payment)


def _payable_minor(context: Context, registration: Registration) -> int:
    """What is unpaid of the seats that the registration has, waits for, or can get back."""
    paid_minor = payment_of(registration).paid_minor
    if registration.status in SEATED:
        return max(0, registration.total_minor() - paid_minor)
    price_minor = sum(seat.price_minor for seat in registration.active_seats())
    is_waitlisted = registration.status is RegistrationStatus.WAITLISTED
    if is_waitlisted or can_reinstate(context, registration, registration.person, price_minor):
        return max(0, price_minor - paid_minor)
    return 0
