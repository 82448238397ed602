"""Tests the console's page of followers."""

from tests.support.console.browsing import running_console
from tests.support.followers import LATER_SALE, sign_up
from tests.support.site.ticket_form import words


async def test_the_organizer_turns_the_forms_on_sees_who_signed_up_and_removes_a_follower():
    async with running_console() as (platform, _, sign_in):
        browser, event = await sign_in(), await platform.open_event(**LATER_SALE)
        assert "No followers yet" in await browser.open("/console/followers")
        await browser.open("/console/followers/settings")
        await browser.send({"follow": "1", "sale_alerts": "1"})
        await sign_up(platform, "emmy@example.org")
        await sign_up(platform, "lise@example.org", f"/sale-alert/{event}")

        page = words(await browser.open("/console/followers"))
        assert "1 follower" in page and "emmy@example.org" in page and "Waiting for a sale Party 1" in page
        assert "I can unsubscribe" in await browser.open("/console/people/person?email=emmy@example.org")

        await browser.open("/console/followers")
        assert "No followers yet" in await browser.send({})
        assert browser.confirmation.startswith("Remove the follower emmy@example.org?")
