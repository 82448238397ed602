"""What comes back for tickets that are given back.

People keep what was promised when they registered. What the event promises now counts too, if it is more.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import replace
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import EventSpec
from veltrix.domain.registration import (
    AddOnStatus,
    MoneySource,
    PromisedRefund,
    Registration,
    RegistrationStatus,
    Seat,
)

_HOUR_MS: Final = 3_600_000
_ALL: Final = 100
_COINS: Final = {"MGA": 100}
_COIN_OF_THOUSANDTHS: Final = 10
"""Payment providers move no smaller amounts of currencies with three digits, nor parts of an ariary."""


class Course(NamedTuple):
    """When a course begins that is sold only as a whole, and until when it can be given back: see
    `course_returns_ms`."""

    starts_ms: int
    returns_ms: int

    @classmethod
    def beginning_with(cls, first: EventSpec) -> Course:
        """The course with this first date."""
        return cls(first.starts_ms(), course_returns_ms(first))


def promised_now(spec: EventSpec, lead_ms: int = 0) -> tuple[PromisedRefund, ...]:
    """What the event promises to whoever registers now, the earliest time first. After the time until which
    tickets can be given back, nothing comes back. `lead_ms`: see `Payment`."""
    if not spec.returning or not spec.refund_steps:
        return ()
    starts_ms, ends_ms = spec.starts_ms(), spec.returning_ends_ms()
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


def course_returns_ms(first: EventSpec) -> int:
    """Until when a course that begins with this date can be given back; 0 if it never can. Nobody keeps a
    part of a course that is sold only as a whole."""
    ends_ms = first.returning_ends_ms()
    if not first.returning:
        return 0
    return first.starts_ms() if ends_ms is None else min(ends_ms, first.starts_ms())


def promised_until(promised: Sequence[PromisedRefund], last_ms: int) -> tuple[PromisedRefund, ...]:
    """What was promised, where nothing can be given back after that time."""
    found: list[PromisedRefund] = []
    for each in promised:
        found.append(PromisedRefund(min(each.until_ms, last_ms), each.percent))
        if each.until_ms >= last_ms:
            break
    return tuple(found)


def promised_to(spec: EventSpec, found: Registration) -> tuple[PromisedRefund, ...]:
    """The better of what was promised to somebody and what the event promises now, such as since it was moved
    to a later day; the earliest time first."""
    own = UNSET if found.payment is UNSET else found.payment.promised
    if own is UNSET:  # the organizer decides, unless everything comes back for everybody
        return tuple(each for each in _promised_now_to(spec, found) if each.percent == _ALL)
    best: list[PromisedRefund] = []
    for each in sorted(
        {*own, *_promised_now_to(spec, found)}, key=lambda step: (-step.until_ms, -step.percent)
    ):
        if not best or each.percent > best[-1].percent:
            best.append(each)
    return tuple(reversed(best))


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
    return spec.may_return(now_ms) or bool(percent_back(spec, found, now_ms))


def set_kept(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Decide what the organizer keeps of the seats with these numbers, which are given back, unless the
    organizer is to decide it later. Nothing more is owed for them."""
    percent = percent_back(spec, before, now_ms)
    if percent is None or after.payment is UNSET:
        return
    left_minor = max(0, after.payment.paid_minor - after.total_minor())
    seats = list(after.seats)
    for index, (had, seat) in enumerate(zip(before.seats, after.seats, strict=True)):
        if seat.number not in numbers or not seat.price_minor:
            continue
        had_place = before.status is RegistrationStatus.CONFIRMED and had.has_place
        kept_minor = 0
        if had_place and had.held_until_ms is None:
            back_minor = refund_minor(seat.price_minor, percent, seat.currency)
            kept_minor = min(left_minor, seat.price_minor - back_minor)
        seats[index] = replace(seat, kept_minor=kept_minor)
        left_minor -= kept_minor
    after.seats = tuple(seats)


def set_promised(
    spec: EventSpec, before: Registration, after: Registration, numbers: Set[int], now_ms: int
) -> None:
    """Let go back what somebody would get for giving back the seats with these numbers, which the organizer
    cancels. The organizer decides about the rest, and about tickets that were used."""
    percent = percent_back(spec, before, now_ms)
    if not percent or before.payment is UNSET or not before.payment.paid_minor:
        return
    used = {seat.number for seat in before.seats if seat.checked_in_ms is not None}
    seats = list(after.seats)
    for index, seat in enumerate(seats):
        ticket = seat.number if seat.addon is UNSET else seat.addon.ticket
        if seat.number not in numbers or ticket in used or not _is_undecided(seat):
            continue
        minor = refund_minor(seat.price_minor, percent, seat.currency)
        seats[index] = (
            replace(seat, kept_minor=0) if minor == seat.price_minor else replace(seat, promised_minor=minor)
        )
    after.seats = tuple(seats)


def back_minor(
    spec: EventSpec, found: Registration, numbers: Set[int], now_ms: int
) -> tuple[int, int] | None:
    """What comes back if somebody gives these seats back now, and what is kept. None if nobody knows yet."""
    if found.payment is UNSET or percent_back(spec, found, now_ms) is None:
        return None
    after = if_given_back(spec, found, numbers, now_ms)
    owed_minor = max(0, found.payment.paid_minor - found.total_minor())
    kept_minor = after.kept_minor() - found.kept_minor()
    return max(0, found.payment.paid_minor - after.total_minor() - owed_minor), kept_minor


