"""`veltrix cluster rehearse`: injects a fault into a local cluster under load, and measures the recovery.

API clients register at a fixed rate, as in `veltrix load`, for several events so that several log partitions
are busy. They retry unanswered requests with the same idempotency key. Simulated browsers order free
tickets, and a few pay online. At the end, every client must have received a response and a mail, and the
responses, the exported registrations and the command log must agree.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from math import ceil
from typing import Any, Final

from veltrix.lab.browsers.pages import Result as Seen
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.cluster.failover import arm
from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.invariants.answers import Finding
from veltrix.lab.load.client import ClientError
from veltrix.lab.load.command import execute
from veltrix.lab.load.mailbox import wait_for_mails
from veltrix.lab.load.options import LoadOptions, Mix
from veltrix.lab.load.progress import NoProgress
from veltrix.lab.load.report import LoadReport
from veltrix.lab.rehearsal.buyers import Buyers
from veltrix.lab.rehearsal.commands import audit
from veltrix.lab.rehearsal.cpu_pressure import CpuPressure
from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME, WAIT_LIMIT_S, Fault, FaultContext, Measure
from veltrix.lab.rehearsal.fencing import RehearsalTimeline, fencing_evidence
from veltrix.lab.rehearsal.interruptions import StatusCallback, in_thread
from veltrix.lab.rehearsal.journeys import (
    browse,
    fit_rate,
    longest_wait_s,
    open_paid_event,
    slow_after_s,
    wait_after_s,
)
from veltrix.lab.rehearsal.measures import OffsetWatcher, acceptance_times, decision_times, longest_stall
from veltrix.lab.rehearsal.report import CHECKS, MONEY_CHECK, NO_TICKET_CHECK, Result
from veltrix.lab.rehearsal.stage import PATIENCE_S, Stage
from veltrix.ops.setup.cluster_files.topology import Kind

READY_TIMEOUT_S: Final = 240.0
_COLD_START_S: Final = 600.0
"""How much longer clients retry if the whole cluster must start again, which takes minutes on few cores."""
_READY_RETRY_S: Final = 2.0
_POLL_S: Final = 0.1
_REQUEST_TIMEOUT_S: Final = 8.0
_DECISION_WAIT_S: Final = 4
_MAIL_TIMEOUT_S: Final = 120.0
_CONNECTIONS_MIN: Final = 30
_NORMAL_SALE_S: Final = 15.0
"""How long the load outlasts the goal of a `Measure.RECOVERY`, to show that sales are normal."""
_BROWSER_SHARE: Final = 0.125
_BROWSERS_MIN_PER_S: Final = 1.0
"""With fewer browsers, a fault of a few seconds might meet none."""
_EXAMPLES_MAX: Final = 10
_REQUEST_MIX: Final = Mix(impatient=0.35)
"""The request mix. Impatient clients send `Prefer: wait=0`, so their responses measure intake alone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rehearsal:
    """The load of a rehearsal: browsers, and `rate_per_s` API clients per second over `events` events.

    The load starts `warm_up_s` before the fault and ends `cool_down_s` after healing.
    """

    rate_per_s: float = 40.0
    browsers_per_s: float = 0.0
    """The rate of browsers, if it exceeds an eighth of `rate_per_s`. The additional browsers do not pay."""
    events: int = 6
    warm_up_s: float = 5.0
    cool_down_s: float = 5.0
    fault_duration_factor: float = 1.0
    """The factor by which the fault's standard duration is multiplied."""
    seed: int = 1

    def scaled(self, factor: float) -> Rehearsal:
        return replace(self, rate_per_s=self.rate_per_s * factor, browsers_per_s=self.browsers_per_s * factor)

    def adapted_to(self, fault: Fault) -> Rehearsal:
        """Return the load for this fault."""
        scaled = self.scaled(fault.load_factor)
        if fault.measure is Measure.RECOVERY and fault.goal_s is not None:
            return replace(scaled, cool_down_s=fault.goal_s + _NORMAL_SALE_S)
        return scaled

    def browser_rates(self, fault: Fault) -> list[float]:
        """Return the rates of the browsers that order free tickets, and of those that pay."""
        if fault.is_total_outage:
            return []
        usual_per_s = max(self.rate_per_s * _BROWSER_SHARE, 0 if fault.with_buyers else _BROWSERS_MIN_PER_S)
        paying_per_s = usual_per_s / 2
        total_per_s = max(self.browsers_per_s, usual_per_s)
        return [total_per_s - paying_per_s, paying_per_s]


