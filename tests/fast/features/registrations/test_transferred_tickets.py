"""What the pages and mails offer to Ada, who has passed a ticket on, and to its new holder Bob."""

from __future__ import annotations

import re

import pytest

from tests.support.groups import GALA, GIFT, IN_VAULT, ROOMS, TABLE, TICKET, act, buy
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, restorable_shop
from tests.support.platform import new_idempotency_key, order_body
from tests.support.rescheduling import (
    EventClient,
    event_with_mail,
    mail_text,
    mails_after,
    settle,
)
from tests.support.site.order_page import fetch_page_text
from tests.support.slots import programme_item

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def post(platform, path, **body):
    return await platform.public.post(path, json=body, headers={"idempotency-key": new_idempotency_key()})


async def offer(platform, link, number):
    return await post(platform, f"/v1/registrations/{link}/offers", seat=number)


async def pass_on(platform, link, number, name="Bob"):
    """Pass the ticket on with an offer, and return the new holder's link."""
    path = f"/v1/offers/{(await offer(platform, link, number)).json()['offer']}/accept"
    accepted = await post(platform, path, contact=order_body(name)["contact"])
    assert accepted.is_success, accepted.text
    return accepted.json()["link"]


async def read(platform, link):
    return (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]


async def pass_on_last_ticket(platform, link, name):
    return await pass_on(platform, link, (await read(platform, link))["seats"][-1]["number"], name)


async def test_only_the_holder_can_pass_a_seat_on_again():
    async with event_with_mail(**GALA) as harness:
        platform = harness.platform
        ada = await buy(EventClient(platform, harness.event), TABLE)
        bob = await pass_on(platform, ada["link"], 2)
        assert (await offer(platform, ada["link"], 2)).json()["type"].endswith("unknown_seat")
        page = (await platform.public.get(f"/r/{ada['link']}/offer")).text
        assert set(re.findall(r'name="seat" value="(\d)"', page)) == {"1", "3", "4"}
        renamed = {"seats": [{"number": 2, "attendee": {"name": "Eve"}}]}
        assert (await platform.public.patch(f"/v1/registrations/{ada['link']}", json=renamed)).is_client_error
        cy = await pass_on(platform, bob, 2, "Cy")
        assert (await platform.public.get(f"/v1/registrations/{cy}")).is_success
        assert (await platform.public.get(f"/v1/registrations/{bob}")).is_client_error


async def test_the_buyer_gets_the_promised_refund_for_a_table_and_its_guest_is_told():
    async with event_with_mail(**GALA) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        ada = await buy(event, TABLE)
        bob = await pass_on(platform, ada["link"], 2)
        sent = await mails_after(harness, event.call("POST", "/postpone", notify=True))
        assert "full refund" in sent["ada"]
        assert "full refund" not in sent["bob"] + await fetch_page_text(platform, f"/r/{bob}")
        dialog = await fetch_page_text(platform, f"/r/{ada['link']}/cancel")
        assert "€100" in dialog and "We will tell their holders" in dialog
        assert "no longer valid" in (await mails_after(harness, event.cancel_as_attendee(ada)))["bob"]
        assert (await event.read(ada))["payment"]["refund_minor"] == 10_000


async def test_a_buyer_who_returns_the_rest_is_not_told_that_the_transferred_ticket_is_invalid():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await buy(event, TICKET, TICKET)
        bob = await pass_on(harness.platform, ada["link"], 2)
        await settle()
        mail = (await mails_after(harness, event.cancel_as_attendee(ada)))["ada"]
        assert (await read(harness.platform, bob))["status"] == "confirmed"
        assert "Your order is cancelled" in mail and "no longer valid" not in mail


async def test_the_smallest_group_of_a_private_slot_does_not_void_a_promised_refund():
    async with event_with_mail(**ROOMS) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await buy(event, *[IN_VAULT] * 3)
        bob = {"link": await pass_on(harness.platform, ada["link"], 2)}
        assert (
            "full refund" in (await mails_after(harness, event.call("POST", "/postpone", notify=True)))["ada"]
        )
        assert (await event.cancel_as_attendee(ada)).is_success
        assert "full refund" not in await fetch_page_text(harness.platform, f"/r/{ada['link']}")
        assert (await event.cancel_as_attendee(bob, seat=2)).is_success
        assert (await event.read(ada))["payment"]["refund_minor"] == 12_000


@pytest.mark.parametrize("ticket", [{"seat": 1}, {}], ids=["the ticket", "the order"])
async def test_a_donor_who_passes_on_the_last_ticket_is_only_a_donor(ticket):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await buy(event, TICKET, GIFT)
        path = f"/v1/registrations/{ada['link']}/transfer"
        await post(harness.platform, path, contact=order_body("Bob")["contact"], **ticket)
        await settle()
        (mail,) = (mail for mail in harness.mailbox.sent.values() if "was passed on" in mail_text(mail))
        assert mail.recipient == "ada@example.org" and b"method=CANCEL" in mail.content
        assert "Its old QR code no longer works" in mail_text(mail)
        texts = {"en": {"subject": "Thanks", "text": "Thank you."}}
        for type_key, name in ("gift", "ada"), ("std", "bob"):
            message = event.call(
                "POST", "/messages", to={"category": type_key}, texts=texts, send={"when": "now"}
            )
            assert list(await mails_after(harness, message)) == [name]


