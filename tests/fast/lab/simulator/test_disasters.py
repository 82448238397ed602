"""Runs the deterministic fault simulator with disasters: hours-long outages and restores from backup while
bookings and jobs are running.

The seed selects the disaster. A run's `complaints` are its invariant violations, `reached` counts the faults
that occurred, and `digest` is a hash of its whole history. pytest's `--full` option runs more seeds.
"""

from __future__ import annotations

from itertools import islice

import pytest

from veltrix.lab.simulator.disasters.run import DISASTERS
from veltrix.lab.simulator.explore import FIRST_DISASTER_SEED, features_of, run, run_plan, seeds_with
from veltrix.lab.simulator.scenarios import Scenario, from_text, to_text

pytestmark = pytest.mark.extended

SIMULATED_S = 10.0


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("disaster", DISASTERS)
def test_invariants_hold_after_a_disaster(disaster: str, full: bool):
    for seed in islice(seeds_with([disaster]), 5 if full else 1):
        result = run(seed, SIMULATED_S)
        assert result.complaints == [], f"veltrix simulate replay {seed} --seconds {SIMULATED_S:g}"
        assert result.reached[disaster] == 1
        assert result.simulated_s > 3_600 or "restore" in disaster


def test_saved_restore_scenario_replays_identically():
    first = run(next(seeds_with(["restore"])), seconds=2.0)
    assert first.plan is not None
    saved = from_text(to_text(Scenario(first.plan, found="nothing")))
    assert run_plan(saved.plan).digest == first.digest


def test_low_seeds_enable_no_newer_features():
    """Recordings and other tests depend on the runs of these seeds."""
    assert not any(
        {"disaster", "courses", "draws"} & features_of(seed) for seed in range(FIRST_DISASTER_SEED)
    )
