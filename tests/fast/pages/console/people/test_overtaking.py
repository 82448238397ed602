"""Tests of the console's ways to give a seat to a chosen person, and to add several tickets in a language."""

from html import unescape

import pytest

from tests.support.console.browsing import running_console, submit_without_confirming
from tests.support.console.forms import form_of
from tests.support.platform import order_body
from tests.support.slots import programme_item

ONE_SEAT = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 5}}
BY_TRANSFER = {
    "categories": [{"key": "std", "price": {"amount_minor": 5000, "currency": "EUR"}}],
    "payment": {"transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051"}},
}
SPEAKER = {"name": "Mo", "email": "mo@example.org", "category": "std"}


async def event_with_orders(platform, *names, **settings):
    """Return a new event's id, and the ids of these people's orders."""
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(**settings)
    answers = [await platform.register(event, order_body(name)) for name in names]
    return event, [answer.json()["registration"]["id"] for answer in answers]


async def orders_by_name(platform, event):
    page = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()
    return {order["contact"]["name"]: order for order in page["items"]}


async def statuses_and_capacity(platform, event):
    (pool,) = (await platform.organizer.get(f"/v1/events/{event}/seats")).json()["pools"]
    return [order["status"] for order in (await orders_by_name(platform, event)).values()], pool["capacity"]


@pytest.mark.parametrize(
    ("choice", "status", "capacity"), [({}, "confirmed", 2), ({"admission": "waitlist"}, "waitlisted", 1)]
)
async def test_add_guest_says_whom_it_overtakes_and_offers_the_waitlist(choice, status, capacity):
    async with running_console() as (platform, _, sign_in):
        event, _ = await event_with_orders(platform, "Ina", "Kim", "Lu", **ONE_SEAT)
        owner, path = await sign_in(), f"/console/events/{event}/add"
        assert "Add seats" not in await owner.open(path)
        question = await submit_without_confirming(owner, path, **SPEAKER, mail="1")
        assert "1 person gets an e-mail" in question
        assert "The limit of 1 rises to 2. This overtakes 2 orders on the waitlist." in question
        assert question.index("Kim") < question.index("Lu<")
        assert await statuses_and_capacity(platform, event) == (["confirmed", "waitlisted", "waitlisted"], 1)
        for _ in range(2):  # a double click
            page = await owner.send(form_of(question) | choice, path)
        expected = (["confirmed", "waitlisted", "waitlisted", status], capacity)
        assert await statuses_and_capacity(platform, event) == expected
        assert ("Given a seat out of turn" in page) == (status == "confirmed")


async def test_waiting_order_is_admitted_and_the_history_names_the_member():
    async with running_console() as (platform, _, sign_in):
        event, (_, _, chosen, _) = await event_with_orders(platform, "Ina", "Kim", "Lu", "Ole", **ONE_SEAT)
        owner = await sign_in()
        assert "Give a seat now" in await owner.open(f"/console/events/{event}/people/{chosen}")
        assert "Give a seat now" not in await owner.send({"action": "admit"})
        assert "This overtakes 1 order on the waitlist." in owner.confirmation
        expected = (["confirmed", "waitlisted", "confirmed", "waitlisted"], 2)
        assert await statuses_and_capacity(platform, event) == expected
        history = (await platform.organizer.get(f"/v1/registrations/{chosen}/history")).json()["items"]
        admissions = [(entry["by"], entry["name"]) for entry in history if entry["kind"] == "admitted_ahead"]
        assert admissions == [("organizer", "The owner")]


async def test_the_history_says_that_an_approval_overtook_the_waitlist():
    async with running_console() as (platform, _, sign_in):
        event, orders = await event_with_orders(platform, "Ina", "Kim", "Lu", needs_approval=True, **ONE_SEAT)
        owner, said = await sign_in(), []
        for order, is_ahead in zip(orders, (True, False, True), strict=True):
            body = {"ahead_of_waitlist": is_ahead}
            (
                await platform.organizer.post(f"/v1/registrations/{order}/approve", json=body)
            ).raise_for_status()
            page = await owner.open(f"/console/events/{event}/people/{order}")
            said.append("Approved, and given a seat out of turn" in page)
        assert await statuses_and_capacity(platform, event) == (["confirmed", "confirmed", "waitlisted"], 2)
        assert said == [False, False, True]


async def test_full_seating_plan_offers_only_the_waitlist():
    async with running_console() as (platform, _, sign_in):
        event, (_, waiting) = await event_with_orders(platform, "Ina", "Kim", hall="[main]\nA: 1", **ONE_SEAT)
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/add")
        await owner.send(SPEAKER)
        assert "Add Mo to the waitlist?" in owner.confirmation
        await owner.open(f"/console/events/{event}/people/{waiting}")
        assert "not enough tickets left" in await owner.send({"action": "admit"})
        assert await statuses_and_capacity(platform, event) == (["confirmed", "waitlisted", "waitlisted"], 1)


