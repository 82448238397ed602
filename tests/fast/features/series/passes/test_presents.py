"""Tests giving a pass with one visit as a present."""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.rescheduling import event_with_mail, mail_text, mails_after, settle
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import AT_DOOR, OFFER, book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.priced_series import accepted, as_staff, priced_series, ticket_type
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import main_text

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def submit(platform, path, **fields):
    return await platform.public.post(path, data={"key": new_idempotency_key(), **fields})


@pytest.mark.parametrize("people", [1, 4])
async def test_the_recipient_accepts_a_present_after_months_and_books_a_date(people):
    wall_clock.move_to("2030-12-01T12:00")
    async with running_console() as (platform, _, sign_in):
        series, events = await priced_series(platform, categories=[ticket_type("std", 4000, admits=people)])
        member = await sign_in()
        await member.open(f"/console/series/{series}/options/passes")
        offer = {"action": "card", "visits": "1", "months": "12", "price": "30"}
        assert "€30 for 1 visit" in await member.send(offer, f"/console/series/{series}")
        sale = accepted(await platform.organizer.get(f"/v1/series/{series}/cards"))["event"]
        link = await buy_pass(platform, sale)
        page = (await platform.public.get(f"/r/{link}")).text
        assert "Party: gift voucher" in page
        assert "Your gift voucher" in page
        assert "Give as a present" in page
        shared = await submit(
            platform, f"/r/{link}/offer", seat=re.search(r'name="seat" value="(\d+)"', page)[1]
        )
        path = re.search(r"/o/[\w-]+", shared.text)[0]

        wall_clock.move_to("2031-03-01T12:00")
        assert re.search(
            r"a gift voucher for you.*Valid until \D*1 December.*Accept voucher",
            main_text((await platform.public.get(path)).text),
        )
        received = await submit(platform, path, **order_body("Bo")["contact"])
        new_link = re.search(r"/r/([\w-]+)", received.headers["location"])[1]
        assert "€30" not in main_text((await platform.public.get(f"/r/{new_link}")).text)
        assert not (await book(platform, link, events[0])).is_success
        visit = await fetch_registration(
            platform, accepted(await book(platform, new_link, events[0]))["link"]
        )
        assert (visit["status"], visit["contact"]["name"], len(visit["seats"])) == ("confirmed", "Bo", people)
        assert not (await book(platform, new_link, events[1])).is_success
        assert "Give as a present" not in (await platform.public.get(f"/r/{new_link}")).text

        accepted(await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER))
        assert "Party: multi-visit pass" in (await platform.organizer.get(f"/v1/events/{sale}")).text


async def test_a_pass_with_several_visits_stays_personal_beside_a_gift_voucher():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        accepted(await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 1}))
        refused = await post_as_holder(platform, link, "transfer", contact=order_body("Bo")["contact"])
        assert refused.json()["type"].endswith("organizer_must_change")


async def test_mails_call_a_pass_with_one_visit_a_gift_voucher():
    async with event_with_mail(**AT_DOOR) as organizer:
        platform = organizer.platform
        series = await create_weekly_series(platform, event=organizer.event)
        sale = accepted(
            await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 1})
        )
        link = await buy_pass(platform, sale["event"])
        giving = post_as_holder(platform, link, "transfer", contact=order_body("Bo")["contact"])
        mails = await mails_after(organizer, giving)
        assert "Your gift voucher now belongs" in mails["ada"]
        assert "has given you a gift voucher" in mails["bo"]


async def test_the_recipient_is_not_offered_a_withdrawal_that_refunds_the_giver():
    async with running_platform() as platform:
        series, _ = await priced_series(platform)
        sale = accepted(
            await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 1})
        )
        link = await buy_pass(platform, sale["event"])
        page = (await platform.public.get(f"/r/{link}")).text
        assert "/withdraw" in page
        shared = await submit(
            platform, f"/r/{link}/offer", seat=re.search(r'name="seat" value="(\d+)"', page)[1]
        )
        received = await submit(
            platform, re.search(r"/o/[\w-]+", shared.text)[0], **order_body("Bo")["contact"]
        )
        page = (await platform.public.get(received.headers["location"])).text
        assert "Your gift voucher" in page and "/withdraw" not in page


