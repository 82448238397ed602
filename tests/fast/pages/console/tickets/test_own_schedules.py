"""Tests that pages and printouts show the days and time slots of a ticket, not of its whole event.

The sample festival runs from Saturday 4 to Monday 6 October. The ticket type `std` covers all days, and
`second` only Sunday. In checkout URLs and forms, `n.second=1` selects one such ticket.
"""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import Browser, running_console
from tests.support.console.door import sign_in_phone
from tests.support.console.forms import form_of
from tests.support.platform import order_body
from tests.support.printing import pages_of, text_of
from tests.support.slots import EVENING

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
FESTIVAL = EVENING | {
    "ends_at": "2031-10-06T22:00",
    "days": [{"starts_at": f"2031-10-0{day}T19:00", "ends_at": f"2031-10-0{day}T22:00"} for day in (4, 5, 6)],
    "categories": [{"key": "std"}, {"key": "second", "days": ["day-2"]}],
    # Allow ticket transfers.
    "passing_on": True,
}


async def page_text(platform, path):
    return " ".join((await platform.public.get(path, follow_redirects=True)).text.split())


async def order_day_ticket(platform, event, fields):
    page = await platform.public.get(f"/e/{event}?step=details&n.second=1")
    form = form_of(page.text) | {"name": "Bo", "email": "bo@example.org"} | fields
    return (await platform.public.post(f"/e/{event}", data=form, follow_redirects=True)).url.path


async def test_a_ticket_for_a_cancelled_day_shows_no_other_day():
    """The ticket stays active, because only check-in lists limit its days."""
    lists = [{"key": key, "title": "Gate", "categories": ["std"]} for key in ("day-1", "day-3")]
    festival = FESTIVAL | {"categories": [{"key": "std"}, {"key": "second"}], "check_in_lists": lists}
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**festival)
        path = await order_day_ticket(platform, event, {})
        assert (await page_text(platform, path)).count("Sunday 5 October") == 1
        await ada.send(form_of(await ada.open(f"/console/events/{event}/days/day-2/cancel")))
        for page in (await page_text(platform, path), await page_text(platform, f"{path}/tickets")):
            assert "Cancelled: Sun 5 Oct" in page
            assert "4 Oct" not in page
        assert "<h1>Cancelled</h1>" in await page_text(platform, path)
        assert re.findall(r"STATUS:(\w+)", await page_text(platform, f"{path}/calendar.ics")) == ["CANCELLED"]
        assert (await platform.public.get(f"{path}/tickets.pdf")).status_code == 200
        assert "Book the course" not in await page_text(platform, f"/e/{event}")


async def test_transfer_offer_shows_the_day_and_slots_of_its_ticket():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**FESTIVAL)
        workshop = {"titles": "Knots, Tent", "day": "day-2", "times": "19:00-20:00", "capacity": "5"}
        await ada.send(form_of(await ada.open(f"/console/events/{event}/slots/new")) | workshop)
        # Find the checkout field that chooses a time slot for the first ticket.
        field = re.search(
            r'name="(s0\.t\.[^"]+)"', await page_text(platform, f"/e/{event}?step=details&n.second=1")
        )
        path = await order_day_ticket(platform, event, {field[1]: "knots/1"})
        offered = await platform.public.post(f"{path}/offer", data={"seat": "1"})
        page = await page_text(platform, re.search(r"/o/\w+", offered.text)[0])
        assert "Knots (Sun 5 Oct 2031, 19:00 to 20:00, Tent)" in page
        assert "Saturday" not in page


async def test_check_in_on_the_wrong_day_names_the_valid_day():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**FESTIVAL)
        order = (await platform.register(event, order_body("Bo", ticket_type="second"))).json()[
            "registration"
        ]
        form = form_of(await ada.open(f"/console/events/{event}/door?show=ticket"))
        page = await ada.send(form | {"ticket": order["seats"][0]["ticket"], "list": "day-1"})
        assert "valid only on: Sun 5 Oct" in " ".join(page.split())


async def test_overview_lists_workshops_grouped_by_price():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(**FESTIVAL)
        for titles, price in ("Knots\nRadar", "20"), ("Sails", "30"):
            workshop = {
                "titles": titles,
                "price": price,
                "day": "day-2",
                "times": "19:00-20:00",
                "capacity": "5",
            }
            await ada.send(form_of(await ada.open(f"/console/events/{event}/slots/new")) | workshop)
        await platform.register(event, order_body("Bo"))
        page = await ada.open(f"/console/events/{event}")
        assert "Knots, Radar" in page and "Sails" in page
        assert "Time slot (" not in page


async def test_pdf_and_box_office_print_each_ticket_with_its_own_days():
    async with running_console() as (platform, _, _):
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(
            **FESTIVAL | {"pools": [{"key": "main", "capacity": 9}]}, payment={"at_door": True}
        )
        order = await platform.register(
            event, order_body() | {"seats": [{"category": "std"}, {"category": "second"}]}
        )
        (pdf,) = pages_of(await platform.public.get(f"/r/{order.json()['link']}/tickets.pdf"))
        box_office = Browser((await sign_in_phone(platform, None, event))[0])
        await box_office.open(f"/door/{event}/box-office")
        sale = await box_office.send({"n.std": "1", "n.second": "1", "action": "at_door"})
    printouts = text_of(pdf), sale.partition('id="tickets"')[2]
    # Three days for `std`, then one for `second`.
    assert [re.findall(r"(\d)\sOct", text) for text in printouts] == [["4", "5", "6", "5"]] * 2
