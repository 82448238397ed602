"""Reduces ticket prices when a day of a multi-day event is cancelled with a refund.

Ada paid €180 for eight evenings, and one is cancelled. For her, that day is now "pending". A background job
sends a `RefundDay` command for each registration, which takes €22.50 off the price. The day is then
"refunded": it is listed in `payment.refunded_days`, so that it is not taken off twice. Any other command
about her registration applies the reduction first, so no rule depends on the job's progress.

This module only lowers the prices of the tickets; add-ons keep theirs. `allocation.settle` then determines
who gets money back or owes less.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import UNSET

from veltrix.domain.events.event import Day, Event, EventSpec, EventStatus
from veltrix.domain.money.refunds import bought_ms, part_minor
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace


def pending_reductions(spec: EventSpec, day: Day, registration: Registration) -> dict[int, int]:
    """Return the price reductions that are still to be applied for this day, by ticket number."""
    if not _is_eligible(day, registration):
        return {}
    reductions = {
        ticket.number: ticket.price_minor - price_excluding_days(spec, registration, ticket, (day,))
        for ticket in registration.tickets()
    }
    return {number: reduction_minor for number, reduction_minor in reductions.items() if reduction_minor}


def apply_missed_reductions(spec: EventSpec, after: Registration) -> None:
    """Apply all pending reductions in place to `after`, the new version of a registration.

    This is for a reactivated or draft registration, which gets no `RefundDay` command.
    """
    for day in spec.days:
        reductions = pending_reductions(spec, day, after)
        if reductions and after.payment is not UNSET:
            after.items = tuple(apply_reduction(ticket, reductions) for ticket in after.items)
            already_refunded = after.payment.refunded_days or ()
            after.payment = replace(after.payment, refunded_days=(*already_refunded, day.key))


def is_cancelled_midway(event: Event) -> bool:
    """Whether the event was cancelled after at least one of its days was over."""
    if event.status is not EventStatus.CANCELLED:
        return False
    cancelled_ms = event.changed_ms  # the cancellation is the last change of an event
    return event.spec.coming_days(cancelled_ms) != event.spec.scheduled_days()


def has_day_refund(registration: Registration, day: Day) -> bool:
    """Whether the day's share was already taken off the registration's prices."""
    return registration.payment is not UNSET and day.key in (registration.payment.refunded_days or ())


def has_reduction_notice(spec: EventSpec, day: Day, registration: Registration) -> bool:
    """Whether a `RefundDay` command has told, or will tell, the holder about this day's reduction.

    The holder gets no mail about `payment.deducted_days`. These days were already cancelled when a ticket was
    added or changed, and were taken off its price at once.
    """
    if registration.payment is UNSET or day.key in (registration.payment.deducted_days or ()):
        return False
    return has_day_refund(registration, day) or bool(pending_reductions(spec, day, registration))


def refunded_days(spec: EventSpec, registration: Registration) -> list[Day]:
    return [day for day in spec.days if has_day_refund(registration, day)]


def apply_reduction(ticket: Ticket, reductions: dict[int, int]) -> Ticket:
    return replace(ticket, price_minor=ticket.price_minor - reductions.get(ticket.number, 0))


def less_refunded_days(event: Event, registration: Registration, ticket: Ticket) -> Ticket:
    """Return a newly added or changed ticket, reduced by the registration's refunded days.

    The ticket starts at a price that still includes these days, and no `RefundDay` will come for them.
    """
    excluded_days = _days_excluded_from_price(event, registration)
    if not excluded_days or ticket.addon is not UNSET:
        return ticket
    ticket_type = event.spec.ticket_type(ticket.ticket_type)
    if ticket.late_join and ticket_type and ticket_type.minimum_minor is not None:
        # A late joiner normally pays only for the remaining days (`late_join.days`). A pay-what-you-want
        # price, which has a minimum, is not prorated, so it still includes the days refunded before joining.
        earlier_days = [day for day in excluded_days if day.key not in ticket.late_join.days]
        unprorated_days = bought_days(event.spec, registration, replace(ticket, late_join=UNSET))
        ticket = replace(ticket, price_minor=_price_less_shares(ticket, unprorated_days, earlier_days))
    priced_days = bought_days(event.spec, registration, ticket)
    return replace(ticket, price_minor=_price_less_shares(ticket, priced_days, excluded_days))


def record_refunded_days(event: Event, before: Registration, after: Registration) -> None:
    """Mark the days that `less_refunded_days` took off a ticket as refunded, so that none is taken off twice.

    Ada had a Friday ticket when Sunday was cancelled, so nothing was refunded or marked (`before`). She
    changes to a weekend ticket, whose price already excludes Sunday (`after`). Without the mark, Sunday would
    now look pending. `deducted_days` records that she got no mail about this reduction.
    """
    day_keys = [
        day.key
        for day in _days_excluded_from_price(event, before)
        if pending_reductions(event.spec, day, after)
    ]
    if not day_keys or after.payment is UNSET:
        return
    after.payment = replace(
        after.payment,
        refunded_days=(*(after.payment.refunded_days or ()), *day_keys),
        deducted_days=(*(after.payment.deducted_days or ()), *day_keys),
    )


def pending_days(event: Event, registration: Registration) -> list[Day]:
    """The days for which `RefundDay` is still to come, in the order of their cancellation."""
    if event.status is EventStatus.CANCELLED:
        return []
    days = [day for day in event.spec.days if pending_reductions(event.spec, day, registration)]
    return sorted(days, key=lambda day: day.refund.before_ms if day.refund else 0)


def _days_excluded_from_price(event: Event, registration: Registration) -> list[Day]:
    """Return the days that were cancelled with a refund, and that the registration's prices do not include.

    Either the day is refunded, or it has no share in any ticket's price.
    """
    return [
        day
        for day in event.spec.days
        if has_day_refund(registration, day)
        or (_is_eligible(day, registration) and not pending_reductions(event.spec, day, registration))
    ]


def _is_eligible(day: Day, registration: Registration) -> bool:
    """Whether the purchase preceded the day's cancellation with a refund, and is not yet reduced."""
    if day.refund is None or registration.payment is UNSET or registration.status not in ACTIVE:
        return False
    return not has_day_refund(registration, day) and bought_ms(registration) <= day.refund.before_ms


