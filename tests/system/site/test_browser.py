"""The pages in a real browser: axe finds nothing wrong, and the script does what the form does without it."""

from __future__ import annotations

import json
import re
from typing import Any
from urllib.parse import parse_qsl

from tests.support.browser import Browser, browser
from tests.support.house import House, a_house, person
from tests.support.invoices.business import TAXED, a_business
from tests.support.serving import served
from tests.support.site.conference import ACCOUNT, BOB, conference
from tests.support.site.ticket_form import CONFERENCE, KINDS
from veltrix.domain import limits

CHOICE = {"a": "A", "b": "B"}
QUESTIONS = [
    {
        "key": "diet",
        "label": "Diet?",
        "scope": "seat",
        "kind": "multiple",
        "choices": CHOICE,
        "categories": ["eat"],
    },
    *({"key": kind, "label": kind, "kind": kind} for kind in KINDS),
]
OFFERED: dict[str, Any] = CONFERENCE | {
    "form": {"version": 1, "questions": QUESTIONS},
    "payment": {"at_door": True, "transfer": ACCOUNT},
    "attendee_names": True,
    "access_codes": [{"code": "HALF", "categories": ["conf"], "discount": {"percent": 50}, "uses": 1}],
}
LOOKS = ((1280, False), (390, True))
FEWER = """document.querySelectorAll(".operation ~ .operation").forEach((each) => each.remove())"""
"""Leaves one operation of each section in the API's description, whose 17,000 elements are alike."""
FILL_IN = """
const form = document.getElementById("form");
const set = (id, value) => {
  const field = document.getElementById(id);
  field.value = value;
  field.dispatchEvent(new Event("change", { bubbles: true }));
};
set("name", "Ada");
set("email", "ada@example.org");
for (const id of ["s0.go", "s0.eat", "q.consent", "payment.at_door"]) document.getElementById(id).click();
document.getElementById("s0.q.diet.b").click();
set("s1.attendee", "Bob");
set("s1.email", "bob@example.org");
set("q.country", "DE");
"""
DRAWN = '/id="total"[^>]*>([^<]*)/'
SENT = """JSON.stringify({
  sent: new URLSearchParams(new FormData(document.getElementById("form"))).toString(),
  total: document.getElementById("total").textContent,
})"""


async def pages_of(house: House) -> list[str]:
    """The address of every kind of page."""
    made, path = await conference(house, {"category": "conf", "addons": ["rust", "eat"]}, BOB, **OFFERED)
    event, seats = made["registration"]["event"], made["registration"]["seats"]
    offered = await house.public.post(
        f"/v1{path.replace('/r/', '/registrations/')}/offers", json={"seat": seats[0]["number"]}
    )
    own = house.signer.seat_link(made["registration"]["id"], seats[1]["number"], 1)
    full = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
    seated, waiting = [(await house.register(full, person(name))).json()["link"] for name in ("Eve", "Bob")]
    return [
        "/", "/docs", f"/e/{event}?seats=2&code=half", f"/e/{event}?seats=5", f"/e/{full}", "/e/evt_x",
        "/e/acme", path, f"{path}/change", f"{path}/mail", f"/r/{seated}/tickets", f"/r/{own}",
        f"/r/{own}/change", f"/r/{waiting}", f"{path}/details", f"{path}/offer", f"{path}/cancel",
        f"/o/{offered.json()['offer']}", f"/o/{offered.json()['offer'][:-1]}", f"/tickets/{event}?done=sent",
    ]  # fmt: skip


async def test_axe_finds_nothing(tmp_path, full):
    """On no page, wide or narrow, by day or by night. Without --full each is looked at in one way."""
    async with a_house() as house:
        paths = await pages_of(house)
        async with served(house) as url:
            with browser(tmp_path) as tab:
                for number, path in enumerate(paths):
                    await tab.open(url + path)
                    if not full:
                        await tab.run(FEWER)
                    for width, dark in LOOKS if full else [LOOKS[number % len(LOOKS)]]:
                        await tab.look(width=width, dark=dark)
                        assert await tab.violations() == [], path
                        assert await tab.run("location.href") == url + path
                        assert await tab.run("document.documentElement.scrollWidth <= innerWidth"), path


TYPED = """JSON.stringify(Object.fromEntries([...new FormData(document.getElementById("form"))]
  .filter(([name]) => name !== "terms")))"""


