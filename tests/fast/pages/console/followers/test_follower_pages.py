"""Tests the console's page of followers."""

from tests.support.console.browsing import running_console
from tests.support.followers import LATER_SALE, sign_up
from tests.support.messaging.news import follow
from tests.support.site.ticket_form import words
from veltrix.features.privacy.person_records import address_hash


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


async def test_a_follower_is_found_and_has_a_copy_of_data_and_their_unsubscription_is_shown():
    async with running_console() as (platform, _, sign_in):
        browser, person = await sign_in(), "/console/people/person"
        await follow(platform, "emmy")
        assert "emmy@example.org" in await browser.open("/console/people?q=emm")
        copy = await browser.open(f"{person}/data?email=emmy@example.org")
        assert "Send me news" in copy and " UTC" in copy and "Nothing is stored" not in copy
        assert "Nothing is stored" in await browser.open(f"{person}/data?email=nobody@example.org")
        address = address_hash(platform.signer, "acme", "emmy@example.org")
        token = platform.signer.unsubscribe_token("acme", address, "news")
        await platform.public.post(f"/u/acme/news/{token}", data={"category": "news", "choice": "stop"})
        assert "Unsubscribed from News" in words(await browser.open(f"{person}?email=emmy@example.org"))


async def test_moving_the_opening_says_how_many_people_were_told():
    async with running_console() as (platform, _, sign_in):
        browser, event = await sign_in(), await platform.open_event(**LATER_SALE)
        dialog = f"/console/events/{event}/settings/period"
        await browser.open(dialog)
        await browser.send({"opens": "2027-02-02T10:00"})
        assert not browser.confirmation
        await platform.service.foundation.stores.sale_alerts.add_told("acme", event, 3)
        await browser.open(dialog)
        await browser.send({"opens": "2027-02-03T10:00"})
        assert "already told an opening time: 3." in browser.confirmation
        (window,) = (await platform.organizer.get(f"/v1/events/{event}")).json()["windows"]
        assert window["opens_at"].startswith("2027-02-03")
