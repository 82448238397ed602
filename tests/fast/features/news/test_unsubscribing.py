"""Tests that news is a category of mail of its own."""

import asyncio

from tests.support.followers import turn_on
from tests.support.messaging.harness import SEND_NOW, message_harness
from tests.support.messaging.news import create_news, ended, follow, member_list, send_news
from tests.support.notification.mails import parse_mail
from tests.support.site.ticket_form import words
from veltrix.features.messaging.suppressions import email_hashes

ONE_CLICK = {"List-Unsubscribe": "One-Click"}


def unsubscribe_path(platform, name, category):
    address = email_hashes(platform.signer, "acme", f"{name}@example.org")[0]
    return f"/u/acme/{category}/{platform.signer.unsubscribe_token('acme', address, category)}"


async def follows(platform, name):
    return bool(await platform.service.foundation.stores.followers.get("acme", f"{name}@example.org"))


async def test_one_click_ends_news_and_following_but_not_tickets_or_messages():
    async with message_harness() as harness:
        platform = harness.platform
        await follow(platform, "ada")
        to = {
            "followers": True,
            "membership_lists": [await member_list(platform, {"email": "ada@example.org"})],
        }
        headers = (await send_news(harness, to=to))["ada"].message
        assert headers["list-unsubscribe-post"] == "List-Unsubscribe=One-Click"
        path = headers["list-unsubscribe"].strip("<> ").removeprefix("http://house")
        assert "Stop news" in (await platform.public.get(path)).text
        assert await follows(platform, "ada"), "scanners open links"
        assert (await platform.public.post(path, data=ONE_CLICK)).status_code == 200
        assert not await follows(platform, "ada") and not await send_news(harness, to=to)
        await harness.register("Ada")
        await harness.wait_until_ended((await harness.create_message(send=SEND_NOW))["message"]["id"])
        lists = [parse_mail(mail.content).message["list-id"] for mail in harness.mailbox.tries]
        assert lists == ["<news.acme.house>", None, "<message.acme.house>"]
        await follow(platform, "ada")
        assert (await send_news(harness)).keys() == {"ada"}


async def test_an_unsubscription_from_messages_covers_news_until_the_person_follows():
    async with message_harness() as harness:
        platform = harness.platform
        to = {"membership_lists": [await member_list(platform, {"email": "ada@example.org"})]}
        await platform.public.post(unsubscribe_path(platform, "ada", "message"), data=ONE_CLICK)
        assert not await send_news(harness, to=to)
        assert (
            "Send me messages" in (await platform.public.get(unsubscribe_path(platform, "ada", "news"))).text
        )
        await follow(platform, "ada")
        assert (await send_news(harness, to=to)).keys() == {"ada"}
        blocked = (await platform.organizer.get("/v1/suppressions")).json()["items"]
        assert [suppression["category"] for suppression in blocked] == ["message"]


async def test_unsubscribing_stops_news_that_is_already_queued():
    async with message_harness(sending=False) as harness:
        platform = harness.platform
        members = [{"email": f"{name}@example.org"} for name in ("ada", "bob", "eve")]
        news = await create_news(harness, to={"membership_lists": [await member_list(platform, *members)]})
        await asyncio.sleep(5)
        for name, category in (("ada", "news"), ("bob", "message"), ("eve", "reminder")):
            await platform.public.post(unsubscribe_path(platform, name, category), data=ONE_CLICK)
        await harness.notification.start()
        assert (await ended(harness, news))["deliveries"]["suppressed"] == 2
        assert harness.received_texts().keys() == {"eve"}


async def test_following_does_not_lift_a_suppression_by_the_organizer():
    async with message_harness() as harness:
        body = {"email": "ada@example.org", "category": "news"}
        (await harness.platform.organizer.post("/v1/suppressions", json=body)).raise_for_status()
        await follow(harness.platform, "ada", "bob")
        assert (await send_news(harness)).keys() == {"bob"}


async def test_allowing_news_again_promises_nothing_and_offers_following():
    async with message_harness(sending=False) as harness:
        platform = harness.platform
        await turn_on(platform)
        await follow(platform, "ada")
        path = unsubscribe_path(platform, "ada", "news")
        page = (await platform.public.get(path)).text
        assert "On" in words(page).split() and "/follow/acme" not in page
        for choice in "stop", "receive":
            form = {"category": "news", "choice": choice}
            page = (await platform.public.post(path, data=form, follow_redirects=True)).text
        assert "sign up again" in page and 'href="/follow/acme' in page
        assert "get them again" not in page and "On" not in words(page).split()