@dataclass(slots=True)
class _StartCounter:
    """A `ProgressListener` that counts the loads whose people have begun to arrive."""

    count: int = 0

    async def wait_for(self, loads: Sequence[asyncio.Task[Any]]) -> None:
        """Wait until all load generators have started. If a generator fails first, raise its error."""
        while self.count < len(loads):
            await asyncio.sleep(_POLL_S)
            for load in loads:
                if load.done():
                    load.result()

    def phase(self, name: str, total: int) -> None:
        del total
        if name in ("registering", "browsing"):
            self.count += 1

    def reached(self, done: int) -> None:
        """Ignore the progress."""


async def warm_up(stage: Stage, rehearsal: Rehearsal, report_status: StatusCallback) -> None:
    """Run the load without a fault, so that the first measurement does not include the cluster's start."""
    report_status("Warming up")
    for load in (rehearsal.scaled(0.5), rehearsal):
        await _trial(stage, load)


async def fit_to_machine(stage: Stage, rehearsal: Rehearsal, report_status: StatusCallback) -> Rehearsal:
    """Warm the cluster up, and return the rehearsal with a load that this machine holds."""
    highest_per_s = rehearsal.browsers_per_s or rehearsal.rate_per_s
    held_per_s = await fit_rate(
        highest_per_s, lambda per_s: _trial(stage, rehearsal.scaled(per_s / highest_per_s)), report_status
    )
    return rehearsal.scaled(held_per_s / highest_per_s)


async def _trial(stage: Stage, rehearsal: Rehearsal) -> float:
    """Run a short load without a fault, and return the longest wait."""
    short = replace(rehearsal, warm_up_s=0, cool_down_s=0)
    loads, browser_loads = await _start_loads(stage, FAULTS_BY_NAME["nothing"], short, _StartCounter())
    await asyncio.gather(*loads, *browser_loads)
    return max(longest_wait_s(load.result().visits) for load in browser_loads)


async def rehearse(
    stage: Stage, fault: Fault, rehearsal: Rehearsal, report_status: StatusCallback = lambda text: None
) -> Result:
    """Rehearse one fault. Raises `ClusterError` if that is not possible."""
    cluster = stage.cluster
    report_status("waiting until all is ready")
    await wait_until_ready(cluster)
    context = FaultContext(cluster, (), OffsetWatcher(cluster.plan.nodes_of(Kind.PROCESSING)), stage.provider)
    has_early_failover = cluster.plan.has_early_failover
    if has_early_failover and fault.follows_failover:
        await arm(cluster)
    if fault.prepare is not None:
        report_status("setting the scene")
        await asyncio.to_thread(fault.prepare, context)
        await wait_until_ready(cluster)
    if has_early_failover:
        report_status("early failover stays suspended" if fault.follows_failover else "arming early failover")
        await arm(cluster, keeps_suspension=fault.follows_failover)
    fault = replace(fault, duration_s=fault.duration_s * rehearsal.fault_duration_factor)
    rehearsal = rehearsal.adapted_to(fault)
    buyers = None
    try:
        if fault.with_buyers:
            report_status("selling the first tickets")
            buyers = Buyers(stage.shop(fault.duration_s + PATIENCE_S), stage.provider)
            await buyers.prepare()
        with context.slowdowns:
            return await _rehearse_under_load(stage, context, fault, rehearsal, report_status, buyers)
    except ClientError as error:
        raise ClusterError(f"the load could not go on: {error}") from error
    finally:
        if buyers is not None:
            await buyers.close()


