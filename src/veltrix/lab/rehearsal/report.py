"""Formats the results of `veltrix cluster rehearse` as a terminal table, a Markdown table or JSON.

A rehearsal injects one fault into a cluster under load. Its result holds the recovery times and the number of
violations that each of the `CHECKS` found.
"""

from __future__ import annotations

import json
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table
from rich.text import Text

from veltrix.lab.rehearsal.faults import FAULTS_BY_NAME, Measure

RESULTS_FILE: Final = "rehearsed.jsonl"
MONEY_CHECK: Final = "wrong money"
NO_TICKET_CHECK: Final = "without a ticket"
CHECKS: Final = (
    "error pages",
    "lost",
    "doubled",
    "out of order",
    "oversold",
    "unanswered",
    "untold",  # missing or surplus mails
    "untrue",  # pages that showed a wrong result
    "unread",  # exports that failed, and so could not be verified
    NO_TICKET_CHECK,
    MONEY_CHECK,
)
"""The names of the checks."""
_AFTER_RECOVERY_GOAL_S: Final = 5.0
_WAIT: Final = "wait"
_COLUMNS: Final = (
    "fault",
    "early failover",
    "browsers/s",
    "API/s",
    "runs",
    "longest wait",
    "limit",
    "verdict",
)
VERDICT_STYLES: Final = {"PASS": "green", "SLOW": "yellow", "FAIL": "red"}
BEGIN_MARKER: Final = "<!-- rehearsed: written by veltrix cluster rehearse -->"
END_MARKER: Final = "<!-- end of rehearsed -->"


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """The measurements of one rehearsal of one fault."""

    fault: str
    measure: str
    """The `Measure` that selects which time is compared with `goal_s`."""
    goal_s: float | None
    wait_limit_s: float | None = None
    """The limit for `longest_wait_s`. If it is set, it alone decides whether the cluster was in time."""
    has_early_failover: bool = False
    api_clients_per_s: float = 0.0
    browsers_per_s: float = 0.0
    cpu_pressure: float | None = None
    """The share of the fault's duration in which a process waited for a core."""
    deciding_s: float = 0.0
    """The longest time in which waiting clients received no decision."""
    intake_s: float = 0.0
    """The longest time in which no request was accepted."""
    offsets_s: float = 0.0
    """The same pause as `deciding_s`, measured by the partitions' offsets."""
    hand_over_s: float = 0.0
    """The time from the fault to the last takeover of a partition."""
    recovery_s: float = 0.0
    """The time from removing the fault until buyers no longer waited long."""
    journeys: int = 0
    """The number of browser users, whose waits the next two fields measure."""
    longest_wait_s: float = 0.0
    after_recovery_s: float = 0.0
    stalled_events: int = 0
    """The number of events whose decisions paused."""
    answered_after_s: float = 0.0
    """The time from removing the fault to the last decision."""
    ready_after_s: float = 0.0
    """The time from removing the fault until the cluster was ready again."""
    people: int = 0
    """The number of simulated people in the load."""
    buyers: int = 0
    """The number of simulated people who pay online. Only long outages have them."""
    settled_after_s: float = 0.0
    """The time from removing the fault to the end of the check of the buyers' payments."""
    commands: int = 0
    repeated: int = 0
    """The number of retries with the same idempotency key."""
    followed: int = 0
    """The number of polls after a 202 response."""
    checks: dict[str, int] = field(default_factory=dict)
    """The number of violations, by check."""
    examples: tuple[str, ...] = ()
    """Descriptions of the first few violations."""
    audit: str = ""
    """The verdict of `veltrix audit` after the rehearsal."""
    audit_reason: str = ""
    victims: tuple[str, ...] = ()
    """The nodes that the fault hit."""
    evidence: tuple[str, ...] = ()
    """Observations about the failover, such as which process took over partitions."""
    fenced: bool = True
    """Whether the fencing check passed and all nodes came back."""
    error: str = ""
    at_unix_s: float = 0.0

    @property
    def pause_s(self) -> float:
        """The measured time that the fault's goal limits."""
        if self.measure == Measure.HAND_OVER:
            return self.hand_over_s
        if self.measure == Measure.RECOVERY:
            return self.recovery_s
        return self.intake_s if self.measure == Measure.INTAKE else self.deciding_s

    @property
    def kept(self) -> bool:
        """Whether no guarantee was violated, however long recovery took."""
        return not self.error and not any(self.checks.values()) and self.audit == "PASS" and self.fenced

    @property
    def limited_times(self) -> dict[str, tuple[float, float]]:
        """The times that decide the verdict, each with its limit.

        After an outage of several minutes (`buyers > 0`), the retry backoff is too long for a limit.
        """
        if self.wait_limit_s is not None:
            return {_WAIT: (self.longest_wait_s, self.wait_limit_s)}
        times = {}
        if self.goal_s is not None:
            times[self.measure] = self.pause_s, self.goal_s
        if not self.buyers and self.measure != Measure.RECOVERY:  # a recovery includes catching up
            times["catching up"] = self.after_recovery_s, _AFTER_RECOVERY_GOAL_S
        return times

    @property
    def in_time(self) -> bool:
        return not self.error and all(took_s <= limit_s for took_s, limit_s in self.limited_times.values())

    @property
    def verdict(self) -> str:
        """Return PASS; SLOW if only the goal was missed; FAIL if a guarantee was violated."""
        if not self.kept:
            return "FAIL"
        return "PASS" if self.in_time else "SLOW"


