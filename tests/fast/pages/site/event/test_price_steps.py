"""Tests price steps and buyer-chosen prices with groups, discount codes, multi-date bookings and date
changes.

Price steps are ticket types that follow each other: here one €15 early ticket, then €20 regular ones. If the
total exceeds what the buyer saw, the form returns with 409 for review. In the form, `n.<type>` is a number of
tickets and `d.<event>` selects a date. `rules` is the version of the decision rules.
"""

from __future__ import annotations

import pytest

from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import create_rebookable_series, fetch_registration
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import blank_form, fetch_details_step, fetch_html, registrations

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
ADA = {"name": "Ada", "email": "ada@example.org"}
EARLY = {"key": "early", "title": "Early", "pools": ["room", "early"], "price": {"amount_minor": 1500}}
REGULAR = {"key": "std", "title": "Regular", "pools": ["room"], "price": {"amount_minor": 2000}}
STEPPED_PRICES = {
    "pools": [{"key": "room", "capacity": 50}, {"key": "early", "capacity": 1}],
    "categories": [EARLY, REGULAR | {"after": "early"}],
    "payment": {"at_door": True},
}
BUYER_CHOSEN_PRICE = STEPPED_PRICES | {
    "pools": STEPPED_PRICES["pools"][:1],
    "categories": [REGULAR | {"minimum_minor": 500}],
}


async def submit_form(platform, path, page, **fields):
    """Submit the page's form as Ada, and return the response."""
    return await platform.public.post(path, data=Outline(page).hidden | ADA | fields)


async def prices(platform, event):
    """Return the ticket prices of the event's latest registration, in cents."""
    return [ticket["price"]["amount_minor"] for ticket in (await registrations(platform, event))[-1]["seats"]]


async def order_form(platform, series, events, **tickets):
    """Return the booking form's path and the HTML of its details step for these dates."""
    path = f"/e/acme/{series}/dates"
    query = {f"d.{event}": 1 for event in events} | {f"n.{key}": count for key, count in tickets.items()}
    return path, (await platform.public.get(path, params=query)).text


@pytest.mark.parametrize("waitlist", [{}, {"waitlist": {"size": 5}}])
async def test_a_family_gets_the_last_early_ticket_and_two_regular_ones(waitlist):
    """The total is shown first, and submitting the form twice registers once."""
    async with running_platform() as platform:
        event = await platform.open_event(**STEPPED_PRICES | waitlist)
        path = f"/e/{event}"
        assert "€55.00" in await fetch_html(platform, f"{path}?seats=3")
        review = await platform.public.post(
            path, data=await blank_form(platform, event) | ADA | {"n.early": "3"}
        )
        assert (review.status_code, await registrations(platform, event)) == (409, [])
        assert "€55.00" in review.text
        for _ in range(2):
            assert (await submit_form(platform, path, review.text, **{"n.early": "3"})).status_code == 303
        assert len(await registrations(platform, event)) == 1
        assert await prices(platform, event) == [1500, 2000, 2000]


async def test_buyer_reviews_the_new_total_if_the_early_price_sells_out():
    async with running_platform() as platform:
        event = await platform.open_event(**STEPPED_PRICES, waitlist={"size": 5})
        page = await fetch_details_step(platform, event, "n.early=2")
        await platform.register(event, order_body("Eve", ticket_type="early"))
        review = await submit_form(platform, f"/e/{event}", page, **{"n.early": "2"})
        assert review.status_code == 409
        assert all(text in review.text for text in ("€40.00", "The total has changed", ADA["email"]))
        assert (await submit_form(platform, f"/e/{event}", review.text, **{"n.std": "2"})).status_code == 303
        assert await prices(platform, event) == [2000, 2000]


