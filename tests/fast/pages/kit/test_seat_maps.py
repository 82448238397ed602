"""Tests of the layout of seating plans."""

import math
from itertools import combinations

import pytest

from veltrix.domain.seats.hall import parse_hall
from veltrix.pages.kit.seat_maps import Drawing

SEAT_DIAMETER = 16


@pytest.mark.parametrize(
    "plan", ["#1-20: 1-8", "#1: 1", "#Head table: 1-60\n#2-4: 1-2", "A: 1-30\n#1-9: 1-3 _ 4\nB: 1-4"]
)
def test_seats_surround_their_table_within_the_drawing_and_never_overlap(plan):
    hall = parse_hall(plan)
    drawing = Drawing(hall, hall.rows)
    assert drawing.centres.keys() == hall.seats.keys()
    assert all(math.dist(*pair) >= SEAT_DIAMETER for pair in combinations(drawing.centres.values(), 2))
    assert all(8 <= x <= drawing.width - 8 and y <= drawing.height - 8 for x, y in drawing.centres.values())
    for table, x, y, radius in (placed for placed in drawing.rows if placed.row.is_table):
        distances = [math.dist((x, y), drawing.centres[seat.key]) for seat in table.cells if seat]
        assert all(SEAT_DIAMETER / 2 < distance - radius < SEAT_DIAMETER for distance in distances)
