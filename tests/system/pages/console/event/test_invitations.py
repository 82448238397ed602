"""Browser test of an invitation-only event, from pasting the addresses to the count of replies."""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.invitations import PAID


async def test_one_invitee_orders_with_a_companion_and_another_declines(tmp_path):
    """The checkout's script must send the invitation with the order.

    Pages are checked at 320 px in dark mode.
    """
    async with served_console() as (platform, url, sign_in_link):
        event = await platform.open_event(invited_only=True, **PAID)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=True, language="en")
            await tab.open(sign_in_link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/events/{event}/people")
            await check_page(tab)
            await tab.open_dialog("Invite")
            addresses = "Ada Lovelace <ada@example.org>\nGrace\tHopper\tgrace@example.org\nbob@"
            await tab.fill({"E-mail addresses": addresses, "Companions per person": "1"})
            await check_page(tab)
            await tab.open_dialog("Continue")
            await check_page(tab)
            await tab.open_dialog("Go back")
            await tab.open_dialog("Continue")
            await tab.follow("Send 2 invitations")
            page = (await platform.organizer.get(f"/v1/events/{event}/invitations")).json()
            grace_url, ada_url = (f"{url}/i/{item['url'].rpartition('/')[2]}" for item in page["items"])
            await tab.open(f"{grace_url}?answer=no")
            await check_page(tab)
            await tab.follow("No, I can’t come")
            await tab.open(ada_url)
            await tab.follow("Yes, I’ll come")
            await tab.run("document.querySelector('[data-step=\"1\"]').click()")
            await tab.follow("Continue")
            await tab.fill({"Attendee’s name": "Ben Lind"})
            await tab.follow("Buy now")
            assert "€130" in await tab.run("document.querySelector('main').innerText")
            await tab.open(f"{url}/console/events/{event}/guests")
            await check_page(tab)
            counts = await tab.run("[...document.querySelectorAll('.invited dd')].map((dd) => dd.innerText)")
            assert counts == ["1", "1", "0"]  # accepted, declined, no reply
            await tab.follow("Show all")
            await check_page(tab)
