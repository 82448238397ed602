"""Browser tests of parsing loosely formatted input: pasted ticket codes and buyer-chosen prices."""

import json
from pathlib import Path
from random import Random

import veltrix
from tests.support.browser import browser
from tests.support.pasted_values import TICKET, decorated, grouped
from tests.support.platform import running_platform
from tests.support.serving import served
from tests.support.site.ticket_form import registrations

SOURCE = Path(veltrix.__file__).parent
TOTAL = "document.getElementById('total').textContent"


async def test_check_in_script_extracts_ticket_codes_from_pasted_text(tmp_path):
    random = Random(1)
    tickets = json.dumps([decorated(random, grouped(random, TICKET), ("Code: ",)) for _ in range(100)])
    door_script = (SOURCE / "pages/console/door/assets/door_list.js").read_text()
    door_script = door_script.replace("\nexport ", "\n").replace("\nimport ", "\n// ")
    with browser(tmp_path) as tab:
        scans = await tab.run(f"{{ {door_script}; {tickets}.map((text) => readScan(text)?.ticket) }}")
    assert set(scans) == {TICKET}


async def test_price_with_a_decimal_comma_is_accepted_and_an_ambiguous_one_refused(tmp_path):
    ticket_type = {"key": "std", "title": "Evening", "price": {"amount_minor": 2000}, "minimum_minor": 500}
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(categories=[ticket_type], payment={"at_door": True})
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/e/{event}?lang=en&step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org", "Your price": "12.500"})
            await tab.follow("Buy now")
            assert "two amounts" in await tab.run("document.body.innerText")
            await tab.run("document.getElementById('s0.price.std').select()")
            await tab.type("12,50 €")
            await tab.until(f"{TOTAL} === '€12.50'")
            await tab.follow("Buy now")
        (order,) = await registrations(platform, event)
        assert order["seats"][0]["price"]["amount_minor"] == 1250
