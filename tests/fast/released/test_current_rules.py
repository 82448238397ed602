"""The current rules decide as version 10 does: the same decisions, details and facts, byte for byte."""

from __future__ import annotations

from itertools import islice

import pytest

from tests.support.released import rules_sources as sources
from tests.support.released.rules_comparison import compare, recorded_logs
from tests.support.released.rules_replay import recorded_versions
from veltrix.lab.simulator.environment import bounded
from veltrix.lab.simulator.explore import seeds_with

LAST_LEGACY_RULES = 10
SEEDS = [
    *islice(seeds_with({"holders"}), 2),
    *islice(seeds_with({"online", "invoices", "bookings", "cards"}, 100), 2),
]


@pytest.mark.parametrize("version", recorded_versions())
def test_recorded_commands_are_decided_alike(version: int):
    """The commands of each recording get the same results under both versions."""
    assert sum(compare(log, LAST_LEGACY_RULES) for log in recorded_logs(version)) > 500


@pytest.mark.parametrize("version", [3, 6, LAST_LEGACY_RULES])
def test_commands_after_an_upgrade_are_decided_alike(version: int):
    """Both versions continue alike from the state that an earlier one left in the middle of a log."""
    logs = recorded_logs(version)
    assert sum(compare(log, LAST_LEGACY_RULES, len(log.records) // 2) for log in logs) > 250


@pytest.mark.parametrize("seed", SEEDS)
def test_simulated_commands_are_decided_alike(seed: int):
    """The logs of a simulator run get the same results under both versions, with the run's lowered limits."""
    logs, bounds = sources.bounded_logs(seed)
    with bounded(bounds):
        assert sum(compare(log, LAST_LEGACY_RULES) for log in logs) > 20


def test_a_difference_is_reported():
    """Version 9 does not know which payment paid for a seat."""
    with pytest.raises(AssertionError, match="paid_by"):
        for log in recorded_logs(LAST_LEGACY_RULES):
            compare(log, 9)
