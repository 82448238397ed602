"""What a registration's balance means for its seats.

Money confirms a hold first, and then held add-ons in their order. Money that arrives after a hold has expired
gets the seats back if they are still free. The functions change `after`, a new version of the registration.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.account import Pot
from veltrix.domain.amounts import in_turn
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import LATE_PAYMENT, Fact, FactKind
from veltrix.domain.money.bookkeeper import Bookkeeper, position_of
from veltrix.domain.policies import SalesChannel
from veltrix.domain.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Seat
from veltrix.domain.rules.addons import addon_conflict
from veltrix.domain.rules.admission import has_lapsed
from veltrix.domain.rules.changes import Fix
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.granting import readmit
from veltrix.domain.rules.lookup import is_addon_to, next_version
from veltrix.domain.seating import can_seat, has_room, must_queue, take_seats
from veltrix.domain.slots.cancelled_days import seats_on_cancelled_days


class Settlement(NamedTuple):
    """The kind and the reason of the fact that a payment leads to."""

    kind: FactKind
    reason: str | None = None


def settle_payment(context: Context, after: Registration, amount_minor: int, person: str) -> Settlement:
    """Give `after` the seats that its balance pays for. The balance already includes `amount_minor`."""
    settlement, free = Settlement(FactKind.REGISTRATION_PAYMENT_RECORDED), context.event.free_seats()
    if is_paid_hold(after):
        after.status = RegistrationStatus.CONFIRMED
        settlement = Settlement(FactKind.REGISTRATION_CONFIRMED)
    elif amount_minor > 0 and can_reinstate(context, after, person, after.spendable_minor()):
        _reinstate(context, after)
        take_seats(free, context.event.need_of(after.ticket_kinds()))
        settlement = Settlement(FactKind.REGISTRATION_CONFIRMED, LATE_PAYMENT)
    grant_paid_addons(context, after, free if amount_minor > 0 else None)
    return settlement


def confirm_if_paid(context: Context, after: Registration, reason: str | None = None) -> list[Fact]:
    """The additional fact that confirms a hold, if a change of its seats or prices has left it paid.
    Tickets for cancelled days must be cancelled first."""
    if not is_paid_hold(after) or seats_on_cancelled_days(context.event.event.spec, after):
        return []
    confirmed = next_version(context, after, status=RegistrationStatus.CONFIRMED)
    grant_paid_addons(context, confirmed)
    return [context.fact(FactKind.REGISTRATION_CONFIRMED, confirmed, reason=reason)]


def is_paid_hold(registration: Registration) -> bool:
    """Whether the registration is held, and enough is paid to confirm it."""
    if registration.status is not RegistrationStatus.HELD or registration.payment is UNSET:
        return False
    return registration.spendable_minor() >= firm_total_minor(registration)


def firm_total_minor(registration: Registration) -> int:
    """What must be paid before held add-ons: the price of all other seats, and cancellation fees."""
    price_minor = sum(
        seat.price_minor for seat in registration.seats if seat.has_place and seat.held_until_ms is None
    )
    return price_minor + registration.kept_minor()


def waive_shortfall(after: Registration) -> None:
    """Lower prices until the money covers them: the unpaid parts, the last seat first."""
    if after.status not in SEATED and after.status is not RegistrationStatus.EXPIRED:
        return
    paid = Counter[int]()
    for funds in () if after.account is UNSET else after.account.funds:
        if funds.pot is Pot.PRICE:
            paid[funds.seat] += funds.amount_minor
    seats = [seat for seat in reversed(after.seats) if seat.has_place]
    shortfall_minor = sum(seat.price_minor for seat in seats) + after.kept_minor() - after.spendable_minor()
    unpaid = [(seat.number, max(0, seat.price_minor - paid[seat.number])) for seat in seats]
    waived = dict(in_turn(shortfall_minor, unpaid))
    after.set_seats(
        tuple(
            replace(seat, price_minor=seat.price_minor - waived.get(seat.number, 0)) for seat in after.seats
        )
    )


def can_reinstate(context: Context, registration: Registration, person: str, paid_minor: int) -> bool:
    """Whether an expired registration gets its tickets back if `paid_minor` is paid in all."""
    event, trial = context.event.event, registration.following(context.now_ms)
    trial.status = RegistrationStatus.CONFIRMED
    priced = trial if context.has(Fix.ONE_ADMISSION) else registration
    return (
        registration.status is RegistrationStatus.EXPIRED
        and person == registration.person
        and registration.visit is UNSET  # otherwise its pass has got the visit back
        and event.status in (EventStatus.OPEN, EventStatus.CLOSED)
        and context.now_ms < event.spec.ends_ms()
        and readmit(context, trial, SalesChannel.RESERVATION) is None
        and paid_minor >= sum(ticket.price_minor for ticket in priced.tickets())
        and can_seat(context.event, context.event.need_of(trial.ticket_kinds()))
    )


def _reinstate(context: Context, after: Registration) -> None:
    """Confirm the tickets of an expired registration, without fees. Its add-ons need free seats again."""
    if after.account is not UNSET:
        books, tickets = Bookkeeper(after.account), {ticket.number for ticket in after.tickets()}
        for part in after.account.undecided_of_others({seat.number for seat in after.active_seats()}):
            position, seat_number = position_of(part), part.seat if part.seat in tickets else 0
            books.move(position, position._replace(pot=Pot.UNASSIGNED, seat=seat_number), part.amount_minor)
        after.account = books.account()
    after.status = RegistrationStatus.CONFIRMED
    readmit(context, after, SalesChannel.RESERVATION)
    seats = (expired_addon(seat) if seat.active and seat.addon else seat for seat in after.seats)
    after.seats = tuple(replace(seat, kept_minor=UNSET) if seat.active else seat for seat in seats)


def grant_paid_addons(context: Context, after: Registration, free: dict[str, int] | None = None) -> None:
    """Grant a confirmed registration the held add-ons that its balance covers, and update its deadline.

    With `free`, the free seats of each pool, expired add-ons are granted too.
    """
    if after.status is not RegistrationStatus.CONFIRMED:
        return
    seats = list(after.seats)
    if after.payment is not UNSET:
        spare_minor = after.spendable_minor() - firm_total_minor(after)
        for index, seat in enumerate(seats):
            if seat.addon is UNSET or seat.price_minor > spare_minor:
                continue
            if seat.held_until_ms is None:
                if free is None or not _can_reinstate_addon(context, after, seats, seat, free):
                    continue
                take_seats(free, context.event.need_of((seat.kind,)))
            seats[index] = granted_addon(seat)
            spare_minor -= seat.price_minor
    after.set_seats(tuple(seats))


def _can_reinstate_addon(
    context: Context, order: Registration, seats: list[Seat], addon: Seat, free: dict[str, int]
) -> bool:
    if addon.addon is UNSET or addon.addon.status is not AddOnStatus.EXPIRED:
        return False
    number, need = addon.addon.ticket, context.event.need_of((addon.kind,))
    ticket = next(seat for seat in seats if seat.number == number)
    other_addons = [seat.kind for seat in seats if seat.active and is_addon_to(seat, number)]
    return (
        ticket.active
        and not has_lapsed(context, order, addon, SalesChannel.RESERVATION)
        and addon_conflict(context, ticket.category, other_addons, addon.kind) is None
        and has_room(free, need)
        and not must_queue(context.event, need, free)
    )


def granted_addon(seat: Seat) -> Seat:
    assert seat.addon is not UNSET
    return replace(seat, active=True, addon=replace(seat.addon, status=AddOnStatus.GIVEN, until_ms=UNSET))


def expired_addon(seat: Seat) -> Seat:
    assert seat.addon is not UNSET
    return replace(seat, active=False, addon=replace(seat.addon, status=AddOnStatus.EXPIRED, until_ms=UNSET))
