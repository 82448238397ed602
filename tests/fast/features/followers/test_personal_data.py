"""Tests that sign-ups are in a person's copy of data, end with an erasure, and spare a name from expiry."""

import asyncio

import pytest

from tests.support.followers import LATER_SALE, sign_up, turn_on
from tests.support.memberships.lists import json_of
from tests.support.messaging.harness import message_harness
from tests.support.messaging.news import follow, send_news
from tests.support.name_expiry import MARCH, run_batch, skip_to
from tests.support.platform import order_body, running_platform
from tests.support.series.bookings import FREE

ADA = {"email": "ada@example.org"}


async def test_sign_ups_are_exported_and_erased():
    async with running_platform() as platform:
        await turn_on(platform)
        client, event = platform.organizer, await platform.open_event(**LATER_SALE)
        for email in "ada@example.org", "bo@example.org":
            await sign_up(platform, email)
            await sign_up(platform, email, f"/sale-alert/{event}")
        follower, alert = json_of(await client.get("/v1/people/export", params=ADA))["records"]
        assert (follower["kind"], alert["kind"]) == ("follower", "sale_alert")
        assert "unsubscribe" in follower["title"] and "Party" in alert["title"]

        json_of(await client.post("/v1/people/erasures", json=ADA))
        await asyncio.sleep(3)
        (remaining,) = json_of(await client.get("/v1/followers"))["items"]
        assert remaining["email"] == "bo@example.org"
        assert json_of(await client.get("/v1/sale-alerts"))["items"] == [{"event": event, "waiting": 1}]


@pytest.mark.usefixtures("nothing_is_cached")
async def test_the_expiry_of_names_spares_followers():
    async with running_platform() as platform:
        await turn_on(platform)
        await sign_up(platform, "ada@example.org")
        event = await platform.open_event(**MARCH | FREE)
        for name in "Ada", "Otto":
            json_of(await platform.register(event, order_body(name)))
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).text
        assert "ada@" in orders and "otto@" not in orders


async def test_news_is_exported_and_an_erasure_deletes_the_stored_mails_of_a_follower():
    async with message_harness() as harness:
        platform, client = harness.platform, harness.platform.organizer
        await turn_on(platform)
        await follow(platform, "ada", "bo")
        await send_news(harness)
        (mail,) = json_of(await client.get("/v1/people/export", params=ADA))["mails"]
        assert mail["subject"] == "News of the term"
        await platform.public.post("/follow/acme", data=ADA)
        await asyncio.sleep(5)
        assert len(harness.mailbox.sent) == 3
        json_of(await client.post("/v1/people/erasures", json=ADA))
        await asyncio.sleep(5)
        assert [mail.recipient for mail in harness.mailbox.sent.values()] == ["bo@example.org"]


async def test_a_mail_with_an_address_that_is_not_kept_is_deleted_once_it_has_left():
    async with message_harness(sending=False) as harness:
        platform = harness.platform
        await turn_on(platform)
        await platform.public.post("/follow/acme", data=ADA)
        await asyncio.sleep(200)
        assert json_of(await platform.organizer.get("/v1/people/export", params=ADA))["mails"]
        await harness.notification.start()
        await asyncio.sleep(400)
        assert len(harness.mailbox.sent) == 1
        assert not json_of(await platform.organizer.get("/v1/people/export", params=ADA))["mails"]
