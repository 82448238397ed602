"""Tests the prices and deadlines shown to an applicant who is still waitlisted after a course has begun.

The course has two days and one seat. Its €180 price is prorated, so it drops to €90 after the first day. The
exam is an add-on (extra) that always costs €40.
"""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import order_body, running_platform
from tests.support.site.ticket_form import fetch_html, words

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
COURSE = {
    "days": [
        {"starts_at": f"2031-{month}-01T10:00", "ends_at": f"2031-{month}-01T18:00"} for month in ("05", "06")
    ],
    "ends_at": "2031-06-01T18:00",
    "prorated": True,
    "needs_approval": True,
    "payment": {"transfer": {"account_holder": "School", "iban": "DE89370400440532013000", "days": 5}},
    "pools": [{"key": "main", "capacity": 1}, {"key": "exam", "capacity": 9}],
    "categories": [
        {"key": "std", "pools": ["main"], "price": {"amount_minor": 18000}},
        {"key": "exam", "pools": ["exam"], "addon_to": [], "price": {"amount_minor": 4000}},
    ],
}


async def create_confirmed_and_waitlisted_orders(platform):
    """Confirm Ada, waitlist Bo, and move the clock to 10 May, between the two days.

    Return Ada's order id and the path of Bo's order page.
    """
    event = await platform.open_event(**COURSE)
    tickets = {"seats": [{"category": "std", "addons": ["exam"]}]}
    orders = [(await platform.register(event, order_body(name) | tickets)).json() for name in ("Ada", "Bo")]
    confirmed_id, waitlisted_id = (order["registration"]["id"] for order in orders)
    for path in f"{confirmed_id}/approve", f"{confirmed_id}/confirm", f"{waitlisted_id}/approve":
        assert (await platform.organizer.post(f"/v1/registrations/{path}", json={})).is_success
    wall_clock.move_to("2031-05-10T12:00")
    return confirmed_id, f"/r/{orders[1]['link']}"


async def test_waitlisted_ticket_shows_the_prorated_price():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        confirmed_id, page = await create_confirmed_and_waitlisted_orders(platform)
        assert set(re.findall(r"€\d+", await fetch_html(platform, page))) == {"€90", "€40"}
        await platform.organizer.post(f"/v1/registrations/{confirmed_id}/cancel")
        assert "Please transfer €130" in words(await fetch_html(platform, page))


async def test_add_on_has_the_same_payment_deadline_as_its_ticket():
    """Applicants have seven days to pay (until 17 May), instead of the five days for other bank transfers."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        confirmed_id, page = await create_confirmed_and_waitlisted_orders(platform)
        await platform.organizer.post(f"/v1/registrations/{confirmed_id}/cancel")
        assert set(re.findall(r"by (\d+) May", await fetch_html(platform, page))) == {"17"}


async def test_an_application_shows_the_price_of_its_extra():
    """The ticket's price must not seem to include the extra."""
    async with running_platform() as platform:
        body = order_body() | {"seats": [{"category": "std", "addons": ["exam"]}]}
        link = (await platform.register(await platform.open_event(**COURSE), body)).json()["link"]
        assert "€180 + €40" in await fetch_html(platform, f"/r/{link}")
