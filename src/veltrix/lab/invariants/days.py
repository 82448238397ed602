"""Checks events with several days (courses): their period, reminders, refunds and notifications (notices).

The checks replay the facts of a test run and yield a message per violation. When a day is cancelled with a
refund, each ticket's price must be reduced once by that day's share. A ticket that ends early loses the
shares of its later days, and is not reduced for these days again.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.facts import TICKET_ENDED, FactKind, NumberedFact
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import ACTIVE, Registration, Ticket
from veltrix.ports.notification.notices import Notice


class _Change(NamedTuple):
    """A day's cancellation (`seq` is 0) or rescheduling (`seq` is the number of that fact)."""

    day: str
    seq: int = 0

    def __str__(self) -> str:
        return f"the move of {self.day} by fact {self.seq}" if self.seq else f"the cancellation of {self.day}"


@dataclass(slots=True)
class _Refund:
    """The refund for a cancelled day, as sets of registration ids."""

    buyers: set[str]
    """The registrations that had bought the day."""
    to_reduce: set[str]
    """The buyers whose price must be reduced, which excludes free tickets."""
    reduced: set[str] = field(default_factory=set)
    """The buyers whose price has been reduced."""


@dataclass(slots=True)
class _Course:
    """The state of a multi-day event, rebuilt from its facts."""

    event: Event
    registrations: dict[str, Registration] = field(default_factory=dict)
    refunds: dict[str, _Refund] = field(default_factory=dict)
    """The refunds by day key."""
    reminded: set[tuple[str, str]] = field(default_factory=set)
    """The (day key, start time) pairs for which a reminder was sent."""
    recipients: dict[_Change, dict[str, str]] = field(default_factory=dict)
    """For each change, the people to notify, by registration id."""
    purchased_days: dict[str, set[str]] = field(default_factory=dict)
    """For each registration, the days that were still ahead at its purchase."""
    transfer_source: str = ""
    """The id of the registration from which a ticket was last transferred."""


def check_days(facts: Sequence[NumberedFact], notices: Iterable[Notice]) -> Iterator[str]:
    """Check a finished run, in which every ticket is bought for all days and each event has one reminder."""
    courses: dict[str, _Course] = {}
    for numbered in facts:
        fact = numbered.fact
        violations = list[str]()
        if fact.event_after is not None and fact.event_after.spec.days:
            course = courses.setdefault(fact.event, _Course(fact.event_after))
            violations += _read_event(course, numbered, fact.event_after)
        elif fact.event in courses and fact.registration and fact.kind is not FactKind.REGISTRATION_REFUSED:
            violations += _read_registration(courses[fact.event], numbered, fact.registration)
        for violation in violations:
            yield f"fact {numbered.partition}-{numbered.seq} ({fact.kind}): {violation}"
    for course in courses.values():
        yield from _missed_reductions(course)
    yield from _wrong_notices(courses, facts, notices)


def _read_event(course: _Course, numbered: NumberedFact, event: Event) -> Iterator[str]:
    """Apply a fact about the event to `course`, and yield violations of its period and reminders."""
    fact = numbered.fact
    spec = event.spec
    days = [day for day in spec.days if not day.cancelled]
    span = min(day.starts_local for day in days), max(day.ends_local for day in days)
    if (spec.starts_local, spec.ends_local) != span:
        yield f"the event lasts from {spec.starts_local} to {spec.ends_local}, and its days span {span}"
    course.event = event
    # A fact about one day (a reminder, move or cancellation) has the day's key as its `reason`.
    day = spec.day(fact.reason)
    if day is None:
        return
    if fact.kind is FactKind.EVENT_REMINDED:
        if day.cancelled:
            yield f"a reminder of the cancelled day {day.key}"
        if (day.key, day.starts_local) in course.reminded:
            yield f"a second reminder of {day.key}"
        course.reminded.add((day.key, day.starts_local))
        return
    active = [registration for registration in course.registrations.values() if registration.status in ACTIVE]
    if day.cancelled:  # notices of its earlier moves are no longer required
        course.recipients = {
            change: people for change, people in course.recipients.items() if change.day != day.key
        }
    course.recipients[_change_of(numbered)] = {
        registration.id: registration.person for registration in active if _keeps(registration, day.key)
    }
    if fact.kind is FactKind.EVENT_DAY_MOVED:  # a day moved back to a former time is reminded again
        course.reminded = {(key, start) for key, start in course.reminded if key != day.key}
    elif day.refund is not None:
        buyers = {
            registration for registration, day_keys in course.purchased_days.items() if day.key in day_keys
        }
        due = {
            registration for registration in buyers if _pays_for(course.registrations[registration], day.key)
        }
        course.refunds[day.key] = _Refund(buyers, due)


def _has_lost(ticket: Ticket, day_key: str) -> bool:
    return ticket.kept_days is not UNSET and day_key not in ticket.kept_days


def _keeps(registration: Registration, day_key: str) -> bool:
    tickets = registration.tickets()
    return not tickets or not all(_has_lost(ticket, day_key) for ticket in tickets)


def _pays_for(registration: Registration, day_key: str) -> bool:
    return registration.payment is not UNSET and any(
        ticket.price_minor and not _has_lost(ticket, day_key) for ticket in registration.tickets()
    )


