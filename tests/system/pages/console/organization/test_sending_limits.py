"""Browser test of a mail account's sending limits, at phone width."""

from __future__ import annotations

from tests.support.console.in_browser import check_page, served_console


async def test_an_owner_enters_a_limit_and_sees_waiting_invitations(tab):
    """Six invitations exceed the limit of five mails a day."""
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=320, dark=False, language="en", height=1700)
        event = await platform.open_event()
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/mail-account?edit=1")
        await check_page(tab)
        for section in ("Sending limits", "Bounces", "Microsoft 365"):
            await tab.click(section)
        await tab.fill(
            {"Sender address": "club@example.org", "SMTP server": "127.0.0.1", "Password": "secret"}
        )
        await tab.fill({"Per day": "5", "IMAP server (optional)": "127.0.0.1"})
        await check_page(tab)
        await tab.follow("Save and test")
        assert "5 a day" in await tab.run("document.body.innerText")
        await check_page(tab)
        addresses = ", ".join(f"guest{number}@example.org" for number in range(6))
        await platform.organizer.post(f"/v1/events/{event}/invitations", json={"addresses": addresses})
        for page in ("invitations", "guests"):
            await tab.open(f"{url}/console/events/{event}/{page}")
            assert "Waiting" in await tab.run("document.body.innerText")
            await check_page(tab)
