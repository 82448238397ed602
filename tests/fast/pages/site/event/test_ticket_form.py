"""Tests tickets, add-ons, access codes, attendees and payment methods in the checkout, without JavaScript.

`CONFERENCE` has a €100 ticket (`conf`), a free day ticket, two alternative workshops (`rust`, with one seat,
and `go`) and a €25 dinner (`eat`). In the form, which `Outline` parses, `n.<type>` is a number of tickets,
and `s0.` prefixes the first ticket's add-ons (`a.`), workshop (`g.slot`) and answers (`q.`). `redraw`
redisplays the form without ordering.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.platform import order_body, running_platform
from tests.support.site.outline import Outline
from tests.support.site.ticket_form import (
    ADA,
    CONFERENCE,
    KINDS,
    availability_notes,
    displayed_total,
    fetch_details_step,
    fetch_html,
    registrations,
    submit_order_form,
)
from veltrix.pages.site.event.recent_registrations import cookie_name

pytestmark = pytest.mark.extended


async def test_add_ons_are_chosen_with_their_ticket():
    """Only one add-on per group can be chosen, and a ticket shows only compatible add-ons."""
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        page = await fetch_details_step(platform, event, "n.conf=1&n.day=1&n.go=1")
        assert re.findall(r'type="radio"[^>]* name="s0.g.slot" value="(\w*)"', page) == ["rust", "go", ""]
        assert [name for name in Outline(page).fields if name.startswith("s1.")] == ["s1.a.eat"]
        ordered = await submit_order_form(platform, event, **{"s0.g.slot": "rust", "s0.a.eat": "eat"})
        assert ordered.status_code == 303
        (order,) = await registrations(platform, event)
        assert [ticket["category"] for ticket in order["seats"]] == ["conf", "eat", "rust"]


async def test_a_full_add_on_has_a_waitlist_and_costs_nothing_yet():
    """The page announces the add-on's waitlist in advance, and the main ticket is still confirmed."""
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        body = order_body("Eve", ticket_type="conf")
        body["seats"] = [{"category": "conf", "addons": ["rust"]}]
        assert (await platform.register(event, body)).status_code == 201
        assert availability_notes(await fetch_html(platform, f"/e/{event}"))[2] == "Waitlist"
        assert "You pay for a waitlisted extra only if" in await fetch_details_step(
            platform, event, "n.conf=1&n.rust=1"
        )
        ordered = await submit_order_form(platform, event, **{"s0.g.slot": "rust"})
        assert ordered.status_code == 303
        assert (await registrations(platform, event))[-1]["status"] == "confirmed"


async def test_changed_ticket_type_shows_its_questions_before_ordering():
    async with running_platform() as platform:
        question = {"key": "school", "label": "School?", "scope": "seat", "categories": ["day"]}
        event = await platform.open_event(**CONFERENCE, form={"version": 1, "questions": [question]})
        response = await submit_order_form(platform, event, **{"s0.category": "day"})
        assert response.status_code == 200
        assert "Your choice comes with more questions." in response.text
        assert "s0.q.school" in Outline(response.text).fields
        again = Outline(response.text).hidden | ADA | {"s0.category": "day", "s0.q.school": "MIT"}
        assert (await platform.public.post(f"/e/{event}", data=again)).status_code == 303
        (order,) = await registrations(platform, event)
        assert order["seats"][0]["answers"] == {"school": "MIT"}


async def test_total_includes_tickets_addons_and_discount():
    async with running_platform() as platform:
        half = {"code": "HALF", "categories": ["conf"], "discount": {"percent": 50}, "uses": 1}
        event = await platform.open_event(**CONFERENCE, access_codes=[half], payment={"at_door": True})
        chosen = {"seats": "2", "s1.category": "conf", "s1.a.eat": "eat", "redraw": "total"}
        for code, expected in (("", "€225.00"), ("half", "€175.00")):
            page = (await platform.public.post(f"/e/{event}", data=ADA | chosen | {"code": code})).text
            assert displayed_total(page) == expected
        assert "You pay at the door." in page
        assert ">€100.00</s>" in page
        assert "incl. VAT" in page


