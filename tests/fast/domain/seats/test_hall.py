"""Tests of parsing and writing the text format of a seating plan (`Hall`).

`= Name` starts a section, `best C` names its best row, and `[front]` sets the capacity pool of the following
seats. A row lists seat numbers or ranges, where `/2` is a step and `_` an aisle. The suffix `w` marks a
wheelchair space, `c` its companion's seat and `x` a blocked seat. A seat's key is "section/row/number".
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.seats.hall import HallError, Row, Seat, SeatKind, Section, parse_hall
from veltrix.domain.seats.writing import write_hall

PLAN = "= Stalls\nbest C\n[front]\nA-E: 1-8 _ 9-16\nF: 1w 2c 3-14 15-16x\n\n= Box 1/2\n1: 5-1/2 [box] 2-4/2\n"


def test_a_plan_determines_capacities_and_is_written_as_it_was_typed():
    """Blocked seats and companion seats do not count."""
    hall = parse_hall(PLAN)
    # `front` has 5 * 16 seats in rows A to E, 12 in row F, and 3 in the second section.
    assert hall.capacities == {"front": 95, "wheelchair": 1, "box": 2}
    assert [seat.number for seat in hall.rows[-1].cells] == list("53124")
    assert hall.companion_of(hall.seats["Stalls/F/1"]).number == "2"
    assert write_hall(hall.sections) == PLAN


def test_an_aisle_separates_a_party_but_a_companion_does_not():
    """`groups` splits seats, given in any order, into runs of neighbours."""
    hall = parse_hall(PLAN)
    assert len(hall.groups(["Stalls/A/8", "Stalls/A/9"])) == 2
    assert len(hall.groups(["Stalls/F/3", "Stalls/F/1"])) == 1


def test_parser_tolerates_varying_case_spaces_commas_dashes_and_line_ends():
    typed = "\ufeff=Stalls \r\n[Front]\r\nBest B\r\n\r\nA \u2013 B :\t1 - 3, 4X\u00a05a"
    assert parse_hall(typed).sections == parse_hall("= Stalls\n[front]\nbest B\nA-B: 1-3 4x 5a").sections


@pytest.mark.parametrize(
    ("text", "code", "line", "row"),
    [
        ("A: _", "hall_empty", 0, ""),
        ("A: 1\n" * 5_000, "hall_long", 0, ""),
        ("A: 1\nB 1-3", "hall_line", 2, ""),
        ("A/B: 1", "hall_line", 1, ""),
        ("= \0\nA: 1", "hall_line", 1, ""),
        ("best Z\nA: 1", "hall_best", 1, ""),
        ("A-C: 1\nB: 2", "hall_row_twice", 2, "B"),
        ("A: 1-4 4-8", "hall_seat_twice", 1, "A"),
        ("A: 1c 2w 3c", "hall_companion", 1, "A"),
        ("A: 1 to 4", "hall_seats", 1, "A"),
        ("A:", "hall_seats", 1, "A"),
        ("A: 1-301", "hall_long_row", 1, "A"),
        ("1-9999: 1", "hall_many_rows", 1, "2001"),
        ("1-9999: 1-300", "hall_many_seats", 1, "101"),
    ],
    ids=lambda value: ascii(value)[:20],
)
def test_parse_error_names_its_line_and_row(text, code, line, row):
    with pytest.raises(HallError) as raised:
        parse_hall(text)
    assert (raised.value.code, raised.value.line, raised.value.row) == (code, line, row)


@given(st.data())
def test_any_plan_round_trips_through_text(data):

    def names(*choices):
        return data.draw(st.lists(st.sampled_from(choices), min_size=1, unique=True))

    def cells(section, row):
        for number in names("1", "2", "3", "4", "5", "02", "2a"):
            pool, kind = data.draw(
                st.sampled_from([("seats", ""), ("b", ""), ("b", "x"), ("wheelchair", "w")])
            )
            yield Seat(section, row, number, pool, SeatKind(kind))
            yield from [None] * data.draw(st.integers(0, 1))

    sections = tuple(
        Section(name, tuple(Row(row, tuple(cells(name, row))) for row in names("A", "B", "1", "2", "AA")))
        for name in names("", "Rang: links")
    )
    assert parse_hall(write_hall(sections)).sections == sections
