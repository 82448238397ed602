"""Measures registrations for one popular event: throughput compared with the ceiling, and processing latency.

The ceiling is a baseline server that only parses requests and responds (`benchmarks.ceiling`).
The machine also runs the load generator and perhaps other programs. So the servers take turns, and only
medians and ratios of the same run count. Latency is read from the server's histogram during an open loop,
which does not slow down for a slow server.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from operator import attrgetter
from statistics import median

from benchmarks.metrics import Histogram, scrape_blocking, scrape_metrics
from benchmarks.servers import DECIDING, Server, wait_for_notices
from veltrix.lab.load.command import execute
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions
from veltrix.lab.load.report import LoadReport

SHOWN_US = 1.0
"""Threads that use less CPU time per registration than this are not listed."""


@dataclass(frozen=True)
class Turn:
    """One run against one server."""

    rate_per_s: float
    all_after_s: float
    p50_ms: float
    p99_ms: float
    server_us: float
    generator_us: float
    verdict: str
    notices: int = 0
    server_kb: float = 0.0
    threads_us: Mapping[str, float] = field(default_factory=dict)

    @property
    def deciding_us(self) -> float:
        """Return the CPU time of the deciding process, with all its threads."""
        return sum(spent_us for name, spent_us in self.threads_us.items() if name.startswith(DECIDING))


@dataclass(frozen=True)
class Comparison:
    """The turns of the servers at one number of connections. `others` are other versions, by name."""

    connections: int
    people: int
    ceiling: list[Turn]
    veltrix: list[Turn]
    others: Mapping[str, list[Turn]]

    def ratio(self, turns: list[Turn]) -> float:
        """Return the median ratio of these turns' rates to the ceiling's rates in the same rounds."""
        pairs = zip(turns, self.ceiling, strict=True)
        return median(turn.rate_per_s / baseline.rate_per_s for turn, baseline in pairs)

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        label = f"at {self.connections:,} connections"
        rates = [median(turn.rate_per_s for turn in turns) for turns in (self.ceiling, self.veltrix)]
        after = [median(turn.all_after_s for turn in turns) for turns in (self.ceiling, self.veltrix)]
        rows = [
            (f"ceiling {label}", f"{rates[0]:,.0f}/s", _spread(self.ceiling)),
            (f"registrations {label}", f"{rates[1]:,.0f}/s", _spread(self.veltrix)),
            ("ratio", f"{self.ratio(self.veltrix):.2f}", "goal: at least 0.5"),
        ]
        if self.connections == self.people:
            goal = "goal: 2 s" if self.people == 10_000 else ""
            rows.append((f"{self.people:,} at once, all answered after", f"{after[1]:.2f} s", goal))
            rows.append(("the ceiling's answers", f"{after[0]:.2f} s", ""))
        notices = median(turn.notices for turn in self.veltrix)
        rows.append(("notices recorded meanwhile", f"{notices:,.0f}", f"of {self.people:,} owed"))
        turns = chain(self.ceiling, self.veltrix, *self.others.values())
        verdicts = {turn.verdict for turn in turns}
        rows.append(("answers checked", " / ".join(sorted(verdicts)), "all servers, all turns"))
        rows += self._costs("each registration", self.veltrix)
        for name, other in self.others.items():
            rows += self._version_rows(name, other)
        return rows

    def _costs(self, name: str, turns: list[Turn]) -> Iterator[tuple[str, str, str]]:
        """Yield rows for the CPU time by process and thread, and for the bytes written to disk."""
        yield f"{name}: CPU", *self._cpu([turn.server_us for turn in turns])
        yield f"· {DECIDING} in all", *self._cpu([turn.deciding_us for turn in turns])
        for thread in sorted({thread for turn in turns for thread in turn.threads_us}):
            spent_us = [turn.threads_us.get(thread, 0) for turn in turns]
            if median(spent_us) >= SHOWN_US:
                yield f"· {thread}", *self._cpu(spent_us)
        yield "· written to disk", f"{median(turn.server_kb for turn in turns):.1f} KB", ""

    def _cpu(self, spent_us: list[float]) -> tuple[str, str]:
        """Format the median CPU time and its median ratio to the ceiling's."""
        pairs = zip(spent_us, self.ceiling, strict=True)
        ratios = [turn_us / baseline.server_us for turn_us, baseline in pairs if baseline.server_us]
        times = f"{median(ratios):.1f} × the ceiling's for a request" if ratios else ""
        return f"{median(spent_us):.0f} µs", times

    def _version_rows(self, name: str, other: list[Turn]) -> Iterator[tuple[str, str, str]]:
        """Yield the rows of another version, and the ratios of this version to it."""
        yield f"{name}: registrations", f"{median(turn.rate_per_s for turn in other):,.0f}/s", _spread(other)
        yield f"{name}: ratio", f"{self.ratio(other):.2f}", ""
        yield from self._costs(name, other)
        pairs = list(zip(self.veltrix, other, strict=True))
        for what, value in (
            ("registrations a second", attrgetter("rate_per_s")),
            ("CPU", attrgetter("server_us")),
            ("written to disk", attrgetter("server_kb")),
        ):
            ratios = sorted(value(turn) / value(baseline) for turn, baseline in pairs if value(baseline))
            if ratios:
                spread = f"{ratios[0]:.2f} to {ratios[-1]:.2f}"
                yield f"this version / {name}: {what}", f"{median(ratios):.2f}", spread


