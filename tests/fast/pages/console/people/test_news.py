"""Tests of writing news in the console."""

import asyncio

from tests.support.console.browsing import running_console
from tests.support.messaging.news import follow, member_list

CONTENT = {"subject.en": "Next term", "text.en": "Hello {{ name }}, booking is open."}


async def test_news_is_previewed_drafted_and_sent():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await follow(platform, "ada", "bob")
        choir = await member_list(platform, {"email": "max@example.org"})
        owner = await sign_in()
        assert "No messages yet" in await owner.open("/console/news")
        assert "Before the event" not in await owner.open("/console/news/new")
        page = await owner.send(CONTENT | {"action": "send"}, "/console/news/new")
        assert "names no recipients" in page and "booking is open" in page
        choices = {"followers": "1", f"list.{choir}": "1", f"event.{event}": "1"}
        page = await owner.send(CONTENT | choices | {"action": "preview"}, "/console/news/new")
        assert "3 people" in page and "Hello, booking is open." in page and "<u>Party</u>" in page
        await owner.send(CONTENT | choices | {"action": "draft"}, "/console/news/new")
        path = owner.page.url.path
        assert "Send it to 3 people now?" in await owner.send(CONTENT | choices | {"action": "send"}, path)
        assert "Stop sending" in await owner.send(CONTENT | choices | {"action": "sure"}, path)
        (news,) = (await platform.organizer.get("/v1/news")).json()["items"]
        assert (news["events"], news["to"]["membership_lists"]) == ([event], [choir])
        assert "Followers, Choir &lt;b&gt;" in await owner.open("/console/news")


async def test_news_that_was_sent_can_be_deleted():
    async with running_console() as (_, _, sign_in):
        owner = await sign_in()
        await owner.open("/console/news/new")
        await owner.send(CONTENT | {"followers": "1", "action": "sure"}, "/console/news/new")
        await asyncio.sleep(5)
        assert "Send again" in await owner.open(owner.page.url.path)
        assert "No messages yet" in await owner.send({"action": "delete"})


async def test_a_variable_in_the_subject_is_explained_and_the_count_stays():
    async with running_console() as (platform, _, sign_in):
        await follow(platform, "ada", "bob")
        owner = await sign_in()
        await owner.open("/console/news/new")
        fields = CONTENT | {"subject.en": "Hi {{ name }}", "followers": "1", "action": "send"}
        page = await owner.send(fields, "/console/news/new")
        assert "this field takes none" in page and "2 people" in page and "one of" not in page


async def test_sent_news_links_to_the_sales_from_its_source():
    async with running_console() as (platform, _, sign_in):
        event, owner = await platform.open_event(), await sign_in()
        await owner.open("/console/news/new")
        fields = CONTENT | {"followers": "1", f"event.{event}": "1", "action": "sure"}
        await owner.send(fields, "/console/news/new")
        await asyncio.sleep(5)
        page = await owner.open(owner.page.url.path)
        assert "by=referrals" in page and "news-2027-01-13-next-term" in page


async def test_the_erasure_of_a_follower_says_that_the_record_of_sent_news_stays():
    async with running_console() as (platform, _, sign_in):
        await follow(platform, "ada")
        owner = await sign_in()
        dialog = await owner.open("/console/people/person/erase?email=ada%40example.org")
        assert "the subjects of news" in dialog and "Tickets and payments stay" not in dialog
