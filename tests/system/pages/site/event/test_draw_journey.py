"""Browser test of a ticket draw (lottery), from entering to verifying the result, at phone width."""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.platform import EVENT, running_platform
from tests.support.serving import served
from tests.support.site.entrants import mail_code, open_draw, pass_time

PAGE_TEXT = "document.body.innerText"


async def test_entrant_confirms_wins_and_verifies_the_draw(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        payment = {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000"}}
        event = await open_draw(
            platform, seats=4, payment=payment, seats_per_registration=4, categories=EVENT["categories"][:1]
        )
        with browser(tmp_path) as tab:

            async def assert_shows(text):
                await tab.until(f"{PAGE_TEXT}.includes({text!r})")
                assert await tab.violations() == []
                assert await tab.off_screen() == []

            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}")
            await assert_shows("Entering early gives you no advantage.")
            await tab.follow("Enter the draw")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await assert_shows("You pay only if you get tickets.")
            await tab.leave("document.getElementById('order').click()")
            await assert_shows("You’re not in the draw yet.")

            entry_url = url + await tab.run("location.pathname")
            [entry] = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
            await tab.open(f"{entry_url}?code={await mail_code(platform, entry['id'])}")
            await tab.follow("Yes, confirm my entry")
            await assert_shows("You’re in the draw")

            await pass_time(platform, event, "finished_ms")  # until the draw has finished
            await tab.leave(f"Date.now = () => {platform.clock.now_ms()}; 0")  # the phone's time passes too
            assert await tab.run("document.querySelector('h1').innerText") == "You won the draw"
            await assert_shows("Please transfer")
            await tab.follow("Check the draw")
            await assert_shows("place 1")
