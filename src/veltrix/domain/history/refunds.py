"""Refunds and cancellation fees under the frozen rules versions 1 to 10.

A buyer gets the refund that was promised at registration, or what the event promises now if that is more. A
ticket's `kept_minor` is its cancellation fee, and is unset while the fee is undecided.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.history import limits, methods
from veltrix.domain.history.limits import MINOR_DIGITS
from veltrix.domain.orders.registration import (
    AddOnStatus,
    MoneySource,
    PromisedRefund,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace

_HOUR_MS: Final = 3_600_000
_FULL_PERCENT: Final = 100
PROMISES_KEPT: Final = 8
"""The first rules version in which the organizer cannot retain a promised refund."""
# A "coin" is the smallest amount that payment providers move, in minor units. It is usually 1.
_COIN_BY_CURRENCY: Final = {"MGA": 100}
_THREE_DIGIT_CURRENCY_COIN: Final = 10


def promised_now(spec: EventSpec, lead_ms: int = 0) -> tuple[PromisedRefund, ...]:
    """Return the refund deadlines that a buyer is promised now, the earliest first.

    No deadline is later than the end of the cancellation period. `lead_ms` moves all deadlines earlier (see
    `Payment`).
    """
    if not spec.returning or not spec.refund_steps:
        return ()
    starts_ms, ends_ms = spec.planned_start_ms(), methods.returning_ends_ms(spec)
    promised: list[PromisedRefund] = []
    for step in spec.refund_steps:
        until_ms = starts_ms - step.hours * _HOUR_MS
        if ends_ms is not None and until_ms >= ends_ms:
            promised.append(PromisedRefund(ends_ms, step.percent))
            break
        promised.append(PromisedRefund(until_ms, step.percent))
    return tuple(PromisedRefund(each.until_ms - lead_ms, each.percent) for each in promised)


def _promised_now_to(spec: EventSpec, registration: Registration) -> tuple[PromisedRefund, ...]:
    return promised_now(spec, 0 if registration.payment is UNSET else registration.payment.lead_ms or 0)


def percent_of(promised: tuple[PromisedRefund, ...], now_ms: int) -> int:
    """Return the percentage of the price that is refunded now."""
    return max((each.percent for each in promised if now_ms < each.until_ms), default=0)


def percent_back(spec: EventSpec, registration: Registration, now_ms: int) -> int | None:
    """Return the percentage that is refunded if the buyer cancels now.

    None means that the organizer decides: the buyer has no promise, and the event offers no full refund.
    """
    if may_return_moved(spec, registration, now_ms):
        return _FULL_PERCENT
    current_percent = percent_of(_promised_now_to(spec, registration), now_ms)
    if registration.payment is UNSET or registration.payment.promised is UNSET:
        return _FULL_PERCENT if current_percent == _FULL_PERCENT else None
    return max(current_percent, percent_of(registration.payment.promised, now_ms))


def may_return_moved(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether somebody registered before the event was moved, and can still have the full price back."""
    offer = spec.full_refund
    return offer is not None and now_ms < offer.until_ms and bought_ms(registration) <= offer.before_ms


def bought_ms(registration: Registration) -> int:
    """When somebody registered for these places, also if they were passed on since."""
    since_ms = UNSET if registration.payment is UNSET else registration.payment.bought_ms
    return registration.decided_ms if since_ms is UNSET else since_ms


