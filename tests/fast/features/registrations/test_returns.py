"""Returns that the ways out of the matrix do not reach. The event begins on 4 October 2031 at 17:00 UTC."""

import re

import pytest

from tests.support.console.browsing import mails, running_console, submit_without_confirming
from tests.support.console.money import figures
from tests.support.notification.mails import parse_mail
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.rescheduling import (
    PRICED_EVENT,
    EventClient,
    event_with_mail,
    mail_text,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    recorded_event_with_mail,
    settle,
)
from tests.support.series.passes import post_as_holder
from tests.support.series.series import create_weekly_series
from tests.support.site.ticket_form import words
from tests.support.slots import DAY_TICKETS, programme_item

pytestmark = pytest.mark.extended

GALA = PRICED_EVENT | {
    "categories": [
        {"key": "std", "price": {"amount_minor": 4000}},
        {"key": "gift", "price": {"amount_minor": 2500}, "admits": 0},
        {"key": "meal", "price": {"amount_minor": 1500}, "addon_to": []},
    ],
    "returning": True,
    "refund_steps": [{"hours": 168, "percent": 100}, {"hours": 0, "percent": 50}],
}
TICKET, GIFT = {"category": "std"}, {"category": "gift"}
LUNCH, DINNER = programme_item("lunch", "19:00", "meal"), programme_item("dinner", "20:00", "meal")
COURSE = GALA | {name: DAY_TICKETS[name] for name in ("starts_at", "ends_at", "days")}
NEW_TIME = {"starts_at": "2031-12-06T19:00", "full_refund": False}


def ticket_with(*slots):
    return TICKET | {"timed_addons": [{"category": "meal", "slot": slot} for slot in slots]}


async def act(event, order, action, **body):
    response = await event.platform.organizer.post(f"/v1/registrations/{order['id']}/{action}", json=body)
    assert response.is_success, response.text


async def buy(event, *tickets, name="Ada"):
    order = await event.order(name, tickets)
    await act(event, order, "payments", amount_minor=order["payment"]["due_minor"], source="at_door")
    return order


async def owed_minor(event, order):
    await settle()
    order = await event.read(order)
    return (await event.platform.organizer.get(f"/v1/orders/{order['order']}")).json()["owed_minor"]


@pytest.mark.parametrize("way", ["rescheduled twice", "without a date", "date set later", "edited"])
@pytest.mark.parametrize(
    ("moved_at", "refund_minor"), [("09-01T09:00", 4000), ("10-01T09:00", 2000), ("10-04T17:30", 0)]
)
async def test_a_move_extends_only_the_refunds_that_have_not_lapsed(way, moved_at, refund_minor):
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET)
        await move_clock_to_utc(f"2031-{moved_at}")
        if way == "edited":
            times = {"starts_at": "2031-12-06T19:00", "ends_at": "2031-12-06T22:00"}
            await event.call("PATCH", **times, full_refund_until=None)
        elif way == "rescheduled twice":
            await event.call("POST", "/reschedule", starts_at="2031-11-22T19:00", full_refund=False)
        else:
            await event.call("POST", "/postpone", full_refund=False)
        if way in ("rescheduled twice", "date set later"):
            await event.call("POST", "/reschedule", **NEW_TIME)
        await event.call("PATCH", title="Renamed")
        await move_clock_to_utc("2031-11-01T09:00")
        assert (await event.cancel_as_attendee(order)).is_success
        assert await owed_minor(event, order) == refund_minor


async def test_terms_of_an_order_placed_after_a_rain_date_follow_the_next_move():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        await buy(event, TICKET)
        await move_clock_to_utc("2031-10-04T17:30")
        await event.call("POST", "/reschedule", starts_at="2031-10-25T19:00", full_refund=False)
        await settle()
        order = await buy(event, TICKET, name="Bob")
        await event.call("POST", "/reschedule", **NEW_TIME)
        await move_clock_to_utc("2031-11-01T09:00")
        await event.cancel_as_attendee(order)
        assert await owed_minor(event, order) == 4000


