"""Browser test of moving an ended event to a replacement date (rain date), so that its tickets work again."""

from datetime import UTC, datetime, timedelta

from tests.support.clock import wall_clock
from tests.support.console.door_page import scan, wait_on_page
from tests.support.console.in_browser import check_page, served_console
from tests.support.payments.shop import eventually
from tests.support.rescheduling import open_event_client
from veltrix.formats.texts import texts

IS_CACHED_FOR_OFFLINE_USE = "document.querySelector('[data-door]').dataset.kept"


async def test_an_admitted_guest_is_admitted_again_on_the_rain_date(tab):
    """The organizer moves the ended event on the next morning, and the helper's phone works again."""
    wall_clock.advance(-10 * 3_600_000)  # start 10 hours ago, so that the next morning is the browser's now
    async with served_console() as (platform, url, sign_in_link):
        now = datetime.now(UTC)
        starts, ends, new_start, new_end = (
            f"{now + timedelta(hours=hours):%Y-%m-%dT%H:%M}" for hours in (0, 2, 24, 26)
        )
        event = await open_event_client(platform, time_zone="UTC", starts_at=starts, ends_at=ends)
        order = await event.buy()
        helper_url = (await event.call("POST", "/doors"))["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(url + helper_url[helper_url.index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        await wait_on_page(tab, IS_CACHED_FOR_OFFLINE_USE)
        first_scan_result = await scan(tab, order["seats"][0]["ticket"])

        async def is_checked_in():
            return (await event.read(order))["seats"][0].get("checked_in_at")

        async def has_ended():
            return (await event.call("GET"))["status"] == "ended"

        await eventually(is_checked_in)
        await tab.open(url + event.console)
        wall_clock.advance(10 * 3_600_000)
        await eventually(has_ended)
        await tab.open(f"{url}{event.console}/settings/time")
        await tab.run(f"begins.value = '{new_start}'; ends.value = '{new_end}'")
        await tab.follow("Save")
        await check_page(tab)
        confirmation = await tab.run("document.body.innerText")
        assert (
            "Make 1 checked-in ticket valid again" in confirmation and "1 helper link works" in confirmation
        )
        await tab.follow("Save and tell people")
        await tab.open(f"{url}/r/{order['link']}")
        assert "New time" in await tab.run("document.body.innerText")
        await check_page(tab)
        await tab.open(f"{url}/door/{event.id}")
        await wait_on_page(tab, IS_CACHED_FOR_OFFLINE_USE)
        assert await scan(tab, order["seats"][0]["ticket"]) == first_scan_result
        await eventually(is_checked_in)
        assert (await event.scan(order)).status_code == 409