async def test_code_reveals_hidden_ticket_types_and_wrong_codes_are_rate_limited():
    """Searching for "peaker" covers both the key "speaker" and the title "Speaker"."""
    async with running_platform() as platform:
        hidden = {"key": "speaker", "title": "Speaker", "pools": ["hall"], "hidden": True}
        ticket_types = [*CONFERENCE["categories"], hidden]
        codes = [{"code": "TALK", "categories": ["speaker"]}, {"code": "SALE", "discount": {"percent": 9}}]
        event = await platform.open_event(**CONFERENCE | {"categories": ticket_types}, access_codes=codes)
        assert "peaker" not in (await platform.public.get(f"/e/{event}")).text
        assert "peaker" not in (await platform.public.get(f"/e/{event}?code=sale")).text
        speaker_field = 'name="n.speaker" value="1"'
        for code, ticket_types in (("sale", ["conf", "day", "rust", "go", "eat"]), ("talk", ["speaker"])):
            unlocked = (await platform.public.post(f"/v1/events/{event}/codes", json={"code": code})).json()
            assert [item["category"] for item in unlocked["categories"]] == ticket_types
        assert speaker_field in (await platform.public.get(f"/e/{event}?code=talk&utm_source=x")).text
        typed = ADA | {"n.conf": "1", "code": "talk", "redraw": "code"}
        assert speaker_field in (await platform.public.post(f"/e/{event}", data=typed)).text
        error_message = "Invalid access code"
        assert (
            f'id="new_code-error">{error_message}' in (await platform.public.get(f"/e/{event}?code=x")).text
        )
        assert (await submit_order_form(platform, event, code="x")).status_code == 403
        pages = [(await platform.public.get(f"/e/{event}?code=x{n}")).text for n in range(50)]
        assert 'id="new_code-error">Too many wrong codes' in pages[-1]
        assert "<form" in pages[-1]


async def test_entering_a_code_selects_its_ticket_type_up_to_its_remaining_uses():
    async with running_platform() as platform:
        speaker = {"key": "speaker", "title": "Speaker", "pools": ["hall"], "hidden": True}
        ticket_types = [*CONFERENCE["categories"], speaker]
        codes = [
            {"code": "TALK", "categories": ["speaker"], "uses": 1},
            {"code": "SALE", "discount": {"percent": 9}},
        ]
        event = await platform.open_event(**CONFERENCE | {"categories": ticket_types}, access_codes=codes)

        async def selected_ticket_types(**typed: str) -> list[str]:
            sent = ADA | {"seats": "2", "s1.category": "conf"} | typed
            page = (await platform.public.post(f"/e/{event}", data=sent)).text
            form = Outline(page).values | {"step": "details"} | {"redraw": "tickets"}
            page = (await platform.public.post(f"/e/{event}", data=form)).text
            return sorted(re.findall(r'name="s\d\.category" value="(\w+)"', page), reverse=True)

        assert await selected_ticket_types(code="talk", redraw="code") == ["speaker", "conf"]
        assert await selected_ticket_types(code="talk", redraw="total") == ["conf", "conf"]
        assert await selected_ticket_types(code="sale", redraw="code") == ["conf", "conf"]
        page = (await platform.public.get(f"/e/{event}?code=talk")).text
        assert "valid for 1 ticket<" in page


async def test_code_with_too_few_uses_is_not_reported_as_used_up():
    async with running_platform() as platform:
        codes = [{"code": "VIP", "categories": ["day"], "uses": 1}]
        event = await platform.open_event(**CONFERENCE, access_codes=codes)

        async def send(page: str, count: int) -> tuple[int, str]:
            tickets = {"seats": str(count)} | {f"s{index}.category": "day" for index in range(count)}
            sent = ADA | {"key": Outline(page).hidden["key"], "code": "vip"} | tickets
            response = await platform.public.post(f"/e/{event}", data=sent)
            return response.status_code, response.text

        status, page = await send(await fetch_details_step(platform, event, "code=vip"), 2)
        assert status == 403
        assert "used up" not in page
        assert "cover that many tickets." in page
        status, _ = await send(page, 1)
        assert status == 303


async def test_invitation_only_event_asks_for_a_code_instead_of_showing_sold_out():
    async with running_platform() as platform:
        codes = [{"code": "VIP", "categories": ["conf", "day"]}]
        event = await platform.open_event(**CONFERENCE, access_codes=codes)
        text = await fetch_html(platform, f"/e/{event}")
        assert "You need a code to register." in text
        assert "Sold out" not in text.replace('"full": "Sold out"', "")
        assert Outline(text).fields == ["new_code"]
        assert "n.conf" in Outline(await fetch_html(platform, f"/e/{event}?new_code=VIP&lang=en")).fields


async def test_next_price_step_is_announced_and_applies_when_the_first_sells_out():
    closes = (datetime.now(UTC) + timedelta(days=100)).strftime("%Y-%m-%dT22:59:00Z")
    async with running_platform() as platform:
        event = await platform.open_event(
            pools=[{"key": "hall", "capacity": 9}, {"key": "first", "capacity": 1}],
            categories=[
                {"key": "early", "title": "Early", "pools": ["hall", "first"], "closes_at": closes},
                {
                    "key": "std",
                    "title": "Standard",
                    "pools": ["hall"],
                    "after": "early",
                    "price": {"amount_minor": 900},
                },
            ],
        )
        text = await fetch_html(platform, f"/e/{event}")
        assert "Free, then €9" in text and "Standard</b>" not in text
        assert re.search(r">until \d+ \w+( \d{4})?(, [\d:]+)?<", text)
        assert Outline(text).fields == ["n.early"]
        await platform.register(event, order_body("Eve", ticket_type="early"))
        text = await fetch_html(platform, f"/e/{event}")
        assert (Outline(text).fields, availability_notes(text)) == (["n.std"], ["8 left"])