@pytest.mark.parametrize("revalidates", [True, False])
async def test_mail_about_a_new_time_says_whether_a_used_ticket_is_valid(revalidates):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await event.scan(await event.buy("Ada"))
        await event.buy("Bob")
        sent = await mails_after(
            harness, event.call("POST", "/reschedule", **NEW_TIME, revalidate_tickets=revalidates)
        )
        assert ("valid for the new time" in sent["ada"]) == ("Please cancel" in sent["ada"]) == revalidates
        assert ("stay used" in sent["ada"]) != revalidates and "stay used" not in sent["bob"]


@pytest.mark.parametrize("cancelled", ["event", "order"])
async def test_box_office_pays_out_a_used_ticket_only_after_the_organizer_has_decided(cancelled):
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET)
        await event.scan(order)
        await (event.call("POST", "/cancel") if cancelled == "event" else act(event, order, "cancel"))
        platform.organizer.headers["authorization"] = f"Bearer {await platform.new_key('write', 'door')}"
        body = {"ticket": order["seats"][0]["ticket"], "scan_id": new_idempotency_key()}
        refused = await platform.organizer.post(f"{event.path}/door-refunds", json=body)
        assert refused.json()["type"].endswith("already_checked_in")
        await act(event, order, "money-returns")
        for _attempt in range(2):
            assert (await event.call("POST", "/door-refunds", **body))["cash_minor"] == 4000


async def test_organizer_decides_about_the_extra_of_a_used_ticket():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET | {"addons": ["meal"]})
        await event.scan(order)
        assert (await event.cancel_as_attendee(order, seat=order["seats"][1]["number"])).is_success
        assert await owed_minor(event, order) == 0
        await act(event, order, "money-returns")
        assert await owed_minor(event, order) == 1500


async def test_new_holder_cancels_the_tickets_but_not_the_givers_donation():
    """Rules 15 left Ada's donation in an order with two tickets that she transferred to Bob."""
    async with recorded_event_with_mail("transfers/donation-and-two-tickets") as harness:
        event, recorded = EventClient(harness.platform, harness.event), harness.platform.recorded
        received = {"link": recorded["holder_link"]}
        assert (await event.cancel_as_attendee(received, seat=recorded["donation"])).is_client_error
        assert (await event.cancel_as_attendee(received)).is_success
        await settle()
        page = words((await harness.platform.public.get(f"/r/{received['link']}")).text)
        assert "Order cancelled" in page
        mails = [mail_text(mail) for mail in harness.mailbox.sent.values()]
        to_giver, to_holder = (text for text in mails if " cancelled" in text and "std" in text)
        assert "What you passed on has been cancelled" in to_giver
        assert (to_giver.count("(cancelled)"), to_holder.count("(cancelled)")) == (0, 2)
        assert sum("To be refunded: €80" in text for text in mails) == 1


async def test_late_payment_for_a_cancelled_order_goes_back_with_its_donation():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await event.order("Ada", [TICKET, GIFT])
        await act(event, order, "cancel")
        await act(event, order, "payments", amount_minor=6500, source="transfer")
        assert await owed_minor(event, order) == 6500


async def test_refunded_amount_lowers_the_ticket_before_the_donation():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET, GIFT)
        await act(event, order, "payments", amount_minor=-1000, accept_less=True)
        assert [item["price"]["amount_minor"] for item in (await event.read(order))["seats"]] == [3000, 2500]


async def test_console_shows_a_cancelled_event_as_unrefunded_until_only_donations_remain():
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        order = await buy(event, TICKET, GIFT)
        await event.call("POST", "/cancel")
        await settle()
        assert "ada@example.org · Cancelled" in await owner.open("/console?q=ada")
        assert figures(await owner.open("/console/finances"))["To refund"] == "€40"
        await act(event, order, "money-returns", unused=True)
        await settle()
        assert figures(await owner.open("/console/finances"))["To refund"] == "€40"
        assert "money_kept" not in (await platform.organizer.get("/v1/tasks")).text
        await act(event, order, "money-returns")
        assert await owed_minor(event, order) == 6500