async def test_full_slot_does_not_grow():
    item = programme_item("entry", "19:00", "std")
    async with running_console() as (platform, _, sign_in):
        event, _ = await event_with_orders(platform, programme=[item], waitlist={"size": 5})
        owner, path = await sign_in(), f"/console/events/{event}/add"
        form = form_of(await owner.open(path)) | SPEAKER
        await owner.send(form)
        assert not owner.confirmation
        guest = order_body("Kim") | {"seats": [{"category": "std", "slot": form["slot"]}]}
        refused = await platform.organizer.post(
            f"/v1/events/{event}/registrations", json=guest | {"ahead_of_waitlist": True}
        )
        assert refused.json()["type"].endswith(":full")
        assert "to the waitlist?" in await submit_without_confirming(
            owner, path, **SPEAKER, slot=form["slot"]
        )


async def test_returned_seat_of_a_closed_sale_is_given_without_raising_the_limit():
    async with running_console() as (platform, _, sign_in):
        event, (first, _) = await event_with_orders(platform, "Ina", "Kim", **ONE_SEAT)
        await platform.organizer.post(f"/v1/events/{event}/close")
        await platform.organizer.post(f"/v1/registrations/{first}/cancel")
        owner = await sign_in()
        await owner.open(f"/console/events/{event}/add")
        await owner.send(SPEAKER)
        assert "overtakes 1 order" in owner.confirmation
        assert await statuses_and_capacity(platform, event) == (["cancelled", "waitlisted", "confirmed"], 1)


async def test_buyers_cannot_ask_to_overtake():
    async with running_console() as (platform, _, _):
        event, _ = await event_with_orders(platform, "Ina", **ONE_SEAT)
        refused = await platform.register(event, order_body("Kim") | {"ahead_of_waitlist": True})
        assert refused.json()["type"].endswith(":organizers_only")


async def test_add_guest_takes_a_quantity_and_asks_the_questions_once():
    question = {"key": "meal", "label": "Meal", "kind": "text", "scope": "seat", "required": True}
    async with running_console() as (platform, _, sign_in):
        event, _ = await event_with_orders(platform, form={"questions": [question]}, **BY_TRANSFER)
        owner = await sign_in()
        form = form_of(await owner.open(f"/console/events/{event}/add")) | SPEAKER | {"arrangement": "paid"}
        form[next(name for name in form if name.endswith("meal"))] = "Soup"
        for quantity, fault in (("0", "enter at least 1"), ("two", "enter at least 1"), ("11", "at most 10")):
            page = unescape(await owner.send(form | {"quantity": quantity}))
            assert fault in page
            assert 'value="Soup"' in page
        await owner.send(form | {"quantity": "3"})
        order = (await orders_by_name(platform, event))["Mo"]
        assert [ticket.get("answers") or None for ticket in order["seats"]] == [{"meal": "Soup"}, None, None]
        assert (order["payment"]["paid_minor"], order["payment"]["due_minor"]) == (15000, 0)


@pytest.mark.parametrize(("chosen", "locale"), [({}, "en"), ({"locale": "fr"}, "fr")])
async def test_added_guest_gets_the_events_language_and_not_the_consoles(chosen, locale):
    async with running_console() as (platform, _, sign_in):
        event, _ = await event_with_orders(platform, languages=["de", "en", "fr"])
        owner = await sign_in()
        owner.client.headers["accept-language"] = "de"
        await owner.send(form_of(await owner.open(f"/console/events/{event}/add")) | SPEAKER | chosen)
        assert (await orders_by_name(platform, event))["Mo"]["contact"]["locale"] == locale


async def test_add_guest_offers_languages_that_the_events_pages_do_not_have():
    async with running_console() as (platform, _, sign_in):
        event, _ = await event_with_orders(platform, languages=["en"])
        page = await (await sign_in()).open(f"/console/events/{event}/add")
        assert form_of(page)["locale"] == "en"
        assert '<option value="fr"' in page.split('name="locale"')[1].split("</select>")[0]


@pytest.mark.parametrize(
    ("fields", "status", "due_minor"),
    [
        ({"amount": "20"}, "held", 3000),
        ({"amount": "20", "confirm_order": "1"}, "confirmed", 3000),
        ({"amount": "50", "confirm_order": "1"}, "confirmed", 0),
        ({"amount": "twenty", "confirm_order": "1"}, "held", 5000),
    ],
)
async def test_recording_a_part_of_a_payment_offers_to_confirm(fields, status, due_minor):
    async with running_console() as (platform, _, sign_in):
        event, (order_id,) = await event_with_orders(platform, "Ina", **BY_TRANSFER)
        owner, dialog = await sign_in(), f"/console/events/{event}/people/{order_id}?open=paid"
        await owner.send(form_of(await owner.open(dialog)) | {"action": "paid"} | fields)
        order = (await orders_by_name(platform, event))["Ina"]
        assert (order["status"], order["payment"]["due_minor"]) == (status, due_minor)
        assert ('name="confirm_order"' in await owner.open(dialog)) == (status == "held")