async def test_the_new_contact_of_a_table_does_not_see_the_givers_donation():
    async with event_with_mail(**GALA) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        ada = await buy(event, TABLE, GIFT)
        await pass_on(platform, ada["link"], 2, "Cy")
        path = f"/v1/registrations/{ada['link']}/transfer"
        assert (await post(platform, path, contact=order_body("Bob")["contact"])).is_success
        await settle()
        mail = [mail for mail in harness.mailbox.sent.values() if mail.recipient == "bob@example.org"][-1]
        bob = re.search(r"/r/(r1\w+)", mail_text(mail))[1]
        assert (await read(platform, bob))["payment"]["total_minor"] == 10_000
        page = await fetch_page_text(platform, f"/r/{bob}") + await fetch_page_text(
            platform, f"/r/{bob}/details"
        )
        assert not re.search("gift|donation|€1?25", page + mail_text(mail), re.IGNORECASE)
        assert (await event.read(ada))["payment"]["total_minor"] > 10_000


@pytest.mark.parametrize("is_paid", [True, False], ids=["paid", "unpaid"])
async def test_a_paid_donation_still_counts_as_sold_when_the_table_is_passed_on(is_paid):
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await (buy(event, TABLE, GIFT) if is_paid else event.order("Ada", [TABLE, GIFT]))
        await pass_on(harness.platform, ada["link"], 2, "Cy")
        await act(event, ada, "transfer", contact=order_body("Bob")["contact"])
        await settle()
        products = (await event.call("GET", "/report"))["products"]
        (gift,) = (product for product in products if product["category"] == "gift")
        counts = gift["figures"]["extras"], gift["cancelled"], gift["figures"]["sales_minor"]
        assert counts == ((1, 0, 2500) if is_paid else (0, 1, 0))


@in_simulated_time
async def test_after_a_chargeback_only_the_payer_is_asked_to_pay():
    prices = {"std": 2500, "meal": 1500}
    std, meal = ({"key": key, "price": {"amount_minor": price}} for key, price in prices.items())
    async with restorable_shop(passing_on=True, categories=[std, meal | {"addon_to": []}]) as shop:
        platform, ada = shop.platform, await shop.buy("Ada", tickets=2)
        link = await pass_on(platform, ada.link, 2)
        received = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        bob = Buyer(received["id"], link)
        shop.double.dispute(ada.page)
        shop.double.lose_dispute(ada.page)
        await shop.settle()
        assert not re.search("to pay|Pay €", await fetch_page_text(platform, f"/r/{bob.link}"))
        assert "€25 to pay" in await fetch_page_text(platform, f"/r/{ada.link}")
        assert 'value="remind"' in await shop.console(f"/people/{ada.id}")
        assert 'value="remind"' not in await shop.console(f"/people/{bob.id}")

        await post(platform, f"/v1/registrations/{link}/addons", seat=3, category="meal")
        await shop.pay(await shop.check_out(bob))
        assert shop.double.minor(shop.double.payments[bob.page]) == 1500
        seen = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        assert (seen["payment"]["due_minor"], seen["seats"][1]["status"]) == (0, "active")
        balance = (await shop.get(f"/v1/registrations/{bob.id}"))["registration"]["payment"]
        assert balance["due_minor"] == balance["previous_holders_due_minor"] == 2500


@pytest.mark.parametrize("tickets", [1, 2], ids=["the only ticket", "one of two"])
async def test_after_an_undone_payment_only_the_payer_is_asked_to_pay(tickets):
    async with event_with_mail(**GALA) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        ada = await buy(event, *[TICKET] * tickets)
        link = await pass_on(platform, ada["link"], tickets)
        bob = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        sent = await mails_after(harness, act(event, bob, "payments", amount_minor=-4000, mistaken=True))
        assert list(sent) == ["ada"]
        assert not re.search("to pay|Pay €", await fetch_page_text(platform, f"/r/{link}"), re.IGNORECASE)
        balance = (await event.read(bob))["payment"]
        assert balance["due_minor"] == balance["previous_holders_due_minor"] == 4000

        await act(event, bob, "payments", amount_minor=4000, source="transfer")
        assert "previous_holders_due_minor" not in (await event.read(bob))["payment"]


