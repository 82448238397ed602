"""Simulator runs with draws (ticket lotteries)."""

from __future__ import annotations

from itertools import islice

from veltrix.lab.simulator.explore import run, run_plan, seeds_with
from veltrix.lab.simulator.scenarios import Scenario, from_text, to_text

SECONDS = 10.0


def test_draw_invariants_hold_under_faults(full: bool):
    """The mutation tests show that these runs exercise the draws."""
    for seed in islice(seeds_with(["draws"]), 20 if full else 3):
        assert run(seed, SECONDS).complaints == [], f"veltrix simulate replay {seed} --seconds {SECONDS:g}"


def test_saved_draw_scenario_replays_identically():
    first = run(next(seeds_with(["draws"])), 4.0)
    assert first.plan is not None
    saved = from_text(to_text(Scenario(first.plan, found="nothing")))
    assert run_plan(saved.plan).digest == first.digest
