"""Shows the cluster demo: plain lines, and in a terminal also a live view below them."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from math import ceil
from typing import Final

from rich.box import SIMPLE_HEAD
from rich.console import Console, Group
from rich.live import Live
from rich.panel import Panel
from rich.table import Column, Table
from rich.text import Text

from veltrix.lab.cluster_demo.recording import COLUMNS, Recording
from veltrix.lab.rehearsal.report import VERDICT_STYLES
from veltrix.ops.setup.cluster_files.topology import Kind, Node, Topology

_JOBS: Final = {
    Kind.REGISTRATION: "Serves pages",
    Kind.KAFKA: "Keeps the log",
    Kind.PROCESSING: "Decides",
    Kind.POSTGRES: "Stores",
    Kind.ETCD: "Elects (Raft)",
    Kind.NOTIFICATION: "Sends mails",
    Kind.TICKER: "Ends holds",
}
_WIDTH: Final = 80
_HISTORY_S: Final = 50
_RECENT_S: Final = 5
_BARS: Final = " ▁▂▃▄▅▆▇█"
_REFRESH_S: Final = 0.5


class View:
    """Prints a recording as it grows."""

    def __init__(self, plan: Topology, recording: Recording, console: Console) -> None:
        self._plan = plan
        self._recording = recording
        self._console = console
        self._printed_lines = 0

    async def run(self) -> None:
        """Show the recording until cancelled."""
        with Live(console=self._console, auto_refresh=False, transient=True) as live:
            while True:
                self.print_log()
                live.update(self.panel(), refresh=True)
                await asyncio.sleep(_REFRESH_S)

    def print_log(self) -> None:
        """Print the new lines of the log."""
        for line in self._recording.log[self._printed_lines :]:
            self._console.print(line, markup=False, soft_wrap=True)
            self._printed_lines += 1

    def print_result(self) -> None:
        """Print what buyers noticed, and the verdict."""
        recording = self._recording
        figures = (Column(name, justify="right") for name in COLUMNS[1:])
        table = Table(COLUMNS[0], *figures, box=SIMPLE_HEAD, padding=0)
        for *cells, verdict in map(recording.row, recording.phases):
            table.add_row(*cells, Text(verdict, VERDICT_STYLES[verdict]))
        self.print_log()
        verdict_style = "red" if recording.failures else "green"
        self._console.print(table, recording.rush, Text(recording.verdict, verdict_style), sep="\n")

    def panel(self) -> Panel:
        """Return the live view, which fits a terminal of 80 by 24."""
        recording = self._recording
        grid = Table.grid(Column(style="dim", no_wrap=True), Column(overflow="fold"), padding=(0, 2))
        if recording.states:
            for kind, job in _JOBS.items():
                grid.add_row(job, Text().join(map(self._node, self._plan.nodes_of(kind))))
            grid.add_row()
            self._add_figures(grid)
            grid.add_row()
        for label, hint in recording.hints.items():
            grid.add_row(label, Text(hint, "cyan"))
        return Panel(
            Group(Text(recording.step, "bold"), grid),
            title=f"Veltrix cluster, {recording.clock(time.monotonic())}",
            subtitle="★ leads  ● ready  ○ not ready  ✗ down    Ctrl-C stops everything",
            width=_WIDTH,
        )

    def _node(self, node: Node) -> Text:
        match self._recording.states.get(node.name):
            case "ready" if node.name == self._recording.leader(node.kind):
                symbol, style = "★", "bold cyan"
            case "ready":
                symbol, style = "●", "green"
            case "dead" | "down":
                symbol, style = "✗", "bold red"
            case _:
                symbol, style = "○", "yellow"
        return Text(f"{symbol} {node.name:<17}", style)

    def _add_figures(self, grid: Table) -> None:
        recording = self._recording
        now_s = int(time.monotonic())
        tickets = recording.tickets_by_second()
        history = [tickets[second] for second in range(now_s - _HISTORY_S, now_s)]
        counts = [len(waits_s) for waits_s in history]
        longest_s = [max(waits_s, default=0) for waits_s in history]
        wait_s = max(*longest_s[-_RECENT_S:], recording.longest_current_wait_s())
        served = sum(map(len, tickets.values()))
        under_way = sum(visit.result is None for visit in recording.visits)
        failed = len(recording.visits) - served - under_way
        alerts = (
            f"[{'bold red' if state == 'firing' else 'yellow'}]{name.removeprefix('Veltrix')} {state}[/]"
            for name, state in recording.alerts.items()
        )
        ticket_bars = _bars(counts, recording.rate_per_s / 4 or 1)
        grid.add_row("Tickets", f"[green]{ticket_bars}[/] {sum(counts[-_RECENT_S:]) / _RECENT_S:5.1f}/s")
        grid.add_row("Longest wait", f"[yellow]{_bars(longest_s, 1)}[/] {wait_s:5.1f} s")
        grid.add_row("Buyers", f"{served:,} with a ticket, {under_way} ordering, {failed} with an error")
        grid.add_row(
            "Prometheus", ", ".join(f"{value:.0f} {unit}" for unit, value in recording.figures.items())
        )
        grid.add_row("Alerts", ", ".join(alerts) or "none")


def _bars(values: Sequence[float], step: float) -> str:
    """Draw a bar for each value. The scale is fixed, so that a peak does not flatten the other bars."""
    return "".join(_BARS[min(ceil(value / step), len(_BARS) - 1)] for value in values)
