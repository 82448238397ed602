"""Going back from the payment page and changing the order replaces the unpaid one.

The buyer is recognized by a cookie together with the form's idempotency key.
"""

from __future__ import annotations

import html
import re
from contextlib import asynccontextmanager
from urllib.parse import urlencode

import pytest

from tests.support.house import a_house, person
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import details, order_button, registrations, shown, total, words
from veltrix.domain import limits

ADA = {"name": "Ada", "email": "ada@example.org"}
GUS = {"name": "Gus", "email": "gus@example.org"}
HALF = {"code": "HALF", "uses": 2, "discount": {"percent": 50}}
PAYMENT = {"online": {}, "transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 10}}
TWO_SEATS = {
    "pools": [{"key": "hall", "capacity": 2}],
    "categories": [{"key": "std", "pools": ["hall"], "price": {"amount_minor": 2500}}],
    "payment": PAYMENT,
}
FOUR_SEATS = [{"key": "hall", "capacity": 4}]
RESERVED = "You have reserved 2 tickets"


@asynccontextmanager
async def at_the_payment(query="", **overrides):
    """Order two tickets (by default the last) as Ada. Yield the platform, event, form and payment path."""
    async with a_house() as house:
        await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await house.open_event(**TWO_SEATS | overrides)
        form = Outline(await details(house, event, f"n.std=2&{query}")).values | ADA
        yield house, event, form, await ordered(house, event, form)


async def ordered(house, event, form):
    """Sends the form, and returns the path at which the browser ends up."""
    response = await house.public.post(f"/e/{event}", data=form)
    assert response.status_code == 303, words(response.text)
    location = response.headers["location"]
    if "/checkout" in location:
        location = (await house.public.get(location.removesuffix("&form=1"))).headers["location"]
    return "/" + location.split("/", 3)[3] if "://" in location else location


async def notice_for(house, event, form, query=""):
    """Return the reservation notice that the page's script fetches for this form."""
    headers = {"Idempotency-Key": form["key"]}
    return html.unescape((await house.public.get(f"/reserved/{event}?{query}", headers=headers)).text)


async def order_path(house, event, form):
    """Return the page of the order that was made with this form."""
    return (await house.public.post(f"/e/{event}", data=form)).headers["location"].partition("/checkout")[0]


def link_to(page, label):
    """Return the URL of the link with this label."""
    assert label in page
    return re.findall(r'href="([^"]*)"', page.partition(label)[0])[-1]


async def statuses(house, event):
    """Return the sorted statuses of the event's orders."""
    return sorted(order["status"] for order in await registrations(house, event))


@pytest.mark.parametrize("change", [{"email": "ada@example.com"}, {"payment": "transfer"}])
@pytest.mark.parametrize("overrides", [{}, {"waitlist": {"size": 5}, "one_per_email": True}])
async def test_a_changed_form_replaces_the_unpaid_order(change, overrides):
    """This works for the last tickets too, and a double click replaces the order only once."""
    async with at_the_payment(**overrides) as (house, event, form, payment):
        assert await ordered(house, event, form) == payment
        first, second = [await house.public.post(f"/e/{event}", data=form | change) for _ in range(2)]
        assert (first.status_code, first.headers["location"]) == (303, second.headers["location"])
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_resubmitting_the_original_form_creates_a_new_order():
    async with at_the_payment() as (house, event, form, payment):
        await ordered(house, event, form | {"name": "Ada King"})
        assert await ordered(house, event, form) != payment
        assert await statuses(house, event) == ["cancelled", "cancelled", "held"]


async def test_the_steps_offer_the_reserved_tickets_and_their_code():
    """The event's page stays the same for everybody; its script asks for the notice."""
    async with at_the_payment("code=half", access_codes=[HALF]) as (house, event, form, _):
        assert RESERVED not in await shown(house, f"/e/{event}")
        notice = await notice_for(house, event, form, "code=half")
        assert RESERVED in notice and "Continue to payment" in notice
        tickets = Outline(await shown(house, link_to(notice, "Change order"))).values
        assert tickets["n.std"] == "2"
        page = await shown(house, f"/e/{event}?" + urlencode(tickets | {"step": "details", "n.std": "1"}))
        assert RESERVED in page and (order_button(page), total(page)) == ("Buy now", "€12.50")
        await ordered(house, event, Outline(page).values | ADA)
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_form_key_without_a_valid_cookie_gives_no_access_to_the_order():
    async with at_the_payment() as (house, event, form, _):
        (order,) = await registrations(house, event)
        house.public.cookies.clear()
        house.public.cookies.set(f"unpaid_{event}", f"{order['id']}.1.{'0' * 32}")
        response = await house.public.post(
            f"/e/{event}", data=form | {"name": "Eve", "replaces": order["id"]}
        )
        assert response.status_code == 409 and 'href="/r/' not in response.text
        assert "e-mail you the link" not in response.text, "this server sends no mails"
        assert await notice_for(house, event, form) == ""
        assert await statuses(house, event) == ["held"]


async def test_paid_order_is_not_replaced_even_before_the_provider_reports_it():
    async with at_the_payment() as (house, event, form, payment):
        await house.public.post(payment, data={"do": "pay"})
        response = await house.public.post(f"/e/{event}", data=form | {"payment": "transfer"})
        assert "/paid?" in response.headers["location"]
        assert await statuses(house, event) == ["confirmed"]


async def test_a_change_that_would_fail_keeps_the_reservation():
    """The cases are an invalid field, too many tickets, and a waitlist that would get the tickets."""
    async with at_the_payment(waitlist={"size": 5}) as (house, event, form, _):
        for change in ({"email": "ada"}, {"seats": "3", "s2.category": "std", "total": "7500"}):
            assert RESERVED in (await house.public.post(f"/e/{event}", data=form | change)).text
        await house.register(event, person("Eve"))
        response = await house.public.post(
            f"/e/{event}", data=form | {"name": "Ada King", "gets": "waitlist"}
        )
        assert "your reservation stays as it is" in response.text
        assert await statuses(house, event) == ["held", "waitlisted"]


@pytest.mark.parametrize("is_paid", [False, True])
async def test_new_form_in_the_same_browser_cannot_see_or_replace_the_order(is_paid):
    async with at_the_payment(pools=FOUR_SEATS) as (house, event, form, payment):
        (order,), path = await registrations(house, event), await order_path(house, event, form)
        if is_paid:
            await house.public.post(payment, data={"do": "pay"})
        page = await details(house, event, f"n.std=2&replaces={order['id']}")
        assert RESERVED not in page and path not in page
        other = Outline(page).values | GUS | {"name": "Ada", "replaces": order["id"]}
        assert await notice_for(house, event, other) == ""
        assert await order_path(house, event, other) != path
        assert await statuses(house, event) in (["held", "held"], ["confirmed", "held"])


async def test_another_person_in_the_same_tab_makes_an_order_of_their_own():
    async with at_the_payment(pools=FOUR_SEATS) as (house, event, form, payment):
        path = await order_path(house, event, form)
        refused = await house.public.post(f"/e/{event}", data=form | GUS | {"email": "gus"})
        assert RESERVED not in refused.text and path not in refused.text
        assert await ordered(house, event, form | GUS) == await ordered(house, event, form | GUS) != payment
        assert await statuses(house, event) == ["held", "held"]
        await ordered(house, event, form | GUS | {"name": "Gus King"})
        assert await statuses(house, event) == ["cancelled", "held", "held"]
        assert await order_path(house, event, form) == path


async def test_form_with_another_key_warns_of_a_duplicate_instead_of_replacing():
    async with at_the_payment(pools=FOUR_SEATS) as (house, event, form, _):
        response = await house.public.post(f"/e/{event}", data=form | {"key": form["key"][::-1]})
        assert "You already ordered with this address" in response.text and RESERVED not in response.text
        assert await statuses(house, event) == ["held"]


async def test_replacing_an_order_requires_its_access_code():
    async with at_the_payment("code=half", access_codes=[HALF]) as (house, event, form, _):
        assert "bank transfer instead" not in await shown(house, await order_path(house, event, form))
        notice = await notice_for(house, event, form)
        assert RESERVED in notice and "Change order" not in notice
        response = await house.public.post(f"/e/{event}", data=form | {"code": "", "total": "5000"})
        assert "enter the code again" in response.text and 'name="new_code"' in response.text
        assert await statuses(house, event) == ["held"]


async def test_switch_to_bank_transfer_is_offered_only_in_the_ordering_browser():
    async with at_the_payment() as (house, event, form, _):
        path = await order_path(house, event, form)
        link = link_to(await shown(house, path), "Pay by bank transfer instead")
        new_form = Outline(await shown(house, link)).values
        assert (new_form["payment"], new_form["seats"]) == ("transfer", "2")
        cookies = dict(house.public.cookies)
        house.public.cookies.clear()
        assert "bank transfer instead" not in await shown(house, path)
        assert RESERVED not in await shown(house, link)
        house.public.cookies.update(cookies)
        await ordered(house, event, new_form | ADA)
        assert await statuses(house, event) == ["cancelled", "held"]


async def test_no_bank_transfer_is_offered_while_others_wait():
    """Replacing the order would release its tickets to the waitlist."""
    async with at_the_payment(waitlist={"size": 5}) as (house, event, form, _):
        path = await order_path(house, event, form)
        await house.register(event, person("Eve"))
        assert "bank transfer instead" not in await shown(house, path)


async def test_checkout_steps_keep_the_slug_url():
    async with a_house() as house:
        event = await house.open_event(slug="fair")
        path = "/e/" + (await house.organizer.get(f"/v1/events/{event}")).json()["organizer"] + "/fair"
        assert f'action="{path}"' in await shown(house, path)
        page = await shown(house, f"{path}?step=details")
        assert f'action="{path}?lang=en"' in page and "UTC" not in words(await shown(house, path))
        assert (await house.public.post(path, data=Outline(page).values | ADA)).status_code == 303


async def test_a_bank_transfer_instead_keeps_the_chosen_seats(monkeypatch):
    """On the map, the buyer's own seats are free."""
    monkeypatch.setattr(limits, "SPOTS_FRESH_S", 0)
    async with at_the_payment(hall="[hall]\nA-C: 1-4", choose_spots=True) as (house, event, form, _):
        path, chosen = await order_path(house, event, form), ["/C/1", "/C/2"]
        dialog = Outline(await shown(house, f"{path}/spots")).values
        await house.public.post(f"{path}/spots", data=dialog | {"spot.1": chosen[0], "spot.2": chosen[1]})
        link = link_to(await shown(house, path), "Pay by bank transfer instead")
        new_form = Outline(await shown(house, link)).values | ADA
        page = await house.public.post(f"/e/{event}", data=new_form | {"redraw": "spots"})
        assert re.findall(r'<option value="(/[^"]+)"[^>]* selected', page.text) == chosen
        await ordered(house, event, new_form)
        (order,) = (order for order in await registrations(house, event) if order["status"] == "held")
        assert (order["payment"]["method"], [seat["spot"] for seat in order["seats"]]) == ("transfer", chosen)
