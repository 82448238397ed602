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

ADD_RENTAL_MAT = "document.querySelector('[data-key=mat] button:last-of-type').click()"
SHOW_CODE_FIELD = "document.querySelector('[data-reveal]').click()"
SEAT_MAP_IS_READY = "document.querySelector('.seat-map [aria-live]')?.textContent"
MOVE_ONE_SEAT_RIGHT = "document.querySelector('[data-shift=\"1\"]').click()"


async def test_buyer_orders_all_dates_with_add_ons_and_a_seat_on_a_phone(tmp_path):
    """The discount code, time slots, add-ons, reserved seat and payment method apply to all three dates.

    Each date costs €20 for the class, €3 for a mat and €9 for a massage. The code MEMBER halves the total of
    €96. `YOGA` defines this code and the capacities, and `THEATRE` adds a seating plan.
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
            await tick("entry/2")  # the second entry slot
            await tab.run(ADD_RENTAL_MAT)
            await tab.run(SHOW_CODE_FIELD)
            await tab.fill({"Code": "MEMBER"})
            await tab.follow("Apply")
            await check_page(tab)
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.follow("Choose seats")
            await tab.until(SEAT_MAP_IS_READY)
            await tab.run(MOVE_ONE_SEAT_RIGHT)
            await tick("massage/3")
            await tab.until("document.getElementById('total').textContent == '€48.00'")
            await tick("transfer")
            await check_page(tab)
            await tab.follow("Buy now")
            await check_page(tab)
            assert "€48" in await tab.run("document.querySelector('h1').textContent")
            assert tab.errors == []
        tickets = [order["seats"][0] for order in await last_orders(platform, events)]
        # `spot` is the reserved seat: the one next to the seat that the map suggested.
        assert [ticket["spot"] for ticket in tickets] == ["Stalls/A/5"] * 3