@dataclass(frozen=True, slots=True)
class Row:
    """All results of one fault, with one load and one setting of early failover."""

    results: Sequence[Result]

    def cells(self) -> list[str]:
        """Return the cells between the fault and the verdict."""
        first = self.results[0]
        longest_s = max(result.longest_wait_s for result in self.results)
        limits = [
            f"{limit_s:g}" if name == _WAIT else f"{name} {limit_s:g}"
            for name, (_, limit_s) in first.limited_times.items()
        ]
        return [
            "on" if first.has_early_failover else "off",
            f"{first.browsers_per_s:g}",
            f"{first.api_clients_per_s:g}",
            str(len(self.results)),
            f"{longest_s:.1f}" if first.journeys else "-",
            ", ".join(limits),
        ]

    @property
    def remarks(self) -> list[str]:
        """The failed checks with their counts, and the times besides the wait that exceed their limits."""
        violations: Counter[str] = Counter()
        late_s: dict[str, float] = {}
        for result in self.results:
            violations.update(result.checks)
            for name, (took_s, limit_s) in result.limited_times.items():
                if name != _WAIT and took_s > late_s.get(name, limit_s):
                    late_s[name] = took_s
        return [
            *(f"{count} {name}" for name, count in violations.items() if count),
            *(f"{name} {took_s:.1f}" for name, took_s in late_s.items()),
        ]

    @property
    def verdict(self) -> str:
        """Return the worst verdict."""
        verdicts = {result.verdict for result in self.results}
        return next(word for word in ("FAIL", "SLOW", "PASS") if word in verdicts)


def group_by_fault(results: Iterable[Result]) -> list[Row]:
    """Group results into rows. Rows with the same load stay together, in the order of the faults."""
    order = list(FAULTS_BY_NAME)
    groups = defaultdict(list)
    for result in results:
        # The keys sort the highest load first, and early failover before its absence.
        load = -result.api_clients_per_s, -result.browsers_per_s
        key = (*load, order.index(result.fault), not result.has_early_failover)
        groups[key].append(result)
    return [Row(groups[key]) for key in sorted(groups)]


