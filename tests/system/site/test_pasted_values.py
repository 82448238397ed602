"""The scripts of the event page and the door read pasted values as the server does."""

import json
from pathlib import Path
from random import Random

import veltrix
from tests.support.browser import browser
from tests.support.house import a_house
from tests.support.pasted_values import AMOUNTS, TICKET, decorated, grouped
from tests.support.serving import served
from tests.support.site.ticket_form import registrations
from veltrix.formatting.number_parsing import amount_rules, parse_amount

SOURCE = Path(veltrix.__file__).parent
FILL_IN = """(price) => {
  for (const [id, value] of [["name", "Ada"], ["email", "ada@example.org"], ["s0.price.std", price]]) {
    const field = Object.assign(document.getElementById(id), { value });
    field.dispatchEvent(new Event("change", { bubbles: true }));
  }
  return document.getElementById("total").textContent;
}"""


async def test_scripts_read_what_the_server_reads(tmp_path):
    """The table of amounts and decorated ticket codes; and of random texts, no amount is read otherwise."""
    random = Random(1)
    parts = [*"0011259..,,' -:€", "000", "250", "EUR", "Fr."]
    cases = [case[:3] for case in AMOUNTS] + [
        ("".join(random.choices(parts, k=random.randint(1, 6))), currency, language)
        for currency in ("EUR", "JPY", "KWD")
        for language in ("en", "de") * 500
    ]
    arguments = json.dumps([(text, amount_rules(currency, language)) for text, currency, language in cases])
    tickets = json.dumps([decorated(random, grouped(random, TICKET), ("Code: ",)) for _ in range(100)])
    amount_script = (SOURCE / "site/event/assets/amount.js").read_text()
    door_script = (SOURCE / "console/door/assets/door_list.js").read_text()
    door_script = door_script.replace("\nexport ", "\n").replace("\nimport ", "\n// ")
    with browser(tmp_path) as tab:
        amounts = await tab.run(f"{{ {amount_script}; {arguments}.map((pair) => readAmount(...pair)) }}")
        scans = await tab.run(f"{{ {door_script}; {tickets}.map((text) => readScan(text)?.ticket) }}")
    assert amounts[: len(AMOUNTS)] == [case[3] for case in AMOUNTS]
    read = {case: minor for case, minor in zip(cases, amounts, strict=True) if minor is not None}
    assert read == {case: parse_amount(*case) for case in read}
    assert set(scans) == {TICKET}


async def test_a_chosen_price_keeps_its_comma(tmp_path):
    """The total shows it and the order has it. An ambiguous one is explained, and nothing is booked."""
    chosen = {"key": "std", "title": "Evening", "price": {"amount_minor": 2000}, "minimum_minor": 500}
    async with a_house() as house, served(house) as url:
        event = await house.open_event(categories=[chosen], payment={"at_door": True})
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/e/{event}?lang=en")
            for typed, total, answer in (("12.500", "…", "two amounts"), ("12,50 €", "€12.50", "€12.50")):
                assert await tab.run(f"({FILL_IN})({json.dumps(typed)})") == total
                await tab.leave('document.getElementById("form").requestSubmit()')
                assert answer in await tab.run("document.body.innerText")
        (made,) = await registrations(house, event)
        assert made["seats"][0]["price"]["amount_minor"] == 1250
