"""Tests of converting spreadsheets and layouts from pretix (another ticketing product) into seating plans.

A plan (`hall`) is text: "= Stalls" starts a section, "[rear]" a price area, "A: 1-4" is a row and "#1: 1-8" a
table. Within a row, "_" is an aisle, and the suffixes "w" and "x" mark wheelchair and blocked seats.
"""

from __future__ import annotations

import cmath
import io
import json

import pytest
import xlsxwriter
from hypothesis import given
from hypothesis import strategies as st

from tests.support.platform import running_platform
from veltrix.domain.seats.hall import parse_hall
from veltrix.features.imports.parsing.seat_order import FileSeat, sort_around_table, sort_left_to_right

pytestmark = pytest.mark.extended


def pretix_row(name, x, y, numbers, category):
    seats = [
        {"seat_number": number, "category": category, "position": {"x": 25 * index, "y": 0}}
        for index, number in enumerate(numbers)
    ]
    return {"row_number": name, "position": {"x": x, "y": y}, "seats": seats}


STALLS = [
    pretix_row("2", 0, 50, "321", "Rear"),
    pretix_row("1", 90, 0, "34", "Rear"),
    pretix_row("1", 0, 0, "12", "Front"),
]
PRETIX = {
    "zones": [
        {"name": "Stalls", "rows": STALLS},
        {"name": "Box", "rows": [pretix_row("1", 0, 0, ["1-1"], "")]},
    ]
}
PRETIX_TEXT = "= Stalls\n[rear]\n1: [front] 1-2 _ [rear] 3-4\n2: 3-1\n= Box\n[seats]\n1: 1"


async def convert(content, columns=""):
    async with running_platform() as platform:
        return await platform.organizer.post(
            f"/v1/seating-plans?columns={columns}",
            content=content,
            headers={"content-type": "application/octet-stream"},
        )


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (json.dumps(PRETIX), PRETIX_TEXT),
        (json.dumps({"layout": PRETIX}), PRETIX_TEXT),
        (
            "Reihe;Plätze;Kategorie\nA;1;Bühne\n;2;\nReihe B;1-4;Hinten\n".encode("cp1252"),
            "[buehne]\nA: 1-2\n[hinten]\nB: 1-4",
        ),
        (",,Stage,,,\nA,,1,,2,A\nB,1,2,,3,4x\n", "A: 1 _ 2\nB: 1-2 _ 3 4x"),
    ],
    ids=["pretix", "pretix_api", "list", "drawing"],
)
async def test_conversion_keeps_seat_order_aisles_and_price_areas(content, expected):
    response = await convert(content)
    assert response.status_code == 200, response.text
    assert parse_hall(response.json()["hall"]).sections == parse_hall(expected).sections


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("Row,Seat\nA,1\nQ,2\nQ,2\n", "row q"),
        ("Row,Seat\nA,1\nA,2\nA,2\nA,3\n", "twice in row a (line 4)"),
        ("Row,Seat\nA,1-9\nB,12-Jan\n", "“12-jan” instead of seats in row b (line 3)"),
        ("Row,Seat\nA,A1\nA,B2\n", "“b2”"),
        ("Row,Seat\nA,12\nB,14\n", "each column"),
        ("Row,Seats\nA,12\nB,1-14\n", "each column"),
        ("Sor,Szék\nA,12\nB,14\n", "each column"),
        ("1,A,1\n2,A,2\n", "each column"),
        ("Section,Rows,Seats\nStalls,10,20\n", "each column"),
        ("Seat\n1\n2\n", "each column"),
        ('{"zones": 1}', "no rows"),
        ("Name,Town\nBo,Kiel\n", "no rows"),
    ],
)
async def test_invalid_file_is_rejected_with_an_explanation(content, expected):
    response = await convert(content)
    assert response.status_code == 422
    assert expected in response.text.lower()


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("Row,Seats\nA,12\nB,14\n,26", "A: 1-12\nB: 1-14"),
        ("Row,Seats,Category\nA,2,Side\nA,4,Centre", "A: [side] 1-2 [centre] 3-6"),
        ("Row,Seat\nA,1 to 10\nB,B1-B10\nTotal,20", "A-B: 1-10"),
        ("Row,From,To\n1,3,9\n10,1,4\n2,3,9", "1-2: 3-9\n10: 1-4"),
        ("Row,Seat\n" + "".join(sorted(f"A,{number}\n" for number in range(1, 21))), "A: 1-20"),
        ("Row,Seat\nA,5\nA,3\nA,1\nA,2\nA,4", "A: 5 3 1 2 4"),
        ("Row,Seat,X\nA,1,50\nA,2,10\nA,3,20", "A: 2 3 _ 1"),
        ("Row,Seat\nA,A1\nA,A2\nRow,Seat\nB,١\nB,2.0", "A-B: 1-2"),
        ("Row,Seat\n1,1-1\n1,1-2\n2,2-1\n2,2-2", "1-2: 1-2"),
        ("Seat\nA1\nA2\nB-1\nB-2", "A-B: 1-2"),
        ("A1,A2\nB1,B2", "A-B: 1-2"),
        ("Row,Seats\nA,1,2,3\nB,1,2,3", "A-B: 1-3"),
        (",1,2,3\nA,1,2,3\nB,1,2,3\nTotal,2,2,2", "A-B: 1-3"),
        ("seat_id,seat_row,seat_number\n7,A,1\n8,A,2", "A: 1-2"),
        ("Rang;Reihe;Platz\nParkett;1;1\nPARKETT;1;2\n1. Rang;1;1", "= Parkett\n1: 1-2\n= 1. Rang\n1: 1"),
        ("Row,Seat,Category\nA,1,Bühne\nA,2,Bu\u0308hne.", "[buehne]\nA: 1-2"),
        ("Rang;Place\nA;1\nA;2", "A: 1-2"),
        ("Category,Sector,Row,Number\nПартер,L,1,1\nПартер,L,1,2", "[parter]\n1: 1-2"),
        ("Row,Seat,Category\nA,1,Wheelchair\nA,2,\nA,3,", "A: 1w 2-3"),
        ("Row,Seat\nA,1-10\nB,5", "A: 1-10\nB: 5"),
        ("Row,Seat\nA,1\nB,2", "A: 1\nB: 2"),
        ("Row,Seats\nA,1-10\nB,11\nC,12-20", "A: 1-10\nB: 11\nC: 12-20"),
        ("Row,Seat\nA,1-8\nB,1-4\n,5-8", "A-B: 1-8"),
        ("Section,Row,Seat\nLeft,1,1-8\nRight,1,1-8", "= Left\n1: 1-8\n= Right\n1: 1-8"),
        ("A,1,2,3\nB,4", "A: 1-3\nB: 4"),
        ("A,1\nB,1", "A-B: 1"),
        ("A,10,20,30\nB,10,20,30", "A-B: 10 20 30"),
        ("A,1-4,,9\nB,1,,9", "A: 1-4 _ 9\nB: 1 _ 9"),
        ("Table,Seats\nTable 1,8\nRose,6", "#1: 1-8\n#Rose: 1-6"),
    ],
)
async def test_a_seat_list_is_read_in_its_usual_forms(content, expected):
    """Counts, ranges, labels, tiers and tables become the seats that the organizer means."""
    response = await convert(content)
    assert response.status_code == 200, response.text
    assert parse_hall(response.json()["hall"]).sections == parse_hall(expected).sections


