"""Confirms the tickets and add-ons that a registration's balance pays for.

A hold reserves seats until a payment deadline. Suppose that a €50 ticket is held, and a €20 dinner has a hold
of its own. A payment of €60 confirms the ticket, and the spare €10 count towards the dinner, which stays
held. If the money arrives after the hold has expired, the ticket is reinstated, provided that its seat is
still free.

The balance, `spendable_minor()`, is the received money that may pay for prices and fees. The functions modify
`after`, the registration's next version.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import LATE_PAYMENT, Fact, FactKind
from veltrix.domain.money.bookkeeper import Bookkeeper, position_of
from veltrix.domain.orders.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Ticket
from veltrix.domain.policies import SalesChannel
from veltrix.domain.rules.addons import addon_conflict
from veltrix.domain.rules.admission import has_lapsed
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.granting import readmit
from veltrix.domain.rules.lookup import is_addon_to, next_version
from veltrix.domain.slots.cancelled_days import tickets_on_cancelled_days
from veltrix.domain.values import replace
from veltrix.domain.waitlist_promotion import has_room, take_seats


class Settlement(NamedTuple):
    """How the effect of a payment is recorded: the kind of fact, and its reason."""

    kind: FactKind
    reason: str | None = None


def settle_payment(context: Context, after: Registration, amount_minor: int, person: str) -> Settlement:
    """Give `after` the seats that its balance pays for. The balance already includes `amount_minor`.

    `person` is the hashed e-mail address of the contact for whom the payment was recorded.
    """
    settlement = Settlement(FactKind.REGISTRATION_PAYMENT_RECORDED)
    free_seats = context.event_state.free_seats()
    if is_paid_hold(after):
        after.status = RegistrationStatus.CONFIRMED
        settlement = Settlement(FactKind.REGISTRATION_CONFIRMED)
    elif amount_minor > 0 and can_reinstate(context, after, person, after.spendable_minor()):
        _reinstate(context, after)
        take_seats(free_seats, context.event_state.need_of(after.ticket_kinds()))
        settlement = Settlement(FactKind.REGISTRATION_CONFIRMED, LATE_PAYMENT)
    # Only incoming money can restore expired add-ons, which then take free seats.
    grant_paid_addons(context, after, free_seats if amount_minor > 0 else None)
    return settlement


def confirm_if_paid(context: Context, after: Registration, reason: str | None = None) -> list[Fact]:
    """Return a fact that confirms the hold if a change of tickets or prices has left it fully paid.

    A hold that still contains tickets for cancelled days is not confirmed.
    """
    if not is_paid_hold(after) or tickets_on_cancelled_days(context.event.spec, after):
        return []
    confirmed = next_version(context, after, status=RegistrationStatus.CONFIRMED)
    grant_paid_addons(context, confirmed)
    return [context.fact(FactKind.REGISTRATION_CONFIRMED, confirmed, reason=reason)]


def is_paid_hold(registration: Registration) -> bool:
    """Whether the registration is held, and enough is paid to confirm it."""
    if registration.status is not RegistrationStatus.HELD or registration.payment is UNSET:
        return False
    return registration.spendable_minor() >= total_without_held_addons_minor(registration)


def total_without_held_addons_minor(registration: Registration) -> int:
    """Return the prices plus the cancellation fees (`kept_minor`), without held or waitlisted add-ons."""
    price_minor = sum(
        ticket.price_minor
        for ticket in registration.items
        if ticket.has_place and ticket.held_until_ms is None
    )
    return price_minor + registration.kept_minor()


def waive_shortfall(after: Registration, donations: Container[int] = ()) -> None:
    """Lower the prices until the balance covers the total, because the organizer accepts a short payment.

    The `donations` are reduced first, even if money was allocated to them, and then the last ticket: if €35
    were paid for two €20 tickets, the second then costs €15.
    """
    if after.status not in SEATED and after.status is not RegistrationStatus.EXPIRED:
        return
    # The account allocates each part of a payment to a ticket number and a purpose (`pot`).
    paid_by_ticket = Counter[int]()
    allocations = () if after.account is UNSET else after.account.funds
    for allocation in allocations:
        if allocation.pot is Pot.PRICE:
            paid_by_ticket[allocation.ticket_number] += allocation.amount_minor
    tickets = [ticket for ticket in reversed(after.items) if ticket.has_place]
    shortfall_minor = (
        sum(ticket.price_minor for ticket in tickets) + after.kept_minor() - after.spendable_minor()
    )
    donated = [(ticket.number, ticket.price_minor) for ticket in tickets if ticket.number in donations]
    unpaid = [
        (ticket.number, max(0, ticket.price_minor - paid_by_ticket[ticket.number]))
        for ticket in tickets
        if ticket.number not in donations
    ]
    waived = dict(take_in_order(shortfall_minor, [*donated, *unpaid]))
    after.set_tickets(
        tuple(
            replace(ticket, price_minor=ticket.price_minor - waived.get(ticket.number, 0))
            for ticket in after.items
        )
    )


def can_reinstate(context: Context, registration: Registration, person: str, paid_minor: int) -> bool:
    """Whether an expired registration gets its tickets back if `paid_minor` is paid in all.

    `person`, the hash of an e-mail address, must still be the registration's contact.
    """
    event = context.event
    # `readmit` reprices the tickets in place, so it is given a copy. It returns a refusal or None.
    candidate = registration.following(context.now_ms)
    candidate.status = RegistrationStatus.CONFIRMED
    return (
        registration.status is RegistrationStatus.EXPIRED
        and person == registration.person
        and registration.visit is UNSET  # on expiry, the visit was returned to its pass
        and event.status in (EventStatus.OPEN, EventStatus.CLOSED)
        and not event.spec.has_ended(context.now_ms)
        and readmit(context, candidate, SalesChannel.RESERVATION) is None
        and paid_minor >= sum(ticket.price_minor for ticket in candidate.tickets_and_donations())
        and context.can_seat(context.event_state.need_of(candidate.ticket_kinds()))
    )


def _reinstate(context: Context, after: Registration) -> None:
    """Confirm the tickets of an expired registration, without fees. Its add-ons need free seats again."""
    if after.account is not UNSET:
        # A previous holder may have paid for tickets before transferring them. If the organizer has not yet
        # decided whether to refund that money, book it as newly arrived (`UNASSIGNED`), so that it can pay
        # for the tickets again. Ticket number 0 means no particular ticket.
        books = Bookkeeper(after.account)
        ticket_numbers = {ticket.number for ticket in after.tickets_and_donations()}
        for part in after.account.undecided_of_previous_holders(
            {ticket.number for ticket in after.active_tickets()}
        ):
            position = position_of(part)
            ticket_number = part.ticket_number if part.ticket_number in ticket_numbers else 0
            books.move(
                position,
                position._replace(pot=Pot.UNASSIGNED, ticket_number=ticket_number),
                part.amount_minor,
            )
        after.account = books.account()
    after.status = RegistrationStatus.CONFIRMED
    readmit(context, after, SalesChannel.RESERVATION)
    # Mark the add-ons as expired. `grant_paid_addons` restores those that are paid and still have room.
    items = (expired_addon(ticket) if ticket.active and ticket.addon else ticket for ticket in after.items)
    after.items = tuple(replace(ticket, kept_minor=UNSET) if ticket.active else ticket for ticket in items)


def grant_paid_addons(context: Context, after: Registration, free: dict[str, int] | None = None) -> None:
    """Grant a confirmed registration the held add-ons that its balance covers, and update its deadline.

    With `free`, the free seats of each pool, expired add-ons are granted too.
    """
    if after.status is not RegistrationStatus.CONFIRMED:
        return
    tickets = list(after.items)
    if after.payment is not UNSET:
        due_minor = total_without_held_addons_minor(after) - after.others_debt_minor()
        spare_minor = after.spendable_minor() - due_minor
        for index, ticket in enumerate(tickets):
            if ticket.addon is UNSET or ticket.price_minor > spare_minor:
                continue
            if ticket.held_until_ms is None:  # not held, but it may have expired
                if free is None or not _can_reinstate_addon(context, after, tickets, ticket, free):
                    continue
                take_seats(free, context.event_state.need_of((ticket.kind,)))
            tickets[index] = granted_addon(ticket)
            spare_minor -= ticket.price_minor
    after.set_tickets(tuple(tickets))


def _can_reinstate_addon(
    context: Context,
    registration: Registration,
    tickets: list[Ticket],
    addon: Ticket,
    free_seats: dict[str, int],
) -> bool:
    """Whether an expired add-on still goes with its ticket, and has a free seat that nobody waits for."""
    if addon.addon is UNSET or addon.addon.status is not AddOnStatus.EXPIRED:
        return False
    parent_number = addon.addon.ticket
    needed_seats = context.event_state.need_of((addon.kind,))
    parent = next(ticket for ticket in tickets if ticket.number == parent_number)
    other_kinds = [ticket.kind for ticket in tickets if ticket.active and is_addon_to(ticket, parent_number)]
    return (
        parent.active
        and not has_lapsed(context, registration, addon, SalesChannel.RESERVATION)
        and addon_conflict(context, parent.ticket_type, other_kinds, addon.kind) is None
        and has_room(free_seats, needed_seats)
        and not context.must_queue(needed_seats, free_seats)
    )


def granted_addon(ticket: Ticket) -> Ticket:
    assert ticket.addon is not UNSET
    return replace(ticket, active=True, addon=replace(ticket.addon, status=AddOnStatus.GIVEN, until_ms=UNSET))


def expired_addon(ticket: Ticket) -> Ticket:
    assert ticket.addon is not UNSET
    return replace(
        ticket, active=False, addon=replace(ticket.addon, status=AddOnStatus.EXPIRED, until_ms=UNSET)
    )