async def give_away(platform, link, name):
    """Give a voucher to a person, and return that person's link."""
    (ticket,) = (await fetch_registration(platform, link))["seats"]
    offer = accepted(await post_as_holder(platform, link, "offers", seat=ticket["number"]))["offer"]
    received = await submit(platform, f"/o/{offer}", **order_body(name)["contact"])
    return re.search(r"/r/([\w-]+)", received.headers["location"])[1]


@pytest.mark.parametrize("way", ["api", "page", "order link"])
async def test_the_giver_withdraws_and_the_holder_is_told(way):
    async with event_with_mail() as organizer:
        platform = organizer.platform
        _, sale = await create_pass_sale(platform, offer=OFFER | {"visits": 1})
        link = await buy_pass(platform, sale)
        if way == "order link":
            order = await fetch_registration(platform, link)
            accepted(await post_as_holder(platform, link, "transfer", contact=order_body("Bo")["contact"]))
            assert not (await post_as_holder(platform, link, "withdraw")).is_success
            link = platform.signer.order_link(order["id"], 1)
        else:
            await give_away(platform, link, "Bo")
        await settle()
        assert "/withdraw" in (await platform.public.get(f"/r/{link}")).text
        form = (await platform.public.get(f"/r/{link}/withdraw")).text
        assert "its holder is told. You get €30 back" in main_text(form)

        for _ in range(2):
            response = await (
                post_as_holder(platform, link, "withdraw")
                if way == "api"
                else submit(platform, f"/r/{link}/withdraw", **order_body("Ada")["contact"])
            )
            assert not response.is_error
            assert "bo@example.org" not in form + response.text
        await settle()

        mails = [(mail.recipient, mail_text(mail)) for mail in organizer.mailbox.sent.values()]
        ((holder, news),) = (mail for mail in mails if "has withdrawn from the purchase" in mail[1])
        assert holder == "bo@example.org" and "€" not in news
        receipts = [to for to, text in mails if "Your withdrawal from the contract" in text]
        assert receipts == ["ada@example.org"] * (way != "api")
        summary = accepted(await platform.organizer.get(f"/v1/events/{sale}/summary"))
        assert (summary["payments"]["refund_minor"], summary["payments"]["undecided_minor"]) == (3000, 0)
        assert "/withdraw" not in (await platform.public.get(f"/r/{link}")).text


@pytest.mark.parametrize("obstacle", ["booked", "late", "not the buyer"])
async def test_a_gift_stays_with_its_holder(obstacle):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"visits": 1})
        giver = await buy_pass(platform, sale)
        holder = await give_away(platform, giver, "Bo")
        if obstacle == "booked":
            accepted(await book(platform, holder, (await fetch_dates(platform, series))[0]["event"]))
        elif obstacle == "late":
            wall_clock.move_to("2027-02-01T12:00")
        else:
            giver, holder = holder, await give_away(platform, holder, "Cy")
        assert "/withdraw" not in (await platform.public.get(f"/r/{giver}")).text
        response = await post_as_holder(platform, giver, "withdraw")
        assert ("organizer_must_change" in response.text) == (obstacle != "not the buyer")
        assert (await fetch_registration(platform, holder))["status"] == "confirmed"


async def test_the_giver_of_several_visits_can_withdraw_too():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        order = (await fetch_registration(platform, link))["id"]
        accepted(await as_staff(platform, link, "transfer", contact=order_body("Bo")["contact"]))
        page = f"/r/{platform.signer.order_link(order, 1)}"
        assert "/withdraw" in (await platform.public.get(page)).text
        await submit(platform, f"{page}/withdraw", **order_body("Ada")["contact"])
        summary = accepted(await platform.organizer.get(f"/v1/events/{sale}/summary"))
        assert summary["payments"]["refund_minor"] == 3000


async def test_the_console_refunds_a_cancelled_gift_to_its_giver():
    async with running_console() as (platform, _, sign_in):
        _, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        order = (await fetch_registration(platform, link))["id"]
        accepted(await as_staff(platform, link, "transfer", contact=order_body("Bo")["contact"]))
        accepted(await platform.organizer.post(f"/v1/registrations/{order}/cancel", json={}))
        member = await sign_in()
        assert "visits are left" not in await member.open(f"/console/events/{sale}/people/{order}")
        await member.send({"action": "return", "amount": "30"})
        assert member.confirmation.startswith("Refund €30 to Ada?")