def _spread(turns: list[Turn]) -> str:
    rates = sorted(turn.rate_per_s for turn in turns)
    server, generator = (
        median(values)
        for values in zip(*((turn.server_us, turn.generator_us) for turn in turns), strict=True)
    )
    p50, p99 = median(turn.p50_ms for turn in turns), median(turn.p99_ms for turn in turns)
    return (
        f"{rates[0]:,.0f} to {rates[-1]:,.0f}; p50 {p50:,.0f} ms, p99 {p99:,.0f} ms; "
        f"CPU {server:.0f} µs server, {generator:.0f} µs generator a request"
    )  # fmt: skip


async def compare(
    ceiling: Server,
    veltrix: Server,
    connections: int,
    people: int,
    rounds: int,
    log: Callable[[str], None],
    others: Sequence[Server] = (),
) -> Comparison:
    """Load the servers alternately, after a warm-up."""
    comparison = Comparison(connections, people, [], [], {other.name: [] for other in others})
    servers = [(ceiling, comparison.ceiling), (veltrix, comparison.veltrix)]
    servers += [(other, comparison.others[other.name]) for other in others]
    for server, _ in servers:
        await take_turn(server, min(connections, 100), min(people, 500), 0)
    for number in range(1, rounds + 1):
        for server, turns in servers:
            turn = await take_turn_beside([veltrix, *others], server, connections, people, number)
            turns.append(turn)
            log(f"{server.name} at {connections:,} connections, turn {number}: {turn.rate_per_s:,.0f}/s")
    return comparison


async def take_turn_beside(
    others: Iterable[Server], server: Server, connections: int, people: int, seed: int
) -> Turn:
    """Run a turn while other servers are idle: their mails would take CPU from it."""
    await asyncio.gather(*map(wait_for_notices, others))
    return await take_turn(server, connections, people, seed)