async def test_unused_cells_columns_and_sheets_are_reported():
    content = io.BytesIO()
    with xlsxwriter.Workbook(content, {"in_memory": True}) as book:
        book.add_worksheet("Prices").write(0, 0, 20)
        sheet = book.add_worksheet()
        for index, cells in enumerate([["Our hall"], ["Row", "Seats", "Note"], ["A", 4, "new"], ["Sum", 4]]):
            sheet.write_row(index, 0, cells)
    plan = (await convert(content.getvalue())).json()
    assert (plan["hall"], plan["unused_sheets"]) == ("A: 1-4\n", ["Prices"])
    assert plan["unused_cells"] == {"A1": "Our hall", "A4": "Sum", "B4": "4"}
    assert [column["field"] for column in plan["columns"]] == ["row", "count", None]


async def test_chosen_columns_replace_the_headings():
    """With explicit columns a list needs no headings. An unknown field is refused."""
    assert (await convert("7,A,12\n8,B,12", ",row,count")).json()["hall"] == "A-B: 1-12\n"
    assert (await convert("A,12", "row,chairs")).status_code == 400


@given(st.integers(4, 16).flatmap(lambda count: st.permutations(range(count))), st.floats(0, 7))
def test_seat_order_is_derived_from_coordinates(order, turn):
    """Seats on a circle are a table, and seats on an arc are a row, in any order and at any angle."""
    count = len(order)

    def seats(arc):
        points = [cmath.rect(40, turn + arc * number / count) for number in order]
        return [
            FileSeat(str(number), x=point.real, y=point.imag)
            for number, point in zip(order, points, strict=True)
        ]

    ring = [int(seat.text) for seat in sort_around_table(seats(cmath.tau))]
    assert ring == [(order[0] + step) % count for step in range(count)]
    assert sort_around_table(seats(cmath.pi)) is None
    assert [int(seat.text) for seat in sort_left_to_right(seats(cmath.pi))] in (
        sorted(order),
        sorted(order)[::-1],
    )


async def test_a_round_table_of_pretix_keeps_its_neighbours():
    points = [cmath.rect(40, number * cmath.pi / 4) for number in range(8)]
    seats = [
        {"seat_number": number, "position": {"x": point.real, "y": point.imag}}
        for number, point in enumerate(points, 1)
    ]
    response = await convert(json.dumps({"zones": [{"rows": [{"row_number": 1, "seats": seats}]}]}))
    assert response.json()["hall"] == "#1: 1-8\n"
