"""Tests that orders must be confirmed by e-mail once a network exceeds its allowance of unpaid seats.

A school class behind one IP address can thus buy all seats, but invented e-mail addresses cannot. The
allowance is 30% of the capacity; further orders get a short provisional hold, up to 50%. By default `order`
takes four seats, always from the same IP address. `harness` bundles the platform, an event and the sent
mails. "DE89" begins the organizer's IBAN, and "T1" a ticket code.
"""

from __future__ import annotations

import asyncio
import re

import pytest

from tests.support.clock import within
from tests.support.console.browsing import running_console
from tests.support.invitations import inviting_organizer, parse_mail
from tests.support.outages import in_simulated_time
from tests.support.payments.unpaid import NO_MAIL, UNPAID_LIMIT_EVENT, order, post, result
from veltrix.domain import limits

pytestmark = pytest.mark.extended

SIXTY_SEATS = UNPAID_LIMIT_EVENT | {"pools": [{"key": "main", "capacity": 60}]}
SIXTEEN_SEATS = UNPAID_LIMIT_EVENT | {
    "pools": [{"key": "main", "capacity": 16}],
    "unpaid_limit": {"mailbox_seats": 4},
}
TWENTY_SEATS = UNPAID_LIMIT_EVENT | {"pools": [{"key": "main", "capacity": 20}]}


async def expire_provisional_holds():
    asyncio.get_running_loop().now_s += limits.PROVISIONAL_HOLD_S
    await asyncio.sleep(30)


async def mail_to(harness, name, words):
    """Wait for the first mail to `name` that contains `words`, and return its text."""

    def texts():
        mails = [mail for mail in harness.mailbox.sent.values() if mail.recipient == f"{name}@example.org"]
        return [text for mail in mails if words in (text := parse_mail(mail.content).text)]

    async def has_arrived():
        return texts()

    async with within(30):
        await harness.until(has_arrived)
    return texts()[0]


async def mailed_link(harness, name):
    return re.search(r"/r/(\w+)\?code=(\w+)", await mail_to(harness, name, "?code=")).groups()


async def confirm(harness, link, code):
    return await post(harness.platform, f"/v1/registrations/{link}/confirm", {"mail_code": code})


async def summary(platform, event):
    return (await platform.organizer.get(f"/v1/events/{event}/summary")).json()


@pytest.mark.parametrize(("method", "status"), [("transfer", "held"), ("at_door", "confirmed")])
@in_simulated_time
async def test_class_on_one_network_buys_all_seats_by_confirming_mails(method, status):
    """The first 18 orders are within the allowance of 30% and need no confirmation."""
    async with inviting_organizer(**SIXTY_SEATS) as harness:
        for number in range(60):
            created = (
                await order(harness.platform, harness.event, f"S{number}", tickets=1, payment=method)
            ).json()
            assert created["registration"].get("needs_mail_code", False) == (number >= 18)
            if number >= 18:
                assert (await confirm(harness, *await mailed_link(harness, f"s{number}"))).is_success
        assert await mail_to(harness, "s59", "DE89" if method == "transfer" else "T1")
        await expire_provisional_holds()
        totals = await summary(harness.platform, harness.event)
        assert (totals["registrations"], totals["suspicious_groups"]) == ({status: 60}, [])


@in_simulated_time
async def test_invented_addresses_keep_only_the_allowance():
    """Neither the order link, another order's code, nor a GET of the mailed link confirms an order."""
    async with inviting_organizer(**SIXTY_SEATS) as harness:
        platform = harness.platform
        responses = [
            await order(platform, harness.event, f"G{n}", tickets=3, payment="transfer") for n in range(11)
        ]
        assert [result(response) for response in responses] == ["accepted"] * 10 + ["network_unpaid"]
        link, code = await mailed_link(harness, "g9")
        assert "DE89" not in await mail_to(harness, "g9", code)
        page = (await platform.public.get(f"/r/{link}")).text
        assert "Please confirm your e-mail address" in page
        assert not any(secret in page + responses[9].text for secret in (code, "DE89 3704"))
        assert code in (await platform.public.get(f"/r/{link}?code={code}")).text
        assert (
            result(await post(platform, f"/v1/registrations/{link}/confirm", {})) == "organizer_must_confirm"
        )
        assert (await confirm(harness, responses[8].json()["link"], code)).status_code == 422
        await expire_provisional_holds()
        assert result(await confirm(harness, link, code)) == "not_held"
        assert await mail_to(harness, "g9", "address wasn’t confirmed")
        assert (await summary(platform, harness.event))["registrations"]["held"] == 6


