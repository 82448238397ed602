"""Runs a disaster simulation: sales under short faults, the disaster, the recovery, and the checks.

A disaster is an hours-long outage or a restore from a backup. The nemesis injects the short faults (strikes).
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Sequence
from typing import Final, Protocol

from veltrix.foundation.jobs.runner import KIND, Job
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.authentication import new_api_key
from veltrix.lab.invariants.work import misrecorded_transfers, partial_bookings, unfinished_jobs
from veltrix.lab.simulator import checks
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.cluster import NEW_RELEASE, Cluster
from veltrix.lab.simulator.convergence import POLL_INTERVAL_S, advance_mail_retries, await_convergence
from veltrix.lab.simulator.disasters.business import DisasterWorkload, publish_offers
from veltrix.lab.simulator.disasters.outages import OUTAGES, Outage
from veltrix.lab.simulator.disasters.restores import RESTORES, Restore
from veltrix.lab.simulator.exchanges import Recorder
from veltrix.lab.simulator.faults import Strike, UnreliableMailbox
from veltrix.lab.simulator.faults.processes import RollingUpgrade
from veltrix.lab.simulator.observer import EngineObserver
from veltrix.lab.simulator.plans import Plan, PlannedNemesis, Visit
from veltrix.lab.simulator.shop import Shop
from veltrix.ports.access import Scope

DISASTERS: Final = (*OUTAGES, *RESTORES)
DISASTER_MAX_S: Final = 86_400.0
CUSTOMERS: Final = 35
_JOBS_MAX: Final = 10_000


class Disaster(Protocol):
    """The interface of `Outage` and `Restore`."""

    @property
    def key_times_s(self) -> Sequence[float]:
        """The virtual times at which customers act: at the start of the disaster, during it, and after it."""
        ...

    @property
    def excused_payments(self) -> Container[str]:
        """The online payments that need not match the accounts in the end, since the organizer was told."""
        ...

    async def strike(self, workload: DisasterWorkload) -> list[str]:
        """Run the disaster from start to end, and return the violations observed during it."""
        ...

    async def follow_up(self, workload: DisasterWorkload) -> list[str]:
        """Perform the users' actions after the cluster has caught up, and return the violations."""
        ...

    def check(self, workload: DisasterWorkload) -> list[str]:
        """Check the invariants specific to this disaster once all work is done, and return the violations."""
        ...


def draw_disaster_plan(
    seed: int, seconds: float, disaster: str, strikes: Sequence[Strike], sites: tuple[tuple[str, float], ...]
) -> Plan:
    """Plan a disaster run. Only a quarter of the short faults is kept, so that most purchases succeed."""
    random = RandomStreams(seed, "plan").stream("customers")
    times_s = sorted(round(random.uniform(0, seconds), 6) for _ in range(CUSTOMERS))
    kept_strikes = [strike for strike in strikes[::4] if strike.fault != RollingUpgrade.name]
    visits = tuple(Visit(number, at_s) for number, at_s in enumerate(times_s))
    return Plan(seed, seconds, tuple(kept_strikes), visits, sites, disaster=disaster)


async def run_disaster(
    cluster: Cluster,
    nemesis: PlannedNemesis,
    plan: Plan,
    recorder: Recorder,
    observer: EngineObserver,
    mailbox: UnreliableMailbox,
) -> list[str]:
    """Run the plan and return every violation. The disaster strikes after `plan.seconds`."""
    headers = await _start(cluster)
    offers = await publish_offers(cluster, headers)
    at_s = cluster.loop.time() + plan.seconds
    disaster: Disaster = (
        Restore(plan.disaster, cluster, recorder, observer, at_s)
        if plan.disaster in RESTORES
        else Outage(plan.disaster, cluster, at_s)
    )
    workload = DisasterWorkload(cluster, headers, offers, disaster.key_times_s)

    async def serve(visit: Visit) -> None:
        await asyncio.sleep(visit.at_s)
        await workload.run_scenario(cluster.chance.dice(f"customer {visit.number}"))

    customers = asyncio.gather(*map(serve, plan.visits))
    cluster.buggify.is_disabled = False
    fault_task = asyncio.create_task(nemesis.inject_faults())
    await asyncio.sleep(plan.seconds)
    fault_task.cancel()
    await nemesis.heal()
    nemesis.log_event(plan.disaster)
    violations = await disaster.strike(workload)
    nemesis.log_event("recovery")
    await customers
    advance_mail_retries(cluster)
    violations += await await_convergence(cluster)
    violations += await _unfinished_work(cluster, workload)
    violations += await disaster.follow_up(workload)
    violations += await await_convergence(cluster)
    violations += await _unfinished_work(cluster, workload)
    violations += disaster.check(workload)
    violations += await checks.check_run(
        cluster, recorder.exchanges, mailbox, observer, disaster.excused_payments
    )
    return list(dict.fromkeys(violations))


async def _start(cluster: Cluster) -> dict[str, str]:
    """Start the hosts, and return the headers of the organizer's requests."""
    cluster.shop, random = Shop(cluster), cluster.chance.stream("hosts")
    for kind, max_hosts in (("registration", 2), ("processing", 2), ("notification", 1)):
        for number in range(random.randint(1, max_hosts)):
            host = cluster.add(f"{kind}-{number}", kind)
            host.release = NEW_RELEASE
            cluster.ensure_running(host)
    key_record, key = new_api_key(
        "acme", [Scope.WRITE, Scope.ADMIN], cluster.chance.of("api key"), cluster.clock
    )
    await cluster.access.add(key_record)
    while any(host.service is None for host in cluster.hosts.values()):  # noqa: ASYNC110 - time is virtual
        await asyncio.sleep(POLL_INTERVAL_S)
    return {"authorization": f"Bearer {key}"}


async def _unfinished_work(cluster: Cluster, workload: DisasterWorkload) -> list[str]:
    """Report unfinished jobs, partly completed bookings and wrongly recorded bank transfers."""
    store = RecordStore(cluster.shop.stored_documents, cluster.signer, cluster.chance.of("checks"), KIND, Job)
    jobs = {record.id: record.value for record in await store.page("acme", _JOBS_MAX)}
    registrations = cluster.registrations
    interrupted = workload.interrupted_cancellations
    exempt_bookings = {
        registration.booking for registration in registrations if registration.id in interrupted
    }
    return [
        *unfinished_jobs(jobs),
        *partial_bookings(
            registration for registration in registrations if registration.booking not in exempt_bookings
        ),
        *misrecorded_transfers(workload.transfers, registrations),
    ]
