"""Passes: tickets for several visits, which people choose later from the dates of a series.

The event that sells a pass counts its visits. Each date is a registration of its own event, see `PassVisit`.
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
    """What a ticket offers as a pass; None if it is none."""
    ticket_type = spec.ticket_type(ticket.ticket_type)
    return None if ticket_type is None or ticket.addon is not UNSET else ticket_type.pass_terms


def passes_of(spec: EventSpec, found: Registration) -> list[PassTerms]:
    """The passes that a registration bought, also if it does not have them any more."""
    everything = found.items if found.status is RegistrationStatus.CANCELLED else found.active_tickets()
    return [terms for ticket in everything if (terms := terms_of(spec, ticket)) is not None]


def state_of(found: Registration) -> Pass:
    """What became of the passes of a registration."""
    return Pass() if found.pass_state is UNSET else found.pass_state


def visits_of(spec: EventSpec, found: Registration) -> int:
    """How many visits the passes of a registration have in all."""
    return max(0, sum(each.visits for each in passes_of(spec, found)) + state_of(found).more)


def visits_left(spec: EventSpec, found: Registration) -> int:
    """How many of them are left."""
    return max(0, visits_of(spec, found) - len(state_of(found).uses))


def valid_until_ms(spec: EventSpec, found: Registration) -> int:
    """When the passes of a registration end: with the day so many months after they were bought."""
    state = state_of(found)
    if state.until_ms is not UNSET:
        return state.until_ms
    months = max((each.months for each in passes_of(spec, found)), default=0)
    bought = _day(found.decided_ms, spec.time_zone)
    year, month = divmod(bought.year * _MONTHS + bought.month - 1 + months, _MONTHS)
    day = min(bought.day, monthrange(year, month + 1)[1])
    return _end_ms(date(year, month + 1, day), spec.time_zone)


def service_time(spec: EventSpec, found: Registration) -> tuple[str, str]:
    """When somebody gets what they buy, in local time: at the event, or while a pass is valid."""
    if not passes_of(spec, found):
        return spec.starts_local, spec.ends_local
    days = (found.decided_ms, valid_until_ms(spec, found) - 1)
    first, last = (_day(at_ms, spec.time_zone).isoformat() for at_ms in days)
    return first, last


def withdrawal_ends_ms(spec: EventSpec, found: Registration) -> int:
    """Until when somebody can withdraw from the contract: 14 days from the day after it on, and not at a
    weekend."""
    last = _day(found.decided_ms, spec.time_zone) + timedelta(days=limits.WITHDRAWAL_DAYS)
    if last.weekday() >= _SATURDAY:
        last += timedelta(days=_DAYS_OF_WEEK - last.weekday())
    return _end_ms(last, spec.time_zone)


def may_withdraw(spec: EventSpec, found: Registration, now_ms: int) -> bool:
    """Whether the law lets somebody withdraw from what they bought."""
    bought = found.status in ACTIVE and bool(passes_of(spec, found))
    return bought and now_ms < withdrawal_ends_ms(spec, found)


def with_visits_kept(spec: EventSpec, found: Registration) -> tuple[Ticket, ...]:
    """The tickets after a withdrawal: the organizer keeps the part of the price for visits that were used, as
    far as it was paid.
    """
    used, all_visits = len(state_of(found).uses), visits_of(spec, found)
    left_minor = 0 if found.payment is UNSET else found.payment.paid_minor
    tickets = list(found.items)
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
    """Let somebody who withdraws pay only for visits to dates that have begun, or to which they were
    `admitted` already."""
    state = state_of(after)
    uses = tuple(each for each in state.uses if each.starts_ms <= now_ms or each.id in admitted)
    if uses != state.uses:
        after.pass_state = replace(state, uses=uses)
    after.items = with_visits_kept(spec, after)


def set_visit(visit: PassVisit, made: Registration) -> None:
    """Let a new registration be paid by a card."""
    made.visit = visit
    for ticket in made.items:
        ticket.price_minor = 0


def is_late(spec: EventSpec, found: Registration, now_ms: int) -> bool:
    """Whether a visit is lost if its ticket is given back now, as money would be."""
    return now_ms >= spec.planned_start_ms() or percent_back(spec, found, now_ms) == 0


def _day(at_ms: int, zone: str) -> date:
    return datetime.fromtimestamp(at_ms / 1000, ZoneInfo(zone)).date()


def _end_ms(day: date, zone: str) -> int:
    """When a day is over."""
    return instant_ms(f"{day + timedelta(days=1)}T00:00", zone)
