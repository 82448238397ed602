"""Browser test that long names of workshops and invoices push no amount off a phone's screen."""

import pytest

from tests.support.console.in_browser import check_page, served_console
from tests.support.invoices.business import ADDRESS, SELLER, request_invoice
from tests.support.site.purchases import SUMMIT, SUMMIT_ORDER

RIGHTMOST_NUMBER = """Math.max(
  ...[...document.querySelectorAll("main .number")].map((number) => number.getBoundingClientRect().right)
)"""


@pytest.mark.parametrize("page", ["reports", "people/{order}"])
async def test_all_amounts_of_a_conference_are_on_the_screen(tab, page):
    taxed = [ticket_type | {"tax_percent": 19} for ticket_type in SUMMIT["categories"]]
    async with served_console() as (platform, url, sign_in_link):
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await platform.open_event(**SUMMIT | {"categories": taxed})
        await platform.organizer.put(
            f"/v1/events/{event}/invoice-prefix", json={"prefix": "MAKER-SUMMIT-2031-"}
        )
        order = (await platform.register(event, SUMMIT_ORDER)).json()["registration"]["id"]
        for name in ("A Company", "Another Company"):
            await request_invoice(platform, order, ADDRESS | {"name": name})
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/events/{event}/{page.format(order=order)}")
        assert 0 < await tab.run(RIGHTMOST_NUMBER) <= 320
        await check_page(tab)
