"""Browser test of ordering all three dates of a series (a repeating event) in one checkout."""

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.seats import THEATRE
from tests.support.series.subscriptions import (
    MASSAGE,
    MAT,
    STANDARD,
    YOGA,
    last_orders,
    slot_row,
    three_dates,
)


async def test_buyer_orders_all_dates_with_add_ons_and_a_seat_on_a_phone(tmp_path):
    """A discount code, an entry time slot, add-ons, a seat (`spot`) and a bank transfer apply to all
    dates.
    """
    programme = [slot_row("entry", "std"), slot_row("massage", "massage")]
    async with served_console() as (platform, url, _):
        path, events = await three_dates(
            platform, **YOGA | THEATRE | {"categories": [STANDARD, MAT, MASSAGE], "programme": programme}
        )
        with browser(tmp_path) as tab:

            async def tick(value):
                await tab.run(f"document.querySelector('[value=\"{value}\"]').click()")

            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(url + path)
            await tab.follow("Select all")
            await tick("entry/2")
            await tab.run("document.querySelector('[data-key=mat] button:last-of-type').click()")
            await tab.run("document.querySelector('[data-reveal]').click()")
            await tab.fill({"Code": "MEMBER"})
            await tab.follow("Apply")
            await check_page(tab)
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.follow("Choose seats")
            await tab.until("document.querySelector('.seat-map [aria-live]')?.textContent")
            await tab.run("document.querySelector('[data-shift=\"1\"]').click()")
            await tick("massage/3")
            await tab.until("document.getElementById('total').textContent == '€48.00'")
            await tick("transfer")
            await check_page(tab)
            await tab.follow("Buy now")
            await check_page(tab)
            assert "€48" in await tab.run("document.querySelector('h1').textContent")
            assert tab.errors == []
        tickets = [order["seats"][0] for order in await last_orders(platform, events)]
        assert [ticket["spot"] for ticket in tickets] == ["Stalls/A/5"] * 3
