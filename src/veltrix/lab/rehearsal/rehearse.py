"""`veltrix cluster rehearse`: injects faults into a cluster under load, measures the recovery, and checks
everything.

The load is the open loop of `veltrix load` on several events, so that several partitions are busy. Clients
repeat unanswered requests under the same key. At the end all have their answer and their mail, and answers,
exported ledger and log are compared.
"""

from __future__ import annotations

import asyncio
import json
import secrets
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from math import ceil
from typing import Any, Final

import httpx

from veltrix.lab.cluster.local import ClusterError, LocalCluster
from veltrix.lab.load.client import ClientError
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import LoadOptions, Mix
from veltrix.lab.load.report import LoadReport
from veltrix.lab.rehearsal.buyers import Buyers
from veltrix.lab.rehearsal.faults import Fault, FaultContext
from veltrix.lab.rehearsal.measures import OffsetWatcher, acceptance_times, decision_times, longest_stall
from veltrix.lab.rehearsal.provider import running_provider
from veltrix.lab.rehearsal.report import CHECKS, MONEY, Result
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.cluster_files.topology import Kind

_STEPS_DOWN: Final = frozenset({"fenced", "partition_interrupted", "partition_lost", "lease_lost"})
_TAKES: Final = "partition_taken"


@dataclass(slots=True)
class Moments:
    """The moments of a rehearsal in monotonic seconds, and the length of each log when the fault began.

    `absent` names nodes that did not come back.
    """

    struck_s: float = 0.0
    done_s: float = 0.0
    healing_s: float = 0.0
    healed_s: float = 0.0
    settled_s: float = 0.0
    ready_s: float = 0.0
    absent: str = ""
    logs: dict[str, int] = field(default_factory=dict)

    def remember(self, cluster: LocalCluster) -> None:
        """Store the current length of processing's logs."""
        for node in cluster.plan.of(Kind.PROCESSING):
            path = cluster.registry.log(node.name)
            self.logs[node.name] = path.stat().st_size if path.exists() else 0


def fencing_evidence(context: FaultContext, moments: Moments) -> tuple[list[str], list[str]]:
    """Return evidence that sidelined processes were fenced, and violations."""
    evidence: list[str] = []
    broken: list[str] = []
    for node in context.sidelined:
        after = context.offsets.first_after(node.name, moments.healing_s)
        entries = entries_of(context.cluster, node.name, moments.logs.get(node.name, 0))
        downs = [entry for entry in entries if entry.get("message") in _STEPS_DOWN]
        fenced = sum(entry["message"] == "fenced" for entry in downs)
        takers, taken = _taken(context, moments, node.name)
        if takers:
            evidence.append(f"{', '.join(sorted(takers))} took partitions under higher terms")
        else:
            broken.append(f"nobody took the partitions of {node.name}")
        if fenced:
            evidence.append(f"{node.name} was fenced {fenced} times")
        if after is None:
            continue
        for partition, taken_at in sorted(taken.items()):
            stands = after.offsets.get(partition)
            if stands is None or _takes_back(entries, partition):
                continue
            if stands > taken_at:
                broken.append(f"{node.name} went on deciding partition {partition} beyond {taken_at}")
            else:
                evidence.append(f"{node.name} left partition {partition} at {stands}, taken at {taken_at}")
    return evidence, broken


def _taken(context: FaultContext, moments: Moments, name: str) -> tuple[set[str], dict[int, int]]:
    """Return who took partitions over since the fault, and at which offset first."""
    takers: set[str] = set()
    taken: dict[int, int] = {}
    for other in context.offsets.nodes:
        if other.name == name:
            continue
        for entry in entries_of(context.cluster, other.name, moments.logs.get(other.name, 0)):
            if entry.get("message") == _TAKES:
                takers.add(other.name)
                partition, offset = int(str(entry["partition"])), int(str(entry["next_offset"]))
                taken[partition] = min(offset, taken.get(partition, offset))
    return takers, taken


def _takes_back(entries: list[dict[str, object]], partition: int) -> bool:
    return any(entry.get("message") == _TAKES and entry.get("partition") == partition for entry in entries)


