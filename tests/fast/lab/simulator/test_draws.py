"""Runs the deterministic fault simulator on seeds whose workload includes draws (ticket lotteries).

A run's `complaints` are its invariant violations, and its `digest` is a hash of its whole history. pytest's
`--full` option runs more seeds.
"""

from __future__ import annotations

from itertools import islice

import pytest

from veltrix.lab.simulator.explore import run, run_plan, seeds_with
from veltrix.lab.simulator.scenarios import Scenario, from_text, to_text

pytestmark = pytest.mark.extended

SIMULATED_S = 10.0


def test_draw_invariants_hold_under_faults(full: bool):
    """`make mutants` verifies that such runs detect deliberate bugs in draws."""
    for seed in islice(seeds_with(["draws"]), 20 if full else 3):
        assert run(seed, SIMULATED_S).complaints == [], (
            f"veltrix simulate replay {seed} --seconds {SIMULATED_S:g}"
        )


def test_saved_draw_scenario_replays_identically():
    first = run(next(seeds_with(["draws"])), seconds=4.0)
    assert first.plan is not None
    saved = from_text(to_text(Scenario(first.plan, found="nothing")))
    assert run_plan(saved.plan).digest == first.digest