@in_simulated_time
async def test_the_button_confirms_and_shows_the_account():
    async with inviting_organizer(**SIXTEEN_SEATS) as harness:
        for name in ("Ada", "Bo"):
            await order(harness.platform, harness.event, name, payment="transfer")
        (link, code), public = await mailed_link(harness, "bo"), harness.platform.public
        page = await public.get(f"/r/{link}?code={code}")
        fields = dict(re.findall(r'type="hidden"\s+name="(\w+)"\s+value="([^"]*)"', page.text))
        assert (await public.post(f"/r/{link}/confirm", data=fields)).status_code == 303
        assert "DE89 3704" in (await public.get(f"/r/{link}?code={code}")).text


@in_simulated_time
async def test_an_order_counts_for_the_mailbox_that_confirms_it():
    """Orders under invented addresses cannot be passed on to one real mailbox and confirmed there."""
    async with inviting_organizer(**SIXTEEN_SEATS) as harness:
        await order(harness.platform, harness.event, "Real", payment="at_door")
        created = (await order(harness.platform, harness.event, "Invented", payment="at_door")).json()
        contact = {"contact": {"name": "Real", "email": "real+2@example.org"}}
        path = f"/v1/registrations/{created['registration']['id']}"
        assert (await harness.platform.organizer.post(f"{path}/transfer", json=contact)).is_success
        assert result(await confirm(harness, *await mailed_link(harness, "real+2"))) == "mailbox_unpaid"


@in_simulated_time
async def test_releasing_one_suspicious_group_notifies_it_and_spares_others():
    """The hoarder's mailbox forms one group, and the rest of the network another.

    Erased people are excluded.
    """
    async with inviting_organizer(**SIXTY_SEATS | {"unpaid_limit": {"network_percent": 50}}) as harness:
        platform = harness.platform
        for name, ticket_count in [(f"greedy+{n}", 3) for n in range(3)] + [(f"S{n}", 1) for n in range(13)]:
            await order(platform, harness.event, name, tickets=ticket_count, payment="transfer")
        erasure = await platform.organizer.post(
            f"{harness.event_path}/erasures", json={"email": "s0@example.org"}
        )
        assert erasure.is_success
        await asyncio.sleep(5)
        network, mailbox = (await summary(platform, harness.event))["suspicious_groups"]
        assert (network["reason"], network["orders"]) == ("network", 12)
        assert (mailbox["reason"], mailbox["seats"]) == ("mailbox", 9)
        body = {"action": "release_unpaid", "people": {"suspicious": mailbox["id"]}, "at_once": True}
        await harness.wait_for_job(
            (await platform.organizer.post(f"{harness.event_path}/actions", json=body)).json()["id"]
        )
        assert "Already sent the money?" in await mail_to(harness, "greedy+1", "many unpaid orders")
        assert (await summary(platform, harness.event))["registrations"] == {"held": 13, "cancelled": 3}


async def test_count_of_refused_orders_survives_a_restart():
    """Without a mail server, orders beyond the allowance are refused."""
    async with running_console(NO_MAIL) as (platform, _, sign_in):
        event = await platform.open_event(**SIXTEEN_SEATS)
        member = await sign_in()
        for name in ("Ada", "Bo"):
            await order(platform, event, name)
        await platform.stop_processing()
        await platform.start_processing()
        await order(platform, event, "Cy")
        assert "2 attempts to order were turned away" in await member.open(f"/console/events/{event}")


async def order_as_class(harness, method):
    """Place six orders within the allowance and three beyond.

    Return the bulk action that asks the six to confirm.
    """
    for number in range(9):
        await order(harness.platform, harness.event, f"S{number}", tickets=1, payment=method)
    (group,) = (await summary(harness.platform, harness.event))["suspicious_groups"]
    assert group["orders"] == 6
    return {"action": "ask_to_confirm", "people": {"suspicious": group["id"]}, "at_once": True}


