"""Runs with errands."""

import asyncio
from itertools import islice

import pytest

from tests.support.simulator.operations import PLAYED_BY_CLIENTS, api_router
from veltrix.lab.simulator import errands
from veltrix.lab.simulator.chance import Dice
from veltrix.lab.simulator.explore import (
    FIRST_ERRANDS_SEED,
    FIRST_SPOTS_SEED,
    features_of,
    run,
    run_plan,
    seeds_with,
)
from veltrix.lab.simulator.plans import Plan, PlannedWorkload
from veltrix.web.meters import NoMeters

PLAIN_SEED = next(seed for seed in seeds_with(["errands"], FIRST_ERRANDS_SEED) if len(features_of(seed)) == 3)


def play_without_faults(monkeypatch, names):
    """The steps at which errands ended early, and the complaints. Every change is sent twice."""
    ended_at = {}

    async def play_all(workload, _seconds):
        steps = await asyncio.gather(*(workload.errands.play(Dice(name), name) for name in names))
        ended_at.update(zip(names, steps, strict=True))

    monkeypatch.setattr(errands, "REPEATED_SHARE", 1.0)
    monkeypatch.setattr(PlannedWorkload, "run", play_all)
    complaints = run_plan(Plan(PLAIN_SEED, 1.0, (), (), conference=True)).complaints
    return {name: ended_at[name].call for name in names if ended_at[name]}, complaints


def test_every_step_succeeds_without_faults(monkeypatch):
    """Under faults a refusal is legal, so a broken errand would go unnoticed there."""
    assert play_without_faults(monkeypatch, errands.script().errands) == ({}, [])


def test_a_second_effect_is_found(monkeypatch):
    """The planted bug loses the Idempotency-Key."""
    monkeypatch.setattr("veltrix.web.requests.HttpRequest.idempotency_key", key_unless_seats)
    _, complaints = play_without_faults(monkeypatch, ["added_guest"])
    assert complaints == ["errand added_guest took effect twice: registration.seats is 3, not 2"]


def key_unless_seats(request):
    key = request.headers.get(b"idempotency-key")
    return None if key is None or request.scope["path"].endswith("/seats") else key.decode()


def test_the_laws_hold_for_errands_under_faults(full: bool):
    """The other clients of these runs are active too."""
    for seed in islice(seeds_with(["errands"], FIRST_ERRANDS_SEED), 20 if full else 1):
        assert run(seed, 10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"


@pytest.mark.slow
@pytest.mark.parametrize("feature", PLAYED_BY_CLIENTS)
def test_other_clients_play_the_operations_that_no_errand_has(feature, monkeypatch):
    """Each of these operations succeeds in some run with the feature."""
    missing, router, meters = set(PLAYED_BY_CLIENTS[feature].split()), api_router(), NoMeters()

    def answered(route, method, status, _seconds):
        if status in (200, 201, 204):
            missing.discard(router.find(route)[0].operations[method].name)

    meters.answered = answered
    monkeypatch.setattr("veltrix.lab.simulator.cluster.NoMeters", lambda: meters)
    for seed in islice(seeds_with([feature], FIRST_SPOTS_SEED), 30):
        if missing:
            assert run(seed, 10.0).complaints == [], f"veltrix simulate replay {seed} --seconds 10"
    assert missing == set()
