"""Tests that an attendee import reports each guess about a status or payment, and lets the organizer override
it.

The `guess` parameter says what columns may be recognized by: nothing, their headings, or also their cells.
`import_file` returns the report's rows and summary line.
"""

import io
import zipfile

import pytest

from tests.support.console.browsing import running_console
from tests.support.imports.files import CAPACITY_100, import_file, report_of
from tests.support.platform import running_platform

PAID_EVENT = {
    "categories": [{"key": "std", "price": {"amount_minor": 2000}}],
    "payment": {"at_door": True},
    **CAPACITY_100,
}


def build_csv(heading: str, *cells: str) -> bytes:
    """Return a CSV file with a name, an address and the columns in `heading`.

    Each of `cells` fills one row.
    """
    rows = (f"Ina Berg,p{number}@example.org,{cell}" for number, cell in enumerate(cells))
    return "\n".join([f"Name,Email,{heading}", *rows]).encode()


async def amounts_due(platform, event):
    orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
    orders.sort(key=lambda order: order["contact"]["email"])
    return [order.get("payment", {}).get("due_minor", 0) for order in orders]


@pytest.mark.parametrize(
    ("content", "guess", "due"),
    [
        # The amount paid is deducted from €20 per ticket.
        (build_csv("Quantity,Amount paid", "1,20.00", "3,12.50", "3,€45"), "headings", [0, 4750, 1500]),
        # The status "paid" settles the order even if the amount is lower than the price.
        (build_csv("Status,Amount paid", "partially paid,5", "paid,15"), "headings", [1500, 0]),
        (build_csv("Anzahlung", "5"), "cells", [1500]),  # German for "deposit"
        # The first row is paid and the pending one is skipped, unless guessing is off.
        (build_csv("Status,Paid", "Active,yes", "Pending,"), "headings", [0]),
        (build_csv("Status,Paid", "Active,yes", "Pending,"), "none", [2000, 2000]),
        # A question is not a common heading, so the quantity is ignored.
        (build_csv("How many of you are attending?", "3"), "headings", [2000]),
        # A row with an unknown status is imported with "headings", but skipped with "cells".
        (build_csv("Status", "Tier B"), "headings", [2000]),
        (build_csv("Status", "Tier B"), "cells", []),
    ],
)
async def test_each_row_says_what_was_guessed_or_ignored(content, guess, due):
    """`due` has one amount per imported order: 2000 cents per ticket, less any partial payment."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        rows, _ = await import_file(platform, event, content, query=f"?guess={guess}")
        assert await amounts_due(platform, event) == due
        assert rows and all(row.get("warnings") or row.get("errors") for row in rows)


async def test_the_organizer_maps_statuses():
    """The form maps "Maybe" to attending and "Tier A" to paid. "Tier B" and the empty status are skipped."""
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**PAID_EVENT)
        member = await sign_in()
        content = build_csv("RSVP", "Accepted", "Maybe", "Tier A", "Tier B", "")
        upload = await platform.organizer.post(
            f"/v1/events/{event}/uploads", content=content, headers={"content-type": "text/csv"}
        )
        assert "“Tier B” becomes" in await member.open(f"/console/events/{event}/lists/{upload.json()['id']}")
        columns = {"column.A": "name", "column.B": "email", "column.C": "status"}
        # The field "status.C.n" maps the nth distinct value of column C, counted from 0.
        await member.send(columns | {"status.C.1": "attending", "status.C.2": "paid", "status.C.3": ""})
        rows = await report_of(platform, {"id": member.page.url.path.rpartition("/")[2]})
        assert [row["result"] for row in rows] == ["accepted"] * 3 + ["refused"] * 2
        assert rows[2]["person"]["arrangement"] == "paid_elsewhere"


async def test_zipped_form_export_warns_about_contradicting_answers():
    """Google Forms zips its CSV file, and has a row for each time that somebody answers."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("Dinner.csv", build_csv("RSVP", "Yes", "Yes") + b"\nIna Berg,P0@example.org,No")
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        rows, _ = await import_file(
            platform, await platform.open_event(**PAID_EVENT), packed.getvalue(), query="?guess=cells"
        )
        assert ["'No' in another row" in str(row) for row in rows] == [True, False, False]
