"""Browser test of moving an ended event to a replacement date (rain date), so that its tickets work again."""

from datetime import UTC, datetime, timedelta

from tests.support.clock import wall_clock
from tests.support.console.door_page import scan, wait_on_page
from tests.support.console.in_browser import check_page, served_console
from tests.support.payments.shop import eventually
from tests.support.rescheduling import open_event_client
from veltrix.texts import texts


async def test_an_admitted_guest_is_admitted_again_on_the_rain_date(tab):
    """The organizer moves the ended event on the next morning, and the helper's phone works again."""
    wall_clock.advance(-10 * 3_600_000)  # the browser keeps its clock, which is that of the next morning
    async with served_console() as (platform, url, link):
        now = datetime.now(UTC)
        starts, ends, new_start, new_end = (
            f"{now + timedelta(hours=hours):%Y-%m-%dT%H:%M}" for hours in (0, 2, 24, 26)
        )
        show = await open_event_client(platform, time_zone="UTC", starts_at=starts, ends_at=ends)
        order, door = await show.buy(), (await show.call("POST", "/doors"))["url"]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(url + door[door.index("/door/") :])
        await tab.fill({"Your name": "Tom"})
        await tab.follow("Start")
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
        admitted = await scan(tab, order["seats"][0]["ticket"])

        async def is_checked_in():
            return (await show.read(order))["seats"][0].get("checked_in_at")

        async def has_ended():
            return (await show.call("GET"))["status"] == "ended"

        await eventually(is_checked_in)
        await tab.open(url + show.console)
        wall_clock.advance(10 * 3_600_000)
        await eventually(has_ended)
        await tab.open(f"{url}{show.console}/settings/time")
        await tab.run(f"begins.value = '{new_start}'; ends.value = '{new_end}'")
        await tab.follow("Save")
        await check_page(tab)
        question = await tab.run("document.body.innerText")
        assert "Make 1 checked-in ticket valid again" in question and "1 helper link works" in question
        await tab.follow("Save and tell people")
        await tab.open(f"{url}/r/{order['link']}")
        assert "New time" in await tab.run("document.body.innerText")
        await check_page(tab)
        await tab.open(f"{url}/door/{show.id}")
        await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
        assert await scan(tab, order["seats"][0]["ticket"]) == admitted
        await eventually(is_checked_in)
        assert (await show.scan(order)).status_code == 409
