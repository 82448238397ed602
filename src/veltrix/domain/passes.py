"""Computes the visits, validity and refunds of passes, such as a ticket for ten classes of a weekly series.

Ada buys her pass at a separate event that only sells the series' passes. The ticket type has the
`pass_terms`, and her registration's `pass_state` lists the visits used. Each class that she books is another
registration, at that class's event. Most functions get the pass's registration; those about cancelling a
visit get the class's.

Ada has a statutory right to withdraw from the purchase. If she paid €100 and took two classes, the organizer
keeps €20 as a fee (`kept_minor`).
"""

from __future__ import annotations

from calendar import monthrange
from datetime import date, datetime, timedelta
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import Withdraw
from veltrix.domain.events.event import EventSpec, PassTerms
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.money.entry_delays import entry_delay_ms
from veltrix.domain.money.refunds import (
    best_refund_terms,
    bought_ms,
    cancellation_refund_percent,
    part_minor,
)
from veltrix.domain.orders.registration import ACTIVE, Pass, Registration, Ticket
from veltrix.domain.values import replace

_SATURDAY: Final = 5
_DAYS_PER_WEEK: Final = 7
_MONTHS_PER_YEAR: Final = 12


class DateShortage(NamedTuple):
    """The number of dates that a new pass could book, which is less than its visits."""

    dates: int
    last_day: date | None = None
    """The last day of the pass's validity; None if the end of the series causes the shortage."""


NO_DATES_LEFT: Final = DateShortage(0)


def _terms_of(spec: EventSpec, ticket: Ticket) -> PassTerms | None:
    """Return the number of visits and months that a ticket grants, or None if it is not a pass."""
    ticket_type = spec.ticket_type(ticket.ticket_type)
    return None if ticket_type is None or ticket.addon is not UNSET else ticket_type.pass_terms


def pass_terms_of(spec: EventSpec, registration: Registration) -> list[PassTerms]:
    """Return the terms of each active pass in a registration, or of its former ones if no ticket is left."""
    tickets = registration.active_tickets() or registration.items
    return [terms for ticket in tickets if (terms := _terms_of(spec, ticket)) is not None]


def pass_state(registration: Registration) -> Pass:
    """The used visits and the organizer's corrections of a registration's passes."""
    return Pass() if registration.pass_state is UNSET else registration.pass_state


def total_visits(spec: EventSpec, registration: Registration) -> int:
    """Return the visits bought, plus the organizer's adjustment (`more`), which may be negative."""
    return max(
        0, sum(terms.visits for terms in pass_terms_of(spec, registration)) + pass_state(registration).more
    )


def visits_left(spec: EventSpec, registration: Registration) -> int:
    return max(0, total_visits(spec, registration) - len(pass_state(registration).uses))


def is_gift_pass(spec: EventSpec, registration: Registration) -> bool:
    """Whether the registration has only unused passes with one visit, which holders may always give away."""
    terms = [_terms_of(spec, ticket) for ticket in registration.tickets()]
    return all(each and each.visits == 1 for each in terms) and visits_left(spec, registration) > 0


def pass_ids(registration: Registration) -> tuple[str, ...]:
    """Return the id of this registration, and of former holders' registrations that booked its visits."""
    return registration.id, *(pass_state(registration).booked_with or ())


def _pass_purchase_ms(registration: Registration) -> int:
    """Return when the pass was bought. Only a transferred pass stores that time itself."""
    return pass_state(registration).bought_ms or registration.decided_ms


