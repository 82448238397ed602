"""A group stays one thing: in a private slot, in mails and invoices, and on its order's page."""

from html import escape

import pytest

from tests.support.groups import (
    GALA,
    GIFT,
    IN_VAULT,
    ROOMS,
    TABLE,
    TICKET,
    act,
    buy,
    buy_with_invoice,
    documents,
)
from tests.support.platform import running_platform
from tests.support.rescheduling import EventClient, event_with_mail, mails_after, open_event_client, settle
from tests.support.series.passes import post_as_holder
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.ticket_form import words
from tests.support.slots import programme_item

pytestmark = pytest.mark.extended

BOB = {"name": "Bob", "email": "bob@example.org"}


async def taken(event):
    await settle()
    return {
        slot["key"]: slot["taken"] for slot in (await event.call("GET", "/slots"))["items"] if slot["taken"]
    }


async def test_a_buyer_returns_tickets_down_to_the_smallest_group_or_all():
    async with running_platform() as platform:
        event = await open_event_client(platform, ROOMS)
        order = await buy(event, *[IN_VAULT] * 4, GIFT)
        assert (await event.cancel_as_attendee(order, seat=4)).is_success
        assert (
            (await event.cancel_as_attendee(order, seat=3)).json()["type"].endswith("organizer_must_change")
        )
        assert 'name="seat" value="3"' not in (await platform.public.get(f"/r/{order['link']}/cancel")).text
        await act(event, order, "cancel", seat=3)
        assert await taken(event) == {"vault/1": 2}
        assert (await event.cancel_as_attendee(order, together=[2])).status_code == 422
        assert (await event.cancel_as_attendee(order, seat=1, together=[2])).is_success
        assert await taken(event) == {}


async def test_a_buyer_moves_the_whole_group_with_a_friend_who_got_a_ticket():
    async with event_with_mail(**ROOMS) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        order = await buy(event, *[IN_VAULT] * 3)
        (await post_as_holder(platform, order["link"], "transfer", seat=3, contact=BOB)).raise_for_status()
        assert 'name="with.' not in (await platform.public.get(f"/r/{order['link']}/slots?seat=1")).text
        for change in {"category": "std", "slot": "hall/1"}, {"category": "vip"}:
            refused = await post_as_holder(platform, order["link"], "move", seat=1, **change)
            assert refused.json()["type"].endswith("slot_not_offered")
        move = post_as_holder(platform, order["link"], "move", seat=1, category="std", slot="vault/2")
        assert set(await mails_after(harness, move)) == {"ada", "bob"}
        assert await taken(event) == {"vault/2": 3}
        await act(event, order, "move", seat=1, category="std", slot="hall/1")
        assert await taken(event) == {"vault/2": 2, "hall/1": 1}


async def test_only_staff_rebook_a_group_into_a_room_for_more_people():
    async with running_platform() as platform:
        event = await open_event_client(platform, ROOMS)
        series = await create_weekly_series(
            platform, event=event.id, rule="FREQ=WEEKLY;COUNT=2", open=True, changeable_until=2
        )
        target = {"event": (await fetch_dates(platform, series))[1]["event"], "slot": "hall/1"}
        order = await buy(event, *[IN_VAULT] * 3)
        assert (await post_as_holder(platform, order["link"], "other-dates", **target)).status_code == 409
        await act(event, order, "other-dates", **target)


@pytest.mark.parametrize(("others", "document_count"), [([], 2), ([GIFT], 3), ([TABLE], 3)])
async def test_a_cancelled_slot_gives_one_mail_with_the_note_and_a_way_on(others, document_count):
    async with event_with_mail(**ROOMS) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy_with_invoice(event, *[IN_VAULT] * 3, IN_VAULT | {"attendee": BOB}, *others)
        note = "The <lock> is {{ broken }}."
        sent = await mails_after(harness, event.call("POST", "/slots/cancel", slots=["vault/1"], note=note))
        assert set(sent) == {"ada", "bob"} and note in sent["ada"] and note in sent["bob"]
        assert sent["ada"].partition("Book another time: ")[2].split()[0].endswith(f"/e/{event.id}")
        assert len(await documents(event, order)) == document_count
        page = (await harness.platform.public.get(f"/r/{order['link']}")).text
        assert "has cancelled this time slot" in page and escape(note) in page


