"""Runs with draws."""

from __future__ import annotations

from itertools import islice

from veltrix.lab.simulator.explore import run, run_plan, seeds_with
from veltrix.lab.simulator.scenarios import Scenario, from_text, to_text

SECONDS = 10.0


def test_the_laws_of_draws_hold(full: bool):
    """Under the usual faults. The planted bugs show that these runs reach the draws."""
    for seed in islice(seeds_with(["draws"]), 20 if full else 3):
        assert run(seed, SECONDS).complaints == [], f"veltrix simulate replay {seed} --seconds {SECONDS:g}"


def test_a_saved_run_with_draws_has_the_same_history():
    """The run is deterministic, also from a scenario file."""
    first = run(next(seeds_with(["draws"])), 4.0)
    assert first.plan is not None
    saved = from_text(to_text(Scenario(first.plan, found="nothing")))
    assert run_plan(saved.plan).digest == first.digest
