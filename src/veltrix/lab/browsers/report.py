"""The report of `veltrix load --browsers`: visitors' results, latencies, requests, CPU time and memory."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.connection import TrafficCount
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load import report as load_report
from veltrix.lab.load.report import Latency, LoadReport, Verdict


@dataclass(frozen=True, slots=True)
class ServerUse:
    """The server's resource use from the start of the run until its last mail was written."""

    cpu_s: float
    peak_memory_bytes: int
    steps_cpu_s: Mapping[Step, float]
    """The CPU time per step of a visit. Empty unless all visitors took each step together (lockstep)."""


@dataclass(frozen=True, slots=True)
class BrowserReport:
    """The results of a run. `orders` holds the findings, the verdict and the first event's history."""

    orders: LoadReport
    visits: Sequence[Visit]
    traffic: Mapping[Step, TrafficCount]
    generator_cpu_s: float
    server: ServerUse | None

    @property
    def verdict(self) -> Verdict:
        """Return PASS or FAIL."""
        return self.orders.verdict

    @property
    def failures(self) -> list[str]:
        """A description of each failed check."""
        return [
            f"{finding.breaches} {finding.check}, such as: {finding.examples[0]}"
            for finding in self.orders.findings
            if finding.breaches
        ]

    @property
    def results(self) -> Counter[Result]:
        """The number of visitors with each result."""
        return Counter(visit.result for visit in self.visits if visit.result is not None)

    def latency_until(self, result: Result | None = None) -> Latency | None:
        """Return the latency from arrival to seeing `result`, or to any result if None."""
        return Latency.of_ns(
            visit.seen_ns - visit.arrived_ns
            for visit in self.visits
            if visit.seen_ns and result in (None, visit.result)
        )

    def seen_after_s(self, share: float) -> float:
        """Return the time from the first arrival until this share of all results was seen."""
        seen_ns = sorted(visit.seen_ns for visit in self.visits if visit.seen_ns)
        if not seen_ns:
            return 0.0
        return (seen_ns[round(share * (len(seen_ns) - 1))] - self.visits[0].arrived_ns) / 1e9

    def per_person(self, total: float) -> float:
        """Divide by the number of people."""
        return total / max(1, len(self.visits))


def print_tables(report: BrowserReport, console: Console) -> None:
    """Print what people saw, their requests, and then the orders and findings."""
    results_table = _table("result", "count", "after p50", "p99", "max")
    results = report.results
    for result in (result for result in Result if results[result]):
        latency = report.latency_until(result)
        times_ms = (latency.p50_ms, latency.p99_ms, latency.max_ms) if latency else ()
        results_table.add_row(
            result, f"{results[result]:,}", *(f"{time_ms / 1e3:.2f} s" for time_ms in times_ms)
        )
    results_table.add_section()
    for name, value in _summary_rows(report):
        results_table.add_row(name, value)
    requests = _table("browser requests", "count", "received")
    for step in (step for step in Step if step in report.traffic):
        tally = report.traffic[step]
        requests.add_row(step, f"{tally.requests:,}", f"{tally.bytes / 1e3:,.0f} KB")
    console.print(results_table, "", requests, "")
    load_report.print_table(report.orders, console)


def _table(label_column: str, *number_columns: str) -> Table:
    table = Table(box=SIMPLE_HEAD, show_edge=False, pad_edge=False)
    table.add_column(label_column, no_wrap=True)
    for name in number_columns:
        table.add_column(name, justify="right", no_wrap=True)
    return table


def _summary_rows(report: BrowserReport) -> Iterator[tuple[str, str]]:
    tallies = report.traffic.values()
    answered = sum(bool(visit.seen_ns) for visit in report.visits)
    for label, share in (("half", 0.5), ("all", 1.0)):
        has_happened = answered >= share * len(report.visits)
        yield (
            f"{label} saw their result after",
            f"{report.seen_after_s(share):.2f} s" if has_happened else "never",
        )
    yield "requests per person", f"{report.per_person(sum(tally.requests for tally in tallies)):.1f}"
    yield "received per person", f"{report.per_person(sum(tally.bytes for tally in tallies)) / 1e3:.1f} KB"
    yield "generator CPU per person", f"{report.per_person(report.generator_cpu_s) * 1e3:.2f} ms"
    if report.server is not None:
        yield "server CPU per person", f"{report.per_person(report.server.cpu_s) * 1e3:.2f} ms"
        yield "server's peak memory", f"{report.server.peak_memory_bytes / 2**20:,.0f} MiB"


def as_json(report: BrowserReport) -> dict[str, Any]:
    """Return the JSON report of `veltrix load`, extended by the key `browsers`."""
    server = report.server
    browsers = {
        "events": list(dict.fromkeys(visit.event.rules.event for visit in report.visits)),
        "results": {
            result.name.lower(): {
                "count": count,
                "waited": asdict(latency) if (latency := report.latency_until(result)) else None,
            }
            for result, count in report.results.items()
        },
        "half_seen_s": report.seen_after_s(0.5),
        "all_seen_s": report.seen_after_s(1.0),
        "requests": {step.name.lower(): asdict(tally) for step, tally in report.traffic.items()},
        "generator_cpu_us_per_person": report.per_person(report.generator_cpu_s) * 1e6,
        "server_cpu_us_per_person": server and report.per_person(server.cpu_s) * 1e6,
        "server_peak_memory_bytes": server and server.peak_memory_bytes,
    }
    return load_report.as_json(report.orders) | {"browsers": browsers}
