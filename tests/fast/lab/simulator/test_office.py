"""Runs the fault simulator on seeds in which an organizer overtakes the waitlist, or ends tickets early."""

from collections import Counter
from itertools import islice

import pytest

from veltrix.domain.commands import Approve, Register
from veltrix.domain.facts import OVERTAKINGS, TICKET_ENDED
from veltrix.domain.money import early_end
from veltrix.lab.invariants.capacity import check_seats
from veltrix.lab.simulator import checks
from veltrix.lab.simulator.explore import FIRST_OFFICE_SEED, run, seeds_with

pytestmark = pytest.mark.extended


def test_invariants_hold_while_the_organizer_overtakes(monkeypatch, full: bool):
    """The same facts must break the invariants if no command shows the organizer's choice."""
    admissions, complaints_without_choice = Counter(), []

    def check_and_count(facts, continued, counts, commands):
        admitted = [numbered for numbered in facts if numbered.fact.reason in OVERTAKINGS]
        admissions.update(type(commands[numbered.offset].body) for numbered in admitted)
        complaints_without_choice.extend(check_seats(facts, continued, counts))
        return check_seats(facts, continued, counts, commands)

    monkeypatch.setattr(checks, "check_seats", check_and_count)
    for runs, seed in enumerate(islice(seeds_with(["office"], FIRST_OFFICE_SEED), 60), 1):
        assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
        # Many runs have no waitlist to overtake, so further runs follow until both kinds have occurred.
        if runs >= (30 if full else 6) and admissions[Approve] and admissions[Register]:
            break
    assert min(admissions[Approve], admissions[Register]) > 0
    assert any("a newcomer gets seats" in complaint for complaint in complaints_without_choice)


@pytest.mark.parametrize(
    "seed",
    [1799159000043, 1799165062379, 1799165062957],
    ids=["paused waitlist with slots", "order at a cut-off owner", "unpaid ticket from the organizer"],
)
def test_invariants_hold_for_seeds_that_once_failed(seed: int):
    assert run(seed).complaints == []


def test_invariants_hold_while_tickets_end_early(monkeypatch, full: bool):
    """The same run must break the invariants if an ended ticket keeps its price."""
    seeds_with_ends = set()
    check_days = checks.check_days

    def check_and_note(facts, notices):
        if any(numbered.fact.reason == TICKET_ENDED for numbered in facts):
            seeds_with_ends.add(seed)
        return check_days(facts, notices)

    monkeypatch.setattr(checks, "check_days", check_and_note)
    for seed in islice(seeds_with(["office", "courses"], FIRST_OFFICE_SEED), 30 if full else 4):
        assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
    monkeypatch.setattr(
        early_end, "price_excluding_days", lambda spec, order, ticket, days: ticket.price_minor
    )
    complaints = (text for seed in sorted(seeds_with_ends) for text in run(seed, seconds=10.0).complaints)
    assert any("after an early end" in text for text in complaints)
