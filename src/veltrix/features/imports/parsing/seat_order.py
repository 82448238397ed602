"""Sorts the seats of an imported seating plan into their physical order, and detects aisles and tables.

Seats are sorted by their coordinates if the file has them, and otherwise by number.
"""

from __future__ import annotations

import cmath
import re
from itertools import pairwise
from statistics import median_low
from typing import Final, NamedTuple

AISLE: Final = "_"
_AISLE_WIDTH: Final = 1.5
"""Seats that are this many times further apart than is usual in their row have an aisle between them."""
_TABLE_SEATS: Final = range(3, 25)
_TABLE_GAP_MAX: Final = 0.36
"""The largest share of a table's perimeter that one gap may have. A semicircle's open side has 0.39."""
_TABLE_ROUNDNESS_MIN: Final = 0.04
"""The minimum of the enclosed area divided by the squared perimeter. A circle has 0.08."""


class FileSeat(NamedTuple):
    """A seat, a range of seats or an aisle from an imported file."""

    text: str
    """A number such as `7`, a range such as `1-12`, or `AISLE`."""
    area: str = ""
    """The name of the price area."""
    line: int = 0
    """The line number in the spreadsheet; 0 for a JSON file."""
    x: float = 0
    y: float = 0

    @property
    def point(self) -> complex:
        return complex(self.x, self.y)

    @property
    def numbers(self) -> list[int]:
        """The seat's number, or the ends of its ranges."""
        return [int(digits) for digits in re.findall(r"(?<!/)\d{1,9}", self.text)] or [0]


def are_numbered_as_neighbours(left: FileSeat, right: FileSeat) -> bool:
    """Return whether two seat numbers differ by at most 2, which allows for odd and even sides of a row."""
    return abs(left.numbers[-1] - right.numbers[0]) <= 2


def sort_left_to_right(seats: list[FileSeat]) -> list[FileSeat]:
    """Return a row's seats from left to right.

    With coordinates, the ordering with the shortest path wins. Without them, the file's order is kept if it
    looks deliberate, as in `5 3 1 2 4`; otherwise seats are sorted by number.
    """
    by_number = sorted(seats, key=lambda seat: (seat.numbers, seat.text))
    if any(seat.point != seats[0].point for seat in seats):
        paths = sorted(seats, key=lambda seat: seat.x), sorted(seats, key=lambda seat: seat.y), by_number
        return _with_aisles(min(paths, key=lambda path: round(sum(_gaps(path)), 3)))
    numbers = [number for seat in seats for number in seat.numbers]
    is_deliberate = (
        numbers == sorted(numbers, reverse=True)
        or any(seat.text == AISLE for seat in seats)
        or all(are_numbered_as_neighbours(*pair) for pair in pairwise(seats))
    )
    return seats if is_deliberate else by_number


def sort_around_table(seats: list[FileSeat]) -> list[FileSeat] | None:
    """The seats clockwise from the first, if their positions surround a table."""
    if len(seats) not in _TABLE_SEATS:
        return None
    centre = sum(seat.point for seat in seats) / len(seats)
    ring = sorted(seats, key=lambda seat: cmath.phase(seat.point - centre))
    closed = [*ring, ring[0]]
    first = ring.index(seats[0])
    # The shoelace formula for the area of a polygon.
    area = sum(left.x * right.y - right.x * left.y for left, right in pairwise(closed)) / 2
    gaps = _gaps(closed)
    is_table = max(gaps) < _TABLE_GAP_MAX * sum(gaps) and area > _TABLE_ROUNDNESS_MIN * sum(gaps) ** 2
    return ring[first:] + ring[:first] if is_table else None


def _gaps(seats: list[FileSeat]) -> list[float]:
    return [abs(left.point - right.point) for left, right in pairwise(seats)]


def _with_aisles(seats: list[FileSeat]) -> list[FileSeat]:
    gaps = _gaps(seats)
    row = seats[:1]
    widest = _AISLE_WIDTH * median_low(gaps)
    for seat, gap in zip(seats[1:], gaps, strict=True):
        if gap > widest:
            row.append(seat._replace(text=AISLE))
        row.append(seat)
    return row