def split_passes(spec: EventSpec, remaining: Registration, received: Registration) -> None:
    """Divide the pass state after a pass was transferred from `remaining` to `received`.

    The transferred pass keeps its purchase time and validity. Used visits and the organizer's adjustment
    (`Pass.more`) are counted against the remaining passes first; only the excess moves to `received`.
    For example, of 12 visits used with two ten-visit passes, 10 stay and 2 move.
    """
    if not pass_terms_of(spec, received):
        return
    state = pass_state(remaining)
    remaining_visits = sum(
        terms.visits for ticket in remaining.active_tickets() if (terms := _terms_of(spec, ticket))
    )
    # A negative adjustment can take at most the remaining visits. If no pass remains, all of it moves.
    staying_adjustment = max(state.more, -remaining_visits) if remaining_visits else 0
    staying_uses = state.uses[: remaining_visits + staying_adjustment]
    moving_uses = state.uses[remaining_visits + staying_adjustment :]
    received.pass_state = Pass(
        uses=moving_uses,
        more=state.more - staying_adjustment,
        until_ms=state.until_ms,
        bought_ms=_pass_purchase_ms(remaining),
        booked_with=pass_ids(remaining)[: limits.FORMER_HOLDERS_MAX] if moving_uses else UNSET,
    )
    if remaining.pass_state is not UNSET:
        remaining.pass_state = replace(state, uses=staying_uses, more=staying_adjustment)


def valid_until_ms(spec: EventSpec, registration: Registration) -> int:
    """Return when the passes expire: at the end of the day `PassTerms.months` after the purchase.

    An expiry time set by the organizer takes precedence.
    """
    state = pass_state(registration)
    if state.until_ms is not UNSET:
        return state.until_ms
    months = max((terms.months for terms in pass_terms_of(spec, registration)), default=0)
    last_day = last_valid_day(_pass_purchase_ms(registration), months, spec.time_zone)
    return _end_of_day_ms(last_day, spec.time_zone)


def last_valid_day(purchase_ms: int, months: int, zone: str) -> date:
    """Return the day `months` after a purchase, or the last day of a shorter month."""
    purchase_date = _local_date(purchase_ms, zone)
    year, month_index = divmod(
        purchase_date.year * _MONTHS_PER_YEAR + purchase_date.month - 1 + months, _MONTHS_PER_YEAR
    )
    day = min(purchase_date.day, monthrange(year, month_index + 1)[1])
    return date(year, month_index + 1, day)


def extended_pass(spec: EventSpec, registration: Registration, at_ms: int) -> Pass:
    """Return the pass state with a validity that lasts at least to the end of the day of `at_ms`."""
    state = pass_state(registration)
    until_ms = _end_of_day_ms(_local_date(at_ms, spec.time_zone), spec.time_zone)
    return replace(state, until_ms=until_ms) if until_ms > valid_until_ms(spec, registration) else state


def service_time(spec: EventSpec, registration: Registration) -> tuple[str, str]:
    """Return the start and end of an invoice's period of service, in local time.

    The period is the event, the days of somebody who joined late or left early, or the validity of a pass.
    The remaining days count from when the tickets got their seats.
    """
    if not pass_terms_of(spec, registration):
        # With prorated prices, the buyer pays only for the days that remained.
        ordered_ms = bought_ms(registration)
        join_times_ms = [
            ticket.late_join.at_ms if ticket.late_join else ordered_ms
            for ticket in registration.tickets(with_ended=True)
        ]
        joined_ms = min(join_times_ms, default=ordered_ms)
        remaining_days = spec.coming_days(joined_ms) if spec.prorated else ()
        tickets = registration.tickets()
        kept_days = [day for day in spec.scheduled_days() if any(ticket.keeps(day) for ticket in tickets)]
        last_period = kept_days[-1] if kept_days and registration.ends_early() else spec
        return (remaining_days[0] if remaining_days else spec).starts_local, last_period.ends_local
    first_and_last_ms = (_pass_purchase_ms(registration), valid_until_ms(spec, registration) - 1)
    first, last = (_local_date(at_ms, spec.time_zone).isoformat() for at_ms in first_and_last_ms)
    return first, last


def withdrawal_ends_ms(spec: EventSpec, registration: Registration) -> int:
    """The end of the legal withdrawal period. If that is on a weekend, it moves to Monday."""
    last_day = _local_date(_pass_purchase_ms(registration), spec.time_zone) + timedelta(
        days=limits.WITHDRAWAL_DAYS
    )
    if last_day.weekday() >= _SATURDAY:
        last_day += timedelta(days=_DAYS_PER_WEEK - last_day.weekday())
    return _end_of_day_ms(last_day, spec.time_zone)