def bought_days(spec: EventSpec, registration: Registration, ticket: Ticket) -> list[Day]:
    """Return the days that a ticket's price covers: all days if it was bought before the event had any."""
    keys = UNSET if registration.payment is UNSET else registration.payment.bought_days
    if ticket.late_join:
        keys = ticket.late_join.days
    if ticket.donation:
        return []
    days = []
    for day in filter(ticket.keeps, spec.days):
        was_on_sale = keys is UNSET or day.key in keys
        is_covered = was_on_sale and spec.day_admits(day.key, (ticket.ticket_type,))
        if is_covered and not _is_exempt_from_refund(spec, ticket, day):
            days.append(day)
    return days


def _is_exempt_from_refund(spec: EventSpec, ticket: Ticket, day: Day) -> bool:
    """Whether the day's refund leaves out the ticket, whose entry time is on another day."""
    slot = find_slot(spec, ticket.slot) if day.refund and day.refund.follows_slots else None
    return slot is not None and slot.row.day != day.key


def price_excluding_days(
    spec: EventSpec, registration: Registration, ticket: Ticket, days: Iterable[Day]
) -> int:
    """Return the ticket's price less the shares of any of `days` that it still includes."""
    bought = bought_days(spec, registration, ticket)
    return _price_less_shares(ticket, [day for day in bought if not has_day_refund(registration, day)], days)


def _price_less_shares(ticket: Ticket, priced_days: list[Day], days: Iterable[Day]) -> int:
    """Return the ticket's price, which covers `priced_days`, less the shares of `days`.

    Days are taken off one by one (1/8, then 1/7 of the rest), so rounding matches separate refunds.
    """
    price_minor = ticket.price_minor
    remaining_day_keys = {day.key for day in priced_days}
    for day in days:
        if day.key in remaining_day_keys:
            price_minor -= part_minor(price_minor, 1, len(remaining_day_keys), ticket.currency)
            remaining_day_keys.remove(day.key)
    return price_minor