def if_given_back(spec: EventSpec, found: Registration, numbers: Set[int], now_ms: int) -> Registration:
    """The registration as it would be if somebody gave these seats back now."""
    after = found.following(now_ms)
    if all(seat.number in numbers for seat in found.tickets()):
        after.status = RegistrationStatus.CANCELLED
    else:
        after.seats = tuple(
            replace(seat, active=False) if seat.number in numbers else seat for seat in found.seats
        )
    set_kept(spec, found, after, numbers, now_ms)
    return after


def with_money_returned(found: Registration, *, cancelled: bool) -> tuple[Seat, ...]:
    """The seats after the organizer has decided that everything goes back for places that it does not have;
    for all of them if the event is `cancelled`. What was decided before stays."""
    everything = cancelled or _is_gone(found)
    return tuple(
        replace(seat, kept_minor=0) if (everything or not seat.active) and _is_undecided(seat) else seat
        for seat in found.seats
    )


def _is_gone(found: Registration) -> bool:
    """Whether a registration has none of its places any more, and somebody decides about its money. What was
    paid online too late goes back by itself."""
    if found.status is RegistrationStatus.EXPIRED and found.payment is not UNSET:
        return all(each.source is not MoneySource.PROVIDER for each in found.payment.money or ())
    return found.status is RegistrationStatus.CANCELLED


def with_rest_kept(found: Registration, promised: int | None = None) -> tuple[Seat, ...]:
    """The seats after the organizer has decided to keep what is left of places that were lost or given back,
    the last ones first. What was decided before stays. So much of the price was `promised`, and goes back,
    unless a seat has its own promise; with None, no promise counts."""
    seats = list(found.seats)
    paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
    left_minor = max(0, paid_minor - found.total_minor())
    is_gone = _is_gone(found)
    for index in range(len(seats) - 1, -1, -1):
        seat = seats[index]
        if left_minor and (is_gone or not seat.active) and _is_undecided(seat):
            back_minor = 0
            if promised is not None:
                own = seat.promised_minor
                back_minor = refund_minor(seat.price_minor, promised, seat.currency) if own is UNSET else own
            kept_minor = min(left_minor, seat.price_minor - back_minor)
            seats[index] = replace(seat, kept_minor=kept_minor)
            left_minor -= kept_minor
    return tuple(seats)


def promised_for_gone(spec: EventSpec, found: Registration) -> int:
    """How much of the price, in percent, somebody could have had back when their last tickets were cancelled.
    An offer that was made afterwards is not for them."""
    if found.status is RegistrationStatus.EXPIRED:  # they had no ticket
        return 0
    offer = spec.full_refund
    if offer is not None and found.changed_ms < offer.before_ms:
        spec = replace(spec, full_refund=None)
    return percent_back(spec, found, found.changed_ms) or 0


def undecided_minor(found: Registration, promised: int | None = None) -> int:
    """What goes back unless the organizer decides to keep it, see `with_rest_kept`."""
    pairs = zip(found.seats, with_rest_kept(found, promised), strict=True)
    return sum(after.kept_minor or 0 for before, after in pairs if after is not before)


def sure_minor(spec: EventSpec, found: Registration) -> int:
    """What of that comes back in any case, because it was promised."""
    left_minor = undecided_minor(found)
    return left_minor - undecided_minor(found, promised_for_gone(spec, found)) if left_minor else 0


def with_less_to_pay(found: Registration, percent: int) -> tuple[Seat, ...]:
    """The seats after such a part of the price of confirmed places was taken off. They stay valid."""
    if found.status is not RegistrationStatus.CONFIRMED:
        return found.seats
    return tuple(
        replace(seat, price_minor=seat.price_minor - refund_minor(seat.price_minor, percent, seat.currency))
        if seat.has_place and seat.held_until_ms is None and seat.price_minor
        else seat
        for seat in found.seats
    )


def _is_undecided(seat: Seat) -> bool:
    """Whether it costs something, and nobody has decided what of it is kept. An add-on that was not paid in
    time may have its place again, and a ticket that was passed on took its money along."""
    expired = seat.addon is not UNSET and seat.addon.status is AddOnStatus.EXPIRED
    return bool(seat.price_minor) and seat.kept_minor is UNSET and not expired and seat.passed_on is UNSET


def returnable_minor(found: Registration, *, cancelled: bool, percent: int = 0) -> int:
    """What the organizer can decide to give back: see `with_money_returned`, and with a percentage
    `with_less_to_pay`."""
    if found.payment is UNSET or not found.payment.paid_minor:
        return 0
    after = if_returned(found, cancelled=cancelled, percent=percent)
    if after.seats == found.seats:
        return 0
    # What was paid too much before goes back anyway, and is no part of the price.
    earlier_minor = max(0, found.payment.paid_minor - found.total_minor()) if percent else 0
    return max(0, found.payment.paid_minor - after.total_minor()) - earlier_minor


def if_returned(found: Registration, *, cancelled: bool, percent: int = 0) -> Registration:
    """The registration as it would be if the organizer decided that."""
    after = found.following(found.changed_ms)
    after.seats = (
        with_less_to_pay(found, percent) if percent else with_money_returned(found, cancelled=cancelled)
    )
    return after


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
