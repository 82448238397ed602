"""Runs the deterministic fault simulator on seeds whose workload books time slots, such as appointments.

Each run simulates ten seconds of traffic and must end without invariant violations (`complaints`). pytest's
`--full` option runs more seeds.
"""

from itertools import islice

import pytest

from veltrix.lab.simulator.explore import FIRST_SLOTS_SEED, run, seeds_with

pytestmark = pytest.mark.extended


def test_time_slot_invariants_hold_under_faults(full: bool):
    """`make mutants` verifies that such runs detect deliberate bugs in slot booking."""
    for seed in islice(seeds_with(["slots"], FIRST_SLOTS_SEED), 20 if full else 3):
        assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
