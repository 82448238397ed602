"""Renders a `Frame`, the data of one refresh of `veltrix top`, as Rich tables."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any, Final

from rich.console import Group
from rich.table import Table
from rich.text import Text

from veltrix.cli.top.view import HIGH_UTILIZATION

if TYPE_CHECKING:
    from rich.console import RenderableType

    from veltrix.cli.top.view import Frame

_STATE_STYLES: Final = {"ready": "green", "not ready": "yellow", "gone": "bold red"}
HIGHLIGHT_AFTER_S: Final = 1.0
"""The age at which waiting commands are highlighted, and due work is listed."""
PARTITIONS_SHOWN: Final = 16
REPORTERS_SHOWN: Final = 2
"""If more processes report a problem, their number is shown instead of their names."""
_RESOURCES_SHOWN: Final = 5
_EVENT_COUNT_COLUMNS: Final = ("commands", "accepted", "refused")
_DISPLAY_REPLACEMENTS: Final = {
    "^told$": "delivered",
    "^turned away$": "rejected",
    "^gone": "unreachable",
    "answers( again)?$": "is reachable again",
    "is silent": "is unreachable",
    "is so again$": "passes again",
    "is no longer so$": "fails",
    "^was started anew$": "restarted",
}
"""Display replacements for names and states whose spelling in `--json` must not change."""


def render_frame(frame: Frame, title: str) -> RenderableType:
    parts: list[RenderableType] = [Text(title, style="bold"), Text(), _problems(frame), Text()]
    parts += [_services(frame), Text(), _throughput(frame)]
    parts += [Text(), _partitions(frame)]
    if frame.hot_events:
        parts += [Text(), _busiest_events(frame)]
    parts += [Text(), _resource_limits(frame), Text(), _incidents(frame)]
    return Group(*parts)


def _display_text(text: str) -> str:
    for pattern, replacement in _DISPLAY_REPLACEMENTS.items():
        text = re.sub(pattern, replacement, text)
    return text


def _table(*columns: str) -> Table:
    """Create a table. A column name that starts with ">" is right-aligned."""
    table = Table(box=None, pad_edge=False, header_style="dim", padding=(0, 2, 0, 0))
    for column in columns:
        right = column.startswith(">")
        table.add_column(column.lstrip(">"), justify="right" if right else "left", overflow="fold")
    return table


def _problems(frame: Frame) -> RenderableType:
    if not frame.problems:
        return Text("problems: none", style="green")
    table = _table("problem", "remedy", "reported by")
    for row in frame.problems:
        processes = row["processes"]
        reporters = (
            ", ".join(processes) if len(processes) <= REPORTERS_SHOWN else f"{len(processes)} processes"
        )
        table.add_row(Text(row["problem"], style="bold red"), Text(row["remedy"]), Text(reporters))
    return table


def _services(frame: Frame) -> Table:
    table = _table("service", "state", ">cpu", ">memory", ">partitions", ">lease", "reason")
    for row in frame.services:
        table.add_row(
            Text(row["name"]),
            Text(_display_text(row["state"]), style=_STATE_STYLES[row["state"]]),
            "" if row["cpu"] is None else f"{row['cpu']:.0%}",
            _format_size(row["memory_bytes"]),
            "" if row["partitions"] is None else f"{row['partitions']:g}",
            "" if row["lease_s"] is None else f"{row['lease_s']:.1f} s",
            Text(_display_text(row["why"])),
        )
    return table


def _throughput(frame: Frame) -> Table:
    rate_table = _table("per second", *(f">{_display_text(name)}" for name in frame.rates))
    rate_table.add_row("", *("" if rate is None else f"{rate:,.1f}" for rate in frame.rates.values()))
    latency_table = Table(box=None, pad_edge=False, header_style="dim", padding=(0, 2, 0, 0))
    for name in ("latency", *frame.latencies):
        latency_table.add_column(_display_text(name), justify="left" if name == "latency" else "right")
    for percentile in ("p50", "p99"):
        latency_table.add_row(
            percentile,
            *(_format_duration(percentiles[percentile]) for percentiles in frame.latencies.values()),
        )
    # Names that end in "_s" are ages in seconds. All others are counts by status.
    counts = ", ".join(
        f"{name} {value:,.0f}" for name, value in frame.notices.items() if value and not name.endswith("_s")
    )
    oldest_s = frame.notices.get("oldest_pending_s", 0.0)
    layout = Table(box=None, pad_edge=False, show_header=False)
    layout.add_row(rate_table)
    layout.add_row(latency_table)
    if frame.notices:
        layout.add_row(
            Text(f"notices: {counts or 'none'}; the oldest pending one is {_format_duration(oldest_s)} old")
        )
    if ages := frame.money["oldest_due_s"]:
        due = ", ".join(
            f"{kind} {_format_duration(age_s)}" for kind, age_s in ages.items() if age_s >= HIGHLIGHT_AFTER_S
        )
        layout.add_row(Text(f"oldest due work: {due or 'none'}"))
        layout.add_row(
            Text(
                f"money: {frame.money['refunds_unresolved']:,.0f} failed refunds are unresolved; "
                f"the journal is {_format_duration(frame.money['journal_lag_s'])} behind"
            )
        )
    return layout


def _partitions(frame: Frame) -> Table:
    table = _table(
        "partition", "owner", ">undecided", ">oldest", ">unpublished", ">per second", ">next offset"
    )
    worst_first = sorted(
        frame.partitions, key=lambda row: (bool(row["owner"]), -row["oldest_s"], -row["undecided"])
    )
    for row in sorted(worst_first[:PARTITIONS_SHOWN], key=lambda row: int(row["partition"])):
        late = row["oldest_s"] >= HIGHLIGHT_AFTER_S
        table.add_row(
            row["partition"],
            Text(row["owner"] or "none", style="" if row["owner"] else "bold red"),
            f"{row['undecided']:,.0f}",
            Text(_format_duration(row["oldest_s"]), style="yellow" if late else ""),
            f"{row['unpublished']:,.0f}",
            "" if row["per_second"] is None else f"{row['per_second']:,.1f}",
            "" if row["next_offset"] is None else f"{row['next_offset']:,.0f}",
        )
    if len(worst_first) > PARTITIONS_SHOWN:
        table.caption = f"{len(worst_first) - PARTITIONS_SHOWN} more, with less lag"
    return table


def _busiest_events(frame: Frame) -> Table:
    table = _table("hot event", ">per second", ">commands", ">accepted", ">refused")
    for row in frame.hot_events:
        table.add_row(
            row["event"],
            f"{row['per_second']:,.1f}",
            *(f"{row[name]:,}" if name in row else "" for name in _EVENT_COUNT_COLUMNS),
        )
    return table


def _resource_limits(frame: Frame) -> RenderableType:
    if not frame.bounds:
        return Text("limits: no limited resource is in use", style="dim")
    table = _table("resource", "process", ">in use", ">limit", ">usage")
    for row in frame.bounds[:_RESOURCES_SHOWN]:
        style = "bold red" if row["share"] >= HIGH_UTILIZATION else ""
        table.add_row(row["bound"], row["process"], f"{row['used']:,.0f}", f"{row['max']:,.0f}",
                      Text(f"{row['share']:.1%}", style=style))  # fmt: skip
    return table


def _incidents(frame: Frame) -> RenderableType:
    if not frame.incidents:
        return Text("incidents: none since top started", style="dim")
    table = _table("incident", "until", "process", "description")
    for row in frame.incidents:
        until = "" if row["at"] == row["since"] else row["at"]
        count = f" ({row['count']:,})" if row["count"] > 1 else ""
        table.add_row(row["since"], until, row["process"], Text(f"{_display_text(row['what'])}{count}"))
    return table


def _format_size(size: Any) -> str:
    return "" if size is None else f"{size / 1024**2:,.0f} MiB"


def _format_duration(seconds: float | None) -> str:
    if seconds is None:
        return "–"
    if seconds < 1:
        return f"{seconds * 1000:.3g} ms"
    return f"{seconds:.3g} s" if seconds < 1000 else f"{seconds:,.0f} s"
