"""Browser test of an online course (an event with several days) at phone width, from creation to
attendance.
"""

from tests.support.console.in_browser import check_page, served_console
from tests.support.platform import order_body


async def test_a_course_is_planned_sold_and_changed(tab):
    """Each page must fit the screen and be accessible."""
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/events/new")
        await tab.follow("Course or camp")
        join_url = "https://meet.example.org/clay"
        await tab.fill({"Name": "Clay", "Starts": "2031-01-16T18:00", "Link to join online": join_url})
        await tab.follow("Create draft")
        await check_page(tab)
        await tab.follow("Save")
        event = (await tab.run("location.pathname")).rpartition("/")[2]
        await platform.organizer.post(f"/v1/events/{event}/open")
        order = (await platform.register(event, order_body(ticket_type="ticket"))).json()
        await tab.open(f"{url}/console/events/{event}/days")
        await check_page(tab)
        await tab.click("More: Thursday 23\xa0January 2031")
        await tab.open_dialog("Cancel this day")
        await check_page(tab)
        await tab.follow("Cancel this day")
        for path in (f"/console/events/{event}/attendance", f"/e/{event}", f"/r/{order['link']}"):
            await tab.open(url + path)
            await check_page(tab)
        assert await tab.run("document.querySelectorAll('.tile.cancelled').length") == 1
        assert await tab.run(f"document.querySelectorAll('a[href=\"{join_url}\"]').length") == 1
