"""Lays out a seating plan and provides the data for `seat_map.html`: an SVG drawing and lists of seats.

A hall is shown one part at a time: a section, or some rows of a large section. Each seat belongs to a pool,
which buyers see as a price area. The layout is cached, so rendering a buyer's map only filters out taken
seats.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Sequence, Set
from functools import cached_property, lru_cache
from itertools import groupby
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.seats.hall import WHEELCHAIR_POOL, Hall, Row, SeatKind
from veltrix.formats.formatting.seat_labels import reserved_seats_label, row_label
from veltrix.pages.kit.markup import attributes

_STAGE_HEIGHT: Final = 40
_PITCH: Final = 20
"""The distance between neighbouring seats, and between rows, in SVG units."""
_LETTER_WIDTH: Final = 6
_ROW_NAME_X: Final = 14
_AREA_COLOUR_COUNT: Final = 6
_SEAT_MAP_CELLS_MAX: Final = 600


def area_class(hall: Hall, pool: str) -> str:
    """Return a price area's CSS class, which sets its colour.

    The wheelchair pool is numbered last, so that adding it does not change the colours of the other areas.
    """
    pools = sorted(hall.capacities, key=lambda other: other == WHEELCHAIR_POOL)
    return f"price-area-{pools.index(pool) % _AREA_COLOUR_COUNT}"


class PlacedRow(NamedTuple):
    """A row or table in a drawing. `x` and `y` are the centre of its name."""

    row: Row
    x: int
    y: int
    table_radius: int = 0


class Drawing:
    """The layout of some rows of a hall, centred below the stage. Tables are round and stand in a grid."""

    pitch: Final = _PITCH

    def __init__(self, hall: Hall, rows: Sequence[Row]) -> None:
        self.hall = hall
        self.rows: list[PlacedRow] = []
        self.centres: dict[str, tuple[int, int]] = {}
        """The coordinates of each seat, by its key."""
        tables = [row for row in rows if row.is_table]
        table_pitch = 2 * (max(map(_seat_ring_radius, tables), default=0) + _PITCH)
        # The drawing has room for at least 12 seats, plus margins that together are as wide as 3 seats.
        rows_width = (max([12, *(len(row.cells) for row in rows if not row.is_table)]) + 3) * _PITCH
        self.width = max(rows_width, math.isqrt(len(tables)) * table_pitch)
        self.height = _STAGE_HEIGHT
        for are_tables, neighbours in groupby(rows, lambda row: row.is_table):
            if are_tables:
                self._add_tables(list(neighbours), table_pitch)
            else:
                self._add_rows(neighbours)
        self.height += _PITCH // 2
        pools = {seat.pool for row in rows for seat in row.cells if seat}
        self.areas = {pool: area_class(hall, pool) for pool in pools}

    def _add_rows(self, rows: Iterable[Row]) -> None:
        for row in rows:
            y = self.height + _PITCH // 2
            self.rows.append(PlacedRow(row, _ROW_NAME_X, y))
            for position, seat in enumerate(row.cells):
                if seat:
                    self.centres[seat.key] = self._centred_x(position, len(row.cells), _PITCH), y
            self.height += _PITCH

    def _add_tables(self, tables: Sequence[Row], table_pitch: int) -> None:
        columns = self.width // table_pitch
        for start in range(0, len(tables), columns):
            line = tables[start : start + columns]
            for column, table in enumerate(line):
                self._add_table(
                    table, self._centred_x(column, len(line), table_pitch), self.height + table_pitch // 2
                )
            self.height += table_pitch

    def _add_table(self, table: Row, x: int, y: int) -> None:
        """Place the seats clockwise, beginning at the side of the stage."""
        radius = _seat_ring_radius(table)
        self.rows.append(PlacedRow(table, x, y, radius - _PITCH // 2))
        for position, seat in enumerate(table.cells):
            if seat:
                angle = math.tau * position / len(table.cells)
                self.centres[seat.key] = (
                    x + round(radius * math.sin(angle)),
                    y - round(radius * math.cos(angle)),
                )

    def _centred_x(self, position: int, count: int, pitch: int) -> int:
        """Return the x coordinate of one of `count` items in a centred line. `position` counts from 0."""
        return (self.width + (2 * position + 1 - count) * pitch) // 2

    @cached_property
    def dots(self) -> dict[str, str]:
        """The SVG path segment of each seat. A wheelchair space's segment includes its companion seat.

        A segment is a line of length zero (`h0`), which its line caps turn into a dot.
        """
        dots = {key: f"M{x} {y}h0" for key, (x, y) in self.centres.items()}
        for placed in self.rows:
            for space, companion in placed.row.companions().items():
                dots[space.key] += dots.pop(companion.key)
        return dots

    def option(self, key: str, language: str, *, selected: bool = False) -> str:
        """Return the HTML `<option>` for the seat with this key."""
        seat = self.hall.seats[key]
        companion = self.hall.companion_of(seat)
        row_index, position = self.hall.positions[key]
        details = attributes(
            value=key,
            data_point=self.dots.get(key),
            data_chair=position + 1 if self.hall.rows[row_index].is_table else None,
            data_wheelchair=seat.kind is SeatKind.WHEELCHAIR,
            selected=selected,
        )
        label = reserved_seats_label([key, companion.key] if companion else [key], language)
        return Markup("<option{}>{}</option>").format(details, label)


class MapTicket(NamedTuple):
    """A ticket whose seat the buyer can choose: its form field's name, its title and its current seat's
    key.
    """

    field: str
    title: str
    seat: str


class SeatMap:
    """A buyer's map of one part of the hall: the named `part`, or else the part with the first ticket.

    `paths` maps CSS classes to SVG paths.
    """

    def __init__(
        self, hall: Hall, taken: Set[str], tickets: Sequence[MapTicket], part: str, language: str
    ) -> None:
        self._hall = hall
        self._taken = taken
        self._language = language
        self.tickets = tickets
        ticket_pools = dict.fromkeys(hall.seats[ticket.seat].pool for ticket in tickets)
        self.parts = {
            name: drawing for name, drawing in _parts(hall).items() if drawing.areas.keys() & ticket_pools
        }
        own_part = next((name for name, drawing in self.parts.items() if tickets[0].seat in drawing.dots), "")
        self.part = part if part in self.parts else own_part or next(iter(self.parts))
        self.drawing = self.parts[self.part]
        self.paths = defaultdict[str, str](str)
        remaining_dots = self.drawing.dots.copy()
        for pool, colour in sorted(self.drawing.areas.items()):
            css_classes = colour + (" spots-wheelchair" if pool == WHEELCHAIR_POOL else "")
            css_classes += "" if pool in ticket_pools else " spots-other"
            free_dots = [
                remaining_dots.pop(key) for key in _options(self.drawing, pool, language) if key not in taken
            ]
            self.paths[css_classes] += "".join(free_dots)
        self.paths["spots-taken"] = "".join(remaining_dots.values())
        self.paths["spots-mine"] = "".join(self.drawing.dots.get(ticket.seat, "") for ticket in tickets)

    def party_label(self, row: Row) -> str:
        """Return the label for several seats in the row, with a placeholder for their numbers."""
        section = next((seat.section for seat in row.cells if seat), "")
        # A count of at least 2 selects the plural.
        return row_label(section, row.name, max(2, len(self.tickets)), "{seats}", self._language)

    def options(self, ticket: MapTicket) -> Markup:
        """Return `<option>`s for the ticket's current seat and the free seats of its price area in this
        part.
        """
        current_seat = ticket.seat
        taken = self._taken
        options = _options(self.drawing, self._hall.seats[current_seat].pool, self._language)
        options = options | {current_seat: self.drawing.option(current_seat, self._language, selected=True)}
        offered = [html for key, html in options.items() if key not in taken or key == current_seat]
        return Markup("".join(offered))  # noqa: S704 - each option is escaped


def _seat_ring_radius(table: Row) -> int:
    """Return the distance of a table's seats from its centre, with room for all seats and for the name."""
    for_seats = math.ceil(len(table.cells) * _PITCH / math.tau)
    return max(for_seats, (max(4, len(table.name)) * _LETTER_WIDTH + _PITCH) // 2)


@lru_cache(maxsize=limits.HALLS_CACHED)
def _parts(hall: Hall) -> dict[str, Drawing]:
    """Return a drawing of each section by name, splitting large sections into bands of rows."""
    parts = {}
    for section in hall.sections:
        rows_per_part = max(1, _SEAT_MAP_CELLS_MAX // max(1, *(len(row.cells) for row in section.rows)))
        for start in range(0, len(section.rows), rows_per_part):
            rows = section.rows[start : start + rows_per_part]
            parts[f"{section.name} {rows[0].name}\N{EN DASH}{rows[-1].name}".strip()] = Drawing(hall, rows)
    return parts


@lru_cache(maxsize=limits.SEAT_LISTS_CACHED)
def _options(drawing: Drawing, pool: str, language: str) -> dict[str, str]:
    """The HTML of each seat that the pool has for sale in the drawing."""
    return {key: drawing.option(key, language) for key in drawing.dots if drawing.hall.offers(key, pool)}