async def _rehearse_under_load(
    stage: Stage,
    context: FaultContext,
    fault: Fault,
    rehearsal: Rehearsal,
    report_status: StatusCallback,
    buyers: Buyers | None,
) -> Result:
    cluster, offsets, started = context.cluster, context.offsets, _StartCounter()
    loads, browser_loads = await _start_loads(stage, fault, rehearsal, started)
    watcher = asyncio.create_task(offsets.watch())
    timeline, money_violations = RehearsalTimeline(), list[str]()
    try:
        await started.wait_for([*loads, *browser_loads])
        report_status("load runs")
        await asyncio.sleep(rehearsal.warm_up_s)
        context.partitions = _busy_partitions(offsets)
        timeline.record_log_sizes(cluster)
        pressure = CpuPressure()
        timeline.injection_started_s = time.monotonic()
        await asyncio.to_thread(fault.inject, context)
        report_status(
            f"struck: {', '.join(node.name for node in context.victims) or context.host or fault.description}"
        )
        await (asyncio.sleep(fault.duration_s) if buyers is None else buyers.run_for(fault.duration_s))
        cpu_pressure = pressure.share()
        timeline.healing_started_s = time.monotonic()
        await asyncio.to_thread(fault.heal, context)
        timeline.healing_ended_s = time.monotonic()
        report_status("healed; waiting until everybody is answered and told")
        if buyers is not None:
            money_violations = await buyers.violations()
            timeline.payments_checked_s = time.monotonic()
        reports, browser_reports = await asyncio.gather(*loads), await asyncio.gather(*browser_loads)
        # Reading the spool blocks the event loop, which would add to the waits of the last browsers.
        reports = [await _with_mail_check(stage, report) for report in reports]
        browser_reports = [
            replace(report, orders=await _with_mail_check(stage, report.orders)) for report in browser_reports
        ]
        try:
            await wait_until_ready(cluster, after_fault=True)
        except ClusterError as error:
            timeline.restart_error = f"not all came back: {error}".partition("\n")[0]
        timeline.ready_s = time.monotonic()
    finally:
        for task in (*loads, *browser_loads, watcher):
            task.cancel()
        await asyncio.gather(*loads, *browser_loads, watcher, return_exceptions=True)
    report_status("auditing")
    audit_report = await asyncio.to_thread(audit, cluster)
    result = _evaluate(fault, context, timeline, reports, browser_reports, audit_report)
    result = replace(
        result,
        cpu_pressure=cpu_pressure,
        api_clients_per_s=rehearsal.rate_per_s,
        browsers_per_s=sum(rehearsal.browser_rates(fault)),
        wait_limit_s=WAIT_LIMIT_S if cluster.plan.has_early_failover and fault.is_single else None,
    )
    return result if buyers is None else _with_payments(result, buyers, timeline, money_violations)


async def _start_loads(
    stage: Stage, fault: Fault, rehearsal: Rehearsal, started: _StartCounter
) -> tuple[list[asyncio.Task[LoadReport]], list[asyncio.Task[BrowserReport]]]:
    """Start the API clients and the browsers."""
    # There are two browser loads or none. The first creates its own free event (None), and the second pays.
    browser_rehearsals = [
        replace(rehearsal, rate_per_s=per_s, events=1) for per_s in rehearsal.browser_rates(fault)
    ]
    events = [None, await open_paid_event(stage)] if browser_rehearsals else []
    loads = [
        asyncio.create_task(execute(options, started)) for options in _load_options(stage, fault, rehearsal)
    ]
    standstill_s = fault.duration_s if fault.measure is Measure.RECOVERY else 0.0
    browser_loads = [
        asyncio.create_task(
            browse(
                stage, next(_load_options(stage, fault, browsers)), event, started, standstill_s=standstill_s
            )
        )
        for browsers, event in zip(browser_rehearsals, events, strict=True)
    ]
    return loads, browser_loads


