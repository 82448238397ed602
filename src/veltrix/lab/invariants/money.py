"""Checks that no money is lost or counted twice, paid tickets do not expire, refund terms are honoured, and a
transferred ticket has one owner.

The checks replay the facts of a test run. `before` and `after` are a registration's states around one fact. A
registration's account divides its money into pots by purpose. `kept_minor` is a cancellation fee.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import groupby
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import POTS_OUTSIDE_ACCOUNT
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.history.accounts import account_of
from veltrix.domain.identifiers import received_id
from veltrix.domain.money.refunds import bought_ms
from veltrix.domain.orders.registration import SEATED, Registration, Source

_NEARLY_PAID_SHARE: Final = 0.9


@dataclass(slots=True)
class _ReplayState:
    """The latest state of each event and registration, rebuilt from the facts."""

    events: dict[str, EventSpec] = field(default_factory=dict)
    registrations: dict[str, Registration] = field(default_factory=dict)


def check_money(facts: Iterable[NumberedFact], recorded: Mapping[int, int]) -> Iterator[str]:
    """Check the facts of one partition.

    `recorded` maps the log offset of each accepted command to the expected change of the total paid amount.
    """
    state = _ReplayState()
    for offset, decision in groupby(facts, key=lambda fact: fact.offset):
        decision_facts = list(decision)
        change_minor = 0
        for numbered in decision_facts:
            fact = numbered.fact
            after = numbered.fact.registration
            if fact.event_after is not None:
                state.events[fact.event] = fact.event_after.spec
            if after is None or fact.kind is FactKind.REGISTRATION_REFUSED:
                continue
            before = state.registrations.get(after.id)
            change_minor += _paid_minor(after) - _paid_minor(before)
            for violation in (
                _check_balance(state, fact, before),
                _check_expiry(state, numbered, before),
                _check_refund_terms(state, numbered, before),
            ):
                if violation:
                    yield f"fact {numbered.partition}-{numbered.seq} ({fact.kind}) of {after.id}: {violation}"
            state.registrations[after.id] = after
        if change_minor != recorded.get(offset, 0):
            yield (
                f"the decision at {decision_facts[0].partition}/{offset} recorded {recorded.get(offset, 0)}, "
                f"and people have {change_minor} more"
            )
        yield from _check_transfer_owners([numbered.fact for numbered in decision_facts])


def check_cancelled_events(facts: Iterable[NumberedFact]) -> Iterator[str]:
    """Report unpaid charges left on cancelled events at the end of a run."""
    cancelled, registrations = dict[str, EventSpec](), dict[str, Registration]()
    for fact in (numbered.fact for numbered in facts):
        if fact.event_after is not None and fact.event_after.status is EventStatus.CANCELLED:
            cancelled[fact.event] = fact.event_after.spec
        if fact.registration is not None:
            registrations[fact.registration.id] = fact.registration
    for registration in registrations.values():
        spec = cancelled.get(registration.event)
        if spec is None:
            continue
        if due_minor := account_of(spec, registration).due_minor():
            yield f"{registration.id} is still charged {due_minor} for a cancelled event"


def _paid_minor(registration: Registration | None) -> int:
    return 0 if registration is None or registration.payment is UNSET else registration.payment.paid_minor


def _check_balance(state: _ReplayState, fact: Fact, before: Registration | None) -> str:
    """Check that the account holds the paid amount, and that the fact's journal entries explain its change.

    Return a description of the violation, or "" if there is none.
    """
    after = fact.registration
    assert after is not None, "the fact must concern a registration"
    held_minor = account_of(state.events[fact.event], after).funds_minor(*Pot)
    if held_minor != _paid_minor(after):
        return f"{_paid_minor(after)} is paid, and its account holds {held_minor}"
    if after.account is not UNSET:
        # The pot UNDECIDED has the money of cancelled tickets until the organizer chooses between a fee and a
        # refund. Those tickets may not be charged more than was paid into the pot.
        charged = sum(row.amount_minor for row in after.account.charges if row.pot is Pot.UNDECIDED)
        funds = sum(row.amount_minor for row in after.account.funds if row.pot is Pot.UNDECIDED)
        if charged > funds:
            return f"{charged} is charged for cancelled seats, and only {funds} is undecided"
    if (
        after.account is UNSET
        or after.account.test_payments
        or after.is_test_mode
        or (before is not None and before.is_test_mode)
    ):
        return ""
    change_minor = _paid_minor(after) - _paid_minor(before)
    entered_minor = sum(
        entry.amount_minor for entry in fact.entries if entry.from_pot in POTS_OUTSIDE_ACCOUNT
    )
    left_minor = sum(entry.amount_minor for entry in fact.entries if entry.to_pot in POTS_OUTSIDE_ACCOUNT)
    journal_change_minor = entered_minor - left_minor
    if journal_change_minor != change_minor:
        return f"it has {change_minor} more, and entries for {journal_change_minor}"
    return ""


def _check_expiry(state: _ReplayState, numbered: NumberedFact, before: Registration | None) -> str:
    """Return a violation if an almost fully paid registration expired before the event began."""
    if numbered.fact.kind is not FactKind.REGISTRATION_EXPIRED:
        return ""
    if before is None or state.events[numbered.fact.event].has_begun(numbered.log_time_ms):
        return ""
    # `held_until_ms` marks an unpaid add-on, which has a hold of its own.
    price_minor = sum(
        ticket.price_minor for ticket in before.items if ticket.has_place and ticket.held_until_ms is None
    )
    refunds_minor = before.account.funds_minor(Pot.OWED, Pot.SENDING) if before.account else 0
    paid_minor = _paid_minor(before) - refunds_minor
    if paid_minor <= 0 or paid_minor < price_minor * _NEARLY_PAID_SHARE:
        return ""
    return f"the seat is lost, although {paid_minor} of {price_minor} is paid"


def _check_refund_terms(state: _ReplayState, numbered: NumberedFact, before: Registration | None) -> str:
    """Return a violation if the promised refund terms differ from the event's, or a fee exceeds them."""
    after = numbered.fact.registration
    if after is None or after.payment is UNSET:
        return ""
    promised = after.payment.promised or ()
    if before is None:
        spec = state.events[numbered.fact.event]
        event_percents = []
        # Buyers may cancel (`returning`), and the event sets no deadline for that (`returning_until`).
        if spec.returning and spec.returning_until is None:
            event_percents = [step.percent for step in spec.refund_steps]
        is_purchase = numbered.fact.kind is not FactKind.REGISTRATION_RECEIVED
        if is_purchase and len(promised) != len(event_percents):
            return f"{event_percents} was promised, not {promised}"
        return ""
    # A buyer's own booking of several occurrences may be a course.
    if after.booking and after.source is Source.PUBLIC and state.events[numbered.fact.event].series:
        return ""  # in a partly paid course, the first occurrences bear the whole fee
    percent = max((step.percent for step in promised if numbered.log_time_ms < step.until_ms), default=0)
    full_refund = state.events[numbered.fact.event].full_refund
    if (
        full_refund is not None
        and bought_ms(before) <= full_refund.before_ms
        and numbered.log_time_ms < full_refund.until_ms
    ):
        percent = 100
    for old_ticket, ticket in zip(before.items, after.items, strict=False):
        if ticket.kept_minor and old_ticket.kept_minor is UNSET:
            max_fee_minor = ticket.price_minor - ticket.price_minor * percent // 100
            if ticket.kept_minor > max_fee_minor:
                return (
                    f"{ticket.kept_minor} of seat {ticket.number} is kept, and at most {max_fee_minor} may be"
                )
    return ""


def _check_transfer_owners(decision: list[Fact]) -> Iterator[str]:
    """Report transferred tickets that still belong to the previous holder, or to nobody."""
    received = {
        fact.registration.id
        for fact in decision
        if fact.kind is FactKind.REGISTRATION_RECEIVED and fact.registration is not None
    }
    for fact in decision:
        after, before = fact.registration, fact.previous
        if fact.kind is not FactKind.REGISTRATION_TRANSFERRED or after is None or before is None:
            continue
        if fact.ticket_number is None or before.status not in SEATED or fact.person == before.person:
            continue
        kept = next(
            (ticket for ticket in after.active_tickets() if ticket.number == fact.ticket_number), None
        )
        if kept and kept.person == fact.person and len(after.party_of(kept)) > 1:
            continue  # a group stays in one registration, so only the ticket's attendee changes
        if kept or received_id(after.id, fact.ticket_number) not in received:
            owner = "its giver" if kept else "nobody"
            yield f"ticket {fact.ticket_number} of {after.id} was passed on, and {owner} has it"
