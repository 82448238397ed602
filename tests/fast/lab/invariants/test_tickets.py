"""Tests that the simulator's `check_seats` detects invalid add-ons, access codes, payments and ticket
transfers.

Most tests record valid facts from the real business rules, and corrupt the last one. A registration's `items`
are its tickets and add-ons, and `addons=((0, "rust"),)` adds the Rust workshop to the first ticket.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from msgspec import UNSET

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
)
from veltrix.domain import commands
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import AccessCode, BankTransfer, EventSpec, PaymentTerms, PoolSpec, Waitlist
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.lab.invariants.capacity import check_seats

Change = Callable[[Fact], Fact]


class EventHistory:
    """A recorder of the facts of one event."""

    def __init__(self, spec: EventSpec) -> None:
        self.partition = Partition()
        self.facts: list[NumberedFact] = []
        self.event = self.add(self.partition.submit(commands.CreateEvent(spec, "key")))[0].event
        self.add(self.partition.submit(commands.OpenEvent(), self.event))

    def add(self, judgement: Judgement) -> list[Fact]:
        """Record and return the facts of a decision."""
        assert judgement.facts, judgement.decision.detail
        self.facts += [self._numbered(fact) for fact in judgement.facts]
        return judgement.facts

    def register(self, *ticket_types: str, **options: Any) -> Registration:
        registration = self.add(self.partition.register(self.event, *ticket_types, **options))[
            -1
        ].registration
        assert registration is not None
        return registration

    def submit(self, body: commands.Command) -> None:
        self.add(self.partition.submit(body, self.event))

    def violations(self, change: Change = lambda fact: fact) -> str:
        """Return the violations reported after applying `change` to the last fact."""
        *facts, last = self.facts
        return "\n".join(check_seats([*facts, replace(last, fact=change(last.fact))]))

    def _numbered(self, fact: Fact) -> NumberedFact:
        state = self.partition.state
        seq = len(getattr(self, "facts", ())) + 1
        return NumberedFact(
            partition=0,
            seq=seq,
            offset=state.next_offset,
            command=f"cmd_{seq}",
            log_time_ms=state.log_time_ms,
            trace="",
            fact=fact,
        )


@pytest.fixture
def history() -> EventHistory:
    """Return a conference with three seats, a speaker ticket behind a single-use code, and two workshops.

    The workshops are add-ons to any ticket (`addon_to=()`), and exclude each other as they share a group.
    """
    return EventHistory(
        event_spec(
            pools=(PoolSpec("main", capacity=3), PoolSpec("rust", capacity=1), PoolSpec("cook", capacity=1)),
            ticket_types=(
                make_ticket_type("std", price_minor=100),
                make_ticket_type("speaker"),
                make_ticket_type("rust", "rust", addon_to=(), group="morning"),
                make_ticket_type("cook", "cook", addon_to=(), group="morning"),
            ),
            access_codes=(AccessCode("code", uses=1, ticket_types=("speaker",)),),
            codes_by_ticket_type=True,
            payment=PaymentTerms(transfer=BankTransfer("Conference", "DE02", days=14)),
            waitlist=Waitlist(size=9),
        )
    )


def change_registration(**changes: Any) -> Change:
    """Return a function that replaces these fields in a fact's registration."""
    return lambda fact: replace(fact, registration=replace(fact.registration, **changes))


def test_valid_history_has_no_violations(history: EventHistory):
    first = history.register("std", addons=((0, "rust"),))
    second = history.register("speaker", access_code="code", addons=((0, "rust"),))
    history.submit(commands.RecordPayment(first.id, first.person, amount_minor=100))
    history.submit(commands.Transfer(second.id, "cleo", dummy_payload("cmd_1"), second.items[0].number))
    history.submit(commands.Cancel(first.id))
    assert history.violations() == ""


def test_addon_of_a_cancelled_ticket_is_reported(history: EventHistory):
    party = history.register("std", "std", addons=((0, "rust"),))
    history.submit(commands.Cancel(party.id, party.items[0].number))
    kept = replace(party.items[0], active=False), *party.items[1:]
    assert "add-on 3 has no ticket" in history.violations(change_registration(items=kept))


def test_two_addons_of_one_group_are_reported(history: EventHistory):
    ticket, rust = history.register("std", addons=((0, "rust"),)).items
    both = ticket, rust, replace(rust, number=9, ticket_type="cook")
    assert "ticket 1 has two add-ons of group morning" in history.violations(change_registration(items=both))


def test_missing_or_overused_access_code_is_reported(history: EventHistory):
    [ticket] = history.register("speaker", access_code="code").items
    without_code = replace(ticket, code=UNSET)
    assert "in category speaker, without a code for it" in history.violations(
        change_registration(items=(without_code,))
    )
    twice = ticket, replace(ticket, number=2)
    assert "code code was used 2 times, 1 are allowed" in history.violations(change_registration(items=twice))


def test_ticket_confirmed_before_its_bank_transfer_is_reported(history: EventHistory):
    history.register("std")
    confirmed = change_registration(status=RegistrationStatus.CONFIRMED)
    report = history.violations(lambda fact: replace(confirmed(fact), kind=FactKind.REGISTRATION_CONFIRMED))
    assert "is confirmed for 100, of which 0 are paid" in report


def test_transfer_that_gains_a_seat_is_reported(history: EventHistory):
    giver = history.register("speaker", access_code="code")
    history.submit(commands.Transfer(giver.id, "cleo", dummy_payload("cmd_1"), giver.items[0].number))
    [ticket] = history.facts[-1].fact.registration.items
    two_tickets = ticket, replace(ticket, number=9, code=UNSET)
    assert "receives {'main': 2}, and the giver gave {'main': 1}" in history.violations(
        change_registration(items=two_tickets)
    )


def test_waitlisting_despite_free_seats_is_reported(history: EventHistory):
    history.register("std")
    waitlisted = change_registration(status=RegistrationStatus.WAITLISTED, hold_deadline_ms=None)
    report = history.violations(lambda fact: replace(waitlisted(fact), kind=FactKind.REGISTRATION_WAITLISTED))
    assert "must wait for {'main': 1}, although that is free" in report


def test_without_payment_terms_a_half_paid_ticket_is_confirmed():
    tickets = (make_ticket_type("std", price_minor=100),)
    event_history = EventHistory(
        event_spec(pools=(PoolSpec("main", capacity=1),), ticket_types=tickets, waitlist=Waitlist(size=9))
    )
    first, second = event_history.register("std"), event_history.register("std")
    event_history.submit(commands.RecordPayment(second.id, second.person, amount_minor=50))
    event_history.submit(commands.Cancel(first.id))
    assert event_history.facts[-1].fact.registration.status is RegistrationStatus.CONFIRMED
    assert event_history.violations() == ""
