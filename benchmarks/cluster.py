"""`python -m benchmarks.cluster`: how fast a cluster on this machine is, and where the time goes.

Real processes and engines share the machine with the load generator. So the figures show what each part
costs, not what separate machines would reach. Goals are printed beside them and not enforced.
"""

import argparse
import asyncio
import json
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import mean, median
from urllib.request import urlopen

import psutil
from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.metrics import Histogram, Page
from benchmarks.sales import paid
from veltrix.adapters.postgres.connections import find_primary
from veltrix.app.engines import postgres_settings
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.features.planning.model import PROVIDER_LATENCY_S
from veltrix.lab.browsers.command import execute as browse
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.cluster.local import PLAN_FILE, ClusterError, LocalCluster
from veltrix.lab.cluster.plan import LOOPBACK, Profile, free_ports, with_ports
from veltrix.lab.cluster.tools import Tools
from veltrix.lab.load.client import ClientError
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions, Payment
from veltrix.lab.load.report import LoadReport
from veltrix.lab.rehearsal.commands import ORGANIZER, new_key
from veltrix.ops.setup.cluster_files.postgres import SUPERUSER
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

PARTS = ("small", "events", "pair", "ha", "paid")
Row = tuple[str, str, str]
STEPS = ("append", "queue", "load", "decide", "commit", "publish", "reply")
_SETTLE_S = 1.0
_MAILS_TIMEOUT_S = 300.0
_UNSENT = "SELECT count(*) FROM notification.notices WHERE status IN ('pending', 'attempting')"
CONNECTIONS = 50


@dataclass(frozen=True)
class Sizes:
    """The sizes of the runs."""

    connections: int = 200
    people: int = 6_000
    events: int = 12
    duration_s: float = 15.0
    small_rates: tuple[float, ...] = (200.0, 1_000.0)
    ha_rates: tuple[float, ...] = (500.0, 1_000.0)
    crowd: int = 10_000
    turns: int = 3
    buyers: int = 400

    @classmethod
    def quick(cls) -> "Sizes":
        """Return small sizes for a smoke test."""
        return cls(20, 120, 3, 2.0, (60.0,), (30.0,), 200, 1, 10)


@dataclass(frozen=True)
class Snapshot:
    """Metrics and CPU time of all processes at one moment."""

    pages: dict[Kind, Page]
    cpu_s: dict[Kind, float]


