"""Prices and deadlines shown to an applicant who is still waitlisted after a prorated course has begun."""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person
from tests.support.site.ticket_form import shown, words

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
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


async def seated_and_waiting(house):
    """Return the id of the order that has the seat, and the page of the order that waits."""
    event = await house.open_event(**COURSE)
    seats = {"seats": [{"category": "std", "addons": ["exam"]}]}
    orders = [(await house.register(event, person(name) | seats)).json() for name in ("Ada", "Bo")]
    seated, waiting = (order["registration"]["id"] for order in orders)
    for path in f"{seated}/approve", f"{seated}/confirm", f"{waiting}/approve":
        assert (await house.organizer.post(f"/v1/registrations/{path}", json={})).is_success
    wall_clock.move_to("2031-05-10T12:00")
    return seated, f"/r/{orders[1]['link']}"


@pytest.mark.parametrize(("rules", "price", "total"), [(12, "€180", "€220"), (13, "€90", "€130")])
async def test_waitlisted_ticket_shows_the_prorated_price(rules, price, total):
    """Rules 12 charge the full price."""
    async with a_house(rules_version=rules) as house:
        await house.adopted()
        seated, page = await seated_and_waiting(house)
        assert set(re.findall(r"€\d+", await shown(house, page))) == {price, "€40"}
        await house.organizer.post(f"/v1/registrations/{seated}/cancel")
        assert f"Please transfer {total}" in words(await shown(house, page))


async def test_an_extra_is_not_due_before_its_reserved_ticket():
    """Applicants have seven days to pay, and the extra cannot expire meanwhile."""
    async with a_house() as house:
        await house.adopted()
        seated, page = await seated_and_waiting(house)
        await house.organizer.post(f"/v1/registrations/{seated}/cancel")
        assert set(re.findall(r"by (\d+) May", await shown(house, page))) == {"17"}


async def test_an_application_shows_the_price_of_its_extra():
    """The ticket's price must not seem to include the extra."""
    async with a_house() as house:
        body = person() | {"seats": [{"category": "std", "addons": ["exam"]}]}
        link = (await house.register(await house.open_event(**COURSE), body)).json()["link"]
        assert "€180 + €40" in await shown(house, f"/r/{link}")
