"""Data classes that describe dashboards and their layout. `grafana.py` converts them to Grafana's JSON."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

COLUMNS: Final = 24
_HEIGHT: Final = {"stat": 4, "lines": 8, "table": 8}
_WIDTH: Final = {"stat": 4, "lines": 8, "table": 12}


class Unit(StrEnum):
    """The unit of a value, as Grafana names it."""

    NUMBER = "short"
    SECONDS = "s"
    RATIO = "percentunit"
    PER_SECOND = "cps"
    REQUESTS_PER_SECOND = "reqps"
    BYTES = "bytes"
    BYTES_PER_SECOND = "Bps"
    TIMESTAMP = "dateTimeAsIso"
    UNITLESS = "none"


class Kind(StrEnum):
    """The type of a panel."""

    STAT = "stat"  # one big number, coloured
    LINES = "lines"  # over time
    TABLE = "table"  # a list as of now


class Level(NamedTuple):
    """A threshold: the colour that applies from `value` upwards. None marks the lowest level."""

    value: float | None
    colour: str


def good_below(warning: float, bad: float) -> tuple[Level, ...]:
    """Return thresholds that go from green to orange to red as the value rises."""
    return Level(None, "green"), Level(warning, "orange"), Level(bad, "red")


def good_above(bad: float, warning: float) -> tuple[Level, ...]:
    """Return thresholds that go from red to orange to green as the value rises."""
    return Level(None, "red"), Level(bad, "orange"), Level(warning, "green")


class Query(NamedTuple):
    """A Prometheus query; `legend` names each series, with labels in double braces."""

    expr: str
    legend: str = ""


@dataclass(frozen=True, slots=True)
class Panel:
    """One chart, number or table on a dashboard."""

    title: str
    normal_values: str
    """A description of normal values, which is appended to the title."""
    unit: Unit
    queries: Sequence[Query]
    runbook: str
    """The name of the alert whose runbook applies if the values are not normal."""
    kind: Kind = Kind.LINES
    thresholds: Sequence[Level] = ()
    description: str = ""
    no_data_reason: str = ""
    """Why the panel may have no data on a healthy platform."""
    width: int = 0
    """The width in grid columns; 0 selects the default for the panel's kind."""
    stacked: bool = False

    @property
    def heading(self) -> str:
        """The displayed title."""
        return f"{self.title} — good: {self.normal_values}"

    @property
    def size(self) -> tuple[int, int]:
        """(width, height) on the grid."""
        return self.width or _WIDTH[self.kind.value], _HEIGHT[self.kind.value]


@dataclass(frozen=True, slots=True)
class Row:
    """Panels with a common heading."""

    title: str
    panels: Sequence[Panel]


class Variable(NamedTuple):
    """A filter at the top of a dashboard, with the values of a label."""

    name: str
    label: str
    values: str


INSTANCE: Final = Variable("instance", "Process", 'label_values(up{job="veltrix"}, instance)')
PARTITION: Final = Variable("partition", "Partition", "label_values(veltrix_next_offset, partition)")


@dataclass(frozen=True, slots=True)
class Board:
    """A dashboard."""

    uid: str
    title: str
    description: str
    rows: Sequence[Row]
    variables: Sequence[Variable] = ()
    refresh: str = "10s"
    since: str = "now-1h"

    def panels(self) -> Iterator[Panel]:
        for row in self.rows:
            yield from row.panels


class GridPosition(NamedTuple):
    """A position on the grid."""

    x: int
    y: int
    width: int
    height: int


@dataclass(slots=True)
class Grid:
    """Arranges panels from left to right and top to bottom."""

    _x: int = 0
    _y: int = 0
    _line_height: int = field(default=0)
    """The height of the current line of panels."""

    def heading(self) -> GridPosition:
        """The position of a row's heading."""
        self._start_new_line()
        place = GridPosition(0, self._y, COLUMNS, 1)
        self._y += 1
        return place

    def panel(self, width: int, height: int) -> GridPosition:
        """The position of a panel: next to the previous one if it fits."""
        if self._x + width > COLUMNS:
            self._start_new_line()
        place = GridPosition(self._x, self._y, width, height)
        self._x += width
        self._line_height = max(self._line_height, height)
        return place

    def _start_new_line(self) -> None:
        self._x, self._y, self._line_height = 0, self._y + self._line_height, 0
