"""A stream is added to an event on a phone, and the door then expects only the guests for the room."""

from tests.support.browser import browser
from tests.support.console.door_page import register_tickets, scan, wait_on_page
from tests.support.console.in_browser import check_page, served_console
from tests.support.meetups import STREAM

COUNT = "document.querySelector('[data-part=count]').textContent"


async def test_the_door_does_not_count_online_tickets_and_warns_at_their_scan(tmp_path):
    with browser(tmp_path) as tab:
        async with served_console() as (platform, url, sign_in_url):
            event = await platform.open_event(
                venue="Aula",
                join_url=STREAM,
                pools=[{"key": "seats", "capacity": 2}],
                categories=[{"key": "room", "title": "Ticket", "pools": ["seats"]}],
            )
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in_url)
            await tab.leave("document.querySelector('main button').click()")
            await tab.open(f"{url}/console/events/{event}/tickets")
            await check_page(tab)
            await tab.tap("Add online ticket", leaves=True)
            await tab.fill({"Name": "Online", "Quantity": "50"})
            await check_page(tab)
            await tab.follow("Save")

            ada, _ = await register_tickets(platform, event, "Ada", "Bo", ticket_type="room")
            cyd, dee, _ = await register_tickets(platform, event, "Cyd", "Dee", "Eve", ticket_type="online")
            await tab.open(f"{url}/console/events/{event}")
            await check_page(tab)
            await tab.open(f"{url}/console/events/{event}/door")
            await tab.follow("Start check-in")
            await wait_on_page(tab, f"{COUNT}.startsWith('0 of 2')")

            kind, message = await scan(tab, cyd)
            assert (kind, "Online ticket, not for the room" in message) == ("look", True)
            await check_page(tab)
            kind, message = await scan(tab, cyd, message)
            assert kind == "no", "the first scan checked the ticket in"
            kind, message = await scan(tab, ada, message)
            assert kind == "yes"

            await tab.offline(True)
            kind, message = await scan(tab, dee, message)
            assert (kind, "Online ticket, not for the room" in message) == ("look", True)
            assert (await tab.run(COUNT)).startswith("1 of 2")
