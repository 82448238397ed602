"""Tests for the fault simulator's errands: short scripted sequences of API calls that cover the operations
which its other simulated clients do not use.

A `Plan` lists a run's faults (`strikes`) and ordinary clients (`visits`). A run's `complaints` are its
invariant violations. pytest's `--full` option runs more seeds.
"""

import asyncio
from itertools import islice

import pytest

from tests.support.simulator.operations import SIMULATED_OPERATIONS, api_router
from veltrix.foundation.web.meters import NoMeters
from veltrix.lab.simulator import errands
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.explore import (
    FIRST_ERRANDS_SEED,
    FIRST_RESERVED_SEATS_SEED,
    features_of,
    run,
    run_plan,
    seeds_with,
)
from veltrix.lab.simulator.plans import Plan, PlannedWorkload

pytestmark = pytest.mark.extended

PLAIN_SEED = next(seed for seed in seeds_with(["errands"], FIRST_ERRANDS_SEED) if len(features_of(seed)) == 3)
"""A seed that enables errands and only two other workload features."""


def run_errands_without_faults(monkeypatch, names):
    """Run the errands, sending every change twice.

    Return the step at which each incomplete errand stopped, and the violations.
    """
    ended_at = {}

    async def play_all(workload, _seconds):
        steps = await asyncio.gather(*(workload.errands.play(LightRandom(name), name) for name in names))
        ended_at.update(zip(names, steps, strict=True))

    monkeypatch.setattr(errands, "REPEATED_SHARE", 1.0)
    monkeypatch.setattr(PlannedWorkload, "run", play_all)
    # `conference` gives the events workshops, access codes and payments.
    complaints = run_plan(Plan(PLAIN_SEED, seconds=1.0, strikes=(), visits=(), conference=True)).complaints
    return {name: ended_at[name].call for name in names if ended_at[name]}, complaints


def test_every_step_succeeds_without_faults(monkeypatch):
    """Under faults a refusal is legal, so a broken errand would go unnoticed there."""
    assert run_errands_without_faults(monkeypatch, errands.load_script().errands) == ({}, [])


def test_operation_that_takes_effect_twice_is_reported(monkeypatch):
    """The injected bug drops the Idempotency-Key header."""
    monkeypatch.setattr(
        "veltrix.foundation.web.requests.HttpRequest.idempotency_key",
        idempotency_key_except_for_added_tickets,
    )
    _, complaints = run_errands_without_faults(monkeypatch, ["added_guest"])
    assert complaints == ["errand added_guest took effect twice: registration.seats is 3, not 2"]


def idempotency_key_except_for_added_tickets(request):
    key = request.headers.get(b"idempotency-key")
    return None if key is None or request.scope["path"].endswith("/seats") else key.decode()


def test_invariants_hold_for_errands_under_faults(full: bool):
    for seed in islice(seeds_with(["errands"], FIRST_ERRANDS_SEED), 20 if full else 1):
        assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"


@pytest.mark.slow
@pytest.mark.parametrize("feature", SIMULATED_OPERATIONS)
def test_operations_without_an_errand_are_covered_by_other_clients(feature, monkeypatch):
    """`SIMULATED_OPERATIONS` lists those API operations by feature.

    Each must succeed at least once in 30 seeds.
    """
    missing = set(SIMULATED_OPERATIONS[feature].split())
    router = api_router()
    meters = NoMeters()

    def record_response(route, method, status, _seconds):
        if status in (200, 201, 204):
            missing.discard(router.find(route)[0].operations[method].name)

    meters.answered = record_response
    monkeypatch.setattr("veltrix.lab.simulator.cluster.NoMeters", lambda: meters)
    # Newer features occur only in higher seeds. From this seed on, all but errands can occur.
    for seed in islice(seeds_with([feature], FIRST_RESERVED_SEATS_SEED), 30):
        if missing:
            assert run(seed, seconds=10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
    assert missing == set()
