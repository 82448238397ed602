"""Browser test of editing ticket types and access codes on the console's Tickets page."""

from __future__ import annotations

from tests.support.console.in_browser import check_page, served_console
from veltrix.formats.texts import texts


async def test_ticket_type_with_early_price_is_added_and_access_code_added_and_deleted(tab):
    async with served_console() as (platform, url, link):
        event = await platform.open_event(payment={"at_door": True})
        await tab.emulate(width=320, dark=True, language="en")
        await tab.open(link)
        await tab.follow(texts("en", "console")["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/tickets")
        await tab.open_dialog("Change: VAT")
        await tab.fill({"Rate included in your prices (%)": "19"})
        await check_page(tab)
        await tab.follow("Save")

        await tab.follow("Add ticket")
        await tab.fill({"Name": "Crew", "Price (EUR)": "20"})
        await tab.click("More options")
        await tab.follow("Early-bird price")
        await tab.until("document.activeElement.name?.endsWith('s0.price')")
        await tab.type("15")
        await tab.fill({"Or until this many sell": "2"})
        await check_page(tab)
        await tab.press("Enter", leaves=True)
        ticket_types = (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"]
        assert [(added["price"]["amount_minor"], added["tax_percent"]) for added in ticket_types[-2:]] == [
            (1500, 19),
            (2000, 19),
        ]

        await tab.click("Add more")
        await tab.run("document.querySelector('[href*=\"add=c\"]').focus()")
        await tab.press("Enter", leaves=True)
        await tab.fill({"Code": "CREW"})
        await check_page(tab)
        await tab.follow("Save")
        await tab.click("More: CREW")
        await tab.open_dialog("Delete")
        await tab.follow("Delete")
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["access_codes"] == []
        await check_page(tab)
