"""Tickets whose price people choose: on the page, through the API, and for events that do not have them."""

from __future__ import annotations

import re

import pytest

from tests.support.house import EVENT, a_house, person
from tests.support.site.ticket_form import details, registrations, shown, submitted, total

CHOSEN = {"key": "conf", "title": "Evening", "price": {"amount_minor": 2500}, "minimum_minor": 1000}
FIXED = {"key": "fix", "title": "Gala", "price": {"amount_minor": 9000}}
EVENING = {
    "categories": [CHOSEN, FIXED],
    "payment": {"at_door": True},
    "access_codes": [{"code": "half", "discount": {"percent": 50}}],
}


async def test_the_page_says_how_people_choose():
    """At least how much, and what is usual, which is filled in."""
    async with a_house() as house:
        event = await house.open_event(**EVENING)
        page = await shown(house, f"/e/{event}")
        assert "from €10" in page
        form = await details(house, event)
        assert "At least €10. Suggested: €25." in form
        assert re.search(
            r'name="s0.price.conf"[^>]* type="text" value="25.00"[^>]* inputmode="decimal"', form
        )
        assert "<s>" not in (await shown(house, f"/e/{event}?code=half")).partition("Gala</b>")[0]
        free = await house.open_event(categories=[CHOSEN | {"minimum_minor": 0}])
        assert "Pay what you like" in await shown(house, f"/e/{free}")
        assert ">Suggested: €25." in await details(house, free)


@pytest.mark.parametrize(
    ("typed", "code", "paid"),
    [("12.5", "", 1250), ("12,50", "", 1250), ("€ 12,-", "", 1200), ("", "", 2500), ("40", "half", 2000)],
)
async def test_people_pay_what_they_typed(typed, code, paid):
    """Or the usual price. A code lowers it, and the page had the same total."""
    async with a_house() as house:
        event = await house.open_event(**EVENING)
        fields = {"s0.price.conf": typed, "code": code}
        assert total((await submitted(house, event, redraw="total", **fields)).text) == f"€{paid / 100:.2f}"
        assert (await submitted(house, event, **fields)).status_code == 303
        (made,) = await registrations(house, event)
        assert [seat["price"]["amount_minor"] for seat in made["seats"]] == [paid]


async def test_other_prices_are_explained_and_nothing_is_lost():
    """What is no amount stands beside its field; too little is refused."""
    async with a_house() as house:
        event = await house.open_event(**EVENING)
        answer = await submitted(house, event, **{"s0.price.conf": "much"})
        assert answer.status_code == 422
        assert 'id="s0.price.conf-error">This is not an amount: write it like 12.50' in answer.text
        answer = await submitted(house, event, **{"s0.price.conf": "12.500"})
        assert (answer.status_code, "can mean two amounts" in answer.text) == (422, True)
        answer = await submitted(house, event, **{"s0.price.conf": "-12"})
        assert answer.status_code == 422
        answer = await submitted(house, event, **{"s0.price.conf": "9"})
        assert (answer.status_code, 'conf-error">Please enter at least €10.' in answer.text) == (422, True)
        assert 'value="9"' in answer.text


@pytest.mark.parametrize("typed", ["4", "abc", "-7", "1.250"])
async def test_a_price_that_is_not_possible_has_no_total(typed):
    """Its field is marked while typing."""
    async with a_house() as house:
        event = await house.open_event(**EVENING)
        page = (await submitted(house, event, redraw="total", **{"s0.price.conf": typed})).text
        assert 'id="s0.price.conf-error"' in page and total(page) == "–"


async def test_programs_that_do_not_know_it_pay_the_usual_price():
    """Only `price_minor` of a seat changes that. The price stays when the minimum rises."""
    async with a_house() as house:
        event = await house.open_event(**EVENING)
        usual = (await house.register(event, person(category="conf"))).json()["registration"]
        assert usual["payment"]["total_minor"] == 2500
        seats = [{"category": "conf", "price_minor": 7000}, {"category": "fix"}]
        own = (await house.register(event, person("Eve") | {"seats": seats})).json()["registration"]
        assert [seat["price"]["amount_minor"] for seat in own["seats"]] == [7000, 9000]
        await house.organizer.patch(
            f"/v1/events/{event}", json={"categories": [CHOSEN | {"minimum_minor": 2000}, FIXED]}
        )
        read = (await house.organizer.get(f"/v1/registrations/{own['id']}")).json()["registration"]
        assert read["payment"]["total_minor"] == 16000


async def test_older_processes_are_waited_for():
    """While one runs, an event cannot have such a ticket yet."""
    async with a_house(rules_version=6) as house:
        answer = await house.organizer.post("/v1/events", json=EVENT | {"slug": "new"} | EVENING)
        assert answer.json()["type"].endswith("upgrade_in_progress")
