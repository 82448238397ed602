"""A donor is no guest, and a donation is no fee."""

import email

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.groups import GALA, GIFT, TICKET, act, buy, buy_with_invoice, documents
from tests.support.platform import order_body, running_platform
from tests.support.printing import pages_of, text_of
from tests.support.rescheduling import (
    TRANSFER,
    EventClient,
    event_with_mail,
    mails_after,
    open_event_client,
    settle,
)
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import fetch_page_text
from tests.support.site.ticket_form import words

pytestmark = pytest.mark.extended

QUESTIONS = [
    {"key": "phone", "label": "Emergency phone", "kind": "text", "required": True},
    {"key": "rules", "label": "House rules", "kind": "boolean", "required": True},
    {"key": "diet", "label": "Diet", "kind": "text", "scope": "seat"},
]


async def totals(event, *names):
    await settle()
    payments = (await event.call("GET", "/summary"))["payments"]
    return [payments[f"{name}_minor"] for name in names]


async def test_donors_are_listed_but_not_counted():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, GALA, form={"questions": QUESTIONS})
        await buy(event, GIFT, TICKET | {"answers": {"diet": "Vegan"}}, answers={"phone": "1", "rules": True})
        await buy(event, GIFT, name="Bob", answers={"rules": True})
        report = await event.call("GET", "/report")
        assert {question["unanswered"]["places"] for question in report["questions"]} == {0}
        owner = await sign_in()
        people = words(await owner.open(f"{event.console}/people"))
        assert "Everybody 1" in people and "Bob" in people
        assert "Bob" not in words(await owner.open(f"{event.console}/people?answer=diet:"))


async def test_one_ticket_with_a_donation_is_one_ticket():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        page = f"/r/{(await buy(event, GIFT, TICKET))['link']}"
        dialog = await fetch_page_text(platform, f"{page}/cancel")
        assert "Give back ticket" in dialog and "Give back tickets" not in dialog
        addons = await fetch_page_text(platform, f"{page}/addons")
        assert "Meal" in addons and "Ticket 1" not in addons


@pytest.mark.parametrize("document", ["badges", "attendance-list"])
async def test_a_donor_is_not_printed(document):
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        await buy(event, GIFT, TICKET)
        await buy(event, GIFT, name="Bob")
        text = " ".join(map(text_of, pages_of(await platform.organizer.get(f"{event.path}/{document}"))))
        assert "Ada" in text and "Bob" not in text and "Gift" not in text


@pytest.mark.parametrize("has_transfer", [True, False])
async def test_a_donors_checkout_has_only_consents_and_avoids_the_door(has_transfer):
    async with running_platform() as platform:
        payment = {"at_door": True, "transfer": TRANSFER if has_transfer else None}
        event = await open_event_client(platform, GALA, form={"questions": QUESTIONS}, payment=payment)
        page = words((await platform.public.get(f"/e/{event.id}?n.gift=1&step=details")).text)
        assert "House rules" in page and "Emergency phone" not in page
        assert ("at the door" in page.lower()) != has_transfer
        assert (await platform.register(event.id, order_body("Ada") | {"seats": [GIFT]})).status_code == 422
        await event.order("Ada", [GIFT], answers={"phone": "1", "rules": True}, payment="at_door")


async def test_a_donation_answers_no_invitation():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await event.call("POST", "/invitations", addresses="ada@example.org")
        await settle()
        await buy(event, GIFT)
        (invitation,) = (await event.call("GET", "/invitations"))["items"]
        assert invitation["answer"] == "none"
        assert "Will you join us?" in (await harness.platform.public.get(invitation["url"])).text


async def test_an_invitee_who_keeps_only_the_donation_has_declined_and_can_accept_again():
    async with event_with_mail(**GALA) as harness:
        event, public = EventClient(harness.platform, harness.event), harness.platform.public
        await event.call("POST", "/invitations", addresses="ada@example.org")
        await settle()
        url = (await event.call("GET", "/invitations"))["items"][0]["url"]
        order = await buy(event, TICKET, GIFT, invitation=url.rpartition("/")[2])
        assert "You’re coming" in (await public.get(url)).text
        await event.cancel_as_attendee(order, seat=1)
        assert (await event.call("GET", "/invitations"))["items"][0]["answer"] == "no"
        assert "invitation was accepted" not in (await public.get(url)).text
        await buy(event, TICKET, invitation=url.rpartition("/")[2])


@pytest.mark.parametrize(("keys", "duplicates"), [(("gift", "std", "gift"), 0), (("std", "gift", "std"), 2)])
async def test_a_donation_is_no_second_registration(keys, duplicates):
    async with running_console() as (platform, _, sign_in):
        event, owner = await open_event_client(platform, GALA), await sign_in()
        orders = [await buy(event, {"category": key}) for key in keys]
        await settle()
        assert (await event.call("GET", "/summary"))["registered_twice"] == duplicates
        assert len((await event.call("GET", "/registrations?twice=true"))["items"]) == duplicates
        pages = [await owner.open(f"{event.console}/people/{order['id']}") for order in orders]
        assert sum("has more than one order" in page for page in pages) == duplicates


async def test_the_checkout_warns_only_of_a_second_order_with_tickets():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA, payment={"at_door": True})
        for key, is_placed in ("gift", True), ("std", True), ("gift", True), ("std", False):
            form = form_of((await platform.public.get(f"/e/{event.id}?n.{key}=1&step=details")).text)
            response = await platform.public.post(
                f"/e/{event.id}", data=form | order_body()["contact"], follow_redirects=True
            )
            assert response.url.path.startswith("/r/") == is_placed, key


