"""Checks who gets in: applicants, invited people, the organizer's guests, and people who have not paid."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import APPROVED, Fact, FactKind, NumberedFact
from veltrix.domain.money.unpaid import (
    mailbox_allowance,
    network_allowance,
    unpaid_tickets,
)
from veltrix.domain.orders.registration import ACTIVE, SEATED, UNDECIDED, Registration, RegistrationStatus
from veltrix.ports.notification.notices import Notice

_NOT_ADMITTED: Final = UNDECIDED | {RegistrationStatus.DECLINED, RegistrationStatus.UNVERIFIED}
_ADMITTED: Final = SEATED | {RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED}
"""These have seats, or can get them without the organizer."""


@dataclass(frozen=True, slots=True)
class Invitee:
    """Whom the organizer has invited: the event's hash of their address, and how many they may bring."""

    person: str
    companions: int


@dataclass(slots=True)
class _Guests:
    """One event as its facts describe it. `accepted` has the registrations that use each invitation, and
    `unpaid` the tickets of each network and mailbox."""

    spec: EventSpec
    registrations: dict[str, Registration] = field(default_factory=dict)
    accepted: dict[int, set[str]] = field(default_factory=lambda: defaultdict(set))
    unpaid: Counter[str] = field(default_factory=Counter)


def check_admission(
    facts: Iterable[NumberedFact],
    commands: Mapping[int, Envelope],
    invitees: Mapping[tuple[str, int], Invitee],
) -> Iterator[str]:
    """Check the facts of one partition. `commands` are by offset, `invitees` by event and number.

    That an approval neither oversells nor passes anybody who waits is for `seats.py`.
    """
    events: dict[str, _Guests] = {}
    for numbered in facts:
        fact, after = numbered.fact, numbered.fact.registration
        if fact.event_after is not None:
            events.setdefault(fact.event, _Guests(fact.event_after.spec)).spec = fact.event_after.spec
        if after is None or fact.kind is FactKind.REGISTRATION_REFUSED:
            continue
        guests, actor = events[fact.event], commands[numbered.offset].actor
        before = guests.registrations.get(after.id)
        is_new = before is None and fact.kind is not FactKind.REGISTRATION_RECEIVED
        invitee = invitees.get((after.event, after.invitation or 0))
        violations = [
            *_early_applicant(fact, after),
            *_wrong_invitation(guests, after, invitee, is_new=is_new),
            *_held_guest(after),
            *_too_many_unpaid(guests, before, after, is_new=is_new),
        ]
        if actor is not Actor.ORGANIZER and not (is_new and invitee is not None):
            violations += _let_in(guests.spec, before, after, is_new=is_new)
        for violation in violations:
            yield f"fact {numbered.partition}-{numbered.seq} ({fact.kind}) of {after.id}: {violation}"
        guests.registrations[after.id] = after


def _early_applicant(fact: Fact, after: Registration) -> Iterator[str]:
    if after.status not in _NOT_ADMITTED:
        return
    if fact.charges or (after.account is not UNSET and after.account.charges):
        yield "an applicant is charged"
    if after.hold_deadline_ms is not None:
        yield "an applicant has a hold"


def _let_in(
    spec: EventSpec, before: Registration | None, after: Registration, *, is_new: bool
) -> Iterator[str]:
    """Find what only the organizer or an invitation can give."""
    if is_new and spec.invited_only:
        yield "came without an invitation"
    for _, ticket, _ in sorted(_approvals(spec, after) - _approvals(spec, before)):
        yield f"has ticket {ticket} without approval"


def _approvals(spec: EventSpec, registration: Registration | None) -> set[tuple[str, int, str]]:
    """The approvals that it needs: person, ticket, and the category if that has an approval of its own."""
    if registration is None or registration.status not in _ADMITTED:
        return set()
    own = {ticket_type.key for ticket_type in spec.categories if ticket_type.needs_approval}
    return {
        (registration.person, ticket.number, ticket.category if ticket.category in own else "")
        for ticket in registration.tickets()
        if spec.needs_approval or ticket.category in own
    }


def _wrong_invitation(
    guests: _Guests, after: Registration, invitee: Invitee | None, *, is_new: bool
) -> Iterator[str]:
    """An invitation stays used while a ticket that was transferred out of its registration may be valid."""
    if after.invitation is UNSET:
        return
    users = guests.accepted[after.invitation]
    users.discard(after.id)
    if after.status in ACTIVE or any(ticket.passed_on for ticket in after.seats):
        if users:
            yield f"invitation {after.invitation} is also used by {min(users)}"
        users.add(after.id)
    if not is_new:
        return
    if invitee is None or invitee.person != after.person:
        yield f"invitation {after.invitation} is for somebody else"
    elif len(after.tickets()) > 1 + invitee.companions:
        yield f"has {len(after.tickets())} tickets, and was invited with {invitee.companions} companions"


def _held_guest(after: Registration) -> Iterator[str]:
    is_guest = any(ticket.arranged is not UNSET for ticket in after.tickets())
    if is_guest and after.status in (RegistrationStatus.HELD, RegistrationStatus.EXPIRED):
        yield f"a guest of the organizer is {after.status}"


def _too_many_unpaid(
    guests: _Guests, before: Registration | None, after: Registration, *, is_new: bool
) -> Iterator[str]:
    """Only an order is judged: unpaid tickets also come back when a payment is reversed."""
    for registration, sign in ((before, -1), (after, 1)):
        if registration is not None and registration.origin is not UNSET:
            guests.unpaid[registration.origin.mailbox] += sign * unpaid_tickets(registration)
            if not registration.origin.verified:
                guests.unpaid[registration.origin.network] += sign * unpaid_tickets(registration)
    spec, origin, limit = guests.spec, after.origin, guests.spec.unpaid_limit
    if not is_new or limit is None or origin is UNSET or not unpaid_tickets(after):
        return
    if origin.provisional and after.status is RegistrationStatus.CONFIRMED:
        yield "a provisional order is confirmed at once"
    of_network = network_allowance(spec, limit, provisional=origin.provisional is True)
    for name, tickets, allowance in (
        ("mailbox", guests.unpaid[origin.mailbox], mailbox_allowance(spec, limit)),
        ("network", guests.unpaid[origin.network], of_network),
    ):
        if tickets > allowance:
            yield f"its {name} has {tickets} unpaid tickets, and {allowance} are allowed"


def check_application_answers(facts: Iterable[NumberedFact], notices: Iterable[Notice]) -> Iterator[str]:
    """An application is declined at most once, its approval is final, and each answer has one notice."""
    told = Counter((notice.partition, notice.seq, notice.recipient) for notice in notices)
    was_approved: dict[str, bool] = {}
    for numbered in facts:
        fact, registration = numbered.fact, numbered.fact.registration
        is_answer = fact.reason == APPROVED or fact.kind is FactKind.REGISTRATION_DECLINED
        if registration is None or not is_answer:
            continue
        if registration.id in was_approved and (was_approved[registration.id] or fact.reason != APPROVED):
            yield f"the application {registration.id} got a second answer"
        was_approved[registration.id] = fact.reason == APPROVED
        if (count := told[numbered.partition, numbered.seq, registration.person]) != 1:
            yield f"the applicant of {registration.id} got {count} notices of the answer"
