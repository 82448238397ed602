"""Tests that the simulator's money checks accept valid facts and report corrupted ones.

The recorder runs commands through the real business rules, for tickets at 100 cents, and collects the facts.
Its `violations(change)` applies `change` to the last fact before checking. A `Transfer` gives a ticket to
another person, and a negative payment is a refund.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import dummy_payload, event_spec
from tests.support.invariants.books import FactRecorder
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.facts import FactKind
from veltrix.domain.values import replace
from veltrix.lab.invariants.money import check_cancelled_events


@pytest.fixture
def recorder() -> FactRecorder:
    """Return a fact recorder for an event without registrations."""
    return FactRecorder()


def test_valid_transfer_payment_and_refund_have_no_violations(recorder: FactRecorder):
    anna = recorder.register("std", "std")
    recorder.decide(commands.Transfer(anna.id, "cleo", dummy_payload("cmd_1"), anna.items[1].number))
    recorder.pay(anna, 200)
    recorder.pay(anna, -50)
    assert recorder.violations() == ""


def test_balance_above_the_recorded_payments_is_reported(recorder: FactRecorder):
    recorder.pay(recorder.register("std"), 100)
    recorder.recorded = dict.fromkeys(recorder.recorded, 60)
    assert "recorded 60, and people have 100 more" in recorder.violations()


def test_expiry_of_an_almost_paid_ticket_is_reported(recorder: FactRecorder):
    """The real rules do not let this reservation expire, so the test forges the expiry."""
    anna = recorder.register("std")
    recorder.pay(anna, 95)
    recorder.partition.advance_time(14 * 24 * 3600)
    recorder.decide(commands.ExpireHold(anna.id, hold_number=1), actor=Actor.SYSTEM)
    assert recorder.violations() == ""
    violations = recorder.violations(lambda fact: replace(fact, kind=FactKind.REGISTRATION_EXPIRED))
    assert "the seat is lost, although 95 of 100 is paid" in violations


def test_transferred_ticket_that_is_lost_or_kept_by_the_sender_is_reported(recorder: FactRecorder):
    anna = recorder.register("std", "std")
    recorder.decide(commands.Transfer(anna.id, "cleo", dummy_payload("cmd_1"), anna.items[1].number))
    del recorder.facts[-1]
    assert "was passed on, and nobody has it" in recorder.violations()
    violations = recorder.violations(lambda fact: replace(fact, registration=anna))
    assert "was passed on, and its giver has it" in violations


def test_transferred_ticket_of_a_private_group_must_only_change_its_attendee():
    room = SlotRow("vault", 30, 2, 6, ("std",), exclusive=True, min_people=2)
    recorder = FactRecorder(programme=(ProgrammeItem("19:00", event_spec().title, slots=room),))
    request = commands.Register("anna", dummy_payload("cmd_1"), ("std",) * 2, 1, slots=("vault/1",) * 2)
    anna = recorder.decide(request).registration
    recorder.decide(commands.Transfer(anna.id, "cleo", dummy_payload("cmd_2"), anna.items[1].number))
    assert recorder.violations() == ""
    assert "its giver has it" in recorder.violations(lambda fact: replace(fact, registration=anna))


def test_charge_for_a_cancelled_event_is_reported_until_settled():
    recorder = FactRecorder()
    anna = recorder.register("std")
    recorder.decide(commands.CancelEvent())
    assert list(check_cancelled_events(recorder.facts)) == [
        f"{anna.id} is still charged 100 for a cancelled event"
    ]
    recorder.decide(commands.SettleAccount(anna.id), actor=Actor.SYSTEM)
    assert not list(check_cancelled_events(recorder.facts))
