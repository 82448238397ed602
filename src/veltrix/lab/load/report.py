"""The report of a load test: latencies, rates and the verdict, as a table or as JSON."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass
from typing import Any, Final

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table
from rich.text import Text

from veltrix.lab.invariants.answers import Finding
from veltrix.lab.invariants.history import ANSWERED, Attempt, History, Kind
from veltrix.lab.load.options import LoadOptions
from veltrix.lab.load.plan import Script

_REGISTERING: Final = frozenset({Kind.REGISTER, Kind.DUPLICATE})


@dataclass(frozen=True, slots=True)
class Latency:
    """A distribution in milliseconds."""

    count: int
    min_ms: float
    mean_ms: float
    p50_ms: float
    p90_ms: float
    p99_ms: float
    p999_ms: float
    max_ms: float

    @classmethod
    def of_ns(cls, values_ns: Iterable[int]) -> Latency | None:
        """Return the distribution, with percentiles by nearest rank; None without values."""
        values = sorted(max(0, value) / 1e6 for value in values_ns)
        if not values:
            return None
        count = len(values)
        p50, p90, p99, p999 = (
            values[math.ceil(count * per_mille / 1000) - 1] for per_mille in (500, 900, 990, 999)
        )
        return cls(count, values[0], sum(values) / count, p50, p90, p99, p999, values[-1])


@dataclass(frozen=True, slots=True)
class Line:
    """A row of the report: the count and latency of the requests with one kind and outcome."""

    kind: str
    outcome: str
    count: int
    latency: Latency | None


@dataclass(frozen=True, slots=True)
class Lateness:
    """How far the load generator fell behind its schedule."""

    late: int
    """The number of requests, out of `sent`, that were delayed by more than `limit_ms`."""
    sent: int
    limit_ms: float
    by: Latency
    """The distribution of the delays."""

    @property
    def share(self) -> float:
        """Return the share that was sent later than the limit."""
        return self.late / self.sent


@dataclass(frozen=True, slots=True)
class Figures:
    """The counts, latencies and durations of a run."""

    lines: tuple[Line, ...]
    total: Line
    elapsed_s: float
    registering_s: float
    """The time from the start until the last response to a person's initial registration request."""
    registered: int
    lateness: Lateness | None

    @property
    def rate_per_s(self) -> float:
        """The number of responses per second, over the whole run."""
        return self.total.latency.count / self.elapsed_s if self.total.latency and self.elapsed_s else 0.0

    @property
    def registering_rate_per_s(self) -> float:
        """The number of responses to initial registration requests per second, during `registering_s`."""
        return self.registered / self.registering_s if self.registering_s else 0.0


def figures_of(attempts: tuple[Attempt, ...], late_ms: float, arrived_ns: int = 0) -> Figures:
    """Compute the figures of a run. Durations start at `arrived_ns` if given, else at the first request."""
    groups: dict[tuple[str, str], list[Attempt]] = defaultdict(list)
    for attempt in attempts:
        groups[attempt.kind, _outcome(attempt)].append(attempt)
    order = [str(kind) for kind in Kind]
    lines = [Line(kind, outcome, len(group), _latency(group)) for (kind, outcome), group in groups.items()]
    lines.sort(key=lambda line: (order.index(line.kind), -line.count))
    first_ns = arrived_ns or min((attempt.sent_ns for attempt in attempts), default=0)
    registering = [
        attempt for attempt in attempts if attempt.kind in _REGISTERING and attempt.outcome in ANSWERED
    ]
    return Figures(
        lines=tuple(lines),
        total=Line("all", "", len(attempts), _latency(attempts)),
        elapsed_s=_span_s(first_ns, attempts),
        registering_s=_span_s(first_ns, registering),
        registered=len(registering),
        lateness=_lateness(attempts, late_ms),
    )


def _outcome(attempt: Attempt) -> str:
    if attempt.outcome in ANSWERED and attempt.answer is not None:
        return attempt.answer.label + (" after 202" if attempt.settled_ns is not None else "")
    return str(attempt.outcome)


def _latency(attempts: Iterable[Attempt]) -> Latency | None:
    return Latency.of_ns(attempt.latency_ns for attempt in attempts if attempt.latency_ns is not None)


def _span_s(first_ns: int, attempts: Iterable[Attempt]) -> float:
    read_ns = (attempt.settled_ns or attempt.received_ns for attempt in attempts)
    last_ns = max((time_ns for time_ns in read_ns if time_ns is not None), default=first_ns)
    return (last_ns - first_ns) / 1e9


