"""Browser test of an online course (an event with several days) at phone width, from creation to
attendance.
"""

from datetime import UTC, datetime, timedelta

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


async def test_a_class_is_ticked_and_a_ticket_ended_on_a_phone(tab):
    async with served_console() as (platform, url, sign_in_link):
        await platform.wait_for_rules_adoption()
        first = datetime.now(UTC) - timedelta(days=8)
        times = {"starts_at": f"{first:%Y-%m-%d}T18:00", "ends_at": f"{first:%Y-%m-%d}T20:00"}
        event = await platform.open_event(
            starts_at=times["starts_at"],
            ends_at=f"{first + timedelta(weeks=4):%Y-%m-%d}T20:00",
            days=times | {"rule": "FREQ=WEEKLY;COUNT=5"},
            categories=[{"key": "std", "price": {"amount_minor": 10_000}}],
            payment={"at_door": True},
        )
        order, _ = [(await platform.register(event, order_body(name))).json() for name in ("Ada", "Bo")]
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/events/{event}/attendance")
        await tab.follow("Tick attendance")
        await tab.click("Ada")
        await tab.follow("Save")
        await check_page(tab)
        assert "Present: 1 of 2" in await tab.run("document.body.innerText")
        await tab.open(
            f"{url}/console/events/{event}/people/{order['registration']['id']}?open=end-ticket&seat=1"
        )
        await check_page(tab)
        await tab.follow("Show the amounts")
        await check_page(tab)
        await tab.follow("End ticket")
        assert "Last date: " in await tab.run("document.body.innerText")
        await check_page(tab)
        await platform.organizer.put(
            f"/v1/events/{event}/print-design", json={"certificates": {"released": True}}
        )
        await tab.open(f"{url}/r/{order['link']}?all=1")
        await check_page(tab)
