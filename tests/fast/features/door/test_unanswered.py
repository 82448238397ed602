"""Tests the warnings about a ticket that lacks an answer which its type requires."""

import asyncio

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from tests.support.site.type_changes import change_to_childs_ticket, give_date_of_birth


@pytest.mark.parametrize("is_answered", [False, True])
async def test_the_door_is_warned_until_the_answer_is_given(is_answered):
    async with running_console() as (platform, _, sign_in):
        event, link, ticket = await change_to_childs_ticket(platform)
        await platform.register(event, order_body("Bo"))
        if is_answered:
            await give_date_of_birth(platform, link, ticket)
        door = platform.client(await platform.new_key("door"))
        listed = (await door.get(f"/v1/events/{event}/check-ins")).json()["tickets"]
        assert [each.get("unanswered") for each in listed] == [None if is_answered else ["born"], None]
        member = await sign_in()
        await member.open(f"/console/events/{event}/door")
        page = await member.send({"ticket": ticket["ticket"]}, f"/console/events/{event}/door")
        assert ("Welcome" if is_answered else "Not answered: Born") in page


async def test_the_task_links_to_only_the_orders_without_an_answer():
    async with running_console() as (platform, _, sign_in):
        event, _, _ = await change_to_childs_ticket(platform)
        await platform.register(event, order_body("Boris"))
        await asyncio.sleep(60)
        tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
        (url,) = (task["url"] for task in tasks if task["kind"] == "missing_answers")
        page = await (await sign_in()).open(url[url.index("/console") :])
        assert order_body()["contact"]["email"] in page
        assert "Boris" not in page
