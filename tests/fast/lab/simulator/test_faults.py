"""Tests for `Nemesis`, which injects faults into a simulated cluster in virtual time.

A strike is one injected fault. `end_faults()` heals at least one host of each kind. In production code, a
site is a `buggify()` call that can inject a fault, and a mark is a `sometimes()` call on a rare path.
`reached` counts the faults, sites and marks that occurred, and `complaints` lists invariant violations.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import replace
from random import Random
from typing import Any

import pytest

from tests.support.conformance.notice_examples import attempt_result, enqueue_notices, notice
from tests.support.simulator.world import empty_cluster, run_on_cluster
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.lab.invariants.ledger import check_partition
from veltrix.lab.simulator import checks, plans, workload
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.explore import Run, run, run_plan, seeds_with
from veltrix.lab.simulator.faults import FAULTS, REACHABLE, Nemesis, UnreliableMailbox, nemesis
from veltrix.lab.simulator.faults.processes import RollingUpgrade
from veltrix.lab.simulator.faults.scene import FaultContext
from veltrix.lab.simulator.network import NetworkBehaviour
from veltrix.lab.simulator.plans import Plan
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.simulated import SITES

pytestmark = pytest.mark.extended

HOST_KINDS = ("registration", "processing", "notification")
FAULTS_NEEDING_A_COMMIT = {"late_writes", "stuck_write"}
"""Faults that wait for a commit before they do anything, and there is nothing to commit here."""


async def start_hosts(cluster: Cluster, per_kind: int = 2) -> None:
    for kind in HOST_KINDS:
        for number in range(per_kind):
            cluster.ensure_running(cluster.add(f"{kind}-{number}", kind))
    await asyncio.sleep(5)
    assert all(host.service is not None for host in cluster.hosts.values())


def is_healthy(cluster: Cluster) -> bool:
    """Return whether no fault remains in effect, ignoring clocks and releases."""
    log = cluster.engines.log
    ledger = cluster.engines.ledger
    elections = cluster.elections
    return (
        not cluster.network.cuts
        and not cluster.network.clogs
        and cluster.network.behaviour == NetworkBehaviour()
        and (log.behaviour.quorum, log.behaviour.lag, log.behaviour.ambiguous, log.behaviour.duplicated)
        == (True, 0, 0.0, 0.0)
        and not any(
            getattr(ledger.behaviour, name) for name in ("reset_after", "serialization", "slow", "behind_s")
        )
        and (elections.behaviour.late_s, elections.behaviour.compacted) == (0.0, 0.0)
        and all(server.up and server.replicated for server in cluster.engines.servers.values())
        and not any(server.unacknowledged for server in cluster.engines.servers.values())
        and all(host.process is not None and not host.process.paused for host in cluster.hosts.values())
        and all(host.process is not None and host.process.step_s == 0 for host in cluster.hosts.values())
    )


@pytest.mark.parametrize("name", sorted(FAULTS))
def test_each_fault_is_recorded_and_cleans_up_after_itself(name: str):
    cluster = empty_cluster(seed=2)
    context = FaultContext(cluster, cluster.channel)

    async def main() -> None:
        await start_hosts(cluster)
        for number in range(3):
            await FAULTS[name]().inject(context, Random(number))
        await asyncio.sleep(5)
        assert is_healthy(cluster)
        assert name in FAULTS_NEEDING_A_COMMIT or context.fault_counts[name]

    cluster.loop.run(main())
    cluster.loop.dispose()


@pytest.mark.parametrize("name", sorted(FAULTS))
def test_each_fault_cleans_up_when_cancelled(name: str):
    """Crashed hosts are the exception: `end_faults()` normally restarts them."""
    cluster = empty_cluster(seed=3)
    context = FaultContext(cluster, cluster.channel)

    async def main() -> None:
        await start_hosts(cluster, per_kind=1)
        task = asyncio.create_task(FAULTS[name]().inject(context, Random(1)))
        await asyncio.sleep(0.05)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        for host in cluster.hosts.values():
            cluster.ensure_running(host)
        await asyncio.sleep(0)
        assert is_healthy(cluster)

    cluster.loop.run(main())
    cluster.loop.dispose()


def scheduled_strikes(only: set[int] | None) -> list[str]:
    """Return the strikes drawn in 20 seconds. `only` limits which of them are executed."""
    cluster = empty_cluster(seed=5)
    cluster.channel = UnreliableMailbox(cluster, Random(1))

    async def main() -> list[str]:
        await start_hosts(cluster)
        nemesis = Nemesis(cluster, RandomStreams(5).stream("nemesis"), cluster.channel, only)
        nemesis_task = asyncio.create_task(nemesis.inject_faults())
        await asyncio.sleep(20)
        await nemesis.end_faults()
        await nemesis_task
        return [f"{strike.number} {strike.at_s:.6f} {strike.fault}" for strike in nemesis.strikes]

    try:
        return cluster.loop.run(main())
    finally:
        cluster.loop.dispose()


def test_skipping_a_strike_does_not_change_the_schedule():
    assert scheduled_strikes(None) == scheduled_strikes(set()) == scheduled_strikes({0, 3})


def test_end_faults_heals_one_host_of_each_kind_and_may_leave_others_broken():
    failure_modes: set[str] = set()
    for seed in range(12):
        cluster = empty_cluster(seed)

        async def main(cluster: Cluster = cluster, seed: int = seed) -> dict[str, str]:
            await start_hosts(cluster, per_kind=3)
            nemesis = Nemesis(cluster, RandomStreams(seed).stream("nemesis"), cluster.channel)
            nemesis_task = asyncio.create_task(nemesis.inject_faults())
            await asyncio.sleep(5)
            await nemesis.end_faults()
            await nemesis_task
            return nemesis.broken_hosts

        broken = cluster.loop.run(main())
        for kind in HOST_KINDS:
            healthy_hosts = [
                host for host in cluster.hosts.values() if host.kind == kind and host.name not in broken
            ]
            assert healthy_hosts
            assert all(host.process is not None and not host.process.paused for host in healthy_hosts)
        names = {name for pair in cluster.network.cuts for name in pair}
        assert names & set(cluster.hosts) <= set(broken), "only broken hosts stay disconnected"
        cuts = cluster.network.cuts
        assert all(((host, "ledger") in cuts) == ((host, "documents") in cuts) for host in broken)
        assert all(server.up for server in cluster.engines.servers.values())
        failure_modes |= {failure.partition(" ")[0] for failure in broken.values()}
        cluster.loop.dispose()
    assert failure_modes == {"crashed", "paused", "cut", "slow"}


def test_make_due_by_shortens_only_long_notice_backoffs():
    """Two notices (queued mails) are to be retried at 1 h and at 5 s. Only the first moves, to 10 min."""
    cluster = empty_cluster()
    notices: Any = cluster.engines.notices

    async def main() -> list[int | None]:
        await enqueue_notices(notices, notice(1, "anna"), notice(1, "bert"))
        first, second = await notices.claim(now_ms=1_000, limit=2, lease_ms=100)
        await notices.finish(
            [
                attempt_result(first, NoticeStatus.PENDING, 3_600_000),
                attempt_result(second, NoticeStatus.PENDING, 5_000),
            ]
        )
        notices.make_due_by(600_000)
        return sorted(entry.due_ms for entry in notices.entries)

    assert run_on_cluster(cluster, main) == [5_000, 600_000]


@pytest.mark.parametrize(("due_hours", "is_awaited"), [(1, True), (48, False)])
def test_a_run_does_not_wait_for_a_reminder_of_a_later_day(due_hours, is_awaited):
    cluster = empty_cluster()
    notices: Any = cluster.engines.notices

    async def main() -> bool:
        due_ms = cluster.clock.now_ms() + due_hours * 3_600_000
        await enqueue_notices(notices, replace(notice(1, "anna"), created_ms=due_ms))
        return notices.open

    assert run_on_cluster(cluster, main) is is_awaited


SWEEPS = (
    # share of fault kinds, seconds between faults, share of organizers, seeds that reach rare cases
    (1.0, 0.4, 0.1, (37, 6, 15, 38, 26, 34, 40, 100, 13, 5, 19)),
    (0.3, 2.0, 0.3, (2,)),
)
"""The settings of two sweeps. A sweep runs many seeds with the same settings."""
SEEDS_PER_SWEEP = 40


def rerun_with_sites(plan: Plan, sites: Iterable[str]) -> Run:
    """Rerun the plan with these fault injection sites always active."""
    return run_plan(replace(plan, sites=tuple((site, 1.0) for site in sites)))


def test_fixed_sweep_reaches_every_fault_site_and_mark_without_violations(
    monkeypatch: pytest.MonkeyPatch, record_property, full: bool
):
    """The second sweep has fewer faults and more organizers, to reach notices that go to all attendees.

    Known seeds run first. If they no longer suffice, the end of the output names a seed to add to `SWEEPS`.
    """
    known_runs = [(*sweep, seed) for *sweep, known_seeds in SWEEPS for seed in known_seeds]
    other_runs = [
        (*sweep, seed)
        for *sweep, known_seeds in SWEEPS
        for seed in range(SEEDS_PER_SWEEP)
        if seed not in known_seeds
    ]
    missed = set(REACHABLE)
    monkeypatch.setattr(plans, "RATE_PER_S", 30.0)
    for number, (enabled_share, pause_s, organizer_share, seed) in enumerate((*known_runs, *other_runs)):
        monkeypatch.setattr(nemesis, "ENABLED_SHARE", enabled_share)
        monkeypatch.setattr(plans, "MEAN_PAUSE_S", pause_s)
        monkeypatch.setattr(workload, "ORGANIZER_SHARE", organizer_share)
        result = run(seed, seconds=10.0)
        assert result.complaints == []
        is_new_useful_seed = number >= len(known_runs) and missed & set(result.reached)
        if is_new_useful_seed and not full:
            record_property("add to SWEEPS", f"seed {seed} of the sweep with {pause_s} s between faults")
        missed -= set(result.reached)
        sites = [site for site in SITES if f"site {site}" in missed]
        if sites and len(sites) == len(missed):  # only rare sites remain, so force them on
            result = rerun_with_sites(result.plan, sites)
            assert result.complaints == []
            missed -= set(result.reached)
        if not missed and not full:
            break
    assert missed == set()


def test_rolling_upgrade_sells_under_both_rules_versions(monkeypatch: pytest.MonkeyPatch):
    versions = set[int]()

    def record_versions(records):
        versions.update(
            decision.rules_version for decision in records.decisions if decision.kind == "register"
        )
        return check_partition(records)

    monkeypatch.setattr(checks, "check_partition", record_versions)
    seed = next(seeds_with(["courses"]))
    assert run(seed, seconds=10.0, faults=[RollingUpgrade.name]).complaints == []
    assert versions == {BASE_RULES, NEWEST_RULES}