def may_return(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether attendees may give confirmed tickets back: the event allows it, or something was promised."""
    return methods.may_return(spec, now_ms) or bool(percent_back(spec, registration, now_ms))


def set_kept(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Set the cancellation fee of the tickets with these numbers, which the buyer cancels.

    The fee never exceeds what was paid. Does nothing if the organizer is to decide later.
    """
    percent = percent_back(spec, before, now_ms)
    if percent is None or after.payment is UNSET:
        return
    left_minor = max(0, after.payment.paid_minor - methods.total_minor(after))
    tickets = list(after.items)
    for index, (original, ticket) in enumerate(zip(before.items, after.items, strict=True)):
        if ticket.number not in numbers or not ticket.price_minor:
            continue
        had_place = before.status is RegistrationStatus.CONFIRMED and original.has_place
        kept_minor = 0
        if had_place and original.held_until_ms is None:
            refunded_minor = refund_minor(ticket.price_minor, percent, ticket.currency)
            kept_minor = min(left_minor, ticket.price_minor - refunded_minor)
        tickets[index] = replace(ticket, kept_minor=kept_minor)
        left_minor -= kept_minor
    after.items = tuple(tickets)


def set_promised(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Promise the buyer's usual refund for the tickets with these numbers, which the organizer cancels.

    The organizer decides later about the rest of the price, and about tickets that were checked in.
    """
    percent = percent_back(spec, before, now_ms)
    if not percent or before.payment is UNSET or not before.payment.paid_minor:
        return
    checked_in_numbers = {ticket.number for ticket in before.items if ticket.checked_in_ms is not None}
    tickets = list(after.items)
    for index, item in enumerate(tickets):
        admission_number = item.number if item.addon is UNSET else item.addon.ticket
        if item.number not in numbers or admission_number in checked_in_numbers or not _is_undecided(item):
            continue
        promised_minor = refund_minor(item.price_minor, percent, item.currency)
        tickets[index] = (
            replace(item, kept_minor=0)
            if promised_minor == item.price_minor
            else replace(item, promised_minor=promised_minor)
        )
    after.items = tuple(tickets)


def with_money_returned(
    registration: Registration, *, cancelled: bool, late: bool = True
) -> tuple[Ticket, ...]:
    """Return the tickets after the organizer has waived all undecided fees.

    This covers inactive tickets, or all tickets if the event is `cancelled`. `late` includes money that
    arrived after the hold expired, as rules do since version 8.
    """
    everything = cancelled or _has_ended(registration, late=late)
    return tuple(
        replace(ticket, kept_minor=0)
        if (everything or not ticket.active) and _is_undecided(ticket)
        else ticket
        for ticket in registration.items
    )


def _has_ended(registration: Registration, *, late: bool) -> bool:
    """Whether the registration has ended and the organizer decides about its money.

    An online payment that arrived too late is refunded automatically instead.
    """
    if registration.status is RegistrationStatus.EXPIRED and late and registration.payment is not UNSET:
        return all(each.source is not MoneySource.PROVIDER for each in registration.payment.money or ())
    return registration.status is RegistrationStatus.CANCELLED


def with_rest_kept(
    registration: Registration, promised: int | None = None, *, late: bool = True
) -> tuple[Ticket, ...]:
    """Return the tickets after the organizer has retained the remaining money as fees, last ticket first.

    Decided fees stay. `promised` is the percentage that must be refunded, unless a ticket has its own
    promise; None ignores all promises. For `late`, see `with_money_returned`.
    """
    tickets = list(registration.items)
    paid_minor = 0 if registration.payment is UNSET else registration.payment.paid_minor
    left_minor = max(0, paid_minor - methods.total_minor(registration))
    has_ended = _has_ended(registration, late=late)
    for index in range(len(tickets) - 1, -1, -1):
        ticket = tickets[index]
        if left_minor and (has_ended or not ticket.active) and _is_undecided(ticket):
            refunded_minor = 0
            if promised is not None:
                ticket_promise_minor = ticket.promised_minor
                refunded_minor = (
                    refund_minor(ticket.price_minor, promised, ticket.currency)
                    if ticket_promise_minor is UNSET
                    else ticket_promise_minor
                )
            kept_minor = min(left_minor, ticket.price_minor - refunded_minor)
            tickets[index] = replace(ticket, kept_minor=kept_minor)
            left_minor -= kept_minor
    return tuple(tickets)


def promised_for_gone(spec: EventSpec, registration: Registration) -> int:
    """How much of the price, in percent, somebody could have had back when their last tickets were cancelled.
    An offer that was made afterwards is not for them."""
    if registration.status is RegistrationStatus.EXPIRED:  # they had no ticket
        return 0
    offer = spec.full_refund
    if offer is not None and registration.changed_ms < offer.before_ms:
        spec = replace(spec, full_refund=None)
    return percent_back(spec, registration, registration.changed_ms) or 0


def with_less_to_pay(registration: Registration, percent: int) -> tuple[Ticket, ...]:
    """Return the tickets with the price of each confirmed one reduced by `percent`."""
    if registration.status is not RegistrationStatus.CONFIRMED:
        return registration.items
    return tuple(
        replace(
            ticket,
            price_minor=ticket.price_minor - refund_minor(ticket.price_minor, percent, ticket.currency),
        )
        if ticket.has_place and ticket.held_until_ms is None and ticket.price_minor
        else ticket
        for ticket in registration.items
    )


def _is_undecided(ticket: Ticket) -> bool:
    """Whether the ticket has a price and its fee is still to be decided.

    An expired add-on may regain its place, and a transferred ticket took its money along, so neither has a
    fee.
    """
    expired = ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.EXPIRED
    return (
        bool(ticket.price_minor) and ticket.kept_minor is UNSET and not expired and ticket.passed_on is UNSET
    )


def refund_minor(price_minor: int, percent: int, currency: str) -> int:
    """This part of a price, rounded in the buyer's favour to what can be paid."""
    return part_minor(price_minor, percent, _FULL_PERCENT, currency)


def coin_minor(currency: str) -> int:
    """The smallest amount that payment providers move, in minor units."""
    return (
        _THREE_DIGIT_CURRENCY_COIN if MINOR_DIGITS.get(currency) == 3 else _COIN_BY_CURRENCY.get(currency, 1)
    )


def part_minor(price_minor: int, numerator: int, denominator: int, currency: str) -> int:
    """Return a fraction of a price, rounded up to an amount that providers can move."""
    coin = coin_minor(currency)
    coins = -(-price_minor * numerator // (denominator * coin))  # division that rounds up
    return min(price_minor, coins * coin)


def check_steps(spec: EventSpec) -> str | None:
    """Return the message key of a fault in the refund steps, or None. Later steps must refund less."""
    if len(spec.refund_steps) > limits.REFUND_STEPS_MAX:
        return "refund_steps_many"
    before = None
    for step in spec.refund_steps:
        if not 0 <= step.hours <= limits.RETURNING_UNTIL_MAX_H or not 1 <= step.percent <= _FULL_PERCENT:
            return "refund_step"
        if before is not None and (step.hours >= before.hours or step.percent >= before.percent):
            return "refund_steps_order"
        before = step
    return None