async def test_nothing_typed_is_lost(tmp_path):
    """Tickets come and go without the server, answers are copied with one tap, and a reload changes nothing.
    Two tickets about which nothing is asked fit on one screen of a phone."""
    diet = {"key": "diet", "label": "Diet?", "scope": "seat", "required": True}
    many = [{"key": "main", "capacity": 90}]
    async with a_house() as house, served(house) as url:
        event = await house.open_event(pools=many, form={"version": 1, "questions": [diet]})
        simple = await house.open_event(pools=many, payment={"at_door": True})
        with browser(tmp_path) as tab:
            await tab.look(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}")
            await tab.click("One more: VIP")
            await tab.fill({"Your name (required)": "Ada", "Diet? (required)": "vegan"})
            await tab.click("Same answers as for ticket 1")
            await tab.click("One less: VIP")
            await tab.click("One more: VIP")
            typed = json.loads(await tab.run(TYPED))
            assert {name: typed[name] for name in ("name", "s0.category", "s1.category", "s1.q.diet")} == {
                "name": "Ada", "s0.category": "std", "s1.category": "vip", "s1.q.diet": "vegan",
            }  # fmt: skip
            assert await tab.run("document.getElementById('total').textContent") == "€124.00"
            await tab.leave("location.reload()")
            assert json.loads(await tab.run(TYPED)) == typed
            await tab.open(f"{url}/e/{simple}")
            await tab.click("One more: Standard")
            assert await tab.run("document.getElementById('register').offsetHeight < 660")


def lengthened(value: Any, name: str = "") -> Any:
    """An event whose texts are as long as they may be, without a place to break them."""
    if isinstance(value, dict):
        kept = {"choices": dict.fromkeys(value.get("choices", ()), "W" * limits.TEXT_MAX_CHARS)}
        return {key: lengthened(each, key) for key, each in value.items()} | (
            kept if "choices" in value else {}
        )
    if isinstance(value, list):
        return [lengthened(each) for each in value]
    longest = {"account_holder": 70} | dict.fromkeys(("title", "summary", "label"), limits.TEXT_MAX_CHARS)
    return "W" * longest[name] if name in longest else value


async def test_nothing_lies_off_the_screen(tmp_path):
    """From 320 px on, with the longest texts that the limits allow, and in parts that open later."""
    long = "W" * limits.NAME_MAX_CHARS
    email = f"{'w' * 64}@{'.'.join(['w' * 60] * 3)}.org"
    friend = {"category": "conf", "attendee": {"name": long, "email": f"b{email[1:]}"}}
    event = lengthened(OFFERED) | {"title": long, "venue": long}
    async with a_house() as house:
        made = await house.open_event(**event)
        body = person() | {"seats": [{"category": "conf", "addons": ["rust"]}, friend]}
        body["contact"] = {"name": long, "email": email}
        sent = await house.register(made, body)
        assert sent.status_code == 201, sent.text
        link, seat = sent.json()["link"], sent.json()["registration"]["seats"][0]["number"]
        body |= {"payment": "at_door", "contact": {"name": long, "email": f"c{email[1:]}"}}
        valid = (await house.register(made, body)).json()
        payer = house.signer.payer(valid["registration"]["id"], 1)
        offer = (await house.public.post(f"/v1/registrations/{link}/offers", json={"seat": seat})).json()[
            "offer"
        ]
        async with served(house) as url:
            with browser(tmp_path) as tab:
                await tab.look(width=320, dark=False)
                for path in (
                    f"/e/{made}?seats=3", f"/embed/{made}", "/e/acme", f"/r/{link}", f"/r/{link}/change",
                    f"/r/{link}/mail", f"/r/{link}/address", f"/o/{offer}", f"/tickets/{made}", "/tickets",
                    f"/r/{valid['link']}", f"/r/{valid['link']}/tickets", f"/pay/{payer}",
                ):  # fmt: skip
                    await tab.open(url + path)
                    assert await tab.off_screen() == [], path
                    assert (await tab.run("location.pathname")) == path.partition("?")[0]


async def test_the_total_is_the_server_s_in_every_currency(tmp_path):
    """Browsers know other numbers of decimals for some."""
    shown = "document.getElementById('total').textContent"
    drawn = f"fetch(location.href).then((page) => page.text()).then((page) => {DRAWN}.exec(page)[1])"
    async with a_house() as house, served(house) as url:
        with browser(tmp_path) as tab:
            for currency in ("HUF", "RSD", "JPY", "KWD"):
                price = {"amount_minor": 1234500, "currency": currency}
                event = await house.open_event(categories=[{"key": "std", "price": price}])
                await tab.open(f"{url}/e/{event}")
                assert await tab.run(shown) == await tab.run(drawn), currency