@pytest.mark.parametrize(("method", "status", "days"), [("transfer", "held", 4), ("at_door", "confirmed", 1)])
@in_simulated_time
async def test_orders_asked_to_confirm_expire_unless_confirmed(method, status, days):
    """Buyers have one day, or four if they pay by bank transfer."""
    async with inviting_organizer(**TWENTY_SEATS) as harness:
        platform = harness.platform
        body = await order_as_class(harness, method)
        await harness.wait_for_job(
            (await platform.organizer.post(f"{harness.event_path}/actions", json=body)).json()["id"]
        )
        assert (await summary(platform, harness.event))["suspicious_groups"] == []
        await expire_provisional_holds()
        assert (await summary(platform, harness.event))["registrations"] == {"held": 6, "expired": 3}
        for name in ("s0", "s1"):
            assert (await confirm(harness, *await mailed_link(harness, name))).is_success
        asyncio.get_running_loop().now_s += days * 24 * 3600
        await asyncio.sleep(30)
        assert (await summary(platform, harness.event))["registrations"] == {status: 2, "expired": 7}
        assert await mail_to(harness, "s2", "address wasn’t confirmed")


@in_simulated_time
async def test_a_buyer_who_has_transferred_is_warned_and_keeps_the_order():
    """The page still shows the account, and money that was sent before a weekend arrives in time."""
    async with inviting_organizer(**TWENTY_SEATS) as harness:
        platform = harness.platform
        body = await order_as_class(harness, "transfer")
        await harness.wait_for_job(
            (await platform.organizer.post(f"{harness.event_path}/actions", json=body)).json()["id"]
        )
        mail = await mail_to(harness, "s0", "?code=")
        assert all(words in mail for words in ("earlier deadline", "Already sent the money?"))
        assert "ignore" not in mail
        link, _ = await mailed_link(harness, "s0")
        page = (await platform.public.get(f"/r/{link}")).text
        assert all(words in page for words in ("confirm your e-mail address", "even if you", "DE89 3704"))
        asyncio.get_running_loop().now_s += 3.9 * 24 * 3600
        await asyncio.sleep(30)
        assert (await summary(platform, harness.event))["registrations"] == {"held": 6, "expired": 3}


@in_simulated_time
async def test_a_wrong_code_is_pointed_out():
    """Otherwise the page would only ask again to open the link."""
    async with inviting_organizer(**SIXTEEN_SEATS) as harness:
        responses = [
            await order(harness.platform, harness.event, name, payment="transfer") for name in ("Ada", "Bo")
        ]
        path = f"/r/{responses[1].json()['link']}"
        public = harness.platform.public
        assert "link in the latest e-mail" in (await public.get(f"{path}?code=wrong")).text
        assert "link in the latest e-mail" not in (await public.get(path)).text


async def test_console_marks_unconfirmed_orders_and_offers_to_request_confirmation():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TWENTY_SEATS)
        member = await sign_in()
        for number in range(7):
            await order(platform, event, f"S{number}", tickets=1, payment="transfer")
        people = f"/console/events/{event}/people"
        assert (await member.open(people)).count("e-mail not confirmed") == 1
        page = await member.open(f"{people}?suspicious=true")
        assert "Ask buyers to confirm" in page
        assert "Release unpaid orders" not in page
        preview = await member.send({"action": "ask"}, f"{people}?suspicious=true")
        assert all(words in preview for words in ("within a day", "Record the transfers"))


async def test_requesting_confirmation_needs_a_mail_account_and_an_organizer():
    async with running_console(NO_MAIL) as (platform, _, _):
        created = (await order(platform, await platform.open_event(**TWENTY_SEATS), "Ada")).json()
        body = {"unless_confirmed": True}
        path = f"/v1/registrations/{created['registration']['id']}/cancel"
        assert result(await platform.organizer.post(path, json=body)) == "no_mail_account"
        assert (
            result(await post(platform, f"/v1/registrations/{created['link']}/cancel", body))
            == "organizers_only"
        )
