"""Tests the checkout steps (tickets, details, payment) by submitting their HTML forms, which `Outline`
parses.

In the form, `n.<type>` is a number of tickets, and `s0.` prefixes the first ticket's add-ons (`a.`), choice
within an add-on group (`g.`) and answers (`q.`). `redraw` redisplays the form without ordering. `CONFERENCE`
has a €100 ticket (`conf`), a free day ticket, two alternative workshops (`rust`, `go`) and a €25 dinner
(`eat`). The payment provider "practice" is test mode.
"""

from __future__ import annotations

import pytest

from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import (
    CONFERENCE,
    displayed_total,
    fetch_details_step,
    fetch_html,
    order_button,
    registrations,
)
from veltrix.domain import limits
from veltrix.pages.site.event.recent_registrations import cookie_name

ADA = {"name": "Ada", "email": "ada@example.org"}
MEETUP = {"categories": [{"key": "free", "title": "Admission"}]}


async def test_the_event_page_is_the_same_for_everybody():
    """The page has no idempotency key, personal field or cookie, so a proxy may cache it."""
    async with running_platform() as platform:
        event = await platform.open_event()
        first, second = [await platform.public.get(f"/e/{event}") for _ in range(2)]
        assert first.text == second.text and "set-cookie" not in first.headers
        assert Outline(first.text).values == {"n.std": "0", "n.vip": "0", "lang": "en"}


async def test_details_step_works_without_event_queries_or_command_processing(monkeypatch):
    monkeypatch.setattr(limits, "CHECKOUT_VIEW_FRESH_S", 600.0)
    async with running_platform() as platform:
        code = {"code": "HALF", "discount": {"percent": 50}}
        event = await platform.open_event(access_codes=[code])
        await platform.public.get(f"/e/{event}?code=half")
        await platform.stop_processing()
        with monkeypatch.context() as patch:
            patch.setattr(platform.service.foundation.ports.queries, "event", None)
            assert displayed_total(await fetch_html(platform, f"/e/{event}?step=details&n.std=2")) == "€50.00"
            page = await fetch_html(platform, f"/e/{event}?step=details&n.std=2&code=half")
            again = await platform.public.post(f"/e/{event}", data=Outline(page).values | {"redraw": "total"})
        assert displayed_total(page) == displayed_total(again.text) == "€25.00"


async def test_chosen_addons_are_assigned_to_compatible_tickets():
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        page = await fetch_details_step(platform, event, "n.conf=2&n.day=1&n.rust=1&n.go=1&n.eat=1")
        form = Outline(page).values | ADA
        assert [form[name] for name in ("s0.g.slot", "s1.g.slot", "s0.a.eat")] == ["rust", "go", "eat"]
        assert displayed_total(page) == "€225.00"
        assert (await platform.public.post(f"/e/{event}", data=form)).status_code == 303
        (order,) = await registrations(platform, event)
        assert len(order["seats"]) == 6


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("n.conf=0&n.day=0", "Please choose a ticket."),
        ("n.conf=3&n.day=2", "at most 4 tickets"),
        ("n.day=1&n.go=1", "These extras need more tickets."),
        ("n.conf=1&n.go=1&n.rust=1", "These extras are alternatives."),
    ],
)
async def test_invalid_selection_returns_to_the_ticket_step_with_a_message(query, message):
    async with running_platform() as platform:
        page = await fetch_details_step(
            platform, await platform.open_event(**CONFERENCE, seats_per_registration=4), query
        )
        assert message in page and "n.conf" in Outline(page).fields


async def test_form_values_survive_going_back_entering_codes_and_switching_language():
    size = {"key": "size", "label": "Size?", "scope": "seat"}
    code = {"code": "HALF", "categories": ["conf"], "discount": {"percent": 50}}
    async with running_platform() as platform:
        event = await platform.open_event(
            **CONFERENCE, form={"version": 1, "questions": [size]}, access_codes=[code]
        )

        async def submit(fields, language="en", **overrides):
            return Outline(
                (await platform.public.post(f"/e/{event}?lang={language}", data=fields | overrides)).text
            )

        form = Outline(await fetch_details_step(platform, event, "n.conf=2&n.eat=1")).values
        typed = ADA | {"s1.q.size": "L", "s1.a.eat": "eat", "key": form["key"]}
        del form["s0.a.eat"]
        tickets = await submit(form | typed, redraw="tickets")
        assert (tickets.values["n.conf"], tickets.values["n.eat"]) == ("2", "1")
        tickets = await submit(tickets.values, step="details", new_code="wrong")
        tickets = await submit(tickets.values, step="details", new_code="half")
        tickets = await submit(tickets.values, "de")
        form = (await submit(tickets.values | {"n.day": "1"}, step="details")).values
        assert form.items() >= (typed | {"s2.category": "day", "total": "12500", "code": "half"}).items()
        assert "s0.a.eat" not in form and await registrations(platform, event) == []