def _lateness(attempts: tuple[Attempt, ...], late_ms: float) -> Lateness | None:
    # Retries have no scheduled time, so they cannot be late.
    first_attempts = [attempt for attempt in attempts if not attempt.previous_attempts]
    delays_ns = [
        attempt.sent_ns - attempt.intended_ns for attempt in first_attempts if attempt.intended_ns is not None
    ]
    delays = Latency.of_ns(delays_ns)
    if delays is None:
        return None
    late = sum(1 for delay_ns in delays_ns if delay_ns > late_ms * 1e6)
    return Lateness(late, len(delays_ns), late_ms, delays)


EXIT_PASS: Final = 0
EXIT_FAIL: Final = 1
EXIT_UNUSABLE: Final = 3
_LABELS: Final = {"untrue": "wrong result shown", "untold": "not notified", "unread": "not verified"}
"""Display names of the checks whose released JSON keys are unclear."""
_STYLES: Final = {"PASS": "bold green", "FAIL": "bold red", "INVALID": "bold yellow"}


@dataclass(frozen=True, slots=True)
class Verdict:
    """PASS, FAIL or INVALID, with the reason."""

    word: str
    reason: str = ""
    note: str = ""

    @property
    def exit_code(self) -> int:
        """Return the exit code of the process."""
        return EXIT_PASS if self.word == "PASS" else EXIT_FAIL

    def __str__(self) -> str:
        """Return the printed form: `VERDICT PASS`, `VERDICT FAIL: lost (3)`."""
        note = f" ({self.note})" if self.note else ""
        return f"VERDICT {self.word}{note}" + (f": {self.reason}" if self.reason else "")


@dataclass(frozen=True, slots=True)
class LoadReport:
    """The result of a load test."""

    options: LoadOptions
    base_url: str
    title: str
    run_tag: str
    people: int
    connections: int
    connecting_s: float
    reopened: int
    retries: int
    """The number of retries with the same idempotency key."""
    polls: int
    """The number of polls after a 202."""
    cpu_us_per_request: float
    reduction_note: str
    """A note if a system limit reduced the size of the run, otherwise empty."""
    began_unix_s: float
    """When the first request was sent."""
    scripts: tuple[Script, ...]
    """Each person's raw requests and responses."""
    history: History
    figures: Figures
    findings: tuple[Finding, ...]

    @property
    def verdict(self) -> Verdict:
        """FAIL if any check found a violation, INVALID if the load generator was too slow, otherwise PASS."""
        tolerated = {"unanswered"} if self.options.tolerate_unanswered else set()
        failed = [finding for finding in self.findings if finding.breaches and finding.check not in tolerated]
        note = f"reduced: {self.reduction_note}" if self.reduction_note else ""
        if failed:
            reason = ", ".join(f"{finding.check} ({finding.breaches:,})" for finding in failed)
            return Verdict("FAIL", reason, note)
        lateness = self.figures.lateness
        if lateness is not None and lateness.share > self.options.late_share_max:
            reason = (
                f"{lateness.share:.1%} of the requests left more than {lateness.limit_ms:g} ms late "
                f"(at most {self.options.late_share_max:.0%}); the generator was too slow for this schedule"
            )
            return Verdict("INVALID", reason, note)
        return Verdict("PASS", "", note)


def print_report(report: LoadReport, console: Console) -> None:
    """Print the table, the findings and the verdict."""
    print_table(report, console)
    print_verdict(report.verdict, console)


def print_table(report: LoadReport, console: Console) -> None:
    """Print the table and the findings."""
    console.print(_table(report))
    for finding in report.findings:
        for example in finding.examples:
            console.print(Text(f"  {_label(finding)}: {example}", style="red"))
        if finding.breaches > len(finding.examples) and finding.check != "unanswered":
            console.print(Text(f"  {_label(finding)}: {finding.breaches:,} in total", style="red"))


def print_verdict(verdict: Verdict, console: Console) -> None:
    """Print the verdict on a line of its own, so that scripts can find it."""
    console.print(Text(str(verdict), style=_STYLES[verdict.word]), soft_wrap=True)