def entries_of(cluster: LocalCluster, name: str, start: int) -> list[dict[str, object]]:
    """Return the log entries of a process after the first `start` bytes."""
    try:
        with cluster.registry.log(name).open("rb") as log:
            log.seek(start)
            lines = log.read().splitlines()
    except OSError:
        return []
    entries = []
    for line in lines:
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        if isinstance(entry, dict):
            entries.append(entry)
    return entries


READY_S: Final = 240.0
_READY_AGAIN_S: Final = 2.0
_PATIENCE_S: Final = 120.0
_TRY_S: Final = 8.0
_WAIT_S: Final = 4
_TELLING_S: Final = 120.0
_CONNECTIONS_MIN: Final = 30
_RATE_WITH_BUYERS: Final = 0.05
_ORGANIZER: Final = "rehearsal"
_EXAMPLES: Final = 10
_MIX: Final = Mix(impatient=0.35)

Say = Callable[[str], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class Rehearsal:
    """The load of a rehearsal: `rate_per_s` people in total over `events` events, for `warm_s` before the
    fault and at least `after_s` after healing."""

    rate_per_s: float = 40.0
    events: int = 6
    warm_s: float = 6.0
    after_s: float = 12.0
    hold_share: float = 1.0
    seed: int = 1


@dataclass(slots=True)
class _Started:
    """Signals when a load test starts its clock; a `ProgressListener`."""

    running: asyncio.Event = field(default_factory=asyncio.Event)

    def phase(self, name: str, total: int) -> None:
        """A part of the run begins."""
        del total
        if name == "registering":
            self.running.set()

    def reached(self, done: int) -> None:
        """Ignore it."""


def new_key(cluster: LocalCluster) -> str:
    """Create an API key that may do everything, as an operator does."""
    scopes = ("--scope", "write", "--scope", "admin")
    made = _veltrix(cluster, "key", "create", "--organizer", _ORGANIZER, *scopes, "--json")
    if made.returncode:
        raise ClusterError(f"no API key could be made: {made.stderr.strip()}")
    return str(json.loads(made.stdout)["key"])


def audit(cluster: LocalCluster) -> dict[str, Any]:
    """Return the result of `veltrix audit`."""
    done = _veltrix(cluster, "audit", "--json")
    try:
        said: dict[str, Any] = json.loads(done.stdout)
    except ValueError:
        return {"verdict": "no verdict", "reason": done.stderr.strip()[-300:] or f"code {done.returncode}"}
    return said


def _veltrix(cluster: LocalCluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    configuration = str(cluster.directory / "veltrix.toml")
    return subprocess.run(
        [sys.executable, "-m", "veltrix", *arguments, "--config", configuration],
        capture_output=True,
        text=True,
        check=False,
        cwd=cluster.directory,
    )


async def rehearse(
    cluster: LocalCluster, fault: Fault, rehearsal: Rehearsal, key: str, say: Say = lambda text: None
) -> Result:
    """Rehearse one fault. Raises `ClusterError` if that is not possible."""
    say("waiting until all is ready")
    await _all_ready(cluster)
    context = FaultContext(cluster, (), OffsetWatcher(cluster.plan.of(Kind.PROCESSING)))
    if fault.prepare is not None:
        say("setting the scene")
        await asyncio.to_thread(fault.prepare, context)
        await _all_ready(cluster)
    hold_s = fault.hold_s * rehearsal.hold_share
    try:
        if not fault.buyers:
            return await _under_load(context, fault, rehearsal, key, say, None)
        say("selling the first tickets")
        rehearsal = replace(rehearsal, rate_per_s=rehearsal.rate_per_s * _RATE_WITH_BUYERS)
        async with _selling(context, key, hold_s + _PATIENCE_S) as buyers:
            return await _under_load(context, fault, rehearsal, key, say, buyers)
    except ClientError as error:
        raise ClusterError(f"the load could not go on: {error}") from error


@asynccontextmanager
async def _selling(context: FaultContext, key: str, patience_s: float) -> AsyncIterator[Buyers]:
    """Buyers who pay at a stand-in for the provider. Registration is restarted to use it, and afterwards."""
    cluster, urls = context.cluster, _urls(context.cluster)
    nodes = cluster.plan.of(Kind.REGISTRATION)
    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(httpx.AsyncClient(trust_env=False))
        webhook_url = f"{urls[0]}/payment-notices/stripe/{_ORGANIZER}"
        provider = await stack.enter_async_context(
            running_provider(cluster.plan.gateway, client, webhook_url)
        )
        context.provider = provider
        context.cluster = replace(cluster, variables={"VELTRIX_PAYMENTS_STRIPE_URL": provider.url})
        stack.push_async_callback(asyncio.to_thread, cluster.restart, nodes)
        await asyncio.to_thread(context.cluster.restart, nodes)
        buyers = Buyers(Shop(client, urls, key, patience_s), provider)
        stack.push_async_callback(buyers.close)
        await buyers.prepare()
        yield buyers


def _urls(cluster: LocalCluster) -> list[str]:
    return [f"http://{node.endpoint('http')}" for node in cluster.plan.of(Kind.REGISTRATION)]


async def _under_load(
    context: FaultContext, fault: Fault, rehearsal: Rehearsal, key: str, say: Say, buyers: Buyers | None
) -> Result:
    cluster, offsets, hold_s = context.cluster, context.offsets, fault.hold_s * rehearsal.hold_share
    looking = asyncio.create_task(offsets.watch())
    started = [_Started() for _ in range(rehearsal.events)]
    loads = [
        asyncio.create_task(execute(options, watcher))
        for options, watcher in zip(_loads(cluster, fault, rehearsal, hold_s, key), started, strict=True)
    ]
    moments, wrong_money = Moments(), list[str]()
    try:
        await _until_running(loads, started)
        say("load runs")
        await asyncio.sleep(rehearsal.warm_s)
        context.partitions = _busy(offsets)
        moments.remember(cluster)
        moments.struck_s = time.monotonic()
        await asyncio.to_thread(fault.inject, context)
        moments.done_s = time.monotonic()
        say(f"struck: {', '.join(node.name for node in context.victims) or context.host or fault.says}")
        await (asyncio.sleep(hold_s) if buyers is None else buyers.during(hold_s))
        moments.healing_s = time.monotonic()
        await asyncio.to_thread(fault.heal, context)
        moments.healed_s = time.monotonic()
        say("healed; waiting until everybody is answered and told")
        if buyers is not None:
            wrong_money = await buyers.violations()
            moments.settled_s = time.monotonic()
        reports = list(await asyncio.gather(*loads))
        try:
            await _all_ready(cluster, heal=context)
        except ClusterError as error:
            moments.absent = f"not all came back: {error}".partition("\n")[0]
        moments.ready_s = time.monotonic()
    finally:
        for task in (*loads, looking):
            task.cancel()
        await asyncio.gather(*loads, looking, return_exceptions=True)
    say("auditing")
    audited = await asyncio.to_thread(audit, cluster)
    result = _judged(fault, context, moments, reports, audited)
    if buyers is None:
        return result
    return replace(
        result,
        buyers=len(buyers.all),
        settled_after_s=moments.settled_s - moments.healed_s,
        checks=result.checks | {MONEY: len(wrong_money)},
        examples=(*wrong_money, *result.examples)[:_EXAMPLES],
    )


def _loads(
    cluster: LocalCluster, fault: Fault, rehearsal: Rehearsal, hold_s: float, key: str
) -> Iterator[LoadOptions]:
    doors = _urls(cluster)
    spools = tuple({cluster.directory / "spool"})
    rate_per_s = rehearsal.rate_per_s / rehearsal.events
    duration_s = rehearsal.warm_s + hold_s + max(rehearsal.after_s, fault.goal_s or 0.0)
    people = rate_per_s * duration_s
    # Enough for all who wait at a time: each is held open for a while, then follows a 202.
    connections = max(_CONNECTIONS_MIN, ceil(2 * rate_per_s * (hold_s + 10)))
    for number in range(rehearsal.events):
        first, *also = doors[number % len(doors) :] + doors[: number % len(doors)]
        yield LoadOptions(
            url=first,
            also=tuple(also),
            api_key=key,
            registrants=connections,
            rate_per_s=rate_per_s,
            duration_s=duration_s,
            seed=rehearsal.seed * 100 + number,
            run_tag=f"{fault.name[:12]}-{secrets.token_hex(3)}",
            capacity=round(people * 0.8),
            waitlist=round(people * 0.4),
            title=f"Rehearsal of {fault.name}",
            mix=_MIX,
            timeout_s=_TRY_S,
            wait_s=_WAIT_S,
            patience_s=hold_s + _PATIENCE_S,
            spools=spools,
            telling_s=_TELLING_S,
        )


async def _until_running(loads: Sequence[asyncio.Task[LoadReport]], started: Sequence[_Started]) -> None:
    """Return when all clocks run; a load that ends before says why."""
    waiting = asyncio.create_task(_all_running(started))
    await asyncio.wait({waiting, *loads}, return_when=asyncio.FIRST_COMPLETED)
    for load in loads:
        if load.done():
            load.result()
    await waiting


async def _all_running(started: Sequence[_Started]) -> None:
    for one in started:
        await one.running.wait()


def _busy(offsets: OffsetWatcher) -> list[int]:
    """The partitions that move under this load."""
    seen = {
        partition
        for samples in offsets.samples.values()
        for sample in samples
        for partition in sample.offsets
    }
    return sorted(partition for partition in seen if len(offsets.moves(partition)) > 2)


async def _all_ready(cluster: LocalCluster, heal: FaultContext | None = None) -> None:
    """Everything runs and does its work; what a fault ended for good is started again."""
    nodes = cluster.plan.nodes
    deadline_s = time.monotonic() + READY_S
    while True:
        with suppress(ClusterError):
            await asyncio.to_thread(cluster.start, nodes)
        try:
            await asyncio.to_thread(cluster.wait_ready, nodes, lambda *_: None, READY_S / 4)
        except ClusterError:
            if time.monotonic() > deadline_s:
                raise
        else:
            break
        await asyncio.sleep(_READY_AGAIN_S)
    if heal is not None:
        await asyncio.sleep(_READY_AGAIN_S)  # one more look at metrics and logs of who came back


def _judged(
    fault: Fault,
    context: FaultContext,
    moments: Moments,
    reports: Sequence[LoadReport],
    audited: dict[str, Any],
) -> Result:
    histories = [report.history for report in reports]
    from_s, until_s = moments.struck_s, moments.healing_s
    if fault.goal_s is None:
        until_s = moments.healed_s
    deciding = [longest_stall(decision_times(history), from_s, until_s) for history in histories]
    intake = [longest_stall(acceptance_times(history), from_s, until_s) for history in histories]
    offsets = [context.offsets.pause_of(partition, from_s, until_s) for partition in context.partitions]
    findings = dict.fromkeys(CHECKS, 0)
    examples: list[str] = []
    for report in reports:
        for finding in report.findings:
            findings[finding.check] += finding.breaches
            examples += [f"{finding.check}: {text}" for text in finding.examples]
    last_s = max((done_s for history in histories for _, done_s in decision_times(history)), default=from_s)
    evidence, broken = fencing_evidence(context, moments)
    broken += [moments.absent] if moments.absent else []
    return Result(
        fault=fault.name,
        deciding_s=max(deciding, default=0.0),
        intake_s=max(intake, default=0.0),
        offsets_s=max(offsets, default=0.0),
        measure=fault.measure,
        goal_s=fault.goal_s,
        stalled_events=sum(pause_s > 0 for pause_s in deciding),
        answered_after_s=max(0.0, last_s - moments.healed_s),
        ready_after_s=moments.ready_s - moments.healed_s,
        people=sum(report.people for report in reports),
        commands=sum(len(history.commands) for history in histories),
        repeated=sum(report.repeated for report in reports),
        followed=sum(report.followed for report in reports),
        checks=findings,
        examples=tuple([*examples, *broken][:_EXAMPLES]),
        audit=str(audited.get("verdict", "no verdict")),
        audit_reason=str(audited.get("reason", "")),
        victims=tuple(node.name for node in context.victims),
        evidence=tuple(evidence),
        fenced=not broken,
        at_unix_s=time.time(),
    )


def failed_rehearsal(fault: Fault, error: Exception) -> Result:
    """Return the result of a rehearsal that could not be completed."""
    nothing = dict.fromkeys(CHECKS, 0)
    return Result(
        fault=fault.name,
        measure=fault.measure,
        goal_s=fault.goal_s,
        checks=nothing,
        error=f"{type(error).__name__}: {error}",
        at_unix_s=time.time(),
    )
