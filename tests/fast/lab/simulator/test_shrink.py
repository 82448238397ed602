"""Tests for the shrinker, which reduces a failing simulator plan to the faults (strikes), clients (visits)
and fault injection sites that the failure needs.
"""

from __future__ import annotations

import pytest

from veltrix.lab.simulator.faults import Strike
from veltrix.lab.simulator.plans import Plan, Visit
from veltrix.lab.simulator.shrink import Shrinker, kind_of

pytestmark = pytest.mark.extended


def large_plan() -> Plan:
    """Return a 20-second plan with 40 faults, 200 clients and three fault injection sites."""
    return Plan(
        seed=1,
        seconds=20.0,
        strikes=tuple(Strike(number, number / 2, "crash") for number in range(40)),
        visits=tuple(Visit(number, number / 10) for number in range(200)),
        sites=(("desk.no_reply", 0.1), ("desk.give_up", 0.2), ("relay.tiny_page", 0.3)),
    )


def test_shrinking_keeps_exactly_what_the_failure_needs():
    needed_faults = {3, 17}
    needed_clients = {5, 6, 80}
    needed_sites = {"desk.give_up"}

    def fails(candidate: Plan) -> bool:
        return (
            needed_faults <= {strike.number for strike in candidate.strikes}
            and needed_clients <= {visit.number for visit in candidate.visits}
            and needed_sites <= {site for site, _ in candidate.sites}
        )

    shrinker = Shrinker(fails)
    shrunk = shrinker.shrink(large_plan())
    assert {strike.number for strike in shrunk.strikes} == needed_faults
    assert {visit.number for visit in shrunk.visits} == needed_clients
    assert {site for site, _ in shrunk.sites} == needed_sites
    assert 8.0 < shrunk.seconds < 9.0  # the last needed fault, number 17, occurs at 8.5 s
    assert shrinker.tried < 200


def test_plan_that_always_fails_shrinks_to_nothing():
    shrunk = Shrinker(lambda candidate: True).shrink(large_plan())
    assert shrunk.size() == (0, 0)  # no faults and no clients
    assert shrunk.seconds <= 1.01


def test_shrinking_stops_at_the_run_limit_with_a_failing_plan():
    runs = 0

    def fails(candidate: Plan) -> bool:
        nonlocal runs
        runs += 1
        return len(candidate.visits) > 90

    shrunk = Shrinker(fails, max_runs=10).shrink(large_plan())
    assert runs == 10
    assert len(shrunk.visits) > 90


def test_violation_kind_ignores_ids_and_numbers():
    first = kind_of("partition 0 offset 12: quarantined: cmd_00ff has a first decision (at 3.125 s)")
    second = kind_of("partition 2 offset 7: quarantined: cmd_aa01 has a first decision (at 11.000 s)")
    assert first == second
    assert first != kind_of("partition 2 offset 7: log time runs back by 5 ms")
