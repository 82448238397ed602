"""API tests that an attendee import keeps reserved seats, time slots and add-ons, or warns where it cannot.

In the API, `seats` are tickets, a `spot` is a seat (section/row/number), and `hall` is the seating plan as
text. The slot "entry/3" is the third half-hour of the programme item "entry". `import_file`
returns the report's rows and summary line.
"""

import pytest

from tests.support.imports.files import import_file, preview, report_of
from tests.support.imports.sheets import XLSX
from tests.support.platform import order_body, running_platform

pytestmark = pytest.mark.extended


def event_on(day="2031-10-04", **changes):
    """Return the settings of an event with two seating sections, timed entry and two add-ons."""
    entry = {"key": "entry", "minutes": 30, "count": 8, "capacity": 3, "categories": ["tour"]}
    talks = {"key": "talks", "minutes": 30, "count": 3, "capacity": 5, "categories": ["talk"]}
    return {
        "slug": f"on-{day}",
        "starts_at": f"{day}T09:00",
        "ends_at": f"{day}T22:00",
        "hall": "= Stalls; left\nA: 1-9\n1: 1-12\n11: 1-3\n= Circle\nA-B: 1-9",
        "choose_spots": True,
        "pools": [{"key": "main", "capacity": 40}, {"key": "seats", "capacity": 42}],
        "categories": [
            {"key": "std", "title": "Standard", "pools": ["seats"]},
            {"key": "tour", "title": "Tour", "pools": ["main"]},
            {"key": "dinner", "title": "Dinner, three courses", "pools": ["main"], "addon_to": []},
            {"key": "talk", "title": "Talk", "pools": ["main"], "addon_to": []},
        ],
        "programme": [
            {"time": "09:30", "title": "Entry", "slots": entry},
            {"time": "15:00", "title": "Talks", "slots": talks},
        ],
    } | changes


async def tickets_of(platform, event):
    """Return each order's tickets as (ticket type, seat or slot, add-ons)."""

    def describe(ticket, tickets):
        addons = [describe(item, ()) for item in tickets if item.get("addon_to") == ticket["number"]]
        return ticket["category"], ticket.get("spot") or ticket.get("slot"), addons

    orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
    return [
        [describe(ticket, order["seats"]) for ticket in order["seats"] if "addon_to" not in ticket]
        for order in orders
    ]


@pytest.mark.parametrize("by", ["registration", "seat"])
@pytest.mark.parametrize(
    ("file_format", "language"),
    [
        ("csv", "en"),
        ("excel", "en"),
        ("xlsx", "en"),
        ("readable", "en"),
        ("readable", "de"),
        ("readable", "fr"),
    ],
)
async def test_an_export_imported_into_a_copy_gives_the_same_tickets(file_format, language, by):
    """The copy is on another day. The suggested column mapping also includes seats, slots and add-ons."""
    talks = [{"category": "talk", "slot": slot} for slot in ("talks/1", "talks/3")]
    family = [
        {"category": "std", "spot": "Stalls; left/1/12", "addons": ["dinner"], "timed_addons": talks},
        {"category": "tour", "slot": "entry/4", "attendee": {"name": "Bo"}},
        {"category": "std", "spot": "Stalls; left/11/2"},
    ]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event, copy = [await platform.open_event(**event_on(day)) for day in ("2031-10-04", "2031-11-08")]
        for name, seats in ("Ada", family), ("Di", [{"category": "std", "spot": "Circle/A/9"}]):
            assert (await platform.register(event, order_body(name) | {"seats": seats})).status_code == 201
        path = f"/v1/events/{event}/export?format={file_format}&by={by}"
        exported = (await platform.organizer.get(path, headers={"accept-language": language})).content
        media_type = XLSX if file_format in ("xlsx", "readable") else "text/csv"
        upload, job = await preview(platform, copy, exported, media_type)
        suggested = {column["field"]: column["heading"] for column in upload["columns"]}
        assert all(suggested[field] == field for field in ("slot", "spot", "addon_to"))
        assert len(await report_of(platform, job)) == 2
        rows, summary = await import_file(platform, copy, exported, media_type)
        assert [(row["result"], row.get("warnings")) for row in rows] == [("accepted", None)] * 2, summary
        assert await tickets_of(platform, copy) == await tickets_of(platform, event)