def print_result(result: Result, console: Console) -> None:
    """Print one result as soon as it is known."""
    text = Text.assemble((f"{result.verdict:<5}", VERDICT_STYLES[result.verdict]), f"{result.fault}: ")
    if result.error:
        text.append(result.error)
    else:
        text.append(
            f"orders were not decided for {result.deciding_s:.1f} s and not accepted for "
            f"{result.intake_s:.1f} s; {result.commands:,} API commands, {result.repeated:,} retries; "
            f"audit {result.audit}"
        )
    if result.journeys:
        text.append(
            f"; {result.journeys} browsers, {result.checks['error pages']} error pages, longest wait "
            f"{result.longest_wait_s:.1f} s, {result.after_recovery_s:.1f} s to catch up"
        )
    if result.measure == Measure.RECOVERY:
        text.append(f"; sales were normal {result.recovery_s:.0f} s after the fault")
    if result.cpu_pressure is not None:
        text.append(f"; processes waited for a core {result.cpu_pressure:.0%} of the time")
    if result.buyers:
        text.append(f"; money of {result.buyers} buyers checked {result.settled_after_s:.0f} s after healing")
    console.print(text, soft_wrap=True)
    for line in (*result.evidence, *result.examples, *filter(None, [result.audit_reason])):
        console.print(Text(f"      {line}", style="dim"), soft_wrap=True)


def print_table(results: Sequence[Result], console: Console) -> None:
    """Print a table with a buyer's longest wait under each fault."""
    table = Table(box=SIMPLE_HEAD, padding=0, show_edge=False)
    table.add_column(_COLUMNS[0], overflow="fold")
    for name in _COLUMNS[1:]:
        table.add_column(name.replace(" ", "\n"), justify="right", no_wrap=name != "limit")
    rows = group_by_fault(results)
    for row in rows:
        verdict = Text(row.verdict, style=VERDICT_STYLES[row.verdict])
        table.add_row(row.results[0].fault, *row.cells(), verdict)
    console.print(table)
    console.print("Times are in seconds, and the worst of the runs.")
    console.print("The limit is for the longest wait, unless it names another time.")
    for row in rows:
        if row.remarks:
            console.print(f"{row.results[0].fault}: {', '.join(row.remarks)}")


def markdown(results: Sequence[Result], remark: str) -> str:
    """Return the table as Markdown."""
    caption = (
        f"Measured on {remark}. Times are in seconds, and the worst of the runs. "
        f"{len(results)} rehearsals, {sum(result.commands for result in results):,} API commands, "
        f"{sum(result.journeys for result in results):,} browsers."
    )
    lines = [
        BEGIN_MARKER,
        textwrap.fill(caption, 120, break_on_hyphens=False),
        "",
        f"| {' | '.join(_COLUMNS)} |",
        "|---" * len(_COLUMNS) + "|",
    ]
    for row in group_by_fault(results):
        verdict = f"{row.verdict} ({', '.join(row.remarks)})" if row.remarks else row.verdict
        cells = [FAULTS_BY_NAME[row.results[0].fault].description, *row.cells(), verdict]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join([*lines, END_MARKER])


def write_markdown(path: Path, text: str) -> None:
    """Write between the markers of an existing page, or create the page."""
    page = path.read_text(encoding="utf-8") if path.exists() else ""
    before, begin, rest = page.partition(BEGIN_MARKER)
    _, end, after = rest.partition(END_MARKER)
    path.write_text(f"{before}{text}{after}" if begin and end else text + "\n", encoding="utf-8")


def as_json(results: Sequence[Result]) -> dict[str, Any]:
    """Return the results as a JSON object. Key names include their unit."""
    return {
        "verdict": "PASS" if all(result.verdict == "PASS" for result in results) else "FAIL",
        "kept": all(result.kept for result in results),
        "results": [{**asdict(result), "verdict": result.verdict} for result in results],
    }


def append_result(path: Path, result: Result) -> None:
    """Add a result to a file."""
    with path.open("a", encoding="utf-8") as file:
        file.write(json.dumps(asdict(result)) + "\n")


def read_results(path: Path) -> list[Result]:
    """Return the results in a file."""
    if not path.exists():
        return []
    results = []
    for line in path.read_text(encoding="utf-8").splitlines():
        values = json.loads(line)
        for name in ("examples", "victims", "evidence"):
            values[name] = tuple(values[name])
        results.append(Result(**values))
    return results