@dataclass
class Bench:
    """A running cluster under measurement."""

    cluster: LocalCluster
    key: str
    say: Callable[[str], None]
    round_trip_ms: int = 0
    rows: list[Row] = field(default_factory=list)

    def delay_engines(self, round_trip_ms: int) -> None:
        """Set the latency between the services and the engines' test host."""
        if round_trip_ms:
            self.cluster.delay(self.cluster.plan.hosts[0].name, round_trip_ms // 2)
        else:
            self.cluster.heal()

    @property
    def registration_urls(self) -> list[str]:
        """Return the URLs of the registration processes."""
        return [f"http://{node.endpoint('http')}" for node in self.cluster.plan.nodes_of(Kind.REGISTRATION)]

    def snapshot(self) -> Snapshot:
        """Read the metrics and CPU times of all running processes."""
        pages, cpu_s = {}, {}
        for kind in Kind:
            texts = []
            cpu_s[kind] = 0.0
            for node in self.cluster.plan.nodes_of(kind):
                if self.cluster.registry.find(node.name) is None:
                    continue
                for process in self.cluster.processes(node):
                    try:
                        times = psutil.Process(process.pid).cpu_times()
                    except psutil.Error:
                        continue
                    cpu_s[kind] += times.user + times.system
                if kind in SERVICES:
                    port = "http" if kind is Kind.REGISTRATION else "operations"
                    with urlopen(f"http://{node.endpoint(port)}/metrics", timeout=30) as response:
                        texts.append(response.read().decode())
            pages[kind] = Page("\n".join(texts))
        return Snapshot(pages, cpu_s)

    def options(self, people: int, number: int = 0, **overrides: object) -> LoadOptions:
        """Return load options with one ticket per person. `number` rotates the list of target processes."""
        urls = (
            self.registration_urls[number % len(self.registration_urls) :]
            + self.registration_urls[: number % len(self.registration_urls)]
        )
        base: dict[str, object] = {
            "url": urls[0],
            "other_urls": tuple(urls[1:]),
            "api_key": self.key,
            "registrants": people,
            "capacity": 2 * people,
            "waitlist": None,
            "one_per_email": False,
            "pools": 1,
            "mix": SINGLES_ONLY,
            "seed": number + 1,
            "timeout_s": 60.0,
            "patience_s": 120.0,
        }
        return LoadOptions(**(base | overrides))  # type: ignore[arg-type] # names and types as LoadOptions has them

    async def settle(self) -> None:
        """Wait until the mails of the previous run are sent."""
        settings = postgres_settings(self.cluster.launcher.config(), "veltrix", SUPERUSER)
        primary = await find_primary(settings, "bench", settings.addresses())
        try:
            async with asyncio.timeout(_MAILS_TIMEOUT_S):
                while True:
                    await asyncio.sleep(_SETTLE_S)
                    if not await primary.connection.fetchval(_UNSENT):
                        return
        finally:
            primary.drop()


def histogram_delta(before: Snapshot, after: Snapshot, kind: Kind, name: str) -> Histogram:
    """Return the increase of a histogram between two snapshots, over all processes of a kind."""
    return after.pages[kind].histogram(name).since(before.pages[kind].histogram(name))


def steps_ms(before: Snapshot, after: Snapshot) -> dict[str, float]:
    """Return the mean time of each step.

    `queue` is the rest of the decision time: waiting for the batch before. `reply` is the rest of the time
    that registration waits.
    """
    batch = {
        step: histogram_delta(before, after, Kind.PROCESSING, f"veltrix_{name}_seconds").mean_s * 1e3
        for step, name in {
            "load": "batch_load",
            "decide": "batch_decide",
            "commit": "batch_commit",
            "publish": "publish",
        }.items()
    }
    decision_ms = histogram_delta(before, after, Kind.PROCESSING, "veltrix_decision_seconds").mean_s * 1e3
    append_ms = histogram_delta(before, after, Kind.REGISTRATION, "veltrix_log_append_seconds").mean_s * 1e3
    waited_ms = (
        histogram_delta(before, after, Kind.REGISTRATION, "veltrix_decision_wait_seconds").mean_s * 1e3
    )
    means_ms = {"append": append_ms, **batch}
    means_ms["queue"] = max(0.0, decision_ms - sum(batch.values()))
    means_ms["reply"] = max(0.0, waited_ms - append_ms - decision_ms + batch["publish"])
    return {step: means_ms[step] for step in STEPS}


def cpu_text(before: Snapshot, after: Snapshot, requests: int, unit: str = "request") -> str:
    """Return the CPU time for each request by kind of process, the highest first."""
    used = {kind: (after.cpu_s[kind] - before.cpu_s[kind]) / max(1, requests) * 1e6 for kind in Kind}
    ranked = sorted(used.items(), key=lambda item: -item[1])
    return f"CPU µs a {unit}: " + ", ".join(f"{kind} {value:,.0f}" for kind, value in ranked if value >= 1)


async def run_closed_loop(
    bench: Bench, people: int, connections: int, events: int
) -> tuple[float, LoadReport, Snapshot, Snapshot]:
    """Run as fast as possible over a few connections. Return registrations a second over all events."""
    await bench.settle()
    before = bench.snapshot()
    per_event = max(1, connections // events)
    options = [
        bench.options(people // events, number, concurrency=per_event, connections=per_event)
        for number in range(events)
    ]
    barrier = asyncio.Barrier(events)
    reports = await asyncio.gather(*(execute(event_options, barrier=barrier) for event_options in options))
    after = bench.snapshot()
    began = min(report.history.attempts[0].sent_ns for report in reports)
    ended = max(
        attempt.settled_ns or attempt.received_ns or 0
        for report in reports
        for attempt in report.history.attempts
    )
    rate = sum(report.figures.registered for report in reports) / ((ended - began) / 1e9)
    worst = next((report for report in reports if report.verdict.word != "PASS"), reports[0])
    return rate, worst, before, after


async def throughput(bench: Bench, sizes: Sizes) -> None:
    """Measure one popular event and many in turns, after a run that warms the engines."""
    runs: dict[int, list[tuple[float, LoadReport, Snapshot, Snapshot]]] = {1: [], sizes.events: []}
    await run_closed_loop(bench, sizes.people, sizes.connections, sizes.events)
    for events in [*runs] * sizes.turns:
        runs[events].append(await run_closed_loop(bench, sizes.people, sizes.connections, events))
        bench.say(f"events: {events}, {runs[events][-1][0]:,.0f}/s")
    rates = []
    for events, turns in runs.items():
        rate, _, before, after = sorted(turns, key=lambda turn: turn[0])[len(turns) // 2]
        rates.append(rate)
        what = "one hot event" if events == 1 else f"{events} events"
        size = histogram_delta(before, after, Kind.PROCESSING, "veltrix_batch_commands").mean_s
        verdicts = " / ".join(sorted({str(report.verdict) for _, report, _, _ in turns}))
        remark = f"{sizes.connections} connections; batches of {size:.1f}; {verdicts}"
        bench.rows.append((f"registrations, {what}", f"{rate:,.0f}/s", remark))
        bench.rows.append(("", "", cpu_text(before, after, sizes.people)))
    bench.rows.append((f"{sizes.events} events against one", f"{rates[1] / rates[0]:.2f} ×", "goal: 0.9"))


async def latency(bench: Bench, rate: float, duration_s: float, goal: str) -> None:
    """Measure an open loop on one event: processing latency, its parts, and the latency at the clients."""
    await bench.settle()
    before = bench.snapshot()
    people = round(2 * rate * duration_s)
    options = bench.options(max(50, round(rate * 2)), rate_per_s=rate, duration_s=duration_s, capacity=people)
    report = await execute(options)
    after = bench.snapshot()
    client_latency, lateness = report.figures.total.latency, report.figures.lateness
    decisions = histogram_delta(before, after, Kind.PROCESSING, "veltrix_decision_seconds")
    label = f"processing at {rate:,.0f}/s"
    bench.say(f"{label}: mean {decisions.mean_s * 1e3:.1f} ms")
    p99 = f"p50 {decisions.quantile_s(0.5) * 1e3:.1f}, p99 {decisions.quantile_s(0.99) * 1e3:.1f} ms"
    bench.rows.append((label, f"mean {decisions.mean_s * 1e3:.1f} ms", f"{p99}; {goal}"))
    steps = steps_ms(before, after)
    bench.rows.append(
        ("", "where", ", ".join(f"{step} {value:.1f}" for step, value in steps.items()) + " ms")
    )
    size = histogram_delta(before, after, Kind.PROCESSING, "veltrix_batch_commands").mean_s
    remark = (
        f"p99 {client_latency.p99_ms:.1f}, max {client_latency.max_ms:.0f} ms; batches of {size:.1f}"
        if client_latency
        else "nobody"
    )
    client_mean = f"mean {client_latency.mean_ms:.1f} ms" if client_latency else "-"
    bench.rows.append(("clients saw, from the intended start", client_mean, remark))
    share = f"{lateness.share:.1%}" if lateness else "-"
    bench.rows.append(("left late (> 10 ms)", share, f"{report.verdict}"))
    bench.rows.append(("", "", cpu_text(before, after, len(report.history.attempts))))


async def crowd(bench: Bench, people: int) -> None:
    """Measure a rush in which everybody registers through the API at the same time."""
    await bench.settle()
    before = bench.snapshot()
    report = await execute(bench.options(people, wait_s=30))
    after = bench.snapshot()
    client_latency = report.figures.total.latency
    spread = (
        f"p50 {client_latency.p50_ms / 1e3:.1f}, max {client_latency.max_ms / 1e3:.1f} s; "
        if client_latency
        else ""
    )
    what = f"{people:,} at once, all answered after"
    bench.rows.append((what, f"{report.figures.registering_s:.1f} s", f"{spread}{report.verdict}"))
    bench.rows.append(("", "", cpu_text(before, after, people)))


async def browsers(bench: Bench, people: int) -> None:
    """Measure a rush of simultaneous browsers, with tickets for a fifth of them."""
    await bench.settle()
    before = bench.snapshot()
    load = bench.options(people, capacity=people // 5, timeout_s=300.0)
    report = await browse(BrowserOptions(load=load, payment=Payment.DOOR))
    after = bench.snapshot()
    what = f"{people:,} browsers at once for {load.capacity:,} tickets, all see their result after"
    remark = f"half after {report.seen_after_s(0.5):.1f} s; {report.verdict}"
    bench.rows.append((what, f"{report.seen_after_s(1.0):.1f} s", remark))
    bench.rows.append(("", "", cpu_text(before, after, people, "person")))


async def pair(bench: Bench, sizes: Sizes) -> None:
    """Compare two processing processes with one, over many partitions.

    They take turns after a first run that does not count, since brokers and servers are slower until they are
    warm.
    """
    nodes = bench.cluster.plan.nodes_of(Kind.PROCESSING)
    rates: dict[int, list[float]] = {2: [], 1: []}
    costs_us: dict[int, list[float]] = {2: [], 1: []}
    verdicts: set[str] = set()
    await run_closed_loop(bench, sizes.people, sizes.connections, sizes.events)
    for count in (2, 1) * sizes.turns:
        if count == 1:
            await asyncio.to_thread(bench.cluster.stop, nodes[1:])
        elif rates[2]:
            await asyncio.to_thread(bench.cluster.restart, nodes[1:])
        rate, report, before, after = await run_closed_loop(
            bench, sizes.people, sizes.connections, sizes.events
        )
        cost_us = (after.cpu_s[Kind.PROCESSING] - before.cpu_s[Kind.PROCESSING]) / sizes.people * 1e6
        rates[count].append(rate)
        costs_us[count].append(cost_us)
        verdicts.add(str(report.verdict))
        what = f"{count} processing, {sizes.events} events"
        bench.say(f"{what}: {rate:,.0f}/s, {cost_us:,.0f} µs a decision; {report.verdict}")
    for count in (2, 1):
        what, rate = f"{count} processing, {sizes.events} events", median(rates[count])
        remark = f"{median(costs_us[count]):,.0f} µs of processing's CPU a decision"
        bench.rows.append((what, f"{rate:,.0f}/s", f"{remark}; the middle of {sizes.turns}"))
    bench.rows.append(("answers checked", " / ".join(sorted(verdicts)), "all turns"))
    cores = psutil.cpu_count() or 1
    cost_ratio = median(costs_us[2]) / max(1e-9, median(costs_us[1]))
    remark = f"goal: 1.6 where cores allow (here {cores}); CPU a decision × {cost_ratio:.2f}"
    bench.rows.append(("two against one", f"{median(rates[2]) / median(rates[1]):.2f} ×", remark))


async def connections(bench: Bench) -> None:
    """Measure how long connections to PostgreSQL take: sequentially while idle, and all that the services
    opened since they started."""
    await bench.settle()
    settings = postgres_settings(bench.cluster.launcher.config(), "veltrix", SUPERUSER)
    primary = await find_primary(settings, "bench", settings.addresses())
    primary.drop()
    took_ms = []
    for _ in range(CONNECTIONS):
        began_s = time.perf_counter()
        link = await find_primary(settings, "bench", [primary.address], primary.recency)
        took_ms.append((time.perf_counter() - began_s) * 1e3)
        link.drop()
    remark = f"p50 {median(took_ms):.1f}, max {max(took_ms):.1f} ms; goal: mean at most 5 ms"
    bench.rows.append(("connecting to PostgreSQL, at rest", f"mean {mean(took_ms):.1f} ms", remark))
    snapshot = bench.snapshot()
    pages = [snapshot.pages[kind] for kind in SERVICES]
    histograms = [page.histogram("veltrix_postgres_connect_seconds") for page in pages]
    count = sum(histogram.count for histogram in histograms)
    mean_ms = sum(histogram.total_s for histogram in histograms) / count * 1e3 if count else float("nan")
    timed_out = sum(
        value
        for page in pages
        for name, labels, value in page.samples
        if name == "veltrix_postgres_connects_failed_total" and "timed_out" in labels
    )
    remark = f"{count:,.0f} made, {timed_out:,.0f} timed out; goal: none"
    bench.rows.append(("by services, since they started", f"mean {mean_ms:.1f} ms", remark))


async def paid_sale(bench: Bench, doubles: paid.Doubles, sizes: Sizes) -> None:
    """Measure a rush that pays online. Sales with and without the latency take turns."""
    shop = paid.Shop(bench.registration_urls[0], bench.key, lambda: sum(bench.snapshot().cpu_s.values()))
    await paid.sell(shop, doubles, "warming", sizes.buyers // 4)
    comparison = paid.Comparison({})
    for number, round_trip_ms in enumerate(sorted({0, bench.round_trip_ms}) * sizes.turns):
        bench.delay_engines(round_trip_ms)
        figures = await paid.sell(shop, doubles, f"sale-{number}", sizes.buyers)
        comparison.rounds.setdefault(f"latency {round_trip_ms} ms", []).append(figures)
        bench.say(f"latency {round_trip_ms} ms: {sizes.buyers:,} buyers have their ticket")
    bench.rows += comparison.rows()


async def measure(part: str, bench: Bench, sizes: Sizes) -> None:
    """Run one part on its cluster."""
    if part == "pair":
        await pair(bench, sizes)
    elif part == "events":
        await throughput(bench, sizes)
    elif part == "small":
        await throughput(bench, sizes)
        for rate in sizes.small_rates:
            await latency(bench, rate, sizes.duration_s, "goal: mean at most 5 ms")
    else:
        await throughput(bench, sizes)
        for rate, goal in zip(sizes.ha_rates, ("10 ms", "25 ms"), strict=False):
            await latency(bench, rate, sizes.duration_s, f"goal: mean at most {goal}")
        await crowd(bench, sizes.crowd)
    if part in ("small", "ha"):
        await browsers(bench, sizes.crowd)
    await connections(bench)


def new_cluster(part: str, home: Path, *, has_engine_host: bool) -> LocalCluster:
    """Plan a part's cluster. The services stay on the loopback, also if the engines get a test host."""
    profile = Profile.HA if part == "ha" else Profile.SMALL
    processing = 2 if part == "pair" else 0
    cluster, obstacle = LocalCluster.create(
        home, Tools.from_environment(), profile, int(has_engine_host), processing
    )
    if obstacle:
        raise ClusterError(f"--round-trip-ms needs a network namespace: {obstacle}")
    nodes = [
        node if node.kind.is_engine else replace(node, host="", address=LOOPBACK)
        for node in cluster.plan.nodes
    ]
    plan = with_ports(replace(cluster.plan, nodes=nodes), free_ports)
    plan.write(home / PLAN_FILE)
    return replace(cluster, plan=plan)


@contextmanager
def running(
    part: str, args: argparse.Namespace, variables: dict[str, str], log: Callable[[str], None]
) -> Iterator[Bench]:
    """Start a cluster for a part and remove it afterwards; or use the one that runs in `--data`."""
    if is_cluster(args.data):
        existing = LocalCluster.open(args.data, Tools.from_environment())
        yield Bench(existing, new_key(existing), log)
        return
    home = Path(tempfile.mkdtemp(prefix="veltrix-bench-", dir=args.data or "/var/tmp"))
    cluster = replace(new_cluster(part, home, has_engine_host=args.round_trip_ms > 0), variables=variables)
    log(f"{part}: starting {len(cluster.plan.nodes)} processes …")
    try:
        cluster.up()
        bench = Bench(cluster, new_key(cluster), log, args.round_trip_ms)
        bench.delay_engines(args.round_trip_ms)
        yield bench
    finally:
        cluster.down()
        cluster.remove()
        shutil.rmtree(home, ignore_errors=True)


def is_cluster(directory: Path | None) -> bool:
    return directory is not None and (directory / PLAN_FILE).exists()


def run_part(part: str, args: argparse.Namespace, sizes: Sizes, log: Callable[[str], None]) -> list[Row]:
    """Run a part. A failure becomes a row with the reason, so that the other results are not lost."""
    latency = f"{args.round_trip_ms} ms to the engines and back" if args.round_trip_ms else ""
    rows: list[Row] = [(f"cluster: {part}", "", latency)]

    async def sell() -> None:
        async with paid.running_doubles("stripe", PROVIDER_LATENCY_S, ORGANIZER) as doubles:
            with ExitStack() as stack:  # starting a cluster blocks, and its services call the doubles
                cluster = running(part, args, doubles.settings, log)
                bench = await asyncio.to_thread(stack.enter_context, cluster)
                await paid_sale(replace(bench, rows=rows), doubles, sizes)

    try:
        if part == "paid":
            run_on_fast_loop(sell())
        else:
            with running(part, args, {}, log) as bench:
                run_on_fast_loop(measure(part, replace(bench, rows=rows), sizes))
    except (ClientError, ClusterError, OSError) as error:
        rows.append((part, "failed", f"{type(error).__name__}: {error}"))
    return rows


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.cluster", description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"any of {', '.join(PARTS)} (default: all)")
    parser.add_argument("--quick", action="store_true", help="small and short: shows that it works")
    parser.add_argument("--json", action="store_true", help="print JSON for programs")
    parser.add_argument(
        "--data", type=Path, help="where the clusters are made (default: /var/tmp), or a running one"
    )
    parser.add_argument(
        "--round-trip-ms", type=int, default=0, help="latency between services and engines; needs root"
    )
    args = parser.parse_args()
    if args.round_trip_ms < 0 or args.round_trip_ms % 2:
        parser.error("--round-trip-ms takes an even number, such as 2")
    if is_cluster(args.data):
        if args.round_trip_ms or "paid" in args.parts:
            parser.error("paid and --round-trip-ms start their own cluster; choose another --data")
        args.parts = args.parts or [part for part in PARTS if part != "paid"]
    if unknown := set(args.parts) - set(PARTS):
        parser.error(f"there is no part {', '.join(sorted(unknown))}; there are {', '.join(PARTS)}")
    return args


def main() -> int:
    args = parse_arguments()
    raise_file_limit()
    facts = machine.facts()
    log = Console(stderr=True, highlight=False).print
    sizes = Sizes.quick() if args.quick else Sizes()
    sections = [run_part(part, args, sizes, log) for part in args.parts or PARTS]
    failed = any(row[1] == "failed" for section in sections for row in section)
    if args.json:
        rows = [
            dict(zip(("what", "measured", "remark"), row, strict=True))
            for section in sections
            for row in section
        ]
        print(json.dumps({"machine": dict(facts), "rows": rows}, indent=2))
        return int(failed)
    table = Table(box=SIMPLE_HEAD, pad_edge=False, title="Veltrix cluster benchmarks", title_justify="left")
    for name in ("what", "measured", ""):
        table.add_column(name, overflow="fold")
    for name, value in facts:
        table.add_row(name, "", value)
    for section in sections:
        table.add_section()
        for row in section:
            table.add_row(*row)
    out = Console(highlight=False)
    if not out.is_terminal:
        out = Console(highlight=False, width=160)
    out.print(table)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
