"""Browser test of approving and declining applications, which are orders that need the organizer's
approval.
"""

from __future__ import annotations

from tests.support.console.in_browser import check_page, served_console
from tests.support.platform import order_body
from veltrix.formats.texts import texts


async def test_organizer_declines_one_application_with_a_note_and_approves_another(tab):
    labels = texts("en", "console")
    application_labels = labels["applications"]
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=390, dark=False, language="en")
        event = await platform.open_event(needs_approval=True)
        grace_link = (await platform.register(event, order_body("Grace"))).json()["link"]
        ada_link = (await platform.register(event, order_body("Ada"))).json()["link"]
        await tab.open(sign_in_link)
        await tab.follow(labels["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/guests")
        await check_page(tab)
        await tab.open_dialog(f"{application_labels['decline']}: Grace")
        await tab.fill({f"{application_labels['note']} (optional)": "Next year!"})
        await check_page(tab)
        await tab.follow(application_labels["decline"])
        await tab.follow(f"{application_labels['approve']}: Ada")
        await check_page(tab)
        await tab.open(f"{url}/r/{grace_link}")
        assert "Next year!" in await tab.run("document.body.innerText")
        await tab.open(f"{url}/r/{ada_link}")
        assert "You’ve applied" not in await tab.run("document.body.innerText")
