"""Ada has bought a table for four, and has passed one seat on to Bob. The door keeps the two apart."""

from tests.support.browser import browser
from tests.support.console.door_page import scan, wait_on_page
from tests.support.console.in_browser import served_console
from tests.support.platform import new_idempotency_key, order_body

COUNT = "document.querySelector('[data-part=count]').textContent"


async def test_a_transferred_seat_is_admitted_only_with_its_holders_code(tmp_path):
    with browser(tmp_path) as tab:
        async with served_console() as (platform, url, sign_in_url):
            table = {"key": "table", "title": "Table", "admits": 4, "pools": ["seats"]}
            event = await platform.open_event(
                passing_on=True, pools=[{"key": "seats", "capacity": 8}], categories=[table]
            )
            ada = (
                await platform.register(event, order_body("Ada") | {"seats": [{"category": "table"}]})
            ).json()
            first, old_code, *_ = (seat["ticket"] for seat in ada["registration"]["seats"])
            transfer = await platform.public.post(
                f"/v1/registrations/{ada['link']}/transfer",
                json={"contact": order_body("Bob")["contact"], "seat": 2},
                headers={"idempotency-key": new_idempotency_key()},
            )
            assert transfer.is_success, transfer.text
            new_code = platform.signer.ticket_code(event, 2, 2)
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in_url)
            await tab.leave("document.querySelector('main button').click()")
            await tab.open(f"{url}/console/events/{event}/door")
            await tab.follow("Start check-in")
            await wait_on_page(tab, f"{COUNT}.startsWith('0 of 4')")

            kind, message = await scan(tab, old_code)
            assert (kind, "Passed on to somebody else" in message) == ("no", True)
            assert "Bob" not in message and "e-mail" not in message

            kind, message = await scan(tab, first, message)
            assert (kind, "Check in 2 more of this group" in message) == ("yes", True), message
            kind, message = await scan(tab, new_code, message)
            assert (kind, "Bob" in message, "more of this" in message) == ("yes", True, False), message
