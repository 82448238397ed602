"""Tests the console's seating plan editor, and assigning seats to guests.

The sample theatre has rows A to C with six seats each. Creating a price area such as "Front" adds a capacity
pool (`front`) and a ticket type (`front-2`). In the API, `hall` is the plan as text and `spot` a seat,
written "section/row/number". In that text, `_` is an aisle, `w` a wheelchair space and `c` its companion's
seat.
"""

from __future__ import annotations

import csv
import io
from collections import Counter
from contextlib import asynccontextmanager
from html import unescape

import pytest
from python_calamine import CalamineWorkbook

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import EVENT, order_body
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain.seats.hall import parse_hall
from veltrix.pages.console.tickets.hall_edits import with_rows

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
ONE_TICKET_TYPE = {"categories": [{"key": "std"}]}
ROWS_FORM = {"rows": "A-C", "seats": "6", "aisles": "3"}


class SeatingPlanEditor:
    """Driver for the seating plan pages of one event in the console."""

    def __init__(self, platform, member, event):
        self.platform, self.member, self.id = platform, member, event
        self.base = f"/console/events/{event}"

    async def submit(self, page, fields, target=""):
        form = form_of(await self.member.open(f"{self.base}/{page}"))
        response = await self.member.send(form | fields, f"{self.base}/{target or page.partition('?')[0]}")
        return " ".join(unescape(response).split())

    async def set_price_area(self, selection, title, area=""):
        fields = {"selection": selection, "area": area, "title": title, "price": "24"}
        return await self.submit("seating", fields, "seating/area")

    async def edit(self, action, selection):
        return await self.submit("seating", {"action": action, "selection": selection})

    async def event(self):
        return (await self.platform.organizer.get(f"/v1/events/{self.id}")).json()

    async def on_sale(self):
        """Return the sellable quantity of each ticket type."""
        event = await self.event()
        capacities = {pool["key"]: pool["capacity"] for pool in event["pools"]}
        return {ticket["key"]: min(map(capacities.get, ticket["pools"])) for ticket in event["categories"]}


@asynccontextmanager
async def running_theatre(*, draft=False):
    async with running_console() as (platform, _, sign_in):
        event = (
            (await platform.organizer.post("/v1/events", json=EVENT | ONE_TICKET_TYPE)).json()["id"]
            if draft
            else await platform.open_event(**ONE_TICKET_TYPE)
        )
        theatre = SeatingPlanEditor(platform, await sign_in(), event)
        assert "Seating plan · 18" in await theatre.submit("seating/rows", ROWS_FORM)
        yield theatre


@pytest.mark.parametrize(
    ("numbering", "expected"),
    [("left", "123_45"), ("right", "543_21"), ("odd_left", "531_24"), ("odd_right", "421_35")],
)
def test_seat_numbers_follow_the_chosen_numbering_scheme(numbering, expected):
    """Aisles are counted from the left, whatever the numbers are."""
    text = with_rows(None, {"rows": "G-H, J", "seats": "5", "aisles": "3", "numbering": numbering})
    rows = parse_hall(text).sections[0].rows
    drawn = {row.name: "".join(seat.number if seat else "_" for seat in row.cells) for row in rows}
    assert drawn == dict.fromkeys("GHJ", expected)


@pytest.mark.parametrize("draft", [True, False])
async def test_the_plan_decides_how_many_tickets_are_sold(draft):
    """Ticket types added on the Tickets page follow the plan too, unless they have their own limit."""
    async with running_theatre(draft=draft) as theatre:
        await theatre.set_price_area("A", "Front")
        await theatre.set_price_area("C: 1-2", "Wheelchair", "wheelchair")
        await theatre.edit("block", "b: 1-2; C: 6")
        await theatre.edit("remove", "B: 6")
        # Rows B and C have 12 seats, less three blocked, one removed, and a wheelchair space with its
        # companion.
        assert await theatre.on_sale() == {"std": 6, "front-2": 6, "wheelchair-2": 1}
        hall = (await theatre.event())["hall"]
        await theatre.submit("tickets?add=t&area=front", {"t3.title": "Reduced", "t3.price": "16"})
        await theatre.submit("tickets?add=t&area=front", {"t4.title": "Child", "t4.seats": "2"})
        await theatre.submit("tickets?add=t", {"t5.title": "Standing", "t5.area": "", "t5.seats": "30"})
        assert (await theatre.event())["hall"] == hall
        await theatre.set_price_area("B", "", "front")
        await theatre.edit("unblock", "B")
        expected = {"std": 3, "front-2": 11, "wheelchair-2": 1, "reduced": 11, "child": 2, "standing": 30}
        assert await theatre.on_sale() == expected
        await theatre.set_price_area("C: 3-6", "", "front")
        assert (await theatre.on_sale())["std"] == 0, "a ticket type without seats is sold out"


