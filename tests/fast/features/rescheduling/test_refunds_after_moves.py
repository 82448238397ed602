"""Refund rights and offers after an event has moved from 4 October 2031. A ticket costs €20."""

import pytest

from tests.support.platform import new_idempotency_key, running_platform
from tests.support.rescheduling import (
    PRICED_EVENT,
    EventClient,
    event_with_mail,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    settle,
)

REFUNDABLE = PRICED_EVENT | {
    "returning": True,
    "refund_steps": [{"hours": 336, "percent": 100}],
    "categories": [
        {"key": "std", "title": "Standard", "price": {"amount_minor": 2000}},
        {"key": "box", "price": {"amount_minor": 2000}},
        {"key": "meal", "title": "Meal", "price": {"amount_minor": 1500}, "addon_to": []},
    ],
}


async def act(event, order, action, **body):
    path, headers = f"/v1/registrations/{order['id']}/{action}", {"idempotency-key": new_idempotency_key()}
    response = await event.platform.organizer.post(path, json=body, headers=headers)
    assert response.is_success, response.text
    return response.json()


async def move_after_the_deadline(event):
    await move_clock_to_utc("2031-10-01T09:00")
    await event.call("POST", "/reschedule", starts_at="2032-06-05T19:00", full_refund=False)
    await settle()


async def refund_of(event, order):
    return (await event.cancel_as_attendee(order)).json()["registration"]["payment"].get("refund_minor", 0)


async def test_ticket_that_is_promoted_after_a_move_has_the_published_terms():
    scarce = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 5}}
    async with running_platform() as platform:
        event = await open_event_client(platform, REFUNDABLE | scarce)
        ada, bob = await event.buy("Ada"), await event.order("Bob")
        await move_after_the_deadline(event)
        assert await refund_of(event, ada) == 0
        await act(event, bob, "payments", amount_minor=2000)
        await event.call("PATCH", refund_steps=[{"hours": 336, "percent": 10}])
        assert await refund_of(event, bob) == 2000


@pytest.mark.parametrize("gets_date", [True, False])
async def test_ticket_that_is_approved_during_a_postponement_has_missed_no_deadline(gets_date):
    async with running_platform() as platform:
        event = await open_event_client(platform, REFUNDABLE, needs_approval=True)
        order = await event.order()
        await move_clock_to_utc("2031-09-28T09:00")
        await event.call("POST", "/postpone", full_refund=False)
        await settle()
        await act(event, order, "approve")
        await act(event, order, "payments", amount_minor=2000)
        if gets_date:
            await move_after_the_deadline(event)
        assert await refund_of(event, order) == 2000


async def test_later_extra_is_refunded_but_a_change_revives_nothing():
    async with running_platform() as platform:
        event = await open_event_client(platform, REFUNDABLE)
        order = await event.buy()
        await move_after_the_deadline(event)
        await act(event, order, "addons", seat=1, category="meal")
        await act(event, order, "payments", amount_minor=1500)
        await act(event, order, "move", seat=1, category="box")
        assert await refund_of(event, order) == 1500


async def test_page_names_the_items_only_if_their_terms_differ():
    async with running_platform() as platform:
        event = await open_event_client(platform, REFUNDABLE)
        order = await event.buy(tickets=2)
        path = f"/r/{order['link']}/cancel"
        await move_after_the_deadline(event)
        page = (await platform.public.get(path)).text
        assert "The refund period is over." in page and "Standard:" not in page
        await act(event, order, "addons", seat=1, category="meal")
        await act(event, order, "payments", amount_minor=1500)
        page = " ".join((await platform.public.get(path)).text.split())
        assert "2 × Standard: The refund period is over. 1 × Meal: Full refund until" in page


async def test_transfer_keeps_the_rights_of_each_item():
    async with running_platform() as platform:
        event = await open_event_client(platform, REFUNDABLE)
        order = await event.buy(tickets=2)
        await move_after_the_deadline(event)
        await act(event, order, "addons", seat=2, category="meal")
        await act(event, order, "payments", amount_minor=1500)
        await event.call("POST", "/postpone", full_refund=False)
        await settle()
        await act(event, order, "transfer", seat=2, contact={"name": "Bob", "email": "bob@example.org"})
        received = (await event.call("GET", "/registrations?consistency=strong"))["items"][-1]
        assert received["id"] != order["id"]
        assert (await act(event, received, "cancel"))["registration"]["payment"]["undecided_minor"] == 2000


@pytest.mark.parametrize(
    ("method", "path", "options"),
    [("POST", "/reschedule", {}), ("POST", "/reschedule", {"full_refund": False}), ("PATCH", "", {})],
)
async def test_automatic_offer_says_that_it_ends_at_the_start_and_does(method, path, options):
    async with event_with_mail(**PRICED_EVENT) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await event.buy()
        await move_clock_to_utc("2031-10-01T09:00")
        mail = (await mails_after(harness, event.call("POST", "/postpone", notify=True)))["ada"]
        page = (await harness.platform.public.get(f"/r/{order['link']}/cancel")).text
        assert all("or until the event starts" in text for text in (mail, page))
        moved = await event.call(
            method, path, starts_at="2031-10-06T19:00", ends_at="2031-10-06T22:00", **options
        )
        assert moved["full_refund_until"].startswith("2031-10-06T17:00")
        await move_clock_to_utc("2031-10-06T17:30")
        assert not (await event.cancel_as_attendee(order)).is_success


@pytest.mark.parametrize("is_manual", [True, False])
async def test_manual_offer_and_one_from_before_the_update_stay(is_manual):
    """Rules 14 postponed an event with a paid order, and offered a full refund."""
    async with running_platform(snapshot="rescheduling/refund-offer") as platform:
        await settle()
        event, offered = EventClient(platform, platform.recorded["event"]), platform.recorded
        if is_manual:
            offered = await event.call("PATCH", full_refund_until="2031-10-20T00:00:00Z")
        moved = await event.call("POST", "/reschedule", starts_at="2031-10-06T19:00")
        assert moved["full_refund_until"] == offered["full_refund_until"]
