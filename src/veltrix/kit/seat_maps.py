"""Lays out a seating plan and provides the data for `seat_map.html`: an SVG drawing and lists of seats.

A hall is shown one part at a time: a section, or some rows of a large section. Each seat belongs to a pool,
which buyers see as a price area. The layout is cached, so rendering a buyer's map only filters out taken
seats. In field and CSS names, `spot` means a seat.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence, Set
from functools import cached_property, lru_cache
from typing import Final, NamedTuple

from markupsafe import Markup

from veltrix.domain import limits
from veltrix.domain.seats.hall import WHEELCHAIR_POOL, Hall, Row, SeatKind
from veltrix.formatting.seat_labels import reserved_seats_label, row_label
from veltrix.kit.markup import attributes

_FIRST_ROW_Y: Final = 50
_AREA_COLOUR_COUNT: Final = 6


def area_class(hall: Hall, pool: str) -> str:
    """Return a price area's CSS class, which sets its colour.

    The wheelchair pool is numbered last, so that adding it does not change the colours of the other areas.
    """
    pools = sorted(hall.capacities, key=lambda other: other == WHEELCHAIR_POOL)
    return f"price-area-{pools.index(pool) % _AREA_COLOUR_COUNT}"


class Drawing:
    """The layout of some rows of a hall, centred below the stage.

    `rows` pairs each row with its y coordinate.
    """

    pitch: Final = 20
    """The distance between neighbouring seats, and between rows, in SVG units."""

    def __init__(self, hall: Hall, rows: Sequence[Row]) -> None:
        self.hall = hall
        # The drawing has room for at least 12 seats, plus margins that together are as wide as 3 seats.
        self.width = (max(12, *(len(row.cells) for row in rows)) + 3) * self.pitch
        self.height = _FIRST_ROW_Y + len(rows) * self.pitch
        self.rows = [(row, _FIRST_ROW_Y + index * self.pitch) for index, row in enumerate(rows)]
        pools = {seat.pool for row in rows for seat in row.cells if seat}
        self.areas = {pool: area_class(hall, pool) for pool in pools}

    def x(self, row: Row, position: int) -> int:
        """Return the x coordinate of a seat's centre. `position` counts from 0, and the row is centred."""
        return (self.width + (2 * position + 1 - len(row.cells)) * self.pitch) // 2

    @cached_property
    def dots(self) -> dict[str, str]:
        """The SVG path segment of each seat. A wheelchair space's segment includes its companion seat.

        A segment is a line of length zero (`h0`), which its line caps turn into a dot.
        """
        dots: dict[str, str] = {}
        for row, y in self.rows:
            dots |= {
                seat.key: f"M{self.x(row, position)} {y}h0" for position, seat in enumerate(row.cells) if seat
            }
            for space, companion in row.companions().items():
                dots[space.key] += dots.pop(companion.key)
        return dots

    def option(self, key: str, language: str, *, selected: bool = False) -> str:
        """Return the HTML `<option>` for the seat with this key."""
        seat = self.hall.seats[key]
        companion = self.hall.companion_of(seat)
        details = attributes(
            value=key,
            data_point=self.dots.get(key),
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
    spot: str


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
        ticket_pools = dict.fromkeys(hall.seats[ticket.spot].pool for ticket in tickets)
        self.parts = {
            name: drawing for name, drawing in _parts(hall).items() if drawing.areas.keys() & ticket_pools
        }
        own_part = next((name for name, drawing in self.parts.items() if tickets[0].spot in drawing.dots), "")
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
        self.paths["spots-mine"] = "".join(self.drawing.dots.get(ticket.spot, "") for ticket in tickets)

    def party_label(self, row: Row) -> str:
        """Return the label for several seats in the row, with a placeholder for their numbers."""
        section = next((seat.section for seat in row.cells if seat), "")
        # A count of at least 2 selects the plural.
        return row_label(section, row.name, max(2, len(self.tickets)), "{seats}", self._language)

    def options(self, ticket: MapTicket) -> Markup:
        """Return `<option>`s for the ticket's current seat and the free seats of its price area in this
        part.
        """
        current_seat = ticket.spot
        taken = self._taken
        options = _options(self.drawing, self._hall.seats[current_seat].pool, self._language)
        options = options | {current_seat: self.drawing.option(current_seat, self._language, selected=True)}
        offered = [html for key, html in options.items() if key not in taken or key == current_seat]
        return Markup("".join(offered))  # noqa: S704 - each option is escaped


@lru_cache(maxsize=limits.HALLS_CACHED)
def _parts(hall: Hall) -> dict[str, Drawing]:
    """Return a drawing of each section by name, splitting large sections into bands of rows."""
    parts = {}
    for section in hall.sections:
        rows_per_part = max(1, limits.SEAT_MAP_CELLS_MAX // max(1, *(len(row.cells) for row in section.rows)))
        for start in range(0, len(section.rows), rows_per_part):
            rows = section.rows[start : start + rows_per_part]
            parts[f"{section.name} {rows[0].name}\N{EN DASH}{rows[-1].name}".strip()] = Drawing(hall, rows)
    return parts


@lru_cache(maxsize=limits.SEAT_LISTS_CACHED)
def _options(drawing: Drawing, pool: str, language: str) -> dict[str, str]:
    """The HTML of each seat that the pool has for sale in the drawing."""
    return {key: drawing.option(key, language) for key in drawing.dots if drawing.hall.offers(key, pool)}