async def test_the_givers_page_and_mails_name_the_ticket_that_the_money_is_for():
    async with event_with_mail(**GALA) as harness:
        platform, event = harness.platform, EventClient(harness.platform, harness.event)
        ada = await buy(event, TICKET, {"category": "vip"})
        link = await pass_on(platform, ada["link"], 2)
        bob = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
        page = await fetch_page_text(platform, f"/r/{ada['link']}")
        assert "What you passed on Ticket 2 · Front row" in page
        for order, amount_minor, sentence in (
            (ada, -4000, "This is about: Ticket 1 · Regular"),
            (bob, -3000, "This is about what you passed on: Ticket 2 · Front row"),
        ):
            undo = act(event, order, "payments", amount_minor=amount_minor, mistaken=True)
            assert sentence in (await mails_after(harness, undo))["ada"]
        sent = await mails_after(harness, act(event, bob, "payments", amount_minor=3000, source="transfer"))
        assert "Ticket 2 · Front row" in sent["ada"]


async def test_the_givers_page_does_not_name_the_events_start_for_a_ticket_with_a_later_slot():
    async with event_with_mail(**GALA, programme=[programme_item("train", "19:00", "std")]) as harness:
        platform = harness.platform
        tickets = (TICKET | {"slot": "train/2"}, TICKET | {"slot": "train/3"})
        ada = await buy(EventClient(platform, harness.event), *tickets)
        await pass_on(platform, ada["link"], 2)
        passed_on = (await fetch_page_text(platform, f"/r/{ada['link']}")).partition("What you passed on")[2]
        assert "October" in passed_on and "19:00" not in passed_on


async def test_the_giver_is_told_which_transferred_ticket_was_cancelled():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await buy(event, TICKET, {"category": "vip"})
        bob = {"link": await pass_on(harness.platform, ada["link"], 2)}
        sent = await mails_after(harness, event.cancel_as_attendee(bob))
        assert "What you passed on has been cancelled: Ticket 2 · Front row" in sent["ada"]


async def test_a_buyer_who_passes_on_the_first_seat_gets_another_code_for_the_table():
    async with event_with_mail(**GALA) as harness:
        ada = await buy(EventClient(harness.platform, harness.event), TABLE)
        await mails_after(harness, pass_on(harness.platform, ada["link"], 1))
        *_, mail = (mail for mail in harness.mailbox.sent.values() if mail.recipient == "ada@example.org")
        assert mail.content.count(b"Content-Type: image/png") == 1


async def test_a_cancelled_table_is_named_by_its_title():
    async with event_with_mail(**GALA) as harness:
        event = EventClient(harness.platform, harness.event)
        ada = await buy(event, TICKET, TABLE)
        sent = await mails_after(harness, event.cancel_as_attendee(ada, seat=2))
        assert "Table was cancelled" in sent["ada"]


@pytest.mark.parametrize("tickets", [1, 2], ids=["the only ticket", "one of two"])
@pytest.mark.parametrize("earlier", [[], ["Bob"], ["Bob", "Cy"]], ids=["first", "second", "third"])
@in_simulated_time
async def test_a_transfer_after_a_chargeback_does_not_bill_the_next_holder(tickets, earlier):
    async with restorable_shop(passing_on=True) as shop:
        platform, ada = shop.platform, await shop.buy("Ada", tickets=tickets)
        link = ada.link
        for name in earlier:
            link = await pass_on_last_ticket(platform, link, name)
        shop.double.dispute(ada.page)
        shop.double.lose_dispute(ada.page)
        await shop.settle()
        for name in "Di", "Ed":
            giver, link = link, await pass_on_last_ticket(platform, link, name)
            await shop.settle()
            for unbilled in {giver, link} - {ada.link}:
                assert not re.search("to pay|Pay €", await fetch_page_text(platform, f"/r/{unbilled}"))
            holder_id = (await read(platform, link))["id"]
            balance = (await shop.get(f"/v1/registrations/{holder_id}"))["registration"]["payment"]
            assert balance["due_minor"] == balance["previous_holders_due_minor"] == 2500
            assert "€25 to pay" in await fetch_page_text(platform, f"/r/{ada.link}")


async def test_only_a_giver_who_paid_is_told_that_the_payment_stays_theirs():
    async with event_with_mail(**GALA) as harness:
        platform = harness.platform
        ada = await buy(EventClient(platform, harness.event), TICKET)
        bob = await pass_on_last_ticket(platform, ada["link"], "Bob")
        await settle()
        sent = await mails_after(harness, pass_on_last_ticket(platform, bob, "Cy"))
        assert "was passed on" in sent["bob"] and "payment" not in sent["bob"]
        assert "expired" not in sent["bob"]
        *_, mail = (mail for mail in harness.mailbox.sent.values() if mail.recipient == "ada@example.org")
        assert "The payment stays yours" in mail_text(mail)


async def test_the_button_of_a_tables_mail_counts_only_the_seats_that_the_buyer_kept():
    async with event_with_mail(**GALA) as harness:
        ada = await buy(EventClient(harness.platform, harness.event), TABLE)
        sent = await mails_after(harness, pass_on(harness.platform, ada["link"], 2))
        assert "Show 3 tickets" in sent["ada"]