async def _with_mail_check(stage: Stage, report: LoadReport) -> LoadReport:
    problems = await wait_for_mails(report.history, (stage.spool,), NoProgress(), _MAIL_TIMEOUT_S)
    return replace(report, findings=(*report.findings, Finding.of("untold", problems)))


def _with_payments(
    result: Result, buyers: Buyers, timeline: RehearsalTimeline, money_violations: Sequence[str]
) -> Result:
    """Add the outcome of the buyers' payments to a result."""
    return replace(
        result,
        buyers=len(buyers.all),
        settled_after_s=timeline.payments_checked_s - timeline.healing_ended_s,
        checks=result.checks | {MONEY_CHECK: len(money_violations)},
        examples=(*money_violations, *result.examples)[:_EXAMPLES_MAX],
    )


def _load_options(stage: Stage, fault: Fault, rehearsal: Rehearsal) -> Iterator[LoadOptions]:
    cluster = stage.cluster
    fault_duration_s = fault.duration_s
    urls = [f"http://{node.endpoint('http')}" for node in cluster.plan.nodes_of(Kind.REGISTRATION)]
    rate_per_s = rehearsal.rate_per_s / rehearsal.events
    duration_s = rehearsal.warm_up_s + fault_duration_s + rehearsal.cool_down_s
    people = rate_per_s * duration_s
    # Enough connections for everybody who waits during the fault, first for a 202 and then by polling.
    connections = max(_CONNECTIONS_MIN, ceil(2 * rate_per_s * (fault_duration_s + 10)))
    for number in range(rehearsal.events):
        first_url, *other_urls = urls[number % len(urls) :] + urls[: number % len(urls)]
        yield LoadOptions(
            url=first_url,
            other_urls=tuple(other_urls),
            api_key=stage.api_key,
            registrants=connections,
            rate_per_s=rate_per_s,
            duration_s=duration_s,
            seed=rehearsal.seed * 100 + number,
            run_tag=f"{fault.name[:12]}-{secrets.token_hex(3)}",
            capacity=round(people * 0.8),
            waitlist=round(people * 0.4),
            title=f"Rehearsal of {fault.name}",
            mix=_REQUEST_MIX,
            timeout_s=_REQUEST_TIMEOUT_S,
            wait_s=_DECISION_WAIT_S,
            patience_s=fault_duration_s + PATIENCE_S + (_COLD_START_S if fault.is_total_outage else 0),
        )


def _busy_partitions(offsets: OffsetWatcher) -> list[int]:
    """Return the partitions whose offsets advance under this load."""
    partitions = {
        partition
        for samples in offsets.samples.values()
        for sample in samples
        for partition in sample.offsets
    }
    # The first sample of an idle partition also counts as progress, so require several advances.
    return sorted(partition for partition in partitions if len(offsets.progress_times(partition)) > 2)


async def wait_until_ready(cluster: LocalCluster, *, after_fault: bool = False) -> None:
    """Restart any stopped nodes, and wait until all nodes are ready."""
    nodes = cluster.plan.nodes
    deadline_s = time.monotonic() + READY_TIMEOUT_S
    while True:
        with suppress(ClusterError):
            await asyncio.to_thread(cluster.start, nodes)
        try:
            await in_thread(partial(cluster.wait_ready, nodes, timeout_s=READY_TIMEOUT_S / 4))
        except ClusterError:
            if time.monotonic() > deadline_s:
                raise
        else:
            break
        await asyncio.sleep(_READY_RETRY_S)
    if after_fault:
        await asyncio.sleep(_READY_RETRY_S)  # allow another metrics sample of the recovered nodes


