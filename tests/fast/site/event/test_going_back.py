"""A buyer who comes back from the payment has an order already, which a changed one replaces."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest

from tests.support.house import a_house, person
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import details, order_button, registrations, shown, total, words

ADA = {"name": "Ada", "email": "ada@example.org"}
PAYMENT = {"online": {}, "transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 10}}
TWO_SEATS = {
    "pools": [{"key": "hall", "capacity": 2}],
    "categories": [{"key": "std", "pools": ["hall"], "price": {"amount_minor": 2500}}],
    "payment": PAYMENT,
}
RESERVED = "You have reserved 2 tickets"


@asynccontextmanager
async def at_the_payment(query="", **more):
    """Ada has ordered the last two tickets. Yields the house, the event, her form and the payment's path."""
    async with a_house() as house:
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await house.open_event(**TWO_SEATS | more)
        form = Outline(await details(house, event, f"n.std=2&{query}")).values | ADA
        yield house, event, form, await ordered(house, event, form)


async def ordered(house, event, form):
    """Sends the form, and returns the path at which the browser ends up."""
    answer = await house.public.post(f"/e/{event}", data=form)
    assert answer.status_code == 303, words(answer.text)
    location = answer.headers["location"]
    if "/checkout" in location:
        location = (await house.public.get(location.removesuffix("&form=1"))).headers["location"]
    return "/" + location.split("/", 3)[3] if "://" in location else location


async def statuses(house, event):
    """Those of the event's orders, sorted."""
    return sorted(order["status"] for order in await registrations(house, event))


@pytest.mark.parametrize("change", [{"email": "ada@example.com"}, {"payment": "transfer"}])
@pytest.mark.parametrize("more", [{}, {"waitlist": {"size": 5}, "one_per_email": True}])
async def test_a_changed_form_replaces_the_unpaid_order(change, more):
    """Also with the last tickets, and only once for a double click."""
    async with at_the_payment(**more) as (house, event, form, payment):
        assert await ordered(house, event, form) == payment
        first, second = [await house.public.post(f"/e/{event}", data=form | change) for _ in range(2)]
        assert (first.status_code, first.headers["location"]) == (303, second.headers["location"])
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_a_change_can_be_taken_back():
    """The first form does not lead to its replaced order."""
    async with at_the_payment() as (house, event, form, payment):
        await ordered(house, event, form | {"name": "Ada King"})
        assert await ordered(house, event, form) != payment
        assert await statuses(house, event) == ["cancelled", "cancelled", "held"]


async def test_the_steps_offer_the_reserved_tickets_and_their_code():
    """The event's page stays the same for everybody; its script asks for the notice."""
    code = {"code": "HALF", "uses": 2, "discount": {"percent": 50}}
    async with at_the_payment("code=half", access_codes=[code]) as (house, event, _, _):
        assert RESERVED not in await shown(house, f"/e/{event}")
        notice = await shown(house, f"/reserved/{event}")
        assert RESERVED in notice and "Continue to payment" in notice and "step=tickets&n.std=2" in notice
        assert Outline(await shown(house, f"/e/{event}?step=tickets&n.std=2")).values["n.std"] == "2"
        page = await shown(house, f"/e/{event}?step=details&n.std=1&code=half")
        assert RESERVED in page and (order_button(page), total(page)) == ("Buy now", "€12.50")
        await ordered(house, event, Outline(page).values | ADA)
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_another_browser_gets_nothing_from_the_form_key():
    """Neither the link, nor a way to end the order; a forged cookie does not help."""
    async with at_the_payment() as (house, event, form, _):
        (order,) = await registrations(house, event)
        house.public.cookies.clear()
        house.public.cookies.set(f"unpaid_{event}", f"{order['id']}.1.{'0' * 32}")
        answer = await house.public.post(f"/e/{event}", data=form | {"name": "Eve", "replaces": order["id"]})
        assert answer.status_code == 409 and 'href="/r/' not in answer.text
        assert "e-mail you the link" not in answer.text, "this server sends no mails"
        assert (await house.public.get(f"/reserved/{event}")).status_code == 204
        assert await statuses(house, event) == ["held"]


async def test_an_order_that_was_paid_meanwhile_stays():
    """Even if the provider has not reported it yet."""
    async with at_the_payment() as (house, event, form, payment):
        await house.public.post(payment, data={"do": "pay"})
        answer = await house.public.post(f"/e/{event}", data=form | {"payment": "transfer"})
        assert "/paid?" in answer.headers["location"]
        assert await statuses(house, event) == ["confirmed"]


async def test_a_change_that_would_fail_keeps_the_reservation():
    """A wrong field, more tickets than there are, or others who wait and would get them."""
    async with at_the_payment(waitlist={"size": 5}) as (house, event, form, _):
        for change in ({"email": "ada"}, {"seats": "3", "s2.category": "std", "total": "7500"}):
            assert RESERVED in (await house.public.post(f"/e/{event}", data=form | change)).text
        await house.register(event, person("Eve"))
        answer = await house.public.post(f"/e/{event}", data=form | {"name": "Ada King", "gets": "waitlist"})
        assert "your reservation stays as it is" in answer.text
        assert await statuses(house, event) == ["held", "waitlisted"]


async def test_another_form_says_first_that_it_replaces_the_order():
    """It was opened before there was one."""
    async with at_the_payment() as (house, event, form, _):
        asked = await house.public.post(f"/e/{event}", data=form | {"key": form["key"][::-1]})
        assert RESERVED in asked.text and await statuses(house, event) == ["held"]
        await ordered(house, event, Outline(asked.text).values)
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_the_order_offers_a_bank_transfer_instead():
    """In the browser that may replace it."""
    async with at_the_payment() as (house, event, form, _):
        path = (
            (await house.public.post(f"/e/{event}", data=form)).headers["location"].partition("/checkout")[0]
        )
        link = (await shown(house, path)).partition("Pay by bank transfer instead")[0].rpartition('href="')[2]
        again = Outline(await shown(house, link.partition('"')[0])).values
        assert (again["payment"], again["seats"]) == ("transfer", "2")
        house.public.cookies.clear()
        assert "bank transfer instead" not in await shown(house, path)


async def test_the_steps_keep_the_readable_address():
    """Also when the form is sent."""
    async with a_house() as house:
        event = await house.open_event(slug="fair")
        path = "/e/" + (await house.organizer.get(f"/v1/events/{event}")).json()["organizer"] + "/fair"
        assert f'action="{path}"' in await shown(house, path)
        page = await shown(house, f"{path}?step=details")
        assert f'action="{path}?lang=en"' in page and "UTC" not in words(await shown(house, path))
        assert (await house.public.post(path, data=Outline(page).values | ADA)).status_code == 303