async def test_a_cancelled_slot_ends_an_unpaid_donation_and_leads_to_the_dates_of_its_series():
    async with event_with_mail(**ROOMS) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        await create_weekly_series(platform, event=event.id, rule="FREQ=WEEKLY;COUNT=2", open=True)
        order = await event.order("Ada", [*[IN_VAULT] * 3, GIFT])
        sent = await mails_after(
            harness, event.call("POST", "/slots/cancel", slots=["vault/1"], note="Flood.")
        )
        assert (await event.read(order))["status"] == "cancelled" and "Flood." in sent["ada"]
        url = sent["ada"].partition("Book another time: ")[2].split()[0]
        page = await platform.public.get(url[url.index("/e/") :], follow_redirects=True)
        assert page.is_success and "11 Oct" in words(page.text)


@pytest.mark.parametrize(("days", "heading"), [([], "Please choose a time."), (None, "You’re going")])
async def test_an_order_asks_for_a_new_time_if_its_only_appointment_is_cancelled(days, heading):
    ticket_types = [{"key": "std", "days": days}, {"key": "talk", "addon_to": ["std"]}]
    programme = [programme_item("room", "19:00", "talk")]
    async with running_platform() as platform:
        event = await open_event_client(platform, {"categories": ticket_types, "programme": programme})
        order = await event.order(
            tickets=[TICKET | {"timed_addons": [{"category": "talk", "slot": "room/1"}]}]
        )
        assert "You’re going" in (await platform.public.get(f"/r/{order['link']}")).text
        await event.call("POST", "/slots/cancel", slots=["room/1"])
        await settle()
        assert heading in words((await platform.public.get(f"/r/{order['link']}")).text)


async def test_waiting_people_get_one_mail_with_the_note_of_their_own_slot():
    tour = programme_item("tour", "19:00", "meal", capacity=1)
    async with event_with_mail(**GALA | {"programme": [tour], "waitlist": {"size": 9}}) as harness:
        event = EventClient(harness.platform, harness.event)
        for name, slot, people in ("Ada", "tour/1", 1), ("Bob", "tour/1", 3), ("Cleo", "tour/2", 1):
            await event.order(
                name, [TICKET | {"timed_addons": [{"category": "meal", "slot": slot}]}] * people
            )

        async def cancel_both():
            await event.call("POST", "/slots/cancel", slots=["tour/1"], note="No guide.")
            await event.call("POST", "/slots/cancel", slots=["tour/2"], note="No light.")

        sent = await mails_after(harness, cancel_both())
        assert {name for name, text in sent.items() if "No guide." in text} == {"ada", "bob"}
        assert {name for name, text in sent.items() if "No light." in text} == {"cleo"}
        facts = (await harness.platform.organizer.get("/v1/changes")).json()["items"]
        assert sum("registration.seat_cancelled" in fact["type"] for fact in facts) == 5


@pytest.mark.parametrize(
    ("action", "kind"),
    [({"action": "cancel_tickets"}, "seat_cancelled"), ({"action": "move_tickets", "to": "vip"}, "moved")],
)
async def test_a_discontinued_type_gives_one_mail_one_correction_and_a_fact_per_ticket(action, kind):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy_with_invoice(event, *[TICKET] * 3, GIFT)
        sent = await mails_after(
            harness, event.call("POST", "/actions", category="std", at_once=True, **action)
        )
        assert "Tickets were" in sent["ada"]
        assert len(await documents(event, order)) == 3
        facts = (await harness.platform.organizer.get("/v1/changes")).json()["items"]
        assert sum(f"registration.{kind}" in fact["type"] for fact in facts) == 3


@pytest.mark.parametrize(
    ("tickets", "cards"),
    [
        ([TABLE], 1),
        ([IN_VAULT] * 4, 1),
        ([TABLE, TABLE | {"joins_group": True, "attendee": {"name": "Bob"}}], 4),
    ],
)
async def test_a_group_without_named_members_has_one_code_on_its_page_and_in_its_mail(tickets, cards):
    async with event_with_mail(**ROOMS) as harness:
        event, public = EventClient(harness.platform, harness.event), harness.platform.public
        order = await event.order("Ada", tickets)
        await settle()
        (mail,) = harness.mailbox.sent.values()
        assert mail.content.count(b"Content-Type: image/png") == cards
        page = (await public.get(f"/r/{order['link']}")).text
        assert page.count('class="qr"') == cards
        assert ("for 4 people" in page) == ("each person’s code" in page) == (cards == 1)
        assert (await public.get(f"/r/{order['link']}/tickets")).text.count('id="ticket-') == 4


@pytest.mark.parametrize("choice", ["n.table=1", "n.std=4&slot=vault/1"])
async def test_a_group_is_not_asked_again_for_its_extras(choice):
    async with running_platform() as platform:
        event = await open_event_client(platform, ROOMS)
        page = (await platform.public.get(f"/e/{event.id}?{choice}&n.meal=3&step=details")).text
        assert "3 × Meal" in words(page) and "Ticket 1 of 4" not in page
        assert page.count('.a.meal" value="meal"') == 3
