"""Tests of seating at tables, which a seating plan writes as rows prefixed with `#`.

The key "/#3/4" is seat 4 at table 3. `Occupancy.choose` takes one capacity pool per ticket, here always the
default pool "seats".
"""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.seats.hall import parse_hall
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.domain.seats.writing import write_hall
from veltrix.formats.formatting.seat_labels import reserved_seats_label

# Three tables with eight seats each.
GALA = parse_hall("#1-3: 1-8")


def test_plan_with_tables_and_rows_round_trips_through_text():
    text = "#1-3, #Rose: 1-8\n4-5: 1-8\n"
    assert write_hall(parse_hall(text).sections) == text


def test_a_table_is_named_in_the_language_of_the_reader():
    assert reserved_seats_label(["/#3/4", "/A/1"], "de") == "Tisch 3, Platz 4; Reihe A, Platz 1"


def test_small_parties_leave_whole_tables_for_groups():
    """Eight people in five orders fill one table."""
    occupancy = Occupancy(GALA)
    for size in (1, 2, 1, 3, 1):
        occupancy.take(occupancy.choose(["seats"] * size))
    assert {GALA.seats[key].row for key in occupancy.taken} == {"#1"}


@given(st.sets(st.sampled_from(sorted(GALA.seats)), max_size=16), st.integers(1, 8))
def test_a_party_sits_together_whenever_a_table_has_room(taken: set[str], size: int):
    """The free seats of a table need not be side by side."""
    chosen = Occupancy(GALA, taken).choose(["seats"] * size)
    has_room = any(sum(seat.key not in taken for seat in table.cells) >= size for table in GALA.rows)
    assert len(set(chosen) - taken) == size
    assert (len(GALA.groups(chosen)) == 1) == has_room
