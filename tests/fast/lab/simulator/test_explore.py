"""Tests for complete runs of the deterministic fault simulator, in which a seed determines the product
features, workload and faults.

A run's `complaints` are its invariant violations, and `reached` counts the faults and rare code paths that
occurred.
"""

from __future__ import annotations

import json
from collections import Counter

import pytest

from veltrix.lab.simulator.explore import Run, features_of, run, seeds_with

pytestmark = pytest.mark.extended

SEEDS = [0, 4, 6]
SIMULATED_S = 8.0


@pytest.mark.parametrize("seed", SEEDS)
def test_invariants_hold_under_seeded_faults(seed):
    result = run(seed, SIMULATED_S)
    assert result.complaints == []
    assert result.requests > 30
    assert sum(result.reached.values()) > 1


def test_seeds_can_be_selected_by_feature():
    """The search starts at seed 20. Online payments and invoices imply the "conference" feature."""
    seed = next(seeds_with(("online", "invoices"), 20))
    assert seed >= 20
    assert features_of(seed) >= {"conference", "online", "invoices"}
    assert next(seeds_with(())) == 0


def test_failed_run_serializes_its_verdict_and_fault_counts():
    failed = Run(seed=7, complaints=["a seat was sold twice"], reached=Counter(crash=2))
    document = json.loads(json.dumps(failed.to_json()))
    assert (document["verdict"], document["reached"]) == ("FAIL", {"crash": 2})


def test_no_mail_is_lost_under_a_quota():
    """Seeds below 20,000 have no mail quota, so that their runs stay unchanged."""
    seed = next(seed for seed in seeds_with({"quotas"}) if "online" not in features_of(seed))
    assert seed >= 20_000
    assert run(seed, SIMULATED_S).complaints == []
