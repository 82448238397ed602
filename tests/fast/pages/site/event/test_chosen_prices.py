"""Tests pay-what-you-like ticket types, which have a suggested and a minimum price.

The form field `s0.price.conf` is the price entered for the first ticket, of type `conf`. `redraw="total"`
recalculates the total without ordering.
"""

from __future__ import annotations

import re

import pytest

from tests.support.platform import order_body, running_platform
from tests.support.site.ticket_form import (
    displayed_total,
    fetch_details_step,
    fetch_html,
    registrations,
    submit_order_form,
)

pytestmark = pytest.mark.extended

PAY_WHAT_YOU_LIKE = {
    "key": "conf",
    "title": "Evening",
    "price": {"amount_minor": 2500},
    "minimum_minor": 1000,
}
FIXED_PRICE = {"key": "fix", "title": "Gala", "price": {"amount_minor": 9000}}
EVENING = {
    "categories": [PAY_WHAT_YOU_LIKE, FIXED_PRICE],
    "payment": {"at_door": True},
    "access_codes": [{"code": "half", "discount": {"percent": 50}}],
}


async def test_page_shows_the_minimum_and_prefills_the_suggested_price():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENING)
        page = await fetch_html(platform, f"/e/{event}")
        assert "from €10" in page
        form = await fetch_details_step(platform, event)
        assert "At least €10. Suggested: €25." in form
        assert re.search(
            r'name="s0.price.conf"[^>]* type="text" value="25.00"[^>]* inputmode="decimal"', form
        )
        assert "<s>" not in (await fetch_html(platform, f"/e/{event}?code=half")).partition("Gala</b>")[0]
        free = await platform.open_event(categories=[PAY_WHAT_YOU_LIKE | {"minimum_minor": 0}])
        assert "Pay what you like" in await fetch_html(platform, f"/e/{free}")
        assert ">Suggested: €25." in await fetch_details_step(platform, free)


@pytest.mark.parametrize(
    ("typed", "code", "charged_minor"),
    [("12.5", "", 1250), ("12,50", "", 1250), ("€ 12,-", "", 1200), ("", "", 2500), ("40", "half", 2000)],
)
async def test_entered_or_suggested_price_is_charged_less_any_discount(typed, code, charged_minor):
    async with running_platform() as platform:
        event = await platform.open_event(**EVENING)
        fields = {"s0.price.conf": typed, "code": code}
        assert (
            displayed_total((await submit_order_form(platform, event, redraw="total", **fields)).text)
            == f"€{charged_minor / 100:.2f}"
        )
        assert (await submit_order_form(platform, event, **fields)).status_code == 303
        (order,) = await registrations(platform, event)
        assert [ticket["price"]["amount_minor"] for ticket in order["seats"]] == [charged_minor]


async def test_invalid_or_too_low_price_shows_a_field_error_and_keeps_the_input():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENING)
        response = await submit_order_form(platform, event, **{"s0.price.conf": "much"})
        assert response.status_code == 422
        assert 'id="s0.price.conf-error">This is not an amount: write it like 12.50' in response.text
        response = await submit_order_form(platform, event, **{"s0.price.conf": "12.500"})
        assert response.status_code == 422
        assert "can mean two amounts" in response.text
        response = await submit_order_form(platform, event, **{"s0.price.conf": "-12"})
        assert response.status_code == 422
        response = await submit_order_form(platform, event, **{"s0.price.conf": "9"})
        assert response.status_code == 422
        assert 'conf-error">Please enter at least €10.' in response.text
        assert 'value="9"' in response.text


@pytest.mark.parametrize("typed", ["4", "abc", "-7", "1.250"])
async def test_invalid_price_shows_no_total(typed):
    async with running_platform() as platform:
        event = await platform.open_event(**EVENING)
        page = (await submit_order_form(platform, event, redraw="total", **{"s0.price.conf": typed})).text
        assert 'id="s0.price.conf-error"' in page and displayed_total(page) == "–"


async def test_api_charges_the_suggested_price_unless_one_is_given():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENING)
        suggested = (await platform.register(event, order_body(ticket_type="conf"))).json()["registration"]
        assert suggested["payment"]["total_minor"] == 2500
        tickets = [{"category": "conf", "price_minor": 7000}, {"category": "fix"}]
        custom = (await platform.register(event, order_body("Eve") | {"seats": tickets})).json()[
            "registration"
        ]
        assert [ticket["price"]["amount_minor"] for ticket in custom["seats"]] == [7000, 9000]
        await platform.organizer.patch(
            f"/v1/events/{event}",
            json={"categories": [PAY_WHAT_YOU_LIKE | {"minimum_minor": 2000}, FIXED_PRICE]},
        )
        after_minimum_raised = (await platform.organizer.get(f"/v1/registrations/{custom['id']}")).json()[
            "registration"
        ]
        assert after_minimum_raised["payment"]["total_minor"] == 16000