async def test_buyer_reviews_the_new_total_if_the_code_has_too_few_uses_left():
    """The page's script posts to `/line/…` with the total that it showed, and is refused too."""
    async with running_platform() as platform:
        code = {"code": "half", "uses": 2, "discount": {"percent": 50}}
        event = await platform.open_event(
            **BUYER_CHOSEN_PRICE | {"categories": [REGULAR]}, access_codes=[code]
        )
        page = await fetch_details_step(platform, event, "n.std=2&code=half")
        await platform.register(event, order_body("Eve") | {"access_code": "half"})
        by_script = await platform.public.post(
            f"/line/{event}?gets=seat&total=2000",
            data={"name": "Bob", "email": "bob@example.org", "code": "half"}
            | {"seats": "2", "s0.category": "std", "s1.category": "std"},
            headers={"Idempotency-Key": "0123456789abcdef" * 2},
        )
        assert by_script.json()["refusal"] == "price_refused"
        fields = {"n.std": "2", "code": "half"}
        review = await submit_form(platform, f"/e/{event}", page, **fields)
        assert review.status_code == 409
        assert "€30.00" in review.text
        assert (await submit_form(platform, f"/e/{event}", review.text, **fields)).status_code == 303
        assert await prices(platform, event) == [1000, 2000]


async def test_price_steps_are_applied_per_date_in_a_booking():
    async with running_platform() as platform:
        series, events = await create_rebookable_series(platform, **STEPPED_PRICES)
        await platform.register(events[0], order_body("Eve", ticket_type="early"))
        path, page = await order_form(platform, series, events[:3], std=2)
        assert "€110.00<" in page
        await platform.register(events[1], order_body("Eve", ticket_type="early"))
        review = await submit_form(platform, path, page)
        assert review.status_code == 409
        assert "€115.00<" in review.text
        assert (await submit_form(platform, path, review.text)).status_code == 303
        assert [await prices(platform, event) for event in events[:3]] == [
            [2000] * 2,
            [2000] * 2,
            [1500, 2000],
        ]


async def test_chosen_price_applies_to_all_dates_and_a_higher_total_is_reviewed():
    async with running_platform() as platform:
        series, events = await create_rebookable_series(platform, **BUYER_CHOSEN_PRICE)
        path, page = await order_form(platform, series, events[:3], std=1)
        assert 'name="s0.price.std"' in page
        review = await submit_form(platform, path, page, **{"s0.price.std": "30"})
        assert review.status_code == 409
        assert "€90.00<" in review.text
        assert (await submit_form(platform, path, page, **{"s0.price.std": "7"})).status_code == 303
        assert [await prices(platform, event) for event in events[:3]] == [[700]] * 3


async def test_rebooking_keeps_the_chosen_price():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform, **BUYER_CHOSEN_PRICE)
        body = order_body() | {"seats": [{"category": "std", "price_minor": 700}]}
        link = (await platform.register(events[0], body)).json()["link"]
        moved = await platform.public.post(f"/v1/registrations/{link}/other-dates", json={"event": events[1]})
        assert (await fetch_registration(platform, moved.json()["link"]))["payment"]["total_minor"] == 700


@pytest.mark.parametrize(
    ("ticket_fields", "percent", "price_minor"),
    [({"price_minor": 600}, 50, 300), ({}, 100, 0), (None, 50, 1000)],
)
async def test_repeated_rebooking_keeps_the_discount(ticket_fields, percent, price_minor):
    """With `ticket_fields=None`, the ticket type has a fixed price instead of a buyer-chosen one."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        codes = {"access_codes": [{"code": "FRIENDS", "discount": {"percent": percent}}]}
        _, events = await create_rebookable_series(
            platform,
            **BUYER_CHOSEN_PRICE | codes | ({"categories": [REGULAR]} if ticket_fields is None else {}),
        )
        body = order_body(access_code="FRIENDS") | {"seats": [{"category": "std"} | (ticket_fields or {})]}
        link = (await platform.register(events[0], body)).json()["link"]
        for event in events[1:3]:
            moved = await platform.public.post(f"/v1/registrations/{link}/other-dates", json={"event": event})
            assert moved.is_success, moved.text
            link = moved.json()["link"]
            assert await prices(platform, event) == [price_minor]


async def test_walk_in_group_is_charged_across_price_steps():
    async with running_platform() as platform:
        event = await platform.open_event(**STEPPED_PRICES)
        path = f"/v1/events/{event}/door-sales"
        sale = {"seats": [{"category": "early"}] * 3, "scan_id": "1", "paid_by": "at_door"}
        door = platform.client(await platform.new_key("door"))
        assert (await door.post(path, json=sale)).is_success
        assert await prices(platform, event) == [1500, 2000, 2000]
        assert (await registrations(platform, event))[0]["payment"]["paid_minor"] == 5500
