"""Browser tests of the box office, the page on which a helper sells tickets at the door with a phone.

A ticket costs €25. The check-in page sets `data-kept` once it is saved for offline use, and `check_page`
asserts that a page fits the screen and is accessible.
"""

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.door_page import scan, wait_on_page
from tests.support.console.in_browser import check_page
from tests.support.platform import order_body
from tests.support.seats import THEATRE
from tests.support.serving import served
from veltrix.lab.simulator.payment_provider import SimulatedProvider


async def assert_shows(tab, text):
    await wait_on_page(tab, f"document.body.innerText.includes({text!r})")
    await check_page(tab)


async def tap_seat(tab, seat):
    await tab.run(f"""{{
        const [x, y] = document.querySelector('option[value="{seat}"]').dataset.point.match(/[0-9]+/g);
        const map = document.querySelector('.seat-map > svg');
        const point = new DOMPoint(x, y).matrixTransform(map.getScreenCTM());
        map.dispatchEvent(new MouseEvent('click', {{clientX: point.x, clientY: point.y}}));
    }}""")


async def open_box_office(tab, platform, url, event):
    link = (await platform.organizer.post(f"/v1/events/{event}/doors")).json()["url"]
    await tab.emulate(width=320, dark=False, language="en")
    await tab.open(url + link[link.index("/door/") :])
    await tab.fill({"Your name": "Tom"})
    await tab.follow("Start")
    await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
    await tab.follow("Box office")


async def add_ticket(tab):
    await tab.run("document.querySelector('[data-step=\"1\"]').click()")


async def test_box_office_cash_adds_up_and_check_in_shows_the_sold_seats(tmp_path):
    """Three cash tickets minus one refund leave €50. With the card sale, three tickets remain valid."""
    with browser(tmp_path) as tab:
        async with running_console() as (platform, _, _), served(platform) as url:
            await platform.wait_for_rules_adoption()
            event = await platform.open_event(payment={"at_door": True}, **THEATRE)
            await open_box_office(tab, platform, url, event)
            codes = await sell_three_tickets(tab)
            await reserve_and_collect(tab)

            await tab.follow("Refund")
            await tab.fill({"Ticket code": codes[2]})
            await tab.follow("Next")
            await tab.follow("Refund the ticket")
            await assert_shows(tab, "€25 in cash")
            await tab.follow("Summary")
            await assert_shows(tab, "€50 in cash")

            await tab.follow("Check-in")
            await wait_on_page(
                tab, "document.querySelector('[data-part=count]').innerText.includes('0 of 3')"
            )
            await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
            _, message = await scan(tab, codes[0])
            assert "Stalls · Row B, seat 2" in message
            await tab.offline(True)
            assert "Stalls · Row B, seat 3" in (await scan(tab, codes[1], message))[1]


async def sell_three_tickets(tab):
    """Sell three seats for cash, and return the ticket codes."""
    for _ in range(3):
        await add_ticket(tab)
    await wait_on_page(tab, "document.querySelector('.total').innerText.includes('€75')")
    await tab.follow("Change seats")
    await tap_seat(tab, "Stalls/B/3")
    await assert_shows(tab, "Row B, seats 2")
    await tab.follow("Cash")
    await tab.click("Show QR code")
    await assert_shows(tab, "Change from €80")
    return await tab.run("[...document.querySelectorAll('#tickets code')].map((code) => code.innerText)")


async def reserve_and_collect(tab):
    await tab.follow("Next sale")
    await add_ticket(tab)
    await tab.click("Reserve under a name")
    await tab.fill({"Name": "Ada"})
    await tab.follow("Reserve")
    await tab.follow("Reserved")
    await assert_shows(tab, "Ada")
    await tab.follow("Ada")
    await assert_shows(tab, "To pay: €25")
    await tab.follow("Card")
    await wait_on_page(tab, "document.body.innerText.includes('€25 by card')")


async def test_the_sale_notices_a_payment_made_elsewhere(tmp_path):
    """The cashier presses nothing while the buyer pays by phone."""
    providers = {"stripe": SimulatedProvider()}
    with browser(tmp_path) as tab:
        async with running_console(payment_providers=providers) as (platform, _, _), served(platform) as url:
            await platform.wait_for_rules_adoption()
            await platform.organizer.put(
                "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
            )
            event = await platform.open_event(payment={"online": {}, "at_door": True}, **THEATRE)
            await open_box_office(tab, platform, url, event)
            await add_ticket(tab)
            await tab.follow("Pay by phone")
            sale = (await tab.run("location.pathname")).rpartition("/")[2]
            paid = await platform.organizer.post(
                f"/v1/registrations/{sale}/payments", json={"amount_minor": 2500}
            )
            paid.raise_for_status()
            await wait_on_page(
                tab, "document.querySelector('#tickets code') && !document.querySelector('.total')"
            )


async def test_check_in_names_the_table_of_a_guest(tmp_path):
    with browser(tmp_path) as tab:
        async with running_console() as (platform, _, _), served(platform) as url:
            await platform.wait_for_rules_adoption()
            event = await platform.open_event(
                payment={"at_door": True}, pools=[{"key": "main", "capacity": 8}], hall="[main]\n#5: 1-8"
            )
            (ticket,) = (await platform.register(event, order_body())).json()["registration"]["seats"]
            await open_box_office(tab, platform, url, event)
            await tab.follow("Check-in")
            await wait_on_page(tab, "document.querySelector('[data-door]').dataset.kept")
            assert "Table 5, seat 1" in (await scan(tab, ticket["ticket"]))[1]
