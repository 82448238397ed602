"""Tests of organizers adding people to an event by hand, in the console and through the API.

An "arrangement" says how such a person pays: later, elsewhere, or not at all. The console also offers "paid",
which records a payment. The sample event has three seats at €50.
"""

import asyncio

import pytest

from tests.support.console.browsing import running_console
from tests.support.messaging.harness import message_harness
from tests.support.notification.mails import parse_mail
from tests.support.platform import order_body, running_platform

PAID_EVENT = {
    "categories": [{"key": "std", "price": {"amount_minor": 5000, "currency": "EUR"}}],
    "payment": {"transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051"}},
}
GRACE = {"name": "Grace", "email": "grace@example.org", "category": "std"}


async def add_person(platform, member, event, fields):
    await member.send(GRACE | fields, f"/console/events/{event}/add")
    registration = member.page.url.path.rpartition("/")[2]
    return (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]


@pytest.mark.parametrize(
    ("fields", "due_minor", "expected"),
    [
        ({}, 5000, "€50.00"),
        ({"arrangement": "paid_elsewhere"}, 0, "Paid elsewhere"),
        ({"arrangement": "paid"}, 0, "€50.00"),
        ({"arrangement": "free"}, 0, "Free of charge"),
    ],
)
async def test_added_person_is_confirmed_without_payment_deadline(fields, due_minor, expected):
    """The default is to pay later. Orders that are free or paid elsewhere show no zero amounts."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        member = await sign_in()
        assert 'value="pay_later" checked' in await member.open(f"/console/events/{event}/add")
        registration = await add_person(platform, member, event, fields)
        assert (registration["status"], registration["payment"]["due_minor"]) == ("confirmed", due_minor)
        assert expected in member.page.text
        assert expected == "€50.00" or "€0.00" not in member.page.text


@pytest.mark.parametrize("arrangement", ["paid_elsewhere", "free"])
async def test_cancelling_mentions_money_paid_elsewhere(arrangement):
    """Veltrix cannot refund such money."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        member = await sign_in()
        await member.open(f"/console/events/{event}/add")
        await add_person(platform, member, event, {"arrangement": arrangement})
        confirmation = await member.client.post(
            member.page.url.path, data=member.hidden_fields() | {"action": "cancel"}
        )
        assert ("outside Veltrix" in confirmation.text) == (arrangement == "paid_elsewhere")


async def test_an_order_with_an_amount_due_is_not_called_free():
    """Changing to a more expensive ticket makes the difference due."""
    ticket_types = [
        *PAID_EVENT["categories"],
        {"key": "vip", "price": {"amount_minor": 7000, "currency": "EUR"}},
    ]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT | {"categories": ticket_types})
        member = await sign_in()
        await member.open(f"/console/events/{event}/add")
        registration = await add_person(platform, member, event, {"arrangement": "free"})
        body = {"seat": registration["seats"][0]["number"], "category": "vip"}
        await platform.organizer.post(f"/v1/registrations/{registration['id']}/move", json=body)
        text = await member.open(member.page.url.path)
        assert "€20.00" in text and "Free of charge" not in text


