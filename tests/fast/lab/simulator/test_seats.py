"""Simulator runs with reserved seats (the "spots" feature)."""

from itertools import islice

from veltrix.lab.simulator.explore import FIRST_RESERVED_SEATS_SEED, run, seeds_with


def test_reserved_seat_invariants_hold_under_faults(full: bool):
    """The mutation tests show that these runs exercise the reserved seats."""
    for seed in islice(seeds_with(["spots"], FIRST_RESERVED_SEATS_SEED), 20 if full else 3):
        assert run(seed, 10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