async def test_a_readable_export_of_a_plain_event_keeps_the_number_of_tickets():
    """The export writes equal tickets as one cell with a count."""
    async with running_platform() as platform:
        event, copy = await platform.open_event(), await platform.open_event(slug="copy")
        await platform.register(event, order_body("Ada") | {"seats": [{"category": "std"}] * 2})
        exported = await platform.organizer.get(f"/v1/events/{event}/export?format=readable")
        await import_file(platform, copy, exported.content, XLSX)
        assert await tickets_of(platform, copy) == [[("std", None, [])] * 2]


@pytest.mark.parametrize(
    ("headings", "cells", "places"),
    [
        ("Section,Row,Seat", "std,circle,a,09", ["Circle/A/9"]),
        ("Reihe,Platz,Anzahl", 'std,B,"1, 9",2', ["Circle/B/1", "Circle/B/9"]),
        ("Seat", "std,B9", ["Circle/B/9"]),
        ("Seat", 'std,"Row 11, seat 2"', ["Stalls; left/11/2"]),
        ("Entry time,Quantity", "tour,10:30,2", ["entry/3", "entry/3"]),
        ("Time slot", "tour,1:00 PM", ["entry/8"]),
        ("Time slot", "tour,2031-10-04T12:00:00", ["entry/6"]),
    ],
)
async def test_an_ordinary_list_names_seats_and_times(headings, cells, places):
    """A seat needs its section only if another section has the same row and number."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**event_on())
        (row,), _ = await import_file(
            platform, event, f"Name,Email,Ticket,{headings}\nAda,a@example.org,{cells}\n"
        )
        assert "warnings" not in row
        assert [place for _, place, _ in (await tickets_of(platform, event))[0]] == places


@pytest.mark.parametrize("query", ["", "?dry_run=true"])
async def test_unavailable_seat_or_slot_is_reported_in_preview_and_import(query):
    """B1 is sold, B9 is requested twice, A1 is in both sections, no slot is at 8:00, and a slot holds
    three.
    """
    cells = ["std,B1,", "std,B9,", "std,B9,", "std,A1,", "tour,,8:00", *["tour,,12:00"] * 4]
    lines = [f"Guest {number},{number}@example.org,{row}" for number, row in enumerate(cells)]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**event_on(waitlist=None))
        await platform.register(
            event, order_body("Ada") | {"seats": [{"category": "std", "spot": "Circle/B/1"}]}
        )
        rows, _ = await import_file(
            platform, event, "\n".join(["Name,Email,Ticket,Seat,Slot", *lines]), query=query
        )
    warned = [row["warnings"][0]["column"] if "warnings" in row else None for row in rows]
    assert warned[:6] == ["Seat", None, "Seat", "Seat", "Slot", None]
    assert [row["result"] for row in rows] == ["accepted"] * 8 + ["refused"]


async def test_automatic_seating_avoids_seats_that_later_rows_request():
    """The later rows name the best seats. The preview agrees, and the rows keep their order."""
    tickets = ("", "Z99", "A2", "A3", "A4")
    text = "name,email,seat\n" + "".join(f"G{ticket},g{ticket}@example.org,{ticket}\n" for ticket in tickets)
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(
            hall="A: 1-5", pools=[{"key": "seats", "capacity": 5}], categories=[{"key": "std"}]
        )
        _, job = await preview(platform, event, text.encode(), "text/csv")
        previewed = await report_of(platform, job)
        imported, _ = await import_file(platform, event, text)
        seats = [ticket for ((_, ticket, _),) in await tickets_of(platform, event)]
    assert seats[2:] == ["/A/2", "/A/3", "/A/4"]
    for rows, remark in (previewed, "explanation"), (imported, "warnings"):
        assert [bool(row.get(remark)) for row in rows] == [False, True, False, False, False], rows
