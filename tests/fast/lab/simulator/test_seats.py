"""Runs the deterministic fault simulator on seeds whose workload includes reserved seats (the "spots"
feature).

Each run simulates ten seconds of traffic and must end without invariant violations (`complaints`). pytest's
`--full` option runs more seeds.
"""

from itertools import islice

import pytest

from veltrix.lab.simulator.explore import FIRST_RESERVED_SEATS_SEED, run, seeds_with

pytestmark = pytest.mark.extended


def test_reserved_seat_invariants_hold_under_faults(full: bool):
    """`make mutants` verifies that such runs detect deliberate bugs in seat reservation."""
    for seed in islice(seeds_with(["spots"], FIRST_RESERVED_SEATS_SEED), 20 if full else 3):
        assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
