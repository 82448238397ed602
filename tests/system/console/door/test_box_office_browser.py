"""Browser tests of the box office at phone width: sales, reservations, refunds and the cash summary."""

from tests.support.browser import browser
from tests.support.console.browsing import a_console
from tests.support.console.door_page import scan, seen
from tests.support.console.in_browser import look
from tests.support.serving import served
from tests.support.spots import THEATRE
from veltrix.lab.simulator.payment_provider import SimulatedProvider


async def shows(tab, text):
    await seen(tab, f"document.body.innerText.includes({text!r})")
    await look(tab)


async def tap(tab, spot):
    await tab.run(f"""{{
        const [x, y] = document.querySelector('option[value="{spot}"]').dataset.point.match(/[0-9]+/g);
        const map = document.querySelector('.seat-map > svg');
        const point = new DOMPoint(x, y).matrixTransform(map.getScreenCTM());
        map.dispatchEvent(new MouseEvent('click', {{clientX: point.x, clientY: point.y}}));
    }}""")


async def open_box_office(tab, house, url, event):
    link = (await house.organizer.post(f"/v1/events/{event}/doors")).json()["url"]
    await tab.look(width=320, dark=False, language="en")
    await tab.open(url + link[link.index("/door/") :])
    await tab.fill({"Your name": "Tom"})
    await tab.follow("Start")
    await seen(tab, "document.querySelector('[data-door]').dataset.kept")
    await tab.follow("Box office")


async def add_ticket(tab):
    await tab.run("document.querySelector('[data-step=\"1\"]').click()")


async def test_box_office_cash_adds_up_and_check_in_shows_the_sold_seats(tmp_path):
    with browser(tmp_path) as tab:
        async with a_console() as (house, _, _), served(house) as url:
            await house.adopted()
            event = await house.open_event(payment={"at_door": True}, **THEATRE)
            await open_box_office(tab, house, url, event)
            codes = await sell_three(tab)
            await reserve_and_collect(tab)

            await tab.follow("Refund")
            await tab.fill({"Ticket code": codes[2]})
            await tab.follow("Next")
            await tab.follow("Refund the ticket")
            await shows(tab, "€25 in cash")
            await tab.follow("Summary")
            await shows(tab, "€50 in cash")

            await tab.follow("Check-in")
            await seen(tab, "document.querySelector('[data-part=count]').innerText.includes('0 of 3')")
            await seen(tab, "document.querySelector('[data-door]').dataset.kept")
            _, message = await scan(tab, codes[0])
            assert "Stalls · Row B, seat 2" in message
            await tab.offline(True)
            assert "Stalls · Row B, seat 3" in (await scan(tab, codes[1], message))[1]


async def sell_three(tab):
    for _ in range(3):
        await add_ticket(tab)
    await seen(tab, "document.querySelector('.total').innerText.includes('€75')")
    await tab.follow("Change seats")
    await tap(tab, "Stalls/B/3")
    await shows(tab, "Row B, seats 2")
    await tab.follow("Cash")
    await tab.click("Show QR code")
    await shows(tab, "Change from €80")
    return await tab.run("[...document.querySelectorAll('#tickets code')].map((code) => code.innerText)")


async def reserve_and_collect(tab):
    await tab.follow("Next sale")
    await add_ticket(tab)
    await tab.click("Reserve under a name")
    await tab.fill({"Name": "Ada"})
    await tab.follow("Reserve")
    await tab.follow("Reserved")
    await shows(tab, "Ada")
    await tab.follow("Ada")
    await shows(tab, "To pay: €25")
    await tab.follow("Card")
    await seen(tab, "document.body.innerText.includes('€25 by card')")


async def test_the_sale_notices_a_payment_made_elsewhere(tmp_path):
    """The cashier presses nothing while the buyer pays by phone."""
    providers = {"stripe": SimulatedProvider()}
    with browser(tmp_path) as tab:
        async with a_console(payment_providers=providers) as (house, _, _), served(house) as url:
            await house.adopted()
            await house.organizer.put(
                "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
            )
            event = await house.open_event(payment={"online": {}, "at_door": True}, **THEATRE)
            await open_box_office(tab, house, url, event)
            await add_ticket(tab)
            await tab.follow("Pay by phone")
            sale = (await tab.run("location.pathname")).rpartition("/")[2]
            paid = await house.organizer.post(
                f"/v1/registrations/{sale}/payments", json={"amount_minor": 2500}
            )
            paid.raise_for_status()
            await seen(tab, "document.querySelector('#tickets code') && !document.querySelector('.total')")