@pytest.mark.parametrize("is_used", [False, True])
@pytest.mark.parametrize(("choice", "refund_minor"), [("tickets", 4000), ("1", 6500)])
async def test_cancelling_an_event_asks_whether_donations_are_refunded(is_used, choice, refund_minor):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET, GIFT)
        await act(event, order, "money-returns", percent=20)
        if is_used:
            await event.scan(order)
        owner = await sign_in()
        await settle()
        text = await submit_without_confirming(owner, event.console, action="cancel")
        assert ("Refund unused tickets" in text) == is_used
        assert "Refund all tickets and keep the donations: €40" in text
        assert "Refund everything, including €25 of donations: €65" in text
        await owner.send({"action": "cancel", "return_money": choice})
        assert await owed_minor(event, order) == refund_minor
        assert "Refund cancelled tickets and donations" in await owner.open(f"{event.console}/actions")


async def test_refund_task_of_a_cancelled_event_keeps_donations_by_default():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, GALA)
        order = await buy(event, TICKET, GIFT)
        await event.call("POST", "/cancel")
        await settle()
        owner = await sign_in()
        dialog = re.search(r'href="([^"]*/actions\?[^"]*)"', await owner.open(event.console))[1]

        async def preview(action):
            await owner.open(dialog)
            await owner.send({"action": action})
            await settle()
            return words(await owner.open(owner.page.url.path))

        text = await preview("return_money")
        assert "Refund cancelled tickets and donations" in text and "In total, €65 is refunded" in text
        text = await preview(re.search(r'value="(\w+)"[^>]* checked', await owner.open(dialog))[1])
        assert "Refund cancelled tickets and keep the donations" in text and "as a fee" not in text
        assert "In total, €40 is refunded" in text
        await owner.send({"action": "begin"})
        assert await owed_minor(event, order) == 4000
        assert "money_kept" not in (await platform.organizer.get("/v1/tasks")).text


async def test_cancelled_event_does_not_call_the_places_of_a_table_tickets():
    table = {"key": "table", "price": {"amount_minor": 9000}, "admits": 4}
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, GALA | {"categories": [table]})
        await buy(event, {"category": "table"})
        await event.call("POST", "/cancel")
        await settle()
        owner = await sign_in()
        assert "Places taken before it was cancelled 4" in words(await owner.open(event.console))


async def test_cancellation_mail_announces_no_refund_of_a_donation():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await buy(event, GIFT)
        await buy(event, TICKET, name="Bob")
        sent = await mails_after(harness, event.call("POST", "/cancel"))
        assert "about a refund" in sent["bob"] and "refund" not in sent["ada"]


@pytest.mark.parametrize("snapshot", ["", "transfers/donation-and-ticket"])
async def test_previous_holder_awaits_no_decision_about_a_donation(snapshot):
    """In the snapshot, rules 15 have left the donation in the transferred order."""
    async with recorded_event_with_mail(snapshot) if snapshot else event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        if snapshot:
            path = harness.platform.recorded["giver_path"]
        else:
            order = await buy(event, TICKET, GIFT)
            contact = {"name": "Bob", "email": "bob@example.org"}
            sent = await mails_after(harness, act(event, order, "transfer", contact=contact))
            path = re.search(r"/r/\w+", sent["ada"])[0]
        await event.call("POST", "/cancel")
        await settle()
        assert "yet to decide" in (await harness.platform.public.get(path)).text
        (received,) = (await event.call("GET", "/registrations?email=bob@example.org"))["items"]
        await act(event, received, "money-returns", unused=True)
        assert "yet to decide" not in (await harness.platform.public.get(path)).text


@pytest.mark.parametrize(("slot", "is_used"), [("lunch/1", True), ("lunch/2", False), ("dinner/1", False)])
async def test_a_slot_that_was_scanned_early_is_neither_swapped_nor_refunded(slot, is_used):
    async with running_console() as (platform, _, _sign_in):
        event = await open_event_client(platform, GALA, programme=[LUNCH, DINNER])
        order = await buy(event, ticket_with("lunch/2", "lunch/1", "dinner/1"))
        assert (await event.scan(order, list="lunch")).is_success
        number = next(item["number"] for item in order["seats"] if item.get("slot") == slot)
        swap = await post_as_holder(
            platform, order["link"], "move", seat=number, category="meal", slot="dinner/3"
        )
        assert swap.status_code == (409 if is_used else 200), swap.text
        assert (await event.cancel_as_attendee(order, seat=number)).is_success
        assert await owed_minor(event, order) == (0 if is_used else 1500)