def _sum_findings(reports: Sequence[LoadReport]) -> tuple[dict[str, int], list[str]]:
    """Return the number of violations of each check, and examples of them."""
    violation_counts = dict.fromkeys(CHECKS, 0)
    examples: list[str] = []
    for report in reports:
        for finding in report.findings:
            violation_counts[finding.check] += finding.breaches
            examples += [f"{finding.check}: {text}" for text in finding.examples]
    return violation_counts, examples


def _evaluate(
    fault: Fault,
    context: FaultContext,
    timeline: RehearsalTimeline,
    reports: Sequence[LoadReport],
    browser_reports: Sequence[BrowserReport],
    audit_report: dict[str, Any],
) -> Result:
    histories = [report.history for report in reports]
    from_s, until_s = timeline.injection_started_s, timeline.healing_started_s
    if fault.goal_s is None:  # no failover is expected, so the measurement includes the healing
        until_s = timeline.healing_ended_s
    decision_stalls = [longest_stall(decision_times(history), from_s, until_s) for history in histories]
    intake_stalls = [longest_stall(acceptance_times(history), from_s, until_s) for history in histories]
    offset_stalls_s = [
        context.offsets.longest_pause_s(partition, from_s, until_s) for partition in context.partitions
    ]
    violation_counts, examples = _sum_findings([*reports, *(report.orders for report in browser_reports)])
    visits = [visit for report in browser_reports for visit in report.visits]
    violation_counts[NO_TICKET_CHECK] = sum(visit.result is not Seen.TICKET for visit in visits)
    last_decision_s = max(
        (done_s for history in histories for _, done_s in decision_times(history)), default=from_s
    )
    evidence, violations = fencing_evidence(context, timeline)
    if timeline.restart_error:
        violations.append(timeline.restart_error)
    hand_over_s = context.offsets.hand_over_s(from_s, until_s)
    recovered_s = from_s + hand_over_s if fault.measure is Measure.HAND_OVER else max(decision_stalls).ended_s
    return Result(
        fault=fault.name,
        journeys=len(visits),
        longest_wait_s=longest_wait_s(visits),
        after_recovery_s=wait_after_s(
            visits, timeline.healing_ended_s if fault.recovers_only_when_healed else recovered_s
        ),
        hand_over_s=hand_over_s,
        recovery_s=slow_after_s(visits, timeline.healing_started_s, WAIT_LIMIT_S),
        deciding_s=max(decision_stalls).length_s,
        intake_s=max(intake_stalls).length_s,
        offsets_s=max(offset_stalls_s, default=0.0),
        measure=fault.measure,
        goal_s=fault.goal_s,
        stalled_events=sum(stall.length_s > 0 for stall in decision_stalls),
        answered_after_s=max(0.0, last_decision_s - timeline.healing_ended_s),
        ready_after_s=timeline.ready_s - timeline.healing_ended_s,
        people=sum(report.people for report in reports),
        commands=sum(len(history.commands) for history in histories),
        repeated=sum(report.retries for report in reports),
        followed=sum(report.polls for report in reports),
        checks=violation_counts,
        examples=tuple([*examples, *violations][:_EXAMPLES_MAX]),
        audit=str(audit_report.get("verdict", "no verdict")),
        audit_reason=str(audit_report.get("reason", "")),
        victims=tuple(node.name for node in context.victims),
        evidence=(*context.evidence, *evidence),
        fenced=not violations,
        at_unix_s=time.time(),
    )


def failed_rehearsal(fault: Fault, error: Exception) -> Result:
    """Return the result of a rehearsal that could not be completed."""
    no_violations = dict.fromkeys(CHECKS, 0)
    return Result(
        fault=fault.name,
        measure=fault.measure,
        goal_s=fault.goal_s,
        checks=no_violations,
        error=f"{type(error).__name__}: {error}",
        at_unix_s=time.time(),
    )
