"""Writes the cluster demo's report: one HTML file that loads nothing, and its timeline as a picture."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined

from veltrix.lab.cluster_demo.recording import COLUMNS, LEADERS, Recording

REPORT_FILE: Final = "report.html"
_FILES: Final = (REPORT_FILE, "timeline.svg")
_TEMPLATES: Final = Environment(
    loader=PackageLoader("veltrix.lab.cluster_demo"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
)


def write_report(recording: Recording, directory: Path) -> None:
    """Write the `_FILES` of a demo that has ended."""
    from_s = recording.phases[0].from_s
    until_s = min(recording.phases[-1].until_s, time.monotonic())
    tickets = {
        second: waits for second, waits in recording.tickets_by_second().items() if from_s <= second < until_s
    }
    for name in _FILES:
        text = _TEMPLATES.get_template(name).render(
            recording=recording,
            from_s=from_s,
            until_s=until_s,
            counts={second: len(waits_s) for second, waits_s in tickets.items()},
            waits_s={second: max(waits_s) for second, waits_s in tickets.items()},
            columns=COLUMNS,
            leaders=LEADERS,
        )
        (directory / name).write_text(text, encoding="utf-8")