async def test_a_donation_is_offered_no_slot():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA, programme=[LUNCH])
        order = await buy(event, TICKET, GIFT)
        assert words((await platform.public.get(f"/r/{order['link']}")).text).count("Add a time slot") == 1


@pytest.mark.parametrize(("choice", "refund_minor"), [("remaining", 3500), ("tickets", 7000), ("1", 9500)])
async def test_cancelling_a_course_midway_refunds_later_slots_and_asks_about_donations(choice, refund_minor):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, COURSE, programme=[LUNCH | {"day": 1}, DINNER | {"day": 2}])
        order = await buy(event, ticket_with("lunch/1", "dinner/1"), GIFT)
        await move_clock_to_utc("2031-04-05T05:00")
        owner = await sign_in()
        text = await submit_without_confirming(owner, event.console, action="cancel")
        assert "remaining days: €35" in text and "keep the donations: €70" in text
        assert "including €25 of donations: €95" in text
        await owner.send({"action": "cancel", "return_money": choice, "from_day": "day-2"})
        assert await owed_minor(event, order) == refund_minor
        assert "all days and the donations" in await owner.open(f"{event.console}/actions")


@pytest.mark.parametrize(("choice", "refund_minor"), [("tickets", 4000), ("1", 6500), ("", 0)])
async def test_cancelling_a_series_asks_whether_donations_are_refunded(choice, refund_minor):
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        series = await create_weekly_series(platform, event=event.id, rule="FREQ=WEEKLY;COUNT=2")
        order = await buy(event, TICKET, GIFT)
        await buy(event, GIFT, name="Bob")
        await settle()
        text = await owner.open(f"/console/series/{series}/later?what=cancel&event={event.id}")
        assert 'value="tickets" checked' in text and "keep the donations: €40" in text
        assert "including €50 of donations: €90" in text
        await owner.send({"refund": choice})
        assert await owed_minor(event, order) == refund_minor
        sent = {to: " ".join(mail.get_body(("plain",)).get_content().split()) for to, mail in mails(platform)}
        assert ("Donations are not refunded" in sent["ada@example.org"]) == (choice == "tickets")
        assert ("will be refunded" in sent["bob@example.org"]) == (choice == "1")
        await platform.public.post(f"/r/{order['link']}/money-back", data={"key": new_idempotency_key()})
        assert await owed_minor(event, order) == (refund_minor or 4000)


@pytest.mark.parametrize(("revalidates", "news"), [(True, "valid for the new time"), (False, "stay used")])
async def test_a_custom_text_does_not_hide_what_becomes_of_a_used_ticket(revalidates, news):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        template = {"subject": "News", "text": "We have moved. {{ link }}"}
        (
            await harness.platform.organizer.put("/v1/templates/event_changed/en", json=template)
        ).raise_for_status()
        await event.scan(await event.buy("Ada"))
        await event.buy("Bob")
        sent = await mails_after(
            harness, event.call("POST", "/reschedule", **NEW_TIME, revalidate_tickets=revalidates)
        )
        assert news in sent["ada"]
        assert ("We have moved" in sent["bob"]) != revalidates


@pytest.mark.parametrize(("ticket_number", "subject"), [(TICKET, "Fee retained"), (GIFT, "Thank you")])
async def test_subject_about_kept_money_does_not_deny_the_refund_of_the_rest(ticket_number, subject):
    async with event_with_mail(**GALA | {"refund_steps": []}) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy(event, ticket_number)
        await act(event, order, "money-returns", percent=20)
        await act(event, order, "cancel")
        await mails_after(harness, act(event, order, "money-returns", keep=True))
        *_, mail = harness.mailbox.sent.values()
        assert parse_mail(mail.content).message["subject"].partition(":")[0] == subject
