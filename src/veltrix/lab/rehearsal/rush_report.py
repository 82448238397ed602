"""The results of `veltrix cluster rehearse --rush`, and their table."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median
from typing import Final, Self

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.rehearsal.journeys import longest_wait_s

ONE_MACHINE: Final = "one machine"
_COLUMNS: Final = {
    "unanswered": ("no\nanswer", 0),
    "error_pages": ("error\npages", 0),
    "pool_timeouts": ("pool\ntime-outs", 0),
    "last_ticket_s": ("last\nticket", 1),
    "median_wait_s": ("median\nwait", 2),
    "longest_wait_s": ("max\nwait", 1),
    "cpu_ms": ("CPU\nms", 1),
}
"""The heading and the number of decimals of each figure."""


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
        return cls(
            fault=fault,
            browsers=browsers,
            unanswered=results[Result.UNANSWERED],
            error_pages=results[Result.ERROR],
            last_ticket_s=report.seen_after_s(1.0),
            median_wait_s=median(longest_wait_s([visit]) for visit in report.visits),
            longest_wait_s=longest_wait_s(report.visits),
            cpu_ms=None if report.server is None else report.per_person(report.server.cpu_s) * 1e3,
            failures=(*report.failures, *([f"{unserved} buyers have no ticket"] if unserved else [])),
        )


def print_table(results: Sequence[RushResult], console: Console) -> None:
    """Print the worst figures of each fault, the comparison with one machine, and all failures."""
    headings = [heading for heading, _ in _COLUMNS.values()]
    table = Table("fault", "n", *headings, "verdict", box=SIMPLE_HEAD, padding=0, show_edge=False)
    for column in table.columns[1:]:
        column.justify = "right"
    worst: dict[str, dict[str, float]] = {}
    for fault in dict.fromkeys(result.fault for result in results):
        runs = [result for result in results if result.fault == fault]
        figures = worst[fault] = {name: max(getattr(run, name) or 0 for run in runs) for name in _COLUMNS}
        cells = [
            "-" if getattr(runs[0], name) is None else f"{figures[name]:.{digits}f}"
            for name, (_, digits) in _COLUMNS.items()
        ]
        table.add_row(fault, str(len(runs)), *cells, "FAIL" if any(run.failures for run in runs) else "PASS")
    console.print(table)
    console.print("Times are in seconds. Each figure is the worst of its runs. CPU: for each person.")
    if (cluster := worst.get("nothing")) and (single := worst.get(ONE_MACHINE)):
        for name, label in ("last_ticket_s", "time until the last ticket"), ("cpu_ms", "CPU"):
            if single[name]:
                console.print(f"Beside one machine: {cluster[name] / single[name]:.2f} times the {label}.")
    for result in results:
        for failure in result.failures:
            console.print(f"{result.fault}: {failure}", markup=False)