@pytest.mark.parametrize("draft", [True, False])
async def test_the_last_price_area_takes_over_the_first_ticket_type(draft):
    """No ticket type is left without seats."""
    async with running_theatre(draft=draft) as theatre:
        await theatre.set_price_area("A", "Front")
        assert "Rear</a> · €24" in await theatre.set_price_area("B-C", "Rear")
        assert await theatre.on_sale() == {"std": 12, "front-2": 6}


async def test_rejected_plan_edits_name_the_row_keep_the_input_and_change_nothing():
    async with running_theatre() as theatre:
        await theatre.platform.register(
            theatre.id, order_body("Bo") | {"seats": [{"category": "std", "spot": "/B/2"}]}
        )
        before = await theatre.event()
        page = await theatre.submit("seating/text", {"hall": "A: 1-6\nQ: 1-4 4"})
        assert "row q" in page.lower()
        assert "Q: 1-4 4</textarea>" in page
        assert "row c" in (await theatre.submit("seating/rows", ROWS_FORM | {"rows": "C-D"})).lower()
        assert 'id="seats-error"' in await theatre.submit("seating/rows", ROWS_FORM | {"seats": "99999"})
        for page in (
            await theatre.edit("remove", "B"),
            await theatre.edit("block", "B: 2"),
            await theatre.set_price_area("B", "Front"),
        ):
            assert "row b" in page.lower()
        assert "no seat of this section" in await theatre.edit("block", "Z")
        assert "A-D: 1-6</textarea>" in await theatre.submit(
            "seating/text", {"hall": "A-D: 1-6", "version": "1"}
        )
        assert await theatre.event() == before


async def test_copied_plan_and_new_price_area_apply_to_all_occurrences():
    async with running_theatre() as theatre:
        platform = theatre.platform
        series = await create_weekly_series(platform)
        series_theatre = SeatingPlanEditor(platform, theatre.member, series)
        assert theatre.id in await series_theatre.member.open(f"{series_theatre.base}/seating/import")
        await series_theatre.submit(f"seating/text?copy={theatre.id}", {})
        await wait_for_series(platform, series)
        await series_theatre.set_price_area("A", "Front")
        await wait_for_series(platform, series)
        on_sale = [
            await SeatingPlanEditor(platform, None, date["event"]).on_sale()
            for date in await fetch_dates(platform, series)
        ]
        assert len(on_sale) > 1
        assert all(counts == {"std": 12, "vip": 12, "front-2": 6} for counts in on_sale)


async def test_seat_assigned_by_staff_appears_in_lists_and_exports(monkeypatch):
    # Do not cache which seats are taken.
    monkeypatch.setattr("veltrix.features.events.seat_availability.SEATS_FRESH_S", 0)
    async with running_theatre() as theatre:
        platform = theatre.platform
        guest = {"name": "Bo", "email": "bo@example.org"}
        assert "Row B, seat 2" in await theatre.submit("add", guest | {"spot": "/B/2"})
        assert 'id="spot-error"' in await theatre.submit("add", guest | {"spot": "/B/2"})
        listed = await platform.organizer.get(f"/v1/events/{theatre.id}/registrations")
        (order,) = (f"people/{item['id']}" for item in listed.json()["items"])
        assert "Row C, seat 5" in await theatre.submit(
            f"{order}?open=spots", {"action": "spots", "spot.1": "/C/5"}
        )
        for page in ("people", f"{order}/data"):
            assert "Row C, seat 5" in await theatre.member.open(f"{theatre.base}/{page}")
        export = await platform.organizer.get(f"/v1/events/{theatre.id}/export?format=csv&by=seat")
        assert [row["spot"] for row in csv.DictReader(export.text.splitlines())] == ["/C/5"]
        for by in ("seat", "registration"):
            export = await platform.organizer.get(f"/v1/events/{theatre.id}/export?format=readable&by={by}")
            sheet = CalamineWorkbook.from_filelike(io.BytesIO(export.content)).get_sheet_by_index(0)
            assert "Row C, seat 5" in sheet.to_python()[1]


