"""`veltrix cluster rehearse --rush`: a crowd of browsers orders tickets, and a leader is killed meanwhile.

The fault strikes when a third of the orders are decided. The killed node stays down until everybody has a
result, so only a failover can end a wait.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from veltrix.domain.identifiers import partition_of
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.cluster.failover import arm
from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.load.platform import LocalPlatform
from veltrix.lab.rehearsal.commands import audit
from veltrix.lab.rehearsal.faults import Fault, FaultContext
from veltrix.lab.rehearsal.interruptions import StatusCallback
from veltrix.lab.rehearsal.journeys import open_paid_event, paying
from veltrix.lab.rehearsal.measures import OffsetWatcher
from veltrix.lab.rehearsal.rehearse import wait_until_ready
from veltrix.lab.rehearsal.rush_report import ONE_MACHINE, RushResult
from veltrix.lab.rehearsal.stage import PATIENCE_S, Stage, set_up_stage
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

FAULTS: Final = ("nothing", "processing-kill", "kafka-leader-kill", "postgres-node-kill")
_WARM_UP: Final = 2_000
"""The browsers that warm up a new process. A broker compiles its code during their orders."""
_TICKETS_PER_BROWSER: Final = 3
_POLL_S: Final = 0.25
_POOL_TIMEOUT: Final = b"connections are in use"


@dataclass(frozen=True, slots=True)
class Rush:
    """Browsers that arrive within `over_s`. If `pays` is set, they pay online."""

    browsers: int
    over_s: float = 0.0
    pays: bool = False

    def options(self, url: str, api_key: str, spool: Path) -> BrowserOptions:
        load = LoadOptions(
            url=url,
            api_key=api_key,
            registrants=self.browsers,
            capacity=_TICKETS_PER_BROWSER * max(self.browsers, 100),
            waitlist=None,
            title="Rehearsal of a rush",
            spools=(spool,),
            mail_timeout_s=PATIENCE_S,
        )
        return BrowserOptions(load=load, over_s=self.over_s, reloads=0.0)


async def rehearse_rushes(
    cluster: LocalCluster, rush: Rush, faults: Sequence[Fault], repeat: int, report_status: StatusCallback
) -> list[RushResult]:
    """Return the results on one machine, and then on the cluster with each fault."""
    results: list[RushResult] = []

    def record(result: RushResult) -> None:
        results.append(result)
        title = " ".join([result.fault, *result.victims])
        report_status(f"{title}: the longest wait is {result.longest_wait_s:.1f} s")

    warm_up = Rush(min(rush.browsers, _WARM_UP))
    if not (rush.pays or rush.over_s):  # otherwise the provider or the arrivals decide the time
        report_status("one machine, for comparison")
        with TemporaryDirectory(prefix="veltrix-rush-") as directory:
            platform = await asyncio.to_thread(LocalPlatform.start, Path(directory))
            try:
                access = platform.url, await asyncio.to_thread(platform.new_key), platform.spool
                await execute(warm_up.options(*access))
                for _ in range(repeat):
                    record(RushResult.of(ONE_MACHINE, await execute(rush.options(*access), None, platform)))
            finally:
                platform.stop()
    async with set_up_stage(cluster, report_status, rush.browsers) as stage:
        report_status("warming up")
        for _ in range(3):
            await run_rush(stage, warm_up)
        for fault in [fault for fault in faults for _ in range(repeat)]:
            if results and results[-1].victims:  # the killed nodes were restarted, and are cold
                await run_rush(stage, warm_up)
            record(await _rehearse(stage, rush, fault))
    return results


async def run_rush(stage: Stage, rush: Rush, admit: Callable[[Visit], bool] | None = None) -> BrowserReport:
    """Let the browsers order for a new event, and check their orders and mails."""
    url = f"{stage.url}/e/{await open_paid_event(stage)}" if rush.pays else stage.url
    async with paying(stage) as pay:
        options = replace(rush.options(url, stage.api_key, stage.spool), pay=pay, admit=admit)
        return await execute(options, None, stage)


async def _rehearse(stage: Stage, rush: Rush, fault: Fault) -> RushResult:
    cluster = stage.cluster
    if cluster.plan.has_early_failover:
        await arm(cluster)
    context = FaultContext(cluster, (), OffsetWatcher(cluster.plan.nodes_of(Kind.PROCESSING), interval_s=1.0))
    visits: list[Visit] = []

    def admit(visit: Visit) -> bool:
        visits.append(visit)
        return True

    def is_one_third_decided() -> bool:
        return 3 * sum(visit.decided_ns > 0 for visit in visits) >= rush.browsers

    timeouts_before = _count_pool_timeouts(cluster)
    browsing = asyncio.create_task(run_rush(stage, rush, admit))
    watching = asyncio.create_task(context.offsets.watch())
    try:
        while not (is_one_third_decided() or browsing.done()):  # noqa: ASYNC110 - visits have no event
            await asyncio.sleep(_POLL_S)
        watching.cancel()
        # All visits are for the same event, so the first visit gives the partition.
        context.partitions = [partition_of(visit.event.rules.event) for visit in visits[:1]]
        await asyncio.to_thread(fault.inject, context)
        served = sum(visit.result is not None for visit in visits)
        result = RushResult.of(fault.name, await browsing)
    finally:
        browsing.cancel()
        watching.cancel()
    if context.victims and served == rush.browsers:
        raise ClusterError("the rush was over before the fault", "use more browsers, or --over")
    timeouts = _count_pool_timeouts(cluster) - timeouts_before
    await wait_until_ready(cluster)
    report = await asyncio.to_thread(audit, cluster)
    audit_failures = [] if report.get("verdict") == "PASS" else [f"the audit failed: {report.get('reason')}"]
    return replace(
        result,
        victims=tuple(node.name for node in context.victims),
        pool_timeouts=timeouts,
        cpu_ms=None if context.victims else result.cpu_ms,  # the CPU time of a killed process is lost
        failures=(*result.failures, *audit_failures),
    )


def _count_pool_timeouts(cluster: LocalCluster) -> int:
    logs = [cluster.registry.log(node.name) for node in cluster.plan.nodes_of(*SERVICES)]
    return sum(log.read_bytes().count(_POOL_TIMEOUT) for log in logs)
