"""Moves the deadlines of holds (temporary seat reservations), and extends some holds past their deadline.

An unpaid registration is `HELD` as a whole. A confirmed one can still have unpaid add-ons, each with its own
deadline, and `hold_deadline_ms` is then the earliest of those. A hold can outlast its deadline in two ways:

- It continues as overdue if the money is probably there, for example if €95 of €100 have arrived.
- A bank transfer may get one grace period, because its arrival is unknown until a statement is imported.

The functions modify `after`, the registration's next version.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import known_or
from veltrix.domain.money.transfer_calendar import grace_end_ms
from veltrix.domain.money.unpaid import is_provisional
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus, Ticket
from veltrix.domain.policies import SalesChannel
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.lookup import payment_of, tickets_with
from veltrix.domain.rules.settlement import total_without_held_addons_minor
from veltrix.domain.state import EventState
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import hold_end_ms


def move_deadlines(after: Registration, new_deadline_ms: Callable[[int], int]) -> None:
    """Apply `new_deadline_ms` to the deadline of a held registration and of each held add-on.

    Each new deadline raises `hold_number`, so that an expiry command for the old deadline is ignored.
    """
    if after.status is RegistrationStatus.HELD and after.hold_deadline_ms is not None:
        after.hold_number += 1
        after.hold_deadline_ms = new_deadline_ms(after.hold_deadline_ms)
    after.set_tickets(
        tuple(
            ticket
            if ticket.held_until_ms is None
            else addon_held_until(ticket, new_deadline_ms(ticket.held_until_ms))
            for ticket in after.items
        )
    )


def set_next_deadline(after: Registration, until_ms: int) -> None:
    """Set the deadline of a held registration, or else of the add-ons that expire first."""
    if after.status is RegistrationStatus.HELD:
        after.hold_number += 1
        after.hold_deadline_ms = until_ms
    else:
        earliest_ms = after.hold_deadline_ms
        move_deadlines(after, lambda deadline_ms: until_ms if deadline_ms == earliest_ms else deadline_ms)


def addon_held_until(ticket: Ticket, until_ms: int) -> Ticket:
    assert ticket.addon is not UNSET, "tickets are held with their registration"
    return replace(ticket, addon=replace(ticket.addon, until_ms=until_ms))


def limit_holds(event: EventState, after: Registration, tickets: list[Ticket], now_ms: int) -> None:
    """Shorten a new hold to the end of its tickets' last day or slot.

    A hold that begins after that time is left unchanged, because an organizer created it or a payment is
    being decided.
    """
    before = event.registrations.get(after.id)
    has_new_deadline = before is None or before.hold_number != after.hold_number
    if has_new_deadline and after.status is RegistrationStatus.HELD:
        until_ms = _usable_until_ms(event, after, tickets)
        if now_ms < until_ms < (after.hold_deadline_ms or 0):
            after.hold_deadline_ms = until_ms
    for ticket in after.items:
        if not ticket.held_until_ms:
            continue
        until_ms = _usable_until_ms(event, after, [ticket])
        if now_ms < until_ms < ticket.held_until_ms:
            after.set_tickets(tickets_with(after, addon_held_until(ticket, until_ms)))


def _usable_until_ms(event: EventState, registration: Registration, tickets: list[Ticket]) -> int:
    """Return when the last of these tickets becomes useless, because its days or its time slot are over."""
    return max(
        [event.lapses.ticket_until_ms(registration, ticket, SalesChannel.RESERVATION) for ticket in tickets],
        default=0,
    )


def grant_grace(context: Context, after: Registration) -> bool:
    """Start the grace period of holds whose bank transfer is late, and return whether the deadline moved.

    The missed deadline is stored as `missed_ms`, which prevents a second grace period.
    """
    spec = context.event.spec
    payment = after.payment
    due_ms = after.hold_deadline_ms
    if not (spec.transfer_grace_days and due_ms and payment and payment.method is PaymentMethod.TRANSFER):
        return False
    until_ms = grace_end_ms(spec, due_ms)
    # The grace period ends early if the tickets can no longer be used.
    if after.status is RegistrationStatus.HELD:
        due_tickets = after.tickets() or after.donations()
    else:
        due_tickets = [ticket for ticket in after.items if ticket.held_until_ms == due_ms]
    until_ms = min(until_ms, _usable_until_ms(context.event_state, after, due_tickets))
    # A provisional hold is a short one that waits for the buyer to confirm their e-mail address.
    if until_ms <= context.now_ms or is_provisional(after):
        return False
    if after.status is not RegistrationStatus.HELD:
        # Only add-ons are held. Extend those that are due now and have had no grace period yet.
        after.set_tickets(
            tuple(
                replace(ticket, addon=replace(ticket.addon, until_ms=until_ms, missed_ms=due_ms))
                if ticket.addon and ticket.held_until_ms == due_ms and not ticket.overdue_since_ms
                else ticket
                for ticket in after.items
            )
        )
    elif not payment.missed_ms:
        after.payment = replace(payment, missed_ms=due_ms)
        set_next_deadline(after, until_ms)
    return after.hold_deadline_ms != due_ms


def forget_missed_deadlines(after: Registration) -> None:
    """Clear the missed deadlines of a hold whose buyer is given a new deadline."""
    if after.payment is not UNSET:
        after.payment = replace(after.payment, missed_ms=UNSET)
    after.items = tuple(
        replace(ticket, addon=replace(ticket.addon, missed_ms=UNSET)) if ticket.addon else ticket
        for ticket in after.items
    )


def overdue_until_ms(spec: EventSpec, registration: Registration, addon: Ticket | None = None) -> int:
    """Return until when the hold of the registration or of `addon` continues as overdue, or 0."""
    payment = payment_of(registration)
    postponed_until_ms = (registration.hold_deadline_ms or 0) + limits.POSTPONED_HOLD_MS
    if payment.questions:  # bank payments that the organizer has yet to assign may belong to it
        return known_or(spec.ends_ms(), postponed_until_ms)
    if registration.status is RegistrationStatus.HELD:
        nearly_paid = _is_nearly_paid(
            registration.spendable_minor(), total_without_held_addons_minor(registration)
        )
    else:
        numbers = _nearly_paid_addons(registration)
        nearly_paid = bool(numbers) if addon is None else addon.number in numbers
    return known_or(spec.starts_ms(), postponed_until_ms) if nearly_paid else 0


def _is_nearly_paid(paid_minor: int, price_minor: int) -> bool:
    return paid_minor > 0 and paid_minor * 100 >= price_minor * limits.NEARLY_PAID_PERCENT


def _nearly_paid_addons(registration: Registration) -> set[int]:
    """Return the numbers of the held add-ons that are nearly paid.

    For example, €69 were paid for a €50 ticket and two held €20 add-ons. The spare €19 nearly pay for the
    first add-on, and leave nothing for the second.
    """
    spare_minor = registration.spendable_minor() - total_without_held_addons_minor(registration)
    numbers: set[int] = set()
    for ticket in registration.items:
        if ticket.held_until_ms is not None and _is_nearly_paid(spare_minor, ticket.price_minor):
            numbers.add(ticket.number)
            spare_minor -= min(spare_minor, ticket.price_minor)
    return numbers


def review_overdue_hold(context: Context, after: Registration) -> bool:
    """Set a final deadline a few days ahead if an overdue hold no longer qualifies for its extension.

    Return whether the deadline was set.
    """
    payment = after.payment
    if payment is UNSET or not payment.overdue:
        return False
    if after.hold_deadline_ms is not None and overdue_until_ms(context.event.spec, after) > context.now_ms:
        return False
    after.payment = replace(payment, overdue=UNSET)
    if after.hold_deadline_ms is None:
        return False
    notice_ms = limits.HOLD_AFTER_QUESTION_DAYS * limits.PAYMENT_DAY_S * 1000
    until_ms = hold_end_ms(context.event_state, context.now_ms + notice_ms)
    move_deadlines(after, lambda deadline_ms: min(deadline_ms, until_ms))
    if after.status is RegistrationStatus.HELD:
        after.hold_deadline_ms = until_ms
    return True