@pytest.mark.parametrize(
    ("section", "rows", "added"),
    [("Nave", "3", {"nave": 5}), ("Choir", "3", {"gallery": 15}), ("Nave", "3 bis 4", {"nave": 10})],
)
def test_new_rows_continue_their_section(section, rows, added):
    """New rows inherit the price area of the row in front. In a new section, a single number is a count."""
    before = parse_hall("= Nave\n[nave]\n1-2: 1-5\n= Gallery\n[gallery]\n1: 1-5")
    after = parse_hall(with_rows(before, {"section": section, "rows": rows, "seats": "5"}))
    assert Counter(after.capacities) - Counter(before.capacities) == added


async def test_area_titles_keep_their_spelling_and_wheelchair_spaces_adjoin_an_aisle():
    """Errors in the rows form must not cite line numbers of the plan's text format."""
    async with running_theatre() as theatre:
        assert "<b>Empore Süd</b>" in await theatre.set_price_area("C", "Empore Süd")
        await theatre.set_price_area("A: 1-2 5-6; B: 2-3", "Wheelchair", "wheelchair")
        assert "A: 1w 2c 3 _ 4 5c 6w\nB: 1 2c 3w" in (await theatre.event())["hall"]
        for rows in ("C", "?"):
            page = await theatre.submit("seating/rows", ROWS_FORM | {"rows": rows})
            assert 'id="rows-error"' in page
            assert "in line" not in page
        assert 'id="section-error"' in await theatre.submit(
            "seating/rows", ROWS_FORM | {"section": "x" * 200}
        )


async def test_staff_can_find_and_move_the_guests_of_a_row_and_then_remove_it():
    async with running_theatre() as theatre:
        await theatre.submit("seating/rows", ROWS_FORM | {"section": "Gallery"})
        platform = theatre.platform
        guest = order_body("Bo") | {"seats": [{"category": "std", "spot": "/B/2"}]}
        order = f"people/{(await platform.register(theatre.id, guest)).json()['registration']['id']}"
        for text, count in (("b/", 1), ("B/2", 1), ("B/3", 0), ("2/", 0), ("Gallery/B/", 0)):
            response = await platform.organizer.get(f"/v1/events/{theatre.id}/registrations?q={text}")
            assert len(response.json()["items"]) == count, text
        dialog = f"{order}?open=spots"
        page = await theatre.submit(dialog, {"redraw": "spots", "hall_part": "Gallery A\N{EN DASH}C"})
        assert '"Gallery/A/1"' in page
        assert '"/A/1"' not in page
        await theatre.submit(dialog, {"action": "spots", "spot.1": "Gallery/A/1"})
        # Two sections of 18 seats, less one row.
        assert "Seating plan · 30" in await theatre.edit("remove", "B")


async def test_companion_seat_is_sold_with_its_wheelchair_space_and_cannot_be_removed(monkeypatch):
    monkeypatch.setattr("veltrix.features.events.seat_availability.SEATS_FRESH_S", 0)
    async with running_theatre() as theatre:
        await theatre.set_price_area("A: 1-2", "Wheelchair", "wheelchair")
        await theatre.platform.register(
            theatre.id, order_body("Bo") | {"seats": [{"category": "wheelchair-2"}]}
        )
        page = await theatre.edit("remove", "A: 2")
        assert "which is booked" in page
        assert page.count("is-sold") == 2


async def test_buyers_see_the_rows_of_each_ticket_type():
    """The organizer has to choose the price area of a new ticket type."""
    async with running_theatre() as theatre:
        await theatre.set_price_area("A-B", "Front")
        assert "t2.area" not in form_of(await theatre.member.open(f"{theatre.base}/tickets?add=t"))
        page = (await theatre.platform.public.get(f"/e/{theatre.id}")).text
        assert "Rows A\N{EN DASH}B" in page
        assert "Row C" in page


@pytest.mark.parametrize(
    ("selection", "remaining"), [("2-3", 10), ("#2-3", 10), ("3: 1-2", 24), ("1", 24), ("#1", 18)]
)
async def test_tables_are_selected_by_number_unless_a_row_has_that_number(selection, remaining):
    async with running_theatre() as theatre:
        await theatre.submit("seating/text", {"hall": "1: 1-2\n#1-3: 1-8"})
        assert f"Seating plan · {remaining}" in await theatre.edit("remove", selection)