async def test_attendee_email_is_validated_and_stored():
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        friend = {"seats": "2", "s1.category": "conf", "s1.attendee": "Bob"}
        wrong = await submit_order_form(platform, event, **friend, **{"s1.email": "bob"})
        assert wrong.status_code == 422
        assert re.search(r'id="s1.email-error">\S', wrong.text)
        ordered = await submit_order_form(platform, event, **friend, **{"s1.email": "bob@example.org"})
        assert ordered.status_code == 303
        (order,) = await registrations(platform, event)
        assert order["seats"][1]["attendee"] == {"name": "Bob", "email": "bob@example.org"}


async def test_every_question_kind_is_stored_and_redisplayed_after_an_error():
    """`KINDS` maps each kind of question to a submitted value and the value that is stored."""
    async with running_platform() as platform:
        questions = [{"key": kind, "label": kind, "kind": kind, "required": True} for kind in KINDS]
        multiple_choice = {
            "key": "several",
            "label": "several",
            "kind": "multiple",
            "choices": {"a": "A", "b": "B"},
        }
        event = await platform.open_event(
            **CONFERENCE, form={"version": 1, "questions": [*questions, multiple_choice]}
        )
        inputs = {f"q.{kind}": sent for kind, (sent, _) in KINDS.items()} | {"q.several.b": "true"}
        error_page = (await submit_order_form(platform, event, **inputs, email="x")).text
        assert '<option value="DE" selected>Germany</option>' in error_page
        assert re.search(r'name="q.several.b"[^>]* checked', error_page)
        assert (await submit_order_form(platform, event, **inputs)).status_code == 303
        (order,) = await registrations(platform, event)
        assert order["answers"] == {kind: stored for kind, (_, stored) in KINDS.items()} | {"several": ["b"]}


async def test_duplicate_email_warning_is_shown_only_to_the_same_browser():
    async with running_platform() as platform:
        event = await platform.open_event(**CONFERENCE)
        ordered = await submit_order_form(platform, event)
        page = await platform.public.get(ordered.headers["location"])
        cookie = page.cookies[cookie_name(event)]
        assert re.fullmatch(r"\d+\.[0-9a-f]{24}", cookie), "only a time and a hash, no address"
        again = await submit_order_form(platform, event)
        assert again.status_code == 409
        assert "You already ordered with this address" in again.text
        assert len(await registrations(platform, event)) == 1
        confirmed_form = Outline(again.text).hidden | ADA
        assert (await platform.public.post(f"/e/{event}", data=confirmed_form)).status_code == 303
        assert (await submit_order_form(platform, event, email="eve@example.org")).status_code == 303
        platform.public.cookies.clear()
        assert (await submit_order_form(platform, event)).status_code == 303
        assert len(await registrations(platform, event)) == 4


@pytest.mark.parametrize("method", ["transfer", "at_door"])
async def test_payment_method_can_be_chosen_unless_the_order_is_free(method):
    async with running_platform() as platform:
        account = {"account_holder": "Acme", "iban": "DE89 3704 0044 0532 0130 00", "days": 10}
        event = await platform.open_event(**CONFERENCE, payment={"at_door": True, "transfer": account})
        assert (await submit_order_form(platform, event, payment=method)).status_code == 303
        (order,) = await registrations(platform, event)
        assert order["payment"]["method"] == method
        free = await platform.public.post(f"/e/{event}", data=ADA | {"s0.category": "day", "redraw": "total"})
        assert re.search('<fieldset id="paying"[^>]* hidden disabled>', free.text)


async def test_transfer_deadline_is_capped_at_the_event_end_with_a_warning():
    async with running_platform() as platform:
        account = {"account_holder": "Acme", "iban": "DE89 3704 0044 0532 0130 00", "days": 10}
        begins = datetime.now(UTC) + timedelta(days=1)
        times = {
            "starts_at": f"{begins:%Y-%m-%dT%H:%M}",
            "ends_at": f"{begins + timedelta(hours=2):%Y-%m-%dT%H:%M}",
        }
        payment = {"at_door": True, "transfer": account}
        event = await platform.open_event(**CONFERENCE | times, payment=payment, time_zone="UTC")
        text = await fetch_details_step(platform, event)
        ends = f"{begins + timedelta(hours=2):%H:%M}"
        assert "10 days" not in text and re.search(f"Pay by [^.]*{ends}", text)
        assert "It may not arrive before the event." in text
        assert text.index('value="at_door" checked') < text.index('value="transfer"')
        ordered = await submit_order_form(platform, event, payment="transfer")
        page = (await platform.public.get(ordered.headers["location"])).text
        assert "you can also pay at the door" in page
