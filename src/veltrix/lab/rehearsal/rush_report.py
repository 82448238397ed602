"""Collects and prints the results of `veltrix cluster rehearse --rush`.

In a rush, many simulated browsers order at once while a fault is injected. The table has a column for each
fault, one for the cluster without a fault (the control), and one for a single machine.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median
from typing import Final, Self

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Column, Table

from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.rehearsal.journeys import longest_wait_s

ONE_MACHINE: Final = "one machine"
_CONTROL: Final = "nothing"
_HEADINGS: Final = {ONE_MACHINE: "veltrix serve", _CONTROL: "no fault"}
_COMPARED: Final = {"last_ticket_s": "time", "cpu_ms": "CPU"}
_LEGEND: Final = (
    "Each figure is the worst of its runs. PASS: however long it took, everybody has a ticket and its mail, "
    "and no order is lost, doubled or oversold."
)
_FIGURES: Final = {
    "browsers": ("browsers", ",.0f"),
    "unanswered": ("unanswered", ",.0f"),
    "error_pages": ("error pages", ",.0f"),
    "pool_timeouts": ("database pool time-outs", ",.0f"),
    "last_ticket_s": ("last ticket, s", ".2f"),
    "median_wait_s": ("median wait, s", ".2f"),
    "longest_wait_s": ("longest wait, s", ".2f"),
    "cpu_ms": ("CPU for a person, ms", ".2f"),
}
"""The label and the format of each figure."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RushResult:
    """The measurements of one rush."""

    fault: str
    """The fault's name, or `ONE_MACHINE`."""
    browsers: int
    unanswered: int
    error_pages: int
    last_ticket_s: float
    median_wait_s: float
    longest_wait_s: float
    cpu_ms: float | None
    """The CPU time of services, engines and load balancers for each person, until the last mail."""
    failures: tuple[str, ...]
    pool_timeouts: int = 0
    """How often a call found no free database connection in time."""
    victims: tuple[str, ...] = ()

    @classmethod
    def of(cls, fault: str, report: BrowserReport) -> Self:
        results = report.results
        browsers = len(report.visits)
        unserved = browsers - results[Result.TICKET]
        failures = report.failures
        if unserved:
            failures = [*failures, f"{unserved} buyers have no ticket"]
        return cls(
            fault=fault,
            browsers=browsers,
            unanswered=results[Result.UNANSWERED],
            error_pages=results[Result.ERROR],
            last_ticket_s=report.seen_after_s(1.0),
            median_wait_s=median(longest_wait_s([visit]) for visit in report.visits),
            longest_wait_s=longest_wait_s(report.visits),
            cpu_ms=None if report.server is None else report.per_person(report.server.cpu_s) * 1e3,
            failures=tuple(failures),
        )


def print_table(results: Sequence[RushResult], console: Console) -> None:
    """Print the worst figures of each fault, the comparison with one machine, and all failures."""
    groups: dict[str, list[RushResult]] = {}
    for result in results:
        groups.setdefault(result.fault, []).append(result)
    headings = (Column(_HEADINGS.get(fault, fault.replace("-", " ")), justify="right") for fault in groups)
    table = Table(Column(no_wrap=True), *headings, box=SIMPLE_HEAD, padding=(0, 0, 0, 1), show_edge=False)
    table.add_row("runs", *(str(len(runs)) for runs in groups.values()))
    comparisons = []
    for name, (label, number_format) in _FIGURES.items():
        worst = {
            fault: max(getattr(run, name) for run in runs)
            for fault, runs in groups.items()
            if getattr(runs[0], name) is not None
        }
        table.add_row(
            label, *(format(worst[fault], number_format) if fault in worst else "-" for fault in groups)
        )
        if name in _COMPARED and {_CONTROL, ONE_MACHINE} <= worst.keys():
            ratio = worst[_CONTROL] / worst[ONE_MACHINE]
            comparisons.append(f"The cluster needs {ratio:.2f} times the {_COMPARED[name]} of veltrix serve.")
    table.add_row(
        "verdict", *("FAIL" if any(run.failures for run in runs) else "PASS" for runs in groups.values())
    )
    console.print(table)
    failures = [f"{result.fault}: {failure}" for result in results for failure in result.failures]
    for line in (_LEGEND, *comparisons, *failures):
        console.print(line, markup=False)
