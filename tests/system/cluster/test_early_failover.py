"""Runs the trials of early failover on real engines, as root. `pytest -s` prints their table."""

import pytest

from tests.support.failover import faults
from tests.support.failover.testbed import running_testbed
from tests.support.failover.trials import HEADER, Outcome, run_trial

pytestmark = [pytest.mark.slow, pytest.mark.timeout(7200)]


async def outcomes(fault, times=1, *, early_failover=True) -> list[Outcome]:
    async with running_testbed(early_failover=early_failover) as bed:
        print(f"\n{HEADER}")  # noqa: T201 - the table is a result
        return [await run_trial(bed, fault) for _ in range(times)]


@pytest.mark.parametrize("fault", [faults.hostile, *faults.LOSSES, *faults.SECOND_FAULTS])
async def test_early_election_loses_no_acknowledged_commit(fault, full):
    times = (50 if fault is faults.hostile else 14) if full else 1
    assert await outcomes(fault, times) == [Outcome("early", has_resumed=True, lost=0)] * times


@pytest.mark.parametrize("fault", [faults.successor_dies_behind, faults.deposed_is_readmitted])
async def test_runbook_finds_a_primary_when_the_deposed_one_has_the_highest_position(fault):
    assert await outcomes(fault) == [Outcome("early", has_resumed=True, lost=0)]


async def test_false_alarm_without_the_fence_loses_commits():
    (outcome,) = await outcomes(faults.hostile_without_fence)
    assert outcome.lost
    assert not outcome.harm


async def test_watchdog_ends_a_primary_whose_patroni_hangs_before_its_lease_does():
    (outcome,) = await outcomes(faults.patroni_hangs)
    assert (outcome.has_resumed, outcome.lost, outcome.harm) == (True, 0, ())


async def test_trial_notices_the_reset_of_a_healthy_host():
    (outcome,) = await outcomes(faults.watchdog_left_armed)
    (harm,) = outcome.harm
    assert "was reset" in harm


@pytest.mark.parametrize("fault", faults.WEAKENED)
async def test_weakened_cluster_resumes_if_it_does_without_early_failover(fault):
    (off,), (on,) = await outcomes(fault, early_failover=False), await outcomes(fault)
    assert on.has_resumed or not off.has_resumed
    assert (on.lost, on.harm, off.harm) == (0, (), ())


@pytest.mark.parametrize("early_failover", [True, False])
@pytest.mark.parametrize("fault", faults.WITHOUT_VOTERS)
async def test_primary_without_synchronous_standbys_loses_no_acknowledged_commit(fault, early_failover):
    assert await outcomes(fault, early_failover=early_failover) == [
        Outcome("ordinary", has_resumed=True, lost=0)
    ]


@pytest.mark.parametrize("fault", faults.LEFT_TO_PATRONI)
async def test_planned_work_and_mixed_clusters_are_left_to_patroni(fault):
    (outcome,) = await outcomes(fault)
    assert outcome.election != "early"
    assert (outcome.has_resumed, outcome.lost, outcome.harm) == (True, 0, ())


@pytest.mark.parametrize("fault", faults.HARMLESS)
async def test_harmless_fault_causes_no_failover(fault):
    assert await outcomes(fault) == [Outcome("none", has_resumed=True, lost=0)]
