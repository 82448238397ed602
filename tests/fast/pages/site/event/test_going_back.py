"""Tests that a buyer who goes back from the payment page and changes the form replaces their unpaid order.

The buyer is recognized by a cookie together with the form's idempotency key (`key`). An unpaid order has the
status "held", and a replaced one "cancelled". `Outline` parses a page's form, in which `n.std` is the number
of standard tickets. The payment provider "practice" is test mode.
"""

from __future__ import annotations

import html
import re
from contextlib import asynccontextmanager
from urllib.parse import urlencode

import pytest

from tests.support.payments.shop import create_held_order, online_shop
from tests.support.platform import order_body, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import (
    displayed_total,
    fetch_details_step,
    fetch_html,
    order_button,
    registrations,
    words,
)

pytestmark = pytest.mark.extended

ADA = {"name": "Ada", "email": "ada@example.org"}
GUS = {"name": "Gus", "email": "gus@example.org"}
HALF_PRICE_CODE = {"code": "HALF", "uses": 2, "discount": {"percent": 50}}
PAYMENT = {"online": {}, "transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 10}}
TWO_SEATS = {
    "pools": [{"key": "hall", "capacity": 2}],
    "categories": [{"key": "std", "pools": ["hall"], "price": {"amount_minor": 2500}}],
    "payment": PAYMENT,
}
FOUR_SEATS = [{"key": "hall", "capacity": 4}]
RESERVATION_NOTICE = "You have reserved 2 tickets"


@asynccontextmanager
async def unpaid_order(query="", **overrides):
    """Order two tickets (by default the last) as Ada. Yield the platform, event, form and payment path."""
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(**TWO_SEATS | overrides)
        form = Outline(await fetch_details_step(platform, event, f"n.std=2&{query}")).values | ADA
        yield platform, event, form, await submit_order(platform, event, form)


async def submit_order(platform, event, form):
    """Submit the form, and return the path to which the browser is finally redirected."""
    response = await platform.public.post(f"/e/{event}", data=form)
    assert response.status_code == 303, words(response.text)
    location = response.headers["location"]
    if "/checkout" in location:
        location = (await platform.public.get(location.removesuffix("&form=1"))).headers["location"]
    return "/" + location.split("/", 3)[3] if "://" in location else location


async def notice_for(platform, event, form, query=""):
    """Return the reservation notice that the page's script fetches for this form."""
    headers = {"Idempotency-Key": form["key"]}
    return html.unescape((await platform.public.get(f"/reserved/{event}?{query}", headers=headers)).text)


async def order_path(platform, event, form):
    """Return the page of the order that was made with this form."""
    return (
        (await platform.public.post(f"/e/{event}", data=form)).headers["location"].partition("/checkout")[0]
    )


def link_to(page, label):
    """Return the URL of the link with this label."""
    assert label in page
    return re.findall(r'href="([^"]*)"', page.partition(label)[0])[-1]


async def statuses(platform, event):
    """Return the sorted statuses of the event's orders."""
    return sorted(order["status"] for order in await registrations(platform, event))


@pytest.mark.parametrize("change", [{"email": "ada@example.com"}, {"payment": "transfer"}])
@pytest.mark.parametrize("overrides", [{}, {"waitlist": {"size": 5}, "one_per_email": True}])
async def test_a_changed_form_replaces_the_unpaid_order(change, overrides):
    """This works for the last tickets too, and a double click replaces the order only once."""
    async with unpaid_order(**overrides) as (platform, event, form, payment_path):
        assert await submit_order(platform, event, form) == payment_path
        first, second = [await platform.public.post(f"/e/{event}", data=form | change) for _ in range(2)]
        assert (first.status_code, first.headers["location"]) == (303, second.headers["location"])
        assert await statuses(platform, event) == ["cancelled", "held"]


async def test_a_replaced_order_is_no_cancellation():
    async with unpaid_order() as (platform, event, form, _):
        await submit_order(platform, event, form | {"name": "Ada King"})
        row, *_ = (await platform.organizer.get(f"/v1/events/{event}/report")).json()["tickets"]
        assert (row["places"], row["returned"], row["cancelled"]) == (2, 0, 0)


async def test_an_unpaid_online_order_that_was_used_is_a_cancellation():
    async with online_shop() as (platform, _, event):
        registration, _ = await create_held_order(platform, event)
        path = f"/v1/registrations/{registration}"
        (seat,) = (await platform.organizer.post(f"{path}/confirm")).json()["registration"]["seats"]
        scan = {"ticket": seat["ticket"], "scan_id": "one"}
        assert (await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)).is_success
        assert (await platform.organizer.post(f"{path}/cancel")).is_success
        row, *_ = (await platform.organizer.get(f"/v1/events/{event}/report")).json()["tickets"]
        assert (row["returned"], row["cancelled"]) == (1, 1)