async def test_donors_get_their_own_messages_and_the_cancellation():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await buy(event, TICKET)
        await buy(event, GIFT, name="Bob")
        await event.order("Cleo", [GIFT])
        message = {"texts": {"en": {"subject": "News", "text": "News"}}, "send": {"when": "now"}}
        for to, readers in (
            ({"status": "confirmed"}, {"ada"}),
            ({"payment": "paid"}, {"ada"}),
            ({"payment": "due"}, {"cleo"}),
            ({"category": "gift"}, {"bob", "cleo"}),
        ):
            sent = await mails_after(harness, event.call("POST", "/messages", to=to, **message))
            assert set(sent) == readers, to
        assert set(await mails_after(harness, event.call("POST", "/cancel"))) == {"ada", "bob", "cleo"}


async def test_what_the_terms_keep_of_a_donation_stays_a_donation():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        await event.cancel_as_attendee(await buy(event, TICKET, GIFT))
        assert await totals(event, "fee", "donated", "refund") == [2000, 1250, 3250]


async def test_the_report_has_what_a_cancelled_order_leaves():
    async with running_platform() as platform:
        regular, *others = GALA["categories"]
        event = await open_event_client(platform, GALA, categories=[regular | {"tax_percent": 25}, *others])
        order = await buy(event, TICKET, GIFT)
        choices = words((await platform.public.get(f"/r/{order['link']}/cancel")).text)
        assert "Regular · Gift" in choices and choices.count("Give back 1 ticket") == 1
        await event.cancel_as_attendee(order)
        lines = (await event.call("GET", "/report?consistency=strong"))["products"]
        sales = {
            line["label"]: (line["sales_minor"], line["sales_tax_minor"])
            for line in lines
            if line["returned"]
        }
        assert sales == {"Regular": (2000, 400), "Gift": (1250, 0)}
        assert not any(line["amount_minor"] or line["tax_minor"] for line in lines)


async def test_the_mail_of_a_cancelled_order_tells_the_fee_from_the_donation():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy(event, TICKET, GIFT)
        sent = await mails_after(harness, event.cancel_as_attendee(order))
        assert "Fee: €20" in sent["ada"] and "Donation: €12.50" in sent["ada"]


@pytest.mark.parametrize(
    ("items", "methods"), [((TICKET, GIFT), ["CANCEL"]), ((TICKET, TICKET, GIFT), []), ((GIFT, GIFT), [])]
)
async def test_returning_the_last_ticket_removes_the_event_from_a_donors_calendar(items, methods):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy(event, *items)
        assert set(await mails_after(harness, event.cancel_as_attendee(order, seat=1))) == {"ada"}
        *_, mail = harness.mailbox.sent.values()
        parts = email.message_from_bytes(mail.content).walk()
        calendars = [part for part in parts if part.get_content_type() == "text/calendar"]
        assert [calendar.get_param("method") for calendar in calendars] == methods


async def test_a_move_asks_only_guests_to_free_their_seat():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        await buy(event, TICKET)
        await buy(event, GIFT, name="Bob")
        sent = await mails_after(harness, event.call("POST", "/reschedule", starts_at="2032-10-04T19:00"))
        assert "Can’t come?" in sent["ada"] and "Can’t come?" not in sent["bob"]


async def test_the_organizer_keeps_a_donation_as_a_donation_and_can_still_refund_it():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await buy_with_invoice(event, GIFT)
        preview = (await harness.platform.public.get(f"/r/{order['link']}/cancel")).text
        assert "€12.50 stays a donation" in preview and "cancellation fee" not in preview
        await act(event, order, "cancel")
        sent = await mails_after(harness, act(event, order, "money-returns", keep=True))
        assert "Thank you for your donation" in sent["ada"] and "fee" not in sent["ada"]
        assert await totals(event, "fee", "donated", "refund") == [0, 2500, 0]
        assert not any(line.kept for line in (await documents(event, order))[-1].lines)
        await act(event, order, "payments", amount_minor=-1000)
        assert await totals(event, "fee", "donated", "due") == [0, 1500, 0]


async def test_the_invoice_of_a_cancelled_event_does_not_call_the_donation_cancelled():
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        order = await buy_with_invoice(event, TICKET, GIFT)
        await event.call("POST", "/cancel")
        await act(event, order, "money-returns", percent=100)
        (line,) = (await documents(event, order))[-1].lines
        assert line.ticket_type == "gift" and not line.kept


@pytest.mark.parametrize("is_kept", [True, False])
async def test_a_donation_moves_to_another_date_unless_it_was_kept(is_kept):
    async with running_platform() as platform:
        event = await open_event_client(platform, GALA)
        series = await create_weekly_series(platform, event=event.id, rule="FREQ=WEEKLY;COUNT=2", open=True)
        other = EventClient(platform, (await fetch_dates(platform, series))[1]["event"])
        order = await buy(event, GIFT, TICKET)
        await event.call("POST", "/cancel")
        if is_kept:
            await act(event, order, "money-returns", percent=100)
        await act(event, order, "other-dates", event=other.id)
        assert await totals(other, "donated", "paid", "due") == ([0, 4000, 0] if is_kept else [2500, 6500, 0])
        assert (await event.read(order))["payment"]["paid_minor"] == 2500 * is_kept
