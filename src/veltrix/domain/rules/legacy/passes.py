"""Computes visits, validity and withdrawal of passes under the frozen rules versions 7 to 10.

A pass is a ticket for several visits to the dates of a series. The event that sells the pass counts its
visits. Each visit is a registration at the date's own event (see `PassVisit`).
"""

from __future__ import annotations

from calendar import monthrange
from datetime import date, datetime, timedelta
from typing import Final
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec, PassTerms
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.orders.registration import (
    ACTIVE,
    Pass,
    PassVisit,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.rules.legacy import limits
from veltrix.domain.rules.legacy.refunds import part_minor, percent_back
from veltrix.domain.values import replace

_SATURDAY: Final = 5
_DAYS_OF_WEEK: Final = 7
_MONTHS: Final = 12


def terms_of(spec: EventSpec, ticket: Ticket) -> PassTerms | None:
    """Return the terms of the pass, or None if the ticket is not a pass."""
    ticket_type = spec.ticket_type(ticket.ticket_type)
    return None if ticket_type is None or ticket.addon is not UNSET else ticket_type.pass_terms


def passes_of(spec: EventSpec, registration: Registration) -> list[PassTerms]:
    """The passes that a registration bought, also if it does not have them any more."""
    items = (
        registration.items
        if registration.status is RegistrationStatus.CANCELLED
        else registration.active_tickets()
    )
    return [terms for ticket in items if (terms := terms_of(spec, ticket)) is not None]


def state_of(registration: Registration) -> Pass:
    """Return the used visits and the organizer's corrections of a registration's passes."""
    return Pass() if registration.pass_state is UNSET else registration.pass_state


def visits_of(spec: EventSpec, registration: Registration) -> int:
    """How many visits the passes of a registration have in all."""
    return max(0, sum(each.visits for each in passes_of(spec, registration)) + state_of(registration).more)


def visits_left(spec: EventSpec, registration: Registration) -> int:
    """Return the number of unused visits."""
    return max(0, visits_of(spec, registration) - len(state_of(registration).uses))


def valid_until_ms(spec: EventSpec, registration: Registration) -> int:
    """Return when the passes expire: by default at the end of the day, `months` after the purchase."""
    state = state_of(registration)
    if state.until_ms is not UNSET:
        return state.until_ms
    months = max((each.months for each in passes_of(spec, registration)), default=0)
    bought = _day(registration.decided_ms, spec.time_zone)
    year, month_index = divmod(bought.year * _MONTHS + bought.month - 1 + months, _MONTHS)
    month = month_index + 1
    _, days_in_month = monthrange(year, month)
    return _end_ms(date(year, month, min(bought.day, days_in_month)), spec.time_zone)


def service_time(spec: EventSpec, registration: Registration) -> tuple[str, str]:
    """Return the local start and end of the service period: the event, or the validity of a pass."""
    if not passes_of(spec, registration):
        return spec.starts_local, spec.ends_local
    period_ms = (registration.decided_ms, valid_until_ms(spec, registration) - 1)
    first, last = (_day(at_ms, spec.time_zone).isoformat() for at_ms in period_ms)
    return first, last


def withdrawal_ends_ms(spec: EventSpec, registration: Registration) -> int:
    """Return the end of the legal withdrawal period, which moves from a weekend to the next Monday."""
    last = _day(registration.decided_ms, spec.time_zone) + timedelta(days=limits.WITHDRAWAL_DAYS)
    if last.weekday() >= _SATURDAY:
        last += timedelta(days=_DAYS_OF_WEEK - last.weekday())
    return _end_ms(last, spec.time_zone)


def may_withdraw(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether the law lets somebody withdraw from what they bought."""
    bought = registration.status in ACTIVE and bool(passes_of(spec, registration))
    return bought and now_ms < withdrawal_ends_ms(spec, registration)


def with_visits_kept(spec: EventSpec, registration: Registration) -> tuple[Ticket, ...]:
    """The tickets after a withdrawal: the organizer keeps the part of the price for visits that were used, as
    far as it was paid.
    """
    used, all_visits = len(state_of(registration).uses), visits_of(spec, registration)
    left_minor = 0 if registration.payment is UNSET else registration.payment.paid_minor
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        if not ticket.price_minor or not ticket.active:
            continue
        kept_minor = ticket.price_minor
        if terms_of(spec, ticket) is not None:
            unused = max(0, all_visits - used)
            kept_minor -= part_minor(ticket.price_minor, unused, max(1, all_visits), ticket.currency)
        kept_minor = min(left_minor, kept_minor)
        tickets[index], left_minor = replace(ticket, kept_minor=kept_minor), left_minor - kept_minor
    return tuple(tickets)


def set_withdrawn(spec: EventSpec, after: Registration, now_ms: int, admitted: tuple[str, ...]) -> None:
    """Charge a withdrawing buyer only for visits that have begun or whose ids are in `admitted`."""
    state = state_of(after)
    uses = tuple(each for each in state.uses if each.starts_ms <= now_ms or each.id in admitted)
    if uses != state.uses:
        after.pass_state = replace(state, uses=uses)
    after.items = with_visits_kept(spec, after)


def set_visit(visit: PassVisit, made: Registration) -> None:
    """Mark a new registration as paid by a visit of a pass."""
    made.visit = visit
    for ticket in made.items:
        ticket.price_minor = 0


def is_late(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether cancelling now forfeits the visit, because a paid ticket would get no refund either."""
    return now_ms >= spec.planned_start_ms() or percent_back(spec, registration, now_ms) == 0


def _day(at_ms: int, zone: str) -> date:
    return datetime.fromtimestamp(at_ms / 1000, ZoneInfo(zone)).date()


def _end_ms(day: date, zone: str) -> int:
    """When a day is over."""
    return instant_ms(f"{day + timedelta(days=1)}T00:00", zone)