def may_withdraw(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    has_active_pass = registration.status in ACTIVE and bool(pass_terms_of(spec, registration))
    return has_active_pass and now_ms < withdrawal_ends_ms(spec, registration)


def giver_may_withdraw(spec: EventSpec, gift: Registration, now_ms: int) -> bool:
    """Whether the buyer of a pass that was given away may still withdraw: only while it is unused."""
    return may_withdraw(spec, gift, now_ms) and not pass_state(gift).uses


def with_used_visits_charged(spec: EventSpec, registration: Registration) -> tuple[Ticket, ...]:
    """Return the tickets with their withdrawal fees: the price of the used visits, up to the amount paid."""
    used_visits = len(pass_state(registration).uses)
    all_visits = total_visits(spec, registration)
    available_minor = registration.spendable_minor()
    tickets = list(registration.items)
    for index, ticket in enumerate(tickets):
        if not ticket.price_minor or not ticket.active:
            continue
        fee_minor = ticket.price_minor
        if _terms_of(spec, ticket) is not None:
            unused_visits = max(0, all_visits - used_visits)
            fee_minor -= part_minor(ticket.price_minor, unused_visits, max(1, all_visits), ticket.currency)
        fee_minor = min(available_minor, fee_minor)
        tickets[index] = replace(ticket, kept_minor=fee_minor)
        available_minor -= fee_minor
    return tuple(tickets)


def apply_withdrawal(spec: EventSpec, after: Registration, now_ms: int, command: Withdraw) -> None:
    """Update the withdrawn registration `after` in place, charging only for visits that took place."""
    state = pass_state(after)
    # An occurrence may have moved since a visit was booked, so the command corrects the booked start times:
    # `upcoming` visits have not taken place, and `admitted` visits have.
    begun = {use.id for use in state.uses if use.starts_ms <= now_ms}.difference(command.upcoming or ())
    uses = tuple(use for use in state.uses if use.id in begun or use.id in (command.admitted or ()))
    if uses != state.uses:
        after.pass_state = replace(state, uses=uses)
    after.items = with_used_visits_charged(spec, after)


def is_late_cancellation(spec: EventSpec, registration: Registration, now_ms: int) -> bool:
    """Whether cancelling now forfeits the visit, as it would forfeit a refund."""
    has_begun = spec.has_begun(now_ms - entry_delay_ms(spec, registration))
    return has_begun or cancellation_refund_percent(spec, registration, now_ms) == 0


def visit_returns_until_ms(spec: EventSpec, registration: Registration) -> int:
    """Return until when cancelling gives the visit back to its pass, or 0 if it never does.

    The answer of `is_late_cancellation` changes only at a deadline, so the moment before each one is tested.
    """
    entry_ms = spec.planned_start_ms() + entry_delay_ms(spec, registration)
    deadlines = {entry_ms, *(step.until_ms for step in best_refund_terms(spec, registration))}
    if spec.full_refund is not None:
        deadlines.add(spec.full_refund.until_ms)
    return max(
        (at_ms for at_ms in deadlines if not is_late_cancellation(spec, registration, at_ms - 1)), default=0
    )


def consumes_visit(registration: Registration) -> bool:
    """Whether a pass visit stays used: its registration is active, transferred or was cancelled late."""
    if registration.visit is UNSET or registration.status in ACTIVE:
        return True
    return registration.visit.spent is True or any(ticket.passed_on is True for ticket in registration.items)


def _local_date(at_ms: int, zone: str) -> date:
    return datetime.fromtimestamp(at_ms / 1000, ZoneInfo(zone)).date()


def _end_of_day_ms(day: date, zone: str) -> int:
    """Return the local midnight at the end of `day`, in ms since the epoch."""
    return instant_ms(f"{day + timedelta(days=1)}T00:00", zone)
