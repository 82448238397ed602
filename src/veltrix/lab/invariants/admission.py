"""Checks the rules of admission: approvals, invitations, the organizer's guests and limits on unpaid tickets.

The checks replay the facts of a test run and yield a message per violation. `before` and `after` are a
registration's states around one fact, and a notice is a queued notification.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from msgspec import UNSET

from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import APPROVALS, Fact, FactKind, NumberedFact
from veltrix.domain.money.unpaid import (
    mailbox_allowance,
    network_allowance,
    unpaid_tickets,
)
from veltrix.domain.orders.registration import ACTIVE, SEATED, UNDECIDED, Registration, RegistrationStatus
from veltrix.ports.notification.notices import Notice

_NOT_ADMITTED: Final = UNDECIDED | {RegistrationStatus.DECLINED, RegistrationStatus.UNVERIFIED}
_ADMITTED: Final = SEATED | {RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED}
"""The statuses in which a registration has seats, or can get them without the organizer."""


@dataclass(frozen=True, slots=True)
class Invitee:
    """An invited person: the keyed hash of their address, and how many companions they may bring."""

    person: str
    companions: int


@dataclass(slots=True)
class _EventState:
    """The state of an event, rebuilt from its facts."""

    spec: EventSpec
    registrations: dict[str, Registration] = field(default_factory=dict)
    registrations_by_invitation: dict[int, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The ids of the registrations that use each invitation, by invitation number."""
    unpaid: Counter[str] = field(default_factory=Counter)
    """The number of unpaid tickets for each buyer's IP network and for each e-mail mailbox."""


def check_admission(
    facts: Iterable[NumberedFact],
    commands: Mapping[int, Envelope],
    invitees: Mapping[tuple[str, int], Invitee],
) -> Iterator[str]:
    """Check the facts of one partition. `commands` are keyed by offset, `invitees` by event and number.

    `capacity.py` checks that an approval neither oversells nor overtakes the waitlist.
    """
    events: dict[str, _EventState] = {}
    for numbered in facts:
        fact = numbered.fact
        after = numbered.fact.registration
        if fact.event_after is not None:
            events.setdefault(fact.event, _EventState(fact.event_after.spec)).spec = fact.event_after.spec
        if after is None or fact.kind is FactKind.REGISTRATION_REFUSED:
            continue
        state = events[fact.event]
        actor = commands[numbered.offset].actor
        before = state.registrations.get(after.id)
        is_new = before is None and fact.kind is not FactKind.REGISTRATION_RECEIVED
        invitee = invitees.get((after.event, after.invitation or 0))
        violations = [
            *_check_pending_applicant(fact, after),
            *_check_invitation(state, after, invitee, is_new=is_new),
            *_check_guest_not_held(after),
            *_check_unpaid_limit(state, before, after, is_new=is_new),
        ]
        is_authorized = actor is Actor.ORGANIZER or (is_new and invitee is not None)
        if not is_authorized:
            violations += _check_unauthorized_admission(state.spec, before, after, is_new=is_new)
        for violation in violations:
            yield f"fact {numbered.partition}-{numbered.seq} ({fact.kind}) of {after.id}: {violation}"
        state.registrations[after.id] = after


def _check_pending_applicant(fact: Fact, after: Registration) -> Iterator[str]:
    if after.status not in _NOT_ADMITTED:
        return
    if fact.charges or (after.account is not UNSET and after.account.charges):
        yield "an applicant is charged"
    if after.hold_deadline_ms is not None:
        yield "an applicant has a hold"


def _check_unauthorized_admission(
    spec: EventSpec, before: Registration | None, after: Registration, *, is_new: bool
) -> Iterator[str]:
    """Report admissions that would have required an invitation or the organizer's approval."""
    if is_new and spec.invited_only:
        yield "came without an invitation"
    for _, ticket, _ in sorted(_approvals(spec, after) - _approvals(spec, before)):
        yield f"has ticket {ticket} without approval"