async def test_addon_ticked_in_the_details_shows_the_new_total_before_ordering():
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        form = (
            Outline(await fetch_details_step(platform, event, "n.conf=2&n.eat=1")).values
            | ADA
            | {"s1.a.eat": "eat"}
        )
        review = await platform.public.post(f"/e/{event}", data=form)
        assert (review.status_code, displayed_total(review.text)) == (409, "€250.00")
        assert await registrations(platform, event) == []
        assert (
            await platform.public.post(f"/e/{event}", data=Outline(review.text).values)
        ).status_code == 303


async def test_free_event_has_a_one_step_form_with_and_without_javascript():
    """The page's script posts to `/line/…`.

    Both requests have the same idempotency key, so they create one order.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**MEETUP)
        page = await fetch_html(platform, f"/e/{event}")
        assert Outline(page).fields == ["name", "email", "n.free"]
        assert order_button(page) == "Register for free"
        form = Outline(page).values | ADA | {"n.free": "2", "key": new_idempotency_key()}
        by_script = await platform.public.post(
            f"/line/{event}?gets=seat&total=0",
            data=form | {"language": "en", "locale": "en"},
            headers={"idempotency-key": form["key"]},
        )
        by_form = await platform.public.post(f"/e/{event}", data=form)
        assert by_form.headers["location"].startswith(f"/r/{by_script.json()['link']}?")
        (order,) = await registrations(platform, event)
        assert len(order["seats"]) == 2


async def test_only_an_order_payable_online_redirects_to_the_payment():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}, "at_door": True})
        form = Outline(await fetch_details_step(platform, event)).values | ADA
        location = (await platform.public.post(f"/e/{event}", data=form)).headers["location"]
        redirects = [await platform.public.get(location.removesuffix("&form=1")) for _ in range(2)]
        (provider_url,) = {response.headers["location"] for response in redirects}
        assert "/practice-payments/" in provider_url and cookie_name(event) in redirects[0].cookies
        assert f'content="0;url={provider_url}"' in await fetch_html(platform, location)
        platform.public.cookies.clear()
        at_door = form | {"key": new_idempotency_key(), "email": "bob@example.org", "payment": "at_door"}
        assert (
            (await platform.public.post(f"/e/{event}", data=at_door)).headers["location"].endswith("register")
        )
        waitlisted_link = (await platform.register(event, order_body("Eve", 2))).json()["link"]
        assert (
            (await platform.public.get(f"/r/{waitlisted_link}/checkout"))
            .headers["location"]
            .endswith("register")
        )


async def test_waiting_page_redirects_to_the_payment_once_decided():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}})
        await platform.stop_processing()
        receipt = (await platform.register(event, prefer="respond-async")).headers["location"]
        await platform.start_processing()
        await platform.public.get(receipt, headers={"prefer": "wait=5"})
        assert (
            "/checkout?"
            in (await platform.public.get(f"/d/{receipt.rpartition('/')[2]}")).headers["location"]
        )


async def test_only_a_ticket_without_an_alternative_is_preselected():
    """A ticket type is preselected if it is the only one for the event or the access code."""
    code = {"code": "HALF", "categories": ["vip"], "discount": {"percent": 50}}
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=[code])
        for query in "code=half", "n.std=0&n.vip=0&new_code=half":
            values = Outline(await fetch_html(platform, f"/e/{event}?{query}")).values
            assert (values["n.std"], values["n.vip"]) == ("0", "1")
        single_ticket_event = await platform.open_event(seats_per_registration=1)
        assert "s0.category" not in Outline(await fetch_html(platform, f"/e/{single_ticket_event}")).values


async def test_attendee_name_fields_are_visible_without_expanding_anything():
    async with running_platform() as platform:
        page = await fetch_details_step(platform, await platform.open_event(attendee_names=True), "n.std=2")
        assert {"s0.attendee", "s1.attendee"} <= set(Outline(page).fields) and "data-reveal" not in page