def _read_registration(course: _Course, numbered: NumberedFact, after: Registration) -> Iterator[str]:
    """Apply a fact about a registration to `course`, and yield violations. `after` is its new state."""
    fact = numbered.fact
    before = course.registrations.get(after.id)
    course.registrations[after.id] = after
    if fact.kind is FactKind.REGISTRATION_TRANSFERRED:
        course.transfer_source = after.id
    if fact.kind is FactKind.REGISTRATION_RECEIVED:
        course.purchased_days[after.id] = course.purchased_days[course.transfer_source]
    elif before is None:
        course.purchased_days[after.id] = {
            day.key for day in course.event.spec.coming_days(numbered.log_time_ms)
        }
    # A person who no longer holds the registration, or has lost the day, need not be notified.
    for change, holders in course.recipients.items():
        if (
            after.status not in ACTIVE
            or holders.get(after.id) != after.person
            or not _keeps(after, change.day)
        ):
            holders.pop(after.id, None)
    for day_key, refund in course.refunds.items():
        if fact.kind is FactKind.REGISTRATION_RECEIVED:
            for registrations in (refund.buyers, refund.to_reduce, refund.reduced):
                if course.transfer_source in registrations:
                    registrations.add(after.id)
        if after.tickets() and not _pays_for(after, day_key):
            refund.to_reduce.discard(after.id)
    if before is None:
        return
    newly_refunded_days = _refunded_days(after)[len(_refunded_days(before)) :]
    if newly_refunded_days:
        yield from _wrong_reductions(course, newly_refunded_days, before, after)
    if fact.reason == TICKET_ENDED:
        yield from _wrong_early_end(course, fact.ticket_number, before, after)


def _price_without(course: _Course, registration: Registration, ticket: Ticket, keys: Iterable[str]) -> int:
    """Return the ticket's price less an equal share for each of these days that it still pays for."""
    unrefunded = course.purchased_days[registration.id].difference(_refunded_days(registration))
    paid_days = {key for key in unrefunded if not _has_lost(ticket, key)}
    price_minor = ticket.price_minor
    for taken in range(len(paid_days.intersection(keys))):
        price_minor = price_minor * (len(paid_days) - taken - 1) // (len(paid_days) - taken)
    return price_minor


def _wrong_early_end(
    course: _Course, number: int | None, before: Registration, after: Registration
) -> Iterator[str]:
    """Check that only the ended ticket changes its price, and by the shares of the days that it has lost."""
    for old, new in zip(before.tickets(), after.tickets(), strict=True):
        lost = [
            key for key in course.purchased_days[after.id] if old.number == number and _has_lost(new, key)
        ]
        if new.price_minor != (price_minor := _price_without(course, before, old, lost)):
            yield f"ticket {new.number} of {after.id} does not cost {price_minor} after an early end"


def _wrong_reductions(
    course: _Course, day_keys: Sequence[str], before: Registration, after: Registration
) -> Iterator[str]:
    """Check the price reductions for the days, skipping tickets whose type changed in the same fact."""
    ticket_types = {ticket.number: ticket.ticket_type for ticket in before.tickets()}
    retyped_tickets = {
        ticket.number for ticket in after.tickets() if ticket.ticket_type != ticket_types.get(ticket.number)
    }
    for key in day_keys:
        refund = course.refunds.get(key)
        if refund is None or after.id not in refund.buyers:
            yield f"{after.id} is reduced for {key}, and was not bought before its refund"
            return
        if after.id in refund.reduced:
            yield f"{after.id} is reduced twice for {key}"
        refund.reduced.add(after.id)
    prices = [
        _price_without(course, before, ticket, day_keys)
        for ticket in before.tickets()
        if ticket.number not in retyped_tickets
    ]
    if prices != [ticket.price_minor for ticket in after.tickets() if ticket.number not in retyped_tickets]:
        yield f"the tickets of {after.id} do not cost {prices} without {', '.join(day_keys)}"


def _missed_reductions(course: _Course) -> Iterator[str]:
    """Report registrations that were never reduced for a refunded day, unless the event is cancelled."""
    if course.event.status is EventStatus.CANCELLED:
        return
    for key, refund in course.refunds.items():
        for registration in sorted(refund.to_reduce - refund.reduced):
            if course.registrations[registration].status in ACTIVE:
                yield f"{registration} was never reduced for {key}"


def _refunded_days(registration: Registration) -> tuple[str, ...]:
    return () if registration.payment is UNSET else registration.payment.refunded_days or ()


def _change_of(numbered: NumberedFact) -> _Change:
    """Return the change that a fact records, or for a price reduction the cancellation that caused it."""
    fact = numbered.fact
    if fact.registration is not None:
        return _Change(_refunded_days(fact.registration)[-1])
    return _Change(fact.reason or "", numbered.seq if fact.kind is FactKind.EVENT_DAY_MOVED else 0)


def _wrong_notices(
    courses: dict[str, _Course], facts: Sequence[NumberedFact], notices: Iterable[Notice]
) -> Iterator[str]:
    """Check that each holder is notified of each change, and at most once per registration."""
    facts_by_position = {(numbered.partition, numbered.seq): numbered for numbered in facts}
    notice_counts = defaultdict[tuple[str, _Change, str], Counter[str]](Counter)
    for notice in notices:
        if notice.kind in (NoticeKind.DAY_MOVED, NoticeKind.DAY_CANCELLED):
            change = _change_of(facts_by_position[notice.partition, notice.seq])
            notice_counts[notice.event, change, notice.recipient][notice.registration] += 1
    for event, course in courses.items():
        if course.event.status is EventStatus.CANCELLED:
            continue
        for change, holders in course.recipients.items():
            for registration, person in holders.items():
                counts = notice_counts[event, change, person]
                if not counts or counts[registration] > 1:
                    yield f"the holder of {registration} got {counts[registration]} notices of {change}"