def _table(report: LoadReport) -> Table:
    # The box puts one space between columns; more would not fit a terminal of 80.
    table = Table(box=SIMPLE_HEAD, padding=0, show_edge=False, title=_title(report), title_justify="left")
    table.add_column("requests", no_wrap=True)
    table.add_column("count", justify="right", no_wrap=True)
    for name in ("min", "mean", "p50", "p90", "p99", "p99.9", "max ms"):
        table.add_column(name, justify="right", no_wrap=True)
    for line in report.figures.lines:
        table.add_row(*_cells(line))
    table.add_row(*_cells(report.figures.total), style="bold", end_section=True)
    for name, value in _summary_rows(report):
        table.add_row(name, value)
    lateness = report.figures.lateness
    if lateness is not None:
        name = f"sent late (> {lateness.limit_ms:g} ms)"
        table.add_row(name, f"{lateness.share:.2%}", *_latency_cells(lateness.by))
    table.add_section()
    for finding in report.findings:
        style = "red" if finding.breaches else "green"
        table.add_row(_label(finding), Text(f"{finding.breaches:,}", style=style))
    return table


def _label(finding: Finding) -> str:
    return _LABELS.get(finding.check, finding.check)


def _title(report: LoadReport) -> str:
    loop = "open loop" if report.options.open_loop else "closed loop"
    suffix = f" and {len(report.options.other_urls)} more" if report.options.other_urls else ""
    return f"{report.title} at {report.base_url}{suffix}, {loop}, seed {report.options.seed}"


def _summary_rows(report: LoadReport) -> Iterator[tuple[str, str]]:
    figures = report.figures
    yield "people", f"{report.people:,}"
    yield "connections", f"{report.connections:,}"
    if report.connecting_s:
        yield "time to connect", f"{report.connecting_s:.2f} s"
    yield "all registered after", f"{figures.registering_s:.2f} s"
    yield "registrations/s", f"{figures.registering_rate_per_s:,.0f}"
    yield "total time", f"{figures.elapsed_s:.2f} s"
    yield "responses/s", f"{figures.rate_per_s:,.0f}"
    yield "generator CPU/request", f"{report.cpu_us_per_request:.0f} µs"
    if report.reopened:
        yield "connections reopened", f"{report.reopened:,}"
    if report.retries:
        yield "retries, same key", f"{report.retries:,}"
    if report.polls:
        yield "polls after a 202", f"{report.polls:,}"
    if report.history.ledger is None:
        yield "ledger", "not read"


def _cells(line: Line) -> list[str]:
    name = f"{line.kind}: {line.outcome}" if line.outcome else line.kind
    return [name, f"{line.count:,}", *_latency_cells(line.latency)]


def _latency_cells(latency: Latency | None) -> list[str]:
    if latency is None:
        return ["-"] * 7
    return [
        _ms(value)
        for value in (
            latency.min_ms,
            latency.mean_ms,
            latency.p50_ms,
            latency.p90_ms,
            latency.p99_ms,
            latency.p999_ms,
            latency.max_ms,
        )
    ]


def _ms(value: float) -> str:
    """Format milliseconds in at most five characters, so that the table fits 80 columns."""
    if value >= 9_999.5:
        return f"{value / 1_000:.0f} s" if value >= 99_950 else f"{value / 1_000:.1f}s"
    if value < 10:
        return f"{value:.2f}"
    return f"{value:.1f}" if value < 100 else f"{value:.0f}"


def as_json(report: LoadReport) -> dict[str, Any]:
    """Return the report as a JSON object. Key names include their unit."""
    figures, verdict = report.figures, report.verdict
    return {
        "verdict": verdict.word,
        "reason": verdict.reason,
        "note": verdict.note,
        "exit_code": verdict.exit_code,
        "event": report.history.rules.event,
        "url": report.base_url,
        "seed": report.options.seed,
        "run_tag": report.run_tag,
        "loop": "open" if report.options.open_loop else "closed",
        "people": report.people,
        "connections": report.connections,
        "connections_reopened": report.reopened,
        "requests_repeated": report.retries,
        "looks_after_202": report.polls,
        "connecting_s": report.connecting_s,
        "registering_s": figures.registering_s,
        "registrations_per_s": figures.registering_rate_per_s,
        "elapsed_s": figures.elapsed_s,
        "answers_per_s": figures.rate_per_s,
        "generator_cpu_us_per_request": report.cpu_us_per_request,
        "requests": [asdict(line) for line in figures.lines],
        "all": asdict(figures.total),
        "lateness": None
        if figures.lateness is None
        else {**asdict(figures.lateness), "share": figures.lateness.share},
        "ledger_read": report.history.ledger is not None,
        "began_unix_s": report.began_unix_s,
        "checks": {
            finding.check: {"breaches": finding.breaches, "examples": finding.examples}
            for finding in report.findings
        },
    }
