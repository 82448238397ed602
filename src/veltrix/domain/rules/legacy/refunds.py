"""What comes back for tickets that are given back.

People keep what was promised when they registered. What the event promises now counts too, if it is more.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import (
    AddOnStatus,
    MoneySource,
    PromisedRefund,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.limits import MINOR_DIGITS
from veltrix.domain.values import replace

_HOUR_MS: Final = 3_600_000
_ALL: Final = 100
PROMISES_KEPT: Final = 8
"""The rules version from which on the organizer cannot keep what was promised."""
_COINS: Final = {"MGA": 100}
_COIN_OF_THOUSANDTHS: Final = 10
"""Payment providers move no smaller amounts of currencies with three digits, nor parts of an ariary."""


def promised_now(spec: EventSpec, lead_ms: int = 0) -> tuple[PromisedRefund, ...]:
    """What the event promises to whoever registers now, the earliest time first. After the time until which
    tickets can be given back, nothing comes back. `lead_ms`: see `Payment`."""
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


def _promised_now_to(spec: EventSpec, found: Registration) -> tuple[PromisedRefund, ...]:
    return promised_now(spec, 0 if found.payment is UNSET else found.payment.lead_ms or 0)


def percent_of(promised: tuple[PromisedRefund, ...], now_ms: int) -> int:
    """How much of the price comes back now."""
    return max((each.percent for each in promised if now_ms < each.until_ms), default=0)


def percent_back(spec: EventSpec, found: Registration, now_ms: int) -> int | None:
    """How much of the price comes back if somebody gives a ticket back now. None if the organizer decides:
    nothing was promised, and not everything comes back for everybody."""
    if may_return_moved(spec, found, now_ms):
        return _ALL
    present = percent_of(_promised_now_to(spec, found), now_ms)
    if found.payment is UNSET or found.payment.promised is UNSET:
        return _ALL if present == _ALL else None
    return max(present, percent_of(found.payment.promised, now_ms))


def may_return_moved(spec: EventSpec, found: Registration, now_ms: int) -> bool:
    """Whether somebody registered before the event was moved, and can still have the full price back."""
    offer = spec.full_refund
    return offer is not None and now_ms < offer.until_ms and bought_ms(found) <= offer.before_ms


def bought_ms(found: Registration) -> int:
    """When somebody registered for these places, also if they were passed on since."""
    since_ms = UNSET if found.payment is UNSET else found.payment.bought_ms
    return found.decided_ms if since_ms is UNSET else since_ms


def may_return(spec: EventSpec, found: Registration, now_ms: int) -> bool:
    """Whether attendees may give confirmed tickets back: the event allows it, or something was promised."""
    return methods.may_return(spec, now_ms) or bool(percent_back(spec, found, now_ms))


def set_kept(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Decide what the organizer keeps of the tickets with these numbers, which are given back, unless the
    organizer is to decide it later. Nothing more is owed for them.
    """
    percent = percent_back(spec, before, now_ms)
    if percent is None or after.payment is UNSET:
        return
    left_minor = max(0, after.payment.paid_minor - methods.total_minor(after))
    tickets = list(after.items)
    for index, (had, ticket) in enumerate(zip(before.items, after.items, strict=True)):
        if ticket.number not in numbers or not ticket.price_minor:
            continue
        had_place = before.status is RegistrationStatus.CONFIRMED and had.has_place
        kept_minor = 0
        if had_place and had.held_until_ms is None:
            back_minor = refund_minor(ticket.price_minor, percent, ticket.currency)
            kept_minor = min(left_minor, ticket.price_minor - back_minor)
        tickets[index] = replace(ticket, kept_minor=kept_minor)
        left_minor -= kept_minor
    after.items = tuple(tickets)