def _approvals(spec: EventSpec, registration: Registration | None) -> set[tuple[str, int, str]]:
    """Return the required approvals as (person, ticket number, ticket type or "" if event-wide)."""
    if registration is None or registration.status not in _ADMITTED:
        return set()
    approval_types = {ticket_type.key for ticket_type in spec.ticket_types if ticket_type.needs_approval}
    return {
        (
            registration.person,
            ticket.number,
            ticket.ticket_type if ticket.ticket_type in approval_types else "",
        )
        for ticket in registration.tickets()
        if spec.needs_approval or ticket.ticket_type in approval_types
    }


def _check_invitation(
    state: _EventState, after: Registration, invitee: Invitee | None, *, is_new: bool
) -> Iterator[str]:
    """Check that an invitation is used once, by its invitee, and within its limit of companions.

    An invitation stays used while a ticket transferred out of its registration may be valid.
    """
    if after.invitation is UNSET:
        return
    registration_ids = state.registrations_by_invitation[after.invitation]
    registration_ids.discard(after.id)
    if after.status in ACTIVE or any(ticket.passed_on for ticket in after.items):
        if registration_ids:
            yield f"invitation {after.invitation} is also used by {min(registration_ids)}"
        registration_ids.add(after.id)
    if not is_new:
        return
    if invitee is None or invitee.person != after.person:
        yield f"invitation {after.invitation} is for somebody else"
    elif len(after.tickets()) > 1 + invitee.companions:
        yield f"has {len(after.tickets())} tickets, and was invited with {invitee.companions} companions"


def _check_guest_not_held(after: Registration) -> Iterator[str]:
    is_guest = any(ticket.arranged is not UNSET for ticket in after.tickets())
    if is_guest and after.status in (RegistrationStatus.HELD, RegistrationStatus.EXPIRED):
        yield f"a guest of the organizer is {after.status}"


def _check_unpaid_limit(
    state: _EventState, before: Registration | None, after: Registration, *, is_new: bool
) -> Iterator[str]:
    """Count unpaid tickets, and check the limit for new orders only: a reversed payment may exceed it."""
    for registration, sign in ((before, -1), (after, 1)):
        if registration is not None and registration.origin is not UNSET:
            state.unpaid[registration.origin.mailbox] += sign * unpaid_tickets(registration)
            # An order that was confirmed by mail does not count towards its network.
            if not registration.origin.verified:
                state.unpaid[registration.origin.network] += sign * unpaid_tickets(registration)
    spec = state.spec
    origin = after.origin
    limit = state.spec.unpaid_limit
    if not is_new or limit is None or origin is UNSET or not unpaid_tickets(after):
        return
    # A provisional order exceeded its network's allowance, and may only be held briefly.
    if origin.provisional and after.status is RegistrationStatus.CONFIRMED:
        yield "a provisional order is confirmed at once"
    network_limit = network_allowance(spec, limit, provisional=origin.provisional is True)
    for name, tickets, allowance in (
        ("mailbox", state.unpaid[origin.mailbox], mailbox_allowance(spec, limit)),
        ("network", state.unpaid[origin.network], network_limit),
    ):
        if tickets > allowance:
            yield f"its {name} has {tickets} unpaid tickets, and {allowance} are allowed"


def check_application_answers(facts: Iterable[NumberedFact], notices: Iterable[Notice]) -> Iterator[str]:
    """Check that an application is declined at most once, approval is final, and each answer has a notice."""
    notice_counts = Counter((notice.partition, notice.seq, notice.recipient) for notice in notices)
    was_approved: dict[str, bool] = {}
    for numbered in facts:
        fact = numbered.fact
        registration = numbered.fact.registration
        is_answer = fact.reason in APPROVALS or fact.kind is FactKind.REGISTRATION_DECLINED
        if registration is None or not is_answer:
            continue
        is_approval = fact.reason in APPROVALS
        reverses_decline = is_approval and was_approved.get(registration.id) is False
        if registration.id in was_approved and not reverses_decline:
            yield f"the application {registration.id} got a second answer"
        was_approved[registration.id] = is_approval
        if (count := notice_counts[numbered.partition, numbered.seq, registration.person]) != 1:
            yield f"the applicant of {registration.id} got {count} notices of the answer"