async def test_resubmitting_the_original_form_creates_a_new_order():
    async with unpaid_order() as (platform, event, form, payment_path):
        await submit_order(platform, event, form | {"name": "Ada King"})
        assert await submit_order(platform, event, form) != payment_path
        assert await statuses(platform, event) == ["cancelled", "cancelled", "held"]


async def test_change_order_link_reuses_the_reserved_tickets_and_discount_code():
    """The event's page stays the same for everybody; its script asks for the notice."""
    async with unpaid_order("code=half", access_codes=[HALF_PRICE_CODE]) as (platform, event, form, _):
        assert RESERVATION_NOTICE not in await fetch_html(platform, f"/e/{event}")
        notice = await notice_for(platform, event, form, "code=half")
        assert RESERVATION_NOTICE in notice and "Continue to payment" in notice
        tickets = Outline(await fetch_html(platform, link_to(notice, "Change order"))).values
        assert tickets["n.std"] == "2"
        page = await fetch_html(
            platform, f"/e/{event}?" + urlencode(tickets | {"step": "details", "n.std": "1"})
        )
        assert RESERVATION_NOTICE in page and (order_button(page), displayed_total(page)) == (
            "Buy now",
            "€12.50",
        )
        await submit_order(platform, event, Outline(page).values | ADA)
        assert await statuses(platform, event) == ["cancelled", "held"]


async def test_form_key_without_a_valid_cookie_gives_no_access_to_the_order():
    async with unpaid_order() as (platform, event, form, _):
        (order,) = await registrations(platform, event)
        platform.public.cookies.clear()
        platform.public.cookies.set(f"unpaid_{event}", f"{order['id']}.1.{'0' * 32}")
        response = await platform.public.post(
            f"/e/{event}", data=form | {"name": "Eve", "replaces": order["id"]}
        )
        assert response.status_code == 409 and 'href="/r/' not in response.text
        assert "e-mail you the link" not in response.text, "this server sends no mails"
        assert await notice_for(platform, event, form) == ""
        assert await statuses(platform, event) == ["held"]


async def test_paid_order_is_not_replaced_even_before_the_provider_reports_it():
    async with unpaid_order() as (platform, event, form, payment_path):
        await platform.public.post(payment_path, data={"do": "pay"})
        response = await platform.public.post(f"/e/{event}", data=form | {"payment": "transfer"})
        assert "/paid?" in response.headers["location"]
        assert await statuses(platform, event) == ["confirmed"]


async def test_a_change_that_would_fail_keeps_the_reservation():
    """The cases are an invalid field, too many tickets, and a waitlist that would get the tickets."""
    async with unpaid_order(waitlist={"size": 5}) as (platform, event, form, _):
        for change in ({"email": "ada"}, {"seats": "3", "s2.category": "std", "total": "7500"}):
            assert RESERVATION_NOTICE in (await platform.public.post(f"/e/{event}", data=form | change)).text
        await platform.register(event, order_body("Eve"))
        response = await platform.public.post(
            f"/e/{event}", data=form | {"name": "Ada King", "gets": "waitlist"}
        )
        assert "your reservation stays as it is" in response.text
        assert await statuses(platform, event) == ["held", "waitlisted"]


@pytest.mark.parametrize("is_paid", [False, True])
async def test_new_form_in_the_same_browser_cannot_see_or_replace_the_order(is_paid):
    async with unpaid_order(pools=FOUR_SEATS) as (platform, event, form, payment_path):
        (order,), path = await registrations(platform, event), await order_path(platform, event, form)
        if is_paid:
            await platform.public.post(payment_path, data={"do": "pay"})
        page = await fetch_details_step(platform, event, f"n.std=2&replaces={order['id']}")
        assert RESERVATION_NOTICE not in page and path not in page
        other = Outline(page).values | GUS | {"name": "Ada", "replaces": order["id"]}
        assert await notice_for(platform, event, other) == ""
        assert await order_path(platform, event, other) != path
        assert await statuses(platform, event) in (["held", "held"], ["confirmed", "held"])