def set_promised(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Let go back what somebody would get for giving back the tickets with these numbers, which the organizer
    cancels. The organizer decides about the rest, and about tickets that were used.
    """
    percent = percent_back(spec, before, now_ms)
    if not percent or before.payment is UNSET or not before.payment.paid_minor:
        return
    used = {ticket.number for ticket in before.items if ticket.checked_in_ms is not None}
    tickets = list(after.items)
    for index, item in enumerate(tickets):
        ticket = item.number if item.addon is UNSET else item.addon.ticket
        if item.number not in numbers or ticket in used or not _is_undecided(item):
            continue
        minor = refund_minor(item.price_minor, percent, item.currency)
        tickets[index] = (
            replace(item, kept_minor=0) if minor == item.price_minor else replace(item, promised_minor=minor)
        )
    after.items = tuple(tickets)


def with_money_returned(found: Registration, *, cancelled: bool, late: bool = True) -> tuple[Ticket, ...]:
    """The tickets after the organizer has decided that everything goes back for places that it does not have;
    for all of them if the event is `cancelled`. What was decided before stays. Before rules version 8, nobody
    decided about `late` money, which came after the time to pay.
    """
    everything = cancelled or _is_gone(found, late=late)
    return tuple(
        replace(ticket, kept_minor=0)
        if (everything or not ticket.active) and _is_undecided(ticket)
        else ticket
        for ticket in found.items
    )


def _is_gone(found: Registration, *, late: bool) -> bool:
    """Whether a registration has none of its places any more, and somebody decides about its money. What was
    paid online too late goes back by itself."""
    if found.status is RegistrationStatus.EXPIRED and late and found.payment is not UNSET:
        return all(each.source is not MoneySource.PROVIDER for each in found.payment.money or ())
    return found.status is RegistrationStatus.CANCELLED


def with_rest_kept(
    found: Registration, promised: int | None = None, *, late: bool = True
) -> tuple[Ticket, ...]:
    """The tickets after the organizer has decided to keep what is left of places that were lost or given
    back, the last ones first. What was decided before stays. So much of the price was `promised`, and goes
    back, unless a ticket has its own promise; with None, no promise counts. `late`: as before.
    """
    tickets = list(found.items)
    paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
    left_minor = max(0, paid_minor - methods.total_minor(found))
    is_gone = _is_gone(found, late=late)
    for index in range(len(tickets) - 1, -1, -1):
        ticket = tickets[index]
        if left_minor and (is_gone or not ticket.active) and _is_undecided(ticket):
            back_minor = 0
            if promised is not None:
                own = ticket.promised_minor
                back_minor = (
                    refund_minor(ticket.price_minor, promised, ticket.currency) if own is UNSET else own
                )
            kept_minor = min(left_minor, ticket.price_minor - back_minor)
            tickets[index] = replace(ticket, kept_minor=kept_minor)
            left_minor -= kept_minor
    return tuple(tickets)


def promised_for_gone(spec: EventSpec, found: Registration) -> int:
    """How much of the price, in percent, somebody could have had back when their last tickets were cancelled.
    An offer that was made afterwards is not for them."""
    if found.status is RegistrationStatus.EXPIRED:  # they had no ticket
        return 0
    offer = spec.full_refund
    if offer is not None and found.changed_ms < offer.before_ms:
        spec = replace(spec, full_refund=None)
    return percent_back(spec, found, found.changed_ms) or 0


def with_less_to_pay(found: Registration, percent: int) -> tuple[Ticket, ...]:
    """The tickets after such a part of the price of confirmed places was taken off. They stay valid."""
    if found.status is not RegistrationStatus.CONFIRMED:
        return found.items
    return tuple(
        replace(
            ticket,
            price_minor=ticket.price_minor - refund_minor(ticket.price_minor, percent, ticket.currency),
        )
        if ticket.has_place and ticket.held_until_ms is None and ticket.price_minor
        else ticket
        for ticket in found.items
    )


def _is_undecided(ticket: Ticket) -> bool:
    """Whether it costs something, and nobody has decided what of it is kept. An add-on that was not paid in
    time may have its place again, and a ticket that was passed on took its money along."""
    expired = ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.EXPIRED
    return (
        bool(ticket.price_minor) and ticket.kept_minor is UNSET and not expired and ticket.passed_on is UNSET
    )


def refund_minor(price_minor: int, percent: int, currency: str) -> int:
    """This part of a price, rounded in the buyer's favour to what can be paid."""
    return part_minor(price_minor, percent, _ALL, currency)


def coin_minor(currency: str) -> int:
    """The smallest amount that payment providers move, in minor units."""
    return _COIN_OF_THOUSANDTHS if MINOR_DIGITS.get(currency) == 3 else _COINS.get(currency, 1)


def part_minor(price_minor: int, some: int, of: int, currency: str) -> int:
    """The same for any part."""
    coin = coin_minor(currency)
    return min(price_minor, -(-price_minor * some // (of * coin)) * coin)


def check_steps(spec: EventSpec) -> str | None:
    """What is wrong with the steps, by the name of its words: the later, the less comes back."""
    if len(spec.refund_steps) > limits.REFUND_STEPS_MAX:
        return "refund_steps_many"
    before = None
    for step in spec.refund_steps:
        if not 0 <= step.hours <= limits.RETURNING_UNTIL_MAX_H or not 1 <= step.percent <= _ALL:
            return "refund_step"
        if before is not None and (step.hours >= before.hours or step.percent >= before.percent):
            return "refund_steps_order"
        before = step
    return None
