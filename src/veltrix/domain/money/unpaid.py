"""Counts unpaid tickets, and computes how many one IP network or mailbox may have in an event.

`rules/admission.py` enforces these allowances, so that one visitor cannot reserve all seats without paying.
An order beyond its network's share is provisional: its seats are held only briefly, unless the buyer pays or
enters a code that is mailed to them.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, UnpaidLimit
from veltrix.domain.orders.registration import (
    ACTIVE,
    SEATED,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
    Ticket,
)


def unpaid_items(registration: Registration) -> list[Ticket]:
    """Return the tickets and donations that no payment covers.

    Waitlisted orders count too, because a promotion turns them into holds.
    """
    if registration.payment is UNSET or registration.status not in ACTIVE:
        return []
    if registration.status in SEATED and PaymentState.DUE not in registration.payment_states():
        return []
    unpaid = []
    left_minor = registration.spendable_minor()
    for item in registration.tickets_and_donations():
        if item.price_minor <= left_minor:
            left_minor -= item.price_minor
        else:
            unpaid += registration.group_of(item)
    return unpaid


def unpaid_tickets(registration: Registration) -> int:
    return sum(item.admits for item in unpaid_items(registration))


def priced_tickets(registration: Registration, tickets: Iterable[Ticket]) -> int:
    """Count those of the order's `tickets` that have a price or are part of a priced group ticket."""
    return sum(len(registration.group_of(ticket)) for ticket in tickets if ticket.price_minor)


def is_releasable(registration: Registration) -> bool:
    """Whether the order has unpaid items, no check-in, and no received or pending payment."""
    payment = registration.payment
    # `questions` are unmatched bank payments, and `opened` is an online payment in progress.
    if payment is UNSET or payment.paid_minor or payment.questions or payment.opened is not UNSET:
        return False
    return bool(unpaid_items(registration)) and not registration.checked_in()


def can_be_asked_to_confirm(registration: Registration) -> bool:
    """Return whether the organizer can ask the contact to confirm this unpaid order by mail.

    The order must have seats, use an offline payment method and not have been asked before. Bookings of
    several occurrences are excluded, because their individual registrations get no mail.
    """
    origin, payment = registration.origin, registration.payment
    if origin is UNSET or origin.provisional or origin.verified or payment is UNSET:
        return False
    return (
        registration.status in SEATED
        and payment.method is not PaymentMethod.ONLINE
        and registration.booking is UNSET
        and is_releasable(registration)
    )


def paid_capacity(spec: EventSpec) -> int:
    """Estimate how many paid tickets the event can sell.

    A ticket type may need several pools, such as the hall and an early-bird quota. The sum of each type's
    smallest pool and the sum of each type's largest pool are both upper bounds; the lower sum is returned.
    """
    capacities = {pool.key: pool.capacity for pool in spec.pools}
    pools_per_type = [
        ticket_type.pools
        for ticket_type in spec.ticket_types
        if ticket_type.addon_to is None and ticket_type.may_cost and ticket_type.pools
    ]
    smallest_pools = {min(pools, key=lambda key: capacities[key]) for pools in pools_per_type}
    largest_pools = {max(pools, key=lambda key: capacities[key]) for pools in pools_per_type}
    return min(sum(capacities[key] for key in smallest_pools), sum(capacities[key] for key in largest_pools))


def mailbox_allowance(spec: EventSpec, limit: UnpaidLimit) -> int:
    return max(limit.mailbox_tickets, spec.tickets_per_registration)


def network_share(spec: EventSpec, limit: UnpaidLimit) -> int:
    """How many unpaid tickets a network may have before its further orders are provisional."""
    return -(-paid_capacity(spec) * limit.network_percent // 100)  # integer division that rounds up


def network_allowance(spec: EventSpec, limit: UnpaidLimit, *, provisional: bool) -> int:
    """Return the maximum of unpaid tickets for a network: its share, or one full order if that is more.

    Provisional orders may exceed the share. They are confirmed by mail, paid or expired within minutes, so a
    large network with real mailboxes soon has room again.
    """
    provisional_extra = paid_capacity(spec) * limits.UNPAID_PROVISIONAL_PERCENT // 100 if provisional else 0
    return max(spec.tickets_per_registration, network_share(spec, limit) + provisional_extra)


def is_provisional(registration: Registration) -> bool:
    return registration.origin is not UNSET and registration.origin.provisional is True


def was_asked_to_confirm(registration: Registration) -> bool:
    return registration.origin is not UNSET and registration.origin.asked is True


def asks_for_mail_code(registration: Registration) -> bool:
    """Whether the order is provisional and not paid online.

    Paying online is as quick as confirming by mail.
    """
    payment = registration.payment
    return (
        is_provisional(registration) and payment is not UNSET and payment.method is not PaymentMethod.ONLINE
    )


def needs_mail_code(registration: Registration) -> bool:
    """Whether the contact must enter the mailed code to join a draw or to keep a hold."""
    if registration.status is RegistrationStatus.UNVERIFIED:
        return True
    return registration.status is RegistrationStatus.HELD and asks_for_mail_code(registration)
