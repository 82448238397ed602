"""Browser tests of the organizer's list on a phone: its search, its forms, and its frame on a website."""

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.followers import mailed_proof, sign_up, turn_on
from tests.support.organizers.websites import serve_website
from tests.support.platform import running_platform
from tests.support.series.priced_series import ticket_type
from tests.support.serving import served
from veltrix.domain import limits

SALE = {"categories": [ticket_type("std", 3500)], "payment": {"at_door": True}}


async def assert_sound(tab):
    assert await tab.violations() + await tab.off_screen() == []


async def confirm_address(platform, tab, url, button):
    await tab.tap("Your e-mail address")
    await tab.type("ada@example.org")
    await assert_sound(tab)
    await tab.tap(button, leaves=True)
    await assert_sound(tab)
    await tab.open(f"{url}/f/{await mailed_proof(platform)}")
    await assert_sound(tab)
    await tab.tap("Confirm", leaves=True)
    await assert_sound(tab)


async def test_a_visitor_searches_the_list_follows_and_asks_to_be_told_of_a_sale(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        await turn_on(platform)
        for number in range(limits.EVENT_LIST_WITHOUT_SEARCH_MAX):
            await platform.open_event(title=f"Pottery for beginners {number}", **SALE)
        later = {"windows": [{"opens_at": "2031-01-01T10:00:00+01:00"}]}
        await platform.open_event(title="Midsummer Night", **SALE, **later)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/acme")
            await assert_sound(tab)
            await tab.open(f"{url}/follow/acme")
            await confirm_address(platform, tab, url, "Follow")
            await tab.tap("All events", leaves=True)
            await tab.tap("Search events")
            await tab.type("midsummer")
            await tab.press("Enter", leaves=True)
            assert await tab.run("document.querySelectorAll('.listed').length") == 1
            await assert_sound(tab)
            await tab.tap("Midsummer Night", leaves=True)
            await assert_sound(tab)
            await tab.tap("Tell me when the sale opens", leaves=True)
            await confirm_address(platform, tab, url, "Send link")
            assert tab.errors == []
        assert (await platform.organizer.get("/v1/followers")).json()["total"] == 1
        assert (await platform.organizer.get("/v1/sale-alerts")).json()["items"][0]["waiting"] == 1


async def test_one_line_embeds_the_list_and_each_form_leads_back_to_it(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        await platform.open_event(title="Pottery", **SALE)
        async with serve_website(
            f'<script src="{url}/embed.js" data-organizer="acme" async></script>'
        ) as site:
            await platform.organizer.put("/v1/website", json={"sites": [site]})
            with browser(tmp_path) as tab:
                await tab.emulate(width=320, dark=False, language="en")
                await tab.open(f"{site}/?utm_source=flyer")
                await tab.until("document.querySelector('iframe')?.style.height.endsWith('px')")
                address, name = await tab.run(
                    "(({ src, name }) => [src, name])(document.querySelector('iframe'))"
                )
                # The test cannot reach into another origin's frame, so the tab takes the frame's place.
                await tab.open(address)
                await tab.run(f"window.name = {name!r}")
                await assert_sound(tab)
                await tab.tap("Pottery", leaves=True)
                assert "ref=flyer" in await tab.run("location.search")
                await assert_sound(tab)
                await tab.tap("Alle Veranstaltungen", leaves=True)  # the website is in German
                assert await tab.run("location.href") == address
                assert tab.errors == []


async def test_an_organizer_turns_following_on_and_removes_a_follower(tmp_path):
    async with served_console() as (platform, url, sign_in):
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in)
            await tab.leave("document.querySelector('form button').click()")
            await tab.open(f"{url}/console/website")
            await check_page(tab)
            await tab.open(f"{url}/console/followers")
            await tab.open_dialog("Set up")
            await check_page(tab)
            await tab.click("Let people follow you")
            await tab.follow("Save")
            await sign_up(platform, "emmy.noether.with.a.long.address@mathematics.example.org")
            await tab.open(f"{url}/console/followers")
            await check_page(tab)
            await tab.open_dialog("Remove: emmy.noether.with.a.long.address@mathematics.example.org")
            await check_page(tab)