async def test_another_person_in_the_same_tab_makes_an_order_of_their_own():
    async with unpaid_order(pools=FOUR_SEATS) as (platform, event, form, payment_path):
        path = await order_path(platform, event, form)
        refused = await platform.public.post(f"/e/{event}", data=form | GUS | {"email": "gus"})
        assert RESERVATION_NOTICE not in refused.text and path not in refused.text
        assert (
            await submit_order(platform, event, form | GUS)
            == await submit_order(platform, event, form | GUS)
            != payment_path
        )
        assert await statuses(platform, event) == ["held", "held"]
        await submit_order(platform, event, form | GUS | {"name": "Gus King"})
        assert await statuses(platform, event) == ["cancelled", "held", "held"]
        assert await order_path(platform, event, form) == path


async def test_form_with_another_key_warns_of_a_duplicate_instead_of_replacing():
    async with unpaid_order(pools=FOUR_SEATS) as (platform, event, form, _):
        response = await platform.public.post(f"/e/{event}", data=form | {"key": form["key"][::-1]})
        assert (
            "You already ordered with this address" in response.text
            and RESERVATION_NOTICE not in response.text
        )
        assert await statuses(platform, event) == ["held"]


async def test_replacing_an_order_requires_its_access_code():
    async with unpaid_order("code=half", access_codes=[HALF_PRICE_CODE]) as (platform, event, form, _):
        assert "bank transfer instead" not in await fetch_html(
            platform, await order_path(platform, event, form)
        )
        notice = await notice_for(platform, event, form)
        assert RESERVATION_NOTICE in notice and "Change order" not in notice
        response = await platform.public.post(f"/e/{event}", data=form | {"code": "", "total": "5000"})
        assert "enter the code again" in response.text and 'name="new_code"' in response.text
        assert await statuses(platform, event) == ["held"]


async def test_switch_to_bank_transfer_is_offered_only_in_the_ordering_browser():
    async with unpaid_order() as (platform, event, form, _):
        path = await order_path(platform, event, form)
        link = link_to(await fetch_html(platform, path), "Pay by bank transfer instead")
        new_form = Outline(await fetch_html(platform, link)).values
        assert (new_form["payment"], new_form["seats"]) == ("transfer", "2")
        cookies = dict(platform.public.cookies)
        platform.public.cookies.clear()
        assert "bank transfer instead" not in await fetch_html(platform, path)
        assert RESERVATION_NOTICE not in await fetch_html(platform, link)
        platform.public.cookies.update(cookies)
        await submit_order(platform, event, new_form | ADA)
        assert await statuses(platform, event) == ["cancelled", "held"]


async def test_no_bank_transfer_is_offered_while_others_wait():
    """Replacing the order would release its tickets to the waitlist."""
    async with unpaid_order(waitlist={"size": 5}) as (platform, event, form, _):
        path = await order_path(platform, event, form)
        await platform.register(event, order_body("Eve"))
        assert "bank transfer instead" not in await fetch_html(platform, path)


async def test_checkout_steps_keep_the_slug_url():
    async with running_platform() as platform:
        event = await platform.open_event(slug="fair")
        path = "/e/" + (await platform.organizer.get(f"/v1/events/{event}")).json()["organizer"] + "/fair"
        assert f'action="{path}"' in await fetch_html(platform, path)
        page = await fetch_html(platform, f"{path}?step=details")
        assert f'action="{path}?lang=en"' in page and "UTC" not in words(await fetch_html(platform, path))
        assert (await platform.public.post(path, data=Outline(page).values | ADA)).status_code == 303


async def test_switching_to_bank_transfer_keeps_the_chosen_seats(monkeypatch):
    """The seat map must offer the seats that the buyer's own unpaid order holds."""
    monkeypatch.setattr("veltrix.features.events.seat_availability.SEATS_FRESH_S", 0)
    async with unpaid_order(hall="[hall]\nA-C: 1-4", choose_spots=True) as (platform, event, form, _):
        path = await order_path(platform, event, form)
        chosen = ["/C/1", "/C/2"]
        dialog = Outline(await fetch_html(platform, f"{path}/spots")).values
        await platform.public.post(f"{path}/spots", data=dialog | {"spot.1": chosen[0], "spot.2": chosen[1]})
        link = link_to(await fetch_html(platform, path), "Pay by bank transfer instead")
        new_form = Outline(await fetch_html(platform, link)).values | ADA
        page = await platform.public.post(f"/e/{event}", data=new_form | {"redraw": "spots"})
        assert re.findall(r'<option value="(/[^"]+)"[^>]* selected', page.text) == chosen
        await submit_order(platform, event, new_form)
        (order,) = (order for order in await registrations(platform, event) if order["status"] == "held")
        assert (order["payment"]["method"], [ticket["spot"] for ticket in order["seats"]]) == (
            "transfer",
            chosen,
        )
