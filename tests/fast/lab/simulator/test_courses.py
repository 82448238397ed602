"""Runs with days, approval, invitations, guests, a link to join and a limit on unpaid seats."""

from __future__ import annotations

from itertools import islice

from veltrix.lab.simulator.explore import run, run_plan, seeds_with
from veltrix.lab.simulator.scenarios import Scenario, from_text, to_text

SECONDS = 10.0


def test_the_laws_of_courses_hold(full: bool):
    """Under the usual faults. The planted bugs show that these runs reach the features."""
    for seed in islice(seeds_with(["courses"]), 20 if full else 2):
        assert run(seed, SECONDS).complaints == [], f"veltrix simulate replay {seed} --seconds {SECONDS:g}"


def test_a_saved_run_with_courses_has_the_same_history():
    """The run is deterministic, also from a scenario file."""
    first = run(next(seeds_with(["courses"])), 4.0)
    assert first.plan is not None
    saved = from_text(to_text(Scenario(first.plan, found="nothing")))
    assert run_plan(saved.plan).digest == first.digest