async def filled_in(tab: Browser, url: str) -> tuple[dict[str, str], str]:
    """The fields of the form at this address after somebody has filled it in, and the total on the page."""
    await tab.open(url)
    await tab.run(f"(() => {{ {FILL_IN} }})()")
    found = json.loads(await tab.run(SENT))
    return dict(parse_qsl(found["sent"], keep_blank_values=True)), found["total"]


async def test_the_script_sends_what_the_form_sends(tmp_path):
    """Both are the same request: sent by the script and then by the form, it registers once. The total that
    the script shows is the server's."""
    async with a_house() as house:
        event = await house.open_event(**OFFERED)
        async with served(house) as url:
            with browser(tmp_path) as tab:
                fields, total = await filled_in(tab, f"{url}/e/{event}?seats=2&code=half")
                drawn = await house.public.post(f"/e/{event}?lang=en", data=fields | {"redraw": "total"})
                assert re.findall(r'id="total"[^>]*>(.*?)<', drawn.text) == [total] == ["€175.00"]
                await tab.leave("document.querySelector('#form > button[type=submit]').click()")
                path, language = await tab.run("[location.pathname, navigator.languages.join()]")
        again = await house.public.post(
            f"/e/{event}?lang=en", data=fields, headers={"accept-language": language}
        )
        assert again.status_code == 303, again.text
        assert again.headers["location"].startswith(path)
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [seat["category"] for seat in row["seats"]] == ["conf", "conf", "eat", "go"]
        assert row["seats"][0]["answers"] == {"diet": ["b"]}
        assert row["seats"][1]["attendee"] == {"name": "Bob", "email": "bob@example.org"}
        assert (row["payment"]["method"], row["payment"]["total_minor"]) == ("at_door", 17500)


async def test_the_script_spreads_a_party_across_price_steps(tmp_path):
    """If the early ticket is gone before they order, the page shows the new total and keeps their name."""
    steps = [
        {"key": "early", "pools": ["room", "early"], "price": {"amount_minor": 1500}},
        {"key": "std", "pools": ["room"], "price": {"amount_minor": 2000}, "after": "early"},
    ]
    pools = [{"key": "room", "capacity": 9}, {"key": "early", "capacity": 1}]
    fill_in = """for (const [id, value] of [["name", "Ada"], ["email", "ada@example.org"], ["n.early", 3]]) {
      const field = Object.assign(document.getElementById(id), { value });
      field.dispatchEvent(new Event("change", { bubbles: true }));
    }"""
    order = "document.querySelector('#form > button[type=submit]').click()"
    async with a_house() as house, served(house) as url:
        event = await house.open_event(
            pools=pools, categories=steps, payment={"at_door": True}, waitlist={"size": 5}
        )
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/e/{event}?lang=en")
            await tab.run(fill_in)
            assert json.loads(await tab.run(SENT))["total"] == "€55.00"
            await house.register(event, person("Eve", category="early"))
            await tab.leave(order)
            assert json.loads(await tab.run(SENT))["total"] == "€60.00"
            await tab.leave(order)
        _, row = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["status"], row["payment"]["total_minor"]) == ("confirmed", 6000)


async def test_only_an_invoice_over_a_large_sum_needs_the_address(tmp_path):
    """The form asks for it as soon as the server would refuse the order."""
    vip = TAXED["categories"][0] | {"key": "vip", "price": {"amount_minor": 25001, "currency": "EUR"}}
    async with a_business(categories=[vip]) as (house, event), served(house) as url:
        other = await house.open_event(**(TAXED | {"slug": "other"}))
        with browser(tmp_path) as tab:
            needed = "[...document.querySelectorAll('.buyer :invalid')].map((each) => each.name)"
            await tab.open(f"{url}/e/{other}")
            await tab.click("I need an invoice")
            assert await tab.run(needed) == []
            await tab.open(f"{url}/e/{event}")
            assert await tab.run(needed) == []
            await tab.click("I need an invoice")
            assert await tab.run(needed) == ["invoice.street", "invoice.city"]
            assert tab.errors == []
