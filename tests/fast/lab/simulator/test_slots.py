"""Simulator runs with time slots."""

from itertools import islice

from veltrix.lab.simulator.explore import FIRST_SLOTS_SEED, run, seeds_with


def test_time_slot_invariants_hold_under_faults(full: bool):
    """The mutation tests show that these runs exercise the time slots."""
    for seed in islice(seeds_with(["slots"], FIRST_SLOTS_SEED), 20 if full else 3):
        assert run(seed, 10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
