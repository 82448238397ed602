"""Formats the results of `veltrix cluster rehearse` as a terminal table, a Markdown table or JSON.

A rehearsal injects one fault into a cluster under load. Its result holds the recovery times and the number of
violations that each of the `CHECKS` found.
"""

from __future__ import annotations

import json
import textwrap
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from itertools import product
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
_USER_VISIBLE_CHECKS: Final = ("error pages", "lost")
CHECKS: Final = (
    *_USER_VISIBLE_CHECKS,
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
    has_early_failover: bool = False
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
        return self.intake_s if self.measure == Measure.INTAKE else self.deciding_s

    @property
    def kept(self) -> bool:
        """Whether no guarantee was violated, however long recovery took."""
        return not self.error and not any(self.checks.values()) and self.audit == "PASS" and self.fenced

    @property
    def in_time(self) -> bool:
        """Whether the cluster recovered in time, and waiting browser users saw their results soon after.

        The second condition is waived for outages of several minutes (recognizable by `buyers > 0`), because
        the retry backoff grows beyond that goal.
        """
        has_recovered = self.goal_s is None or self.pause_s <= self.goal_s
        has_served = self.buyers > 0 or self.after_recovery_s <= _AFTER_RECOVERY_GOAL_S
        return not self.error and has_recovered and has_served

    @property
    def verdict(self) -> str:
        """Return PASS; SLOW if only the goal was missed; FAIL if a guarantee was violated."""
        if not self.kept:
            return "FAIL"
        return "PASS" if self.in_time else "SLOW"


@dataclass(frozen=True, slots=True)
class Row:
    """All results of one fault, with one setting of early failover."""

    fault: str
    has_early_failover: bool
    results: Sequence[Result]

    @property
    def pause_s(self) -> float:
        """The worst `pause_s` of the results."""
        return max(result.pause_s for result in self.results)

    def user_impact_cells(self) -> list[str]:
        """Return error pages, lost orders, the longest wait for a ticket, and the longest after recovery."""
        error_pages, lost = (str(self.count(check)) for check in _USER_VISIBLE_CHECKS)
        if not any(result.journeys for result in self.results):
            return ["-", lost, "-", "-"]
        longest_s = max(result.longest_wait_s for result in self.results)
        after_s = max(result.after_recovery_s for result in self.results)
        return [error_pages, lost, f"{longest_s:.1f}", f"{after_s:.1f}"]

    def condition_cells(self) -> list[str]:
        """Return the setting of early failover, and the highest CPU pressure."""
        pressures = [result.cpu_pressure for result in self.results if result.cpu_pressure is not None]
        return ["on" if self.has_early_failover else "off", f"{max(pressures):.0%}" if pressures else "-"]

    def count(self, check: str) -> int:
        """Return the number of violations found by a check."""
        return sum(result.checks.get(check, 0) for result in self.results)

    @property
    def violations(self) -> str:
        """Return the checks that failed, each with its count."""
        return ", ".join(f"{self.count(name)} {name}" for name in CHECKS if self.count(name))

    @property
    def verdict(self) -> str:
        """Return the worst verdict."""
        verdicts = {result.verdict for result in self.results}
        return next(word for word in ("FAIL", "SLOW", "PASS") if word in verdicts)


def group_by_fault(results: Iterable[Result]) -> list[Row]:
    """Group results by fault and setting, in the order of the faults."""
    groups = defaultdict(list)
    for result in results:
        groups[result.fault, result.has_early_failover].append(result)
    return [Row(*key, groups[key]) for key in product(FAULTS_BY_NAME, (True, False)) if key in groups]


def print_result(result: Result, console: Console) -> None:
    """Print one result as soon as it is known."""
    text = Text.assemble((f"{result.verdict:<5}", VERDICT_STYLES[result.verdict]), f"{result.fault}: ")
    if result.error:
        text.append(result.error)
    else:
        text.append(
            f"deciding again after {result.deciding_s:.1f} s (by next_offset {result.offsets_s:.1f} s), "
            f"intake paused {result.intake_s:.1f} s, all answered {result.answered_after_s:.1f} s after "
            f"healing; {result.commands:,} commands, {result.repeated:,} asked again; audit {result.audit}"
        )
    if result.journeys:
        text.append(
            f"; {result.journeys} browsers, {result.checks['error pages']} error pages, longest wait "
            f"{result.longest_wait_s:.1f} s, {result.after_recovery_s:.1f} s after recovery"
        )
    if result.buyers:
        text.append(f"; money of {result.buyers} buyers checked {result.settled_after_s:.0f} s after healing")
    console.print(text, soft_wrap=True)
    for line in (*result.evidence, *result.examples, *filter(None, [result.audit_reason])):
        console.print(Text(f"      {line}", style="dim"), soft_wrap=True)


def print_table(results: Sequence[Result], console: Console) -> None:
    """Print a table with each fault's worst times and its impact on browser users."""
    table = Table(box=SIMPLE_HEAD, padding=0, show_edge=False)
    table.add_column("fault", overflow="fold")
    impact = ("error\npages", "lost", "max\nwait", "after\nrecovery")
    for name in ("n", "took", "goal", *impact, "early", "CPU", "verdict"):
        table.add_column(name, justify="right", no_wrap=True)
    rows = group_by_fault(results)
    for row in rows:
        goal_s = FAULTS_BY_NAME[row.fault].goal_s
        table.add_row(
            row.fault,
            str(len(row.results)),
            f"{row.pause_s:.1f}",
            "" if goal_s is None else f"{goal_s:g}",
            *row.user_impact_cells(),
            *row.condition_cells(),
            Text(row.verdict, style=VERDICT_STYLES[row.verdict]),
        )
    console.print(table)
    console.print("Times are in seconds, and the worst of each fault.")
    console.print("early: early failover. CPU: the time in which processes waited for a core.")
    for row in rows:
        if row.violations:
            console.print(f"{row.fault}: {row.violations}")


def markdown(results: Sequence[Result], remark: str) -> str:
    """Return the table for docs/operators/recovery.md."""
    commands = sum(result.commands for result in results)
    columns = (
        "fault", "runs", "pause", "error pages", "lost orders", "longest wait", "after recovery",
        "early failover", "CPU pressure", "verdict",
    )  # fmt: skip
    caption = (
        f"Measured on {remark}. Times are in seconds, and the worst of the runs. "
        f"{len(results)} rehearsals, {commands:,} API commands, "
        f"{sum(result.journeys for result in results):,} browsers."
    )
    lines = [
        BEGIN_MARKER,
        textwrap.fill(caption, 120, break_on_hyphens=False),
        "",
        f"| {' | '.join(columns)} |",
        "|---" * len(columns) + "|",
    ]
    for row in group_by_fault(results):
        pause_s = max(result.deciding_s for result in row.results)
        cells = [FAULTS_BY_NAME[row.fault].description, str(len(row.results)), f"{pause_s:.1f}"]
        cells += [*row.user_impact_cells(), *row.condition_cells(), row.violations or row.verdict]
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