async def test_only_organizers_make_an_arrangement():
    """A buyer cannot declare a ticket free."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(**PAID_EVENT)}/registrations"
        refused = await platform.public.post(path, json=order_body(arrangement="free"))
        assert refused.json()["type"].endswith("organizers_only")
        accepted = await platform.organizer.post(path, json=order_body(arrangement="free"))
        assert accepted.json()["registration"]["seats"][0]["arrangement"] == "free"


async def mails_after_adding(harness, **fields):
    response = await harness.platform.organizer.post(
        f"/v1/events/{harness.event}/registrations", json=order_body(**fields)
    )
    assert response.status_code == 201, response.text
    await harness.until(harness.notification.settled)
    return response.json(), [parse_mail(mail.content) for mail in harness.mailbox.sent.values()]


async def test_a_guest_who_has_paid_gets_one_mail_that_asks_for_nothing():
    async with message_harness(**PAID_EVENT) as harness:
        order, (mail,) = await mails_after_adding(harness, paid=True)
        payment = order["registration"]["payment"]
        assert (payment["paid_minor"], payment["due_minor"]) == (5000, 0)
        assert "Paid" in mail.text and "IBAN" not in mail.text
        entries = [
            entry
            for fact in await harness.platform.ledger.facts(partition=0, after_seq=0, limit=99)
            for entry in fact.fact.entries
        ]
        assert [(entry.kind, entry.amount_minor) for entry in entries] == [("payment", 5000)]


async def test_a_guest_who_pays_later_online_gets_a_link_to_pay():
    async with message_harness(**PAID_EVENT | {"payment": {"online": {}}}) as harness:
        await harness.platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        order, (mail,) = await mails_after_adding(harness, arrangement="pay_later")
        assert order["registration"]["status"] == "confirmed"
        assert order["registration"]["hold_deadline"] is None
        assert f"Pay now:\r\nhttp://house/r/{order['link']}" in mail.text


async def test_a_guest_can_be_added_without_a_mail():
    """The console sends `mail: false` if the box is not ticked."""
    async with message_harness(**PAID_EVENT) as harness:
        _, mails = await mails_after_adding(harness, paid=True, mail=False)
        assert mails == []


async def test_paid_flag_requires_an_organizer_and_a_free_seat():
    """A guest who has paid does not join the waitlist."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(**PAID_EVENT)}/registrations"
        for fields in ({"paid": True}, {"mail": False}):
            refused = await platform.public.post(path, json=order_body(**fields))
            assert refused.json()["type"].endswith("organizers_only")
        refused = await platform.organizer.post(path, json=order_body(paid=True, arrangement="free"))
        assert refused.json()["errors"][0]["field"] == "/paid"
        await platform.organizer.post(path, json=order_body(tickets=3))
        assert (
            (await platform.organizer.post(path, json=order_body("Bo", paid=True)))
            .json()["type"]
            .endswith("full")
        )


async def test_a_guest_who_has_paid_another_price_owes_nothing():
    """The entered amount becomes the ticket's price, but only with the arrangement "paid"."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        member = await sign_in()
        for arrangement, total_and_paid in ("paid", (3750, 3750)), ("pay_later", (5000, 0)):
            assert 'name="price"' in await member.open(f"/console/events/{event}/add")
            fields = {"arrangement": arrangement, "price": "37.50", "email": f"{arrangement}@example.org"}
            payment = (await add_person(platform, member, event, fields))["payment"]
            assert (payment["total_minor"], payment["paid_minor"]) == total_and_paid


async def create_course_with_first_day_cancelled(platform, ticket_types):
    """Create a four-day course and cancel one day, which lowers the prorated price from €50 to €37.50."""
    days = {"starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T22:00", "rule": "FREQ=DAILY;COUNT=4"}
    times = {"days": days, "starts_at": days["starts_at"], "ends_at": "2031-10-07T22:00"}
    event = await platform.open_event(**PAID_EVENT | times | {"categories": ticket_types, "prorated": True})
    await platform.organizer.post(f"/v1/events/{event}/days/day-1/cancel", json={"refund": True})
    await asyncio.sleep(0.01)
    return event


async def test_the_amount_that_the_dialog_showed_is_recorded_although_the_price_has_fallen():
    """Another day is cancelled while the dialog is open."""
    async with running_console() as (platform, _, sign_in):
        event = await create_course_with_first_day_cancelled(platform, PAID_EVENT["categories"])
        member = await sign_in()
        page = await member.open(f"/console/events/{event}/add")
        assert "Records €37.50 as received for each ticket" in page
        assert 'name="shown_minor" value="3750"' in page
        await platform.organizer.post(f"/v1/events/{event}/days/day-2/cancel", json={"refund": True})
        await asyncio.sleep(0.01)
        order = await add_person(platform, member, event, {"arrangement": "paid", "shown_minor": "3750"})
        assert order["payment"]["paid_minor"] == 3750


async def test_the_dialogs_show_todays_price_and_no_ticket_for_a_cancelled_day():
    async with running_console() as (platform, _, sign_in):
        ticket_types = [*PAID_EVENT["categories"], {"key": "opening", "days": ["day-1"]}]
        event = await create_course_with_first_day_cancelled(platform, ticket_types)
        member = await sign_in()
        assert 'value="opening"' not in await member.open(f"/console/events/{event}/add")
        order = await add_person(platform, member, event, {})
        dialog = await member.open(f"/console/events/{event}/people/{order['id']}?open=seats")
        assert "€37.50" in dialog
        assert 'value="opening"' not in dialog
