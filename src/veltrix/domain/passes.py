"""Passes (`card` in stored data): tickets for several visits to occurrences of a series, chosen later.

The event that sells a pass counts its visits. Each visit is a registration of its own, see `PassVisit`.
"""

from __future__ import annotations

from calendar import monthrange
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, PassTerms
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.money.refunds import bought_ms, part_minor, percent_back, promised_now
from veltrix.domain.orders.registration import ACTIVE, Pass, Registration, Ticket

_SATURDAY: Final = 5
_DAYS_OF_WEEK: Final = 7
_MONTHS: Final = 12


def _terms_of(spec: EventSpec, ticket: Ticket) -> PassTerms | None:
    ticket_type = spec.category(ticket.category)
    return None if ticket_type is None or ticket.addon is not UNSET else ticket_type.card


def pass_terms_of(spec: EventSpec, registration: Registration) -> list[PassTerms]:
    """The terms of each pass that a registration has, or had before it transferred them all."""
    tickets = registration.active_tickets() or registration.seats
    return [terms for ticket in tickets if (terms := _terms_of(spec, ticket)) is not None]


def state_of(registration: Registration) -> Pass:
    """The used visits and the organizer's corrections of a registration's passes."""
    return Pass() if registration.card is UNSET else registration.card


def visits_of(spec: EventSpec, registration: Registration) -> int:
    """The total number of visits of a registration's passes."""
    return max(
        0, sum(terms.visits for terms in pass_terms_of(spec, registration)) + state_of(registration).more
    )


def visits_left(spec: EventSpec, registration: Registration) -> int:
    return max(0, visits_of(spec, registration) - len(state_of(registration).uses))


def pass_ids(registration: Registration) -> tuple[str, ...]:
    """Return the registration ids by which used visits may refer to this registration's passes."""
    return registration.id, *(state_of(registration).booked_with or ())


def _bought_ms(registration: Registration) -> int:
    return state_of(registration).bought_ms or registration.decided_ms


def split_passes(spec: EventSpec, remaining: Registration, received: Registration) -> None:
    """Let a pass that is transferred from `remaining` keep its purchase time, validity and used visits.

    The passes that stay bear the used visits and the corrections as far as they can.
    """
    if not pass_terms_of(spec, received):
        return
    state = state_of(remaining)
    bought = sum(terms.visits for ticket in remaining.active_tickets() if (terms := _terms_of(spec, ticket)))
    staying_more = max(state.more, -bought) if bought else 0
    staying_uses, moving_uses = state.uses[: bought + staying_more], state.uses[bought + staying_more :]
    received.card = Pass(
        moving_uses,
        state.more - staying_more,
        state.until_ms,
        _bought_ms(remaining),
        pass_ids(remaining)[: limits.FORMER_HOLDERS_MAX] if moving_uses else UNSET,
    )
    if remaining.card is not UNSET:
        remaining.card = replace(state, uses=staying_uses, more=staying_more)


def valid_until_ms(spec: EventSpec, registration: Registration) -> int:
    """When a registration's passes expire: at the end of the day, so many months after the purchase."""
    state = state_of(registration)
    if state.until_ms is not UNSET:
        return state.until_ms
    months = max((terms.months for terms in pass_terms_of(spec, registration)), default=0)
    bought = _day(_bought_ms(registration), spec.time_zone)
    year, month = divmod(bought.year * _MONTHS + bought.month - 1 + months, _MONTHS)
    day = min(bought.day, monthrange(year, month + 1)[1])
    return _end_ms(date(year, month + 1, day), spec.time_zone)


def service_time(spec: EventSpec, registration: Registration) -> tuple[str, str]:
    """The period of service for an invoice, in local time: the event, a late joiner's days, or the validity
    of a pass."""
    if not pass_terms_of(spec, registration):
        coming = spec.coming_days(bought_ms(registration)) if spec.prorated else ()
        return (coming[0] if coming else spec).starts_local, spec.ends_local
    days = (_bought_ms(registration), valid_until_ms(spec, registration) - 1)
    first, last = (_day(at_ms, spec.time_zone).isoformat() for at_ms in days)
    return first, last


def withdrawal_ends_ms(spec: EventSpec, registration: Registration) -> int:
    """The end of the legal withdrawal period. If that is on a weekend, it moves to Monday."""
    last = _day(_bought_ms(registration), spec.time_zone) + timedelta(days=limits.WITHDRAWAL_DAYS)
    if last.weekday() >= _SATURDAY:
        last += timedelta(days=_DAYS_OF_WEEK - last.weekday())
    return _end_ms(last, spec.time_zone)


def may_withdraw(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    bought = registration.status in ACTIVE and bool(pass_terms_of(spec, registration))
    return bought and now_ms < withdrawal_ends_ms(spec, registration)


def with_used_visits_charged(spec: EventSpec, registration: Registration) -> tuple[Ticket, ...]:
    """The tickets after a withdrawal: the fee is the price of the used visits, as far as it was paid."""
    used, all_visits = len(state_of(registration).uses), visits_of(spec, registration)
    left_minor = registration.spendable_minor()
    tickets = list(registration.seats)
    for index, ticket in enumerate(tickets):
        if not ticket.price_minor or not ticket.active:
            continue
        kept_minor = ticket.price_minor
        if _terms_of(spec, ticket) is not None:
            unused = max(0, all_visits - used)
            kept_minor -= part_minor(ticket.price_minor, unused, max(1, all_visits), ticket.currency)
        kept_minor = min(left_minor, kept_minor)
        tickets[index], left_minor = replace(ticket, kept_minor=kept_minor), left_minor - kept_minor
    return tuple(tickets)


def set_withdrawn(spec: EventSpec, after: Registration, now_ms: int, admitted: tuple[str, ...]) -> None:
    """After a withdrawal, charge only the visits that have begun, or were `admitted` early."""
    state = state_of(after)
    uses = tuple(use for use in state.uses if use.starts_ms <= now_ms or use.id in admitted)
    if uses != state.uses:
        after.card = replace(state, uses=uses)
    after.seats = with_used_visits_charged(spec, after)


def is_late(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether cancelling now forfeits the visit, as it would forfeit a refund."""
    return now_ms >= spec.starts_ms() or percent_back(spec, registration, now_ms) == 0


def visit_returns_until_ms(spec: EventSpec, registration: Registration) -> int:
    """Until when cancelling returns the visit to its pass; 0 if it never does. See `is_late`."""
    purchase_terms = (
        ()
        if registration.payment is UNSET or registration.payment.promised is UNSET
        else registration.payment.promised
    )
    deadlines = {spec.starts_ms(), *(step.until_ms for step in (*promised_now(spec), *purchase_terms))}
    if spec.full_refund is not None:
        deadlines.add(spec.full_refund.until_ms)
    return max((at_ms for at_ms in deadlines if not is_late(spec, registration, at_ms - 1)), default=0)


def has_visit(registration: Registration) -> bool:
    """Whether a registration uses up its visit: it is active, was transferred, or was cancelled late."""
    if registration.visit is UNSET or registration.status in ACTIVE:
        return True
    return registration.visit.spent is True or any(ticket.passed_on is True for ticket in registration.seats)


def _day(at_ms: int, zone: str) -> date:
    return datetime.fromtimestamp(at_ms / 1000, ZoneInfo(zone)).date()


def _end_ms(day: date, zone: str) -> int:
    """When a day is over."""
    return instant_ms(f"{day + timedelta(days=1)}T00:00", zone)