async def take_turn(server: Server, connections: int, people: int, seed: int) -> Turn:
    """Run a closed loop with one ticket per person and all checks."""
    if server.key is not None:
        await wait_for_notices(server)
    options = LoadOptions(
        url=server.url,
        api_key=server.key,
        registrants=people,
        concurrency=connections,
        connections=connections,
        seed=seed,
        capacity=2 * people,
        waitlist=None,
        one_per_email=False,
        pools=1,
        mix=SINGLES_ONLY,
    )
    progress = UsageRecorder(server)
    report = await execute(options, progress)
    figures = report.figures
    latency = figures.total.latency
    assert latency is not None, "no request got a response"
    return Turn(
        rate_per_s=figures.registering_rate_per_s,
        all_after_s=figures.registering_s,
        p50_ms=latency.p50_ms,
        p99_ms=latency.p99_ms,
        server_us=progress.cpu_s / people * 1e6,
        generator_us=report.cpu_us_per_request,
        verdict=report.verdict.word,
        notices=progress.notices,
        server_kb=progress.written_bytes / people / 1000,
        threads_us={name: spent_s / people * 1e6 for name, spent_s in progress.threads_s.items()},
    )


class UsageRecorder:
    """A progress listener that measures CPU time, written bytes and notices while people register."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._running = False
        self.cpu_s = 0.0
        self.threads_s: defaultdict[str, float] = defaultdict(float)
        self.written_bytes = 0
        self.notices = 0

    def phase(self, name: str, total: int) -> None:
        """Read the counters when the registering phase starts and ends."""
        del total
        sign = -1 if name == "registering" else 1 if self._running else 0
        self._running = name == "registering"
        if sign:
            self.cpu_s += sign * self._server.cpu_s()
            for thread, spent_s in self._server.cpu_by_thread_s().items():
                self.threads_s[thread] += sign * spent_s
            self.written_bytes += sign * self._server.written_bytes()
            self.notices += sign * self._recorded()

    def reached(self, done: int) -> None:
        """Ignore progress updates."""

    def _recorded(self) -> int:
        if self._server.key is None:
            return 0
        return round(scrape_blocking(self._server.url).total("veltrix_notices_planned_total"))


DECISION = "veltrix_decision_seconds"


@dataclass(frozen=True)
class Processing:
    """The results of a latency run."""

    name: str
    rate_per_s: float
    connections: int
    decisions: Histogram
    report: LoadReport

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        latency, lateness = self.report.figures.total.latency, self.report.figures.lateness
        assert latency is not None, "no request got a response"
        assert lateness is not None, "an open loop always reports lateness"
        label = f"at {self.rate_per_s:,.0f}/s over {self.connections:,} open connections"
        return [
            (
                f"{self.name}: processing {label}",
                f"mean {self.decisions.mean_s * 1e3:.1f} ms",
                "goal: mean at most 3 ms",
            ),
            ("", f"p50 {self.decisions.quantile_s(0.5) * 1e3:.1f} ms", ""),
            ("", f"p99 {self.decisions.quantile_s(0.99) * 1e3:.1f} ms", "goal: at most 50 ms"),
            (
                "the client saw, from the intended start",
                f"mean {latency.mean_ms:.1f} ms",
                f"p50 {latency.p50_ms:.1f}, p99 {latency.p99_ms:.1f}, max {latency.max_ms:.0f} ms",
            ),
            ("left late (> 10 ms)", f"{lateness.share:.2%}", str(self.report.verdict)),
        ]


async def measure(
    veltrix: Server, rate_per_s: float, duration_s: float, connections: int, others: Iterable[Server] = ()
) -> Processing:
    """Run an open loop on a new event, while other servers are idle."""
    await asyncio.gather(*map(wait_for_notices, [veltrix, *others]))
    http = veltrix.http()
    options = LoadOptions(
        url=veltrix.url,
        api_key=veltrix.key,
        registrants=connections,
        rate_per_s=rate_per_s,
        duration_s=duration_s,
        capacity=round(2 * rate_per_s * duration_s),
        waitlist=None,
        one_per_email=False,
        pools=1,
        mix=SINGLES_ONLY,
    )
    try:
        before = (await scrape_metrics(http)).histogram(DECISION)
        report = await execute(options)
        after = (await scrape_metrics(http)).histogram(DECISION)
    finally:
        await http.close()
    return Processing(veltrix.name, rate_per_s, report.connections, after.since(before), report)
