"""Browser tests of the public pages: accessibility (axe), layout, and the checkout with and without
JavaScript.

`/e/` is an event's page, `/r/` an order's, and `/o/` an offer to transfer a ticket. In forms and URLs,
`n.std` is the number of tickets of the type `std`, `s0.` prefixes the first ticket's fields, `q.` a question
and `a.` an add-on. By default, `std` costs €25 and `vip` €99.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.browser import Browser, browser
from tests.support.invoices.business import TAXED_EVENT, invoicing_platform
from tests.support.payments.shop import eventually
from tests.support.platform import Platform, fast_settings, order_body, running_platform
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series
from tests.support.serving import served, served_app
from tests.support.site.conference import ACCOUNT, BOB, conference
from tests.support.site.ticket_form import CONFERENCE, KINDS, displayed_total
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
FULL_EVENT: dict[str, Any] = CONFERENCE | {
    "form": {"version": 1, "questions": QUESTIONS},
    "payment": {"at_door": True, "transfer": ACCOUNT},
    "attendee_names": True,
    "access_codes": [{"code": "HALF", "categories": ["conf"], "discount": {"percent": 50}, "uses": 1}],
}
VIEWPORTS = ((1280, False), (390, True))
"""Pairs of the width in pixels and whether dark mode is on."""
TRIM_API_DOCS = """document.querySelectorAll(".operation ~ .operation").forEach((node) => node.remove())"""
"""JavaScript that keeps one operation per section of the API reference, which has 17,000 similar elements."""
TOTAL = "document.getElementById('total').textContent"
FORM_DATA = "Object.fromEntries(new FormData(document.getElementById('form')))"


async def tick(tab: Browser, name: str, value: str = "true") -> None:
    await tab.run(f'document.querySelector(\'[name="{name}"][value="{value}"]\').click()')


async def type_in(tab: Browser, fields: dict[str, str]) -> None:
    for name, text in fields.items():
        await tab.run(f"document.getElementById('{name}').select()")
        await tab.type(text)


async def sample_paths(platform: Platform) -> list[str]:
    """Create sample data, and return a path for every kind of page."""
    order, path = await conference(
        platform, {"category": "conf", "addons": ["rust", "eat"]}, BOB, **FULL_EVENT
    )
    event, tickets = order["registration"]["event"], order["registration"]["seats"]
    offer_response = await platform.public.post(
        f"/v1{path.replace('/r/', '/registrations/')}/offers", json={"seat": tickets[0]["number"]}
    )
    ticket_link = platform.signer.ticket_link(order["registration"]["id"], tickets[1]["number"], holder=1)
    sold_out_event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
    free_event = await platform.open_event(categories=[{"key": "free"}])
    confirmed_link, waitlisted_link = [
        (await platform.register(sold_out_event, order_body(name))).json()["link"] for name in ("Eve", "Bob")
    ]
    return [
        "/",
        "/docs",
        f"/e/{event}?seats=2&code=half",
        f"/e/{event}?n.conf=3&n.eat=1&step=details",
        f"/e/{sold_out_event}",
        f"/e/{sold_out_event}?step=details",
        f"/e/{free_event}",
        "/docs?operation=register",
        "/e/evt_x",
        "/e/acme",
        path,
        f"{path}/change",
        f"{path}/mail",
        f"/r/{confirmed_link}/tickets",
        f"/r/{ticket_link}",
        f"/r/{ticket_link}/change",
        f"/r/{waitlisted_link}",
        f"{path}/details",
        f"{path}/offer",
        f"{path}/cancel",
        f"/o/{offer_response.json()['offer']}",
        f"/o/{offer_response.json()['offer'][:-1]}",
        f"/tickets/{event}?done=sent",
        "/docs?q=refund",
        "/docs/organizers/payments.md",
    ]


async def test_public_pages_have_no_accessibility_violations(tmp_path, full):
    """Without --full, each page is checked in only one of the viewports."""
    async with running_platform() as platform:
        paths = await sample_paths(platform)
        async with served(platform) as url:
            with browser(tmp_path) as tab:
                for number, path in enumerate(paths):
                    await tab.open(url + path)
                    if not full:
                        await tab.run(TRIM_API_DOCS)
                    for width, dark in VIEWPORTS if full else [VIEWPORTS[number % len(VIEWPORTS)]]:
                        await tab.emulate(width=width, dark=dark)
                        assert await tab.violations() == [], path
                        assert await tab.run("location.href") == url + path
                        assert await tab.run("document.documentElement.scrollWidth <= innerWidth"), path


async def test_checkout_keeps_input_across_reloads_language_changes_and_going_back(tmp_path):
    """The test also checks that an order of two tickets without questions fits on one phone screen."""
    diet = {"key": "diet", "label": "Diet?", "scope": "seat", "required": True}
    pools = [{"key": "main", "capacity": 90}]
    typed = {"name": "Ada", "s0.category": "std", "s1.category": "vip", "s1.q.diet": "vegan"}
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(pools=pools, form={"version": 1, "questions": [diet]})
        simple_event = await platform.open_event(pools=pools, payment={"at_door": True})
        with browser(tmp_path) as tab:

            async def add_ticket(type_key: str) -> None:
                await tab.run(f"document.querySelector('[data-key={type_key}] [data-step=\"1\"]').click()")

            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}")
            await add_ticket("vip")
            assert await tab.run(TOTAL) == "€99.00", "nothing was preselected"
            await add_ticket("std")
            await tab.leave("location.reload()")
            assert await tab.run(TOTAL) == "€124.00"
            await tab.follow("Continue")
            await type_in(tab, {"name": "Ada", "s0.q.diet": "vegan"})
            before = await tab.run(FORM_DATA)
            await tab.leave("location.reload()")
            assert await tab.run(FORM_DATA) == before
            await tab.back("document.querySelector('[data-key=vip]')")
            await tab.follow("Continue")
            await tab.follow("Same as ticket 1")
            assert (await tab.run(FORM_DATA)).items() >= typed.items()
            await tab.follow("Tickets")
            await add_ticket("vip")
            await tab.follow("Continue")
            await tab.click("English")
            await tab.follow("Deutsch")
            assert (await tab.run(FORM_DATA)).items() >= (typed | {"s2.category": "vip"}).items()
            await tab.open(f"{url}/e/{simple_event}?n.std=2")
            await tab.click("English")
            await tab.follow("Deutsch")
            await tab.follow("Weiter")
            assert (await tab.run(FORM_DATA))["seats"] == "2"
            assert await tab.run("document.getElementById('order').getBoundingClientRect().bottom < 700")
            assert tab.errors == []


async def test_nothing_typed_is_lost_for_several_dates_or_an_offered_ticket(tmp_path):
    """Input survives a reload, a language change and going back. The total follows a buyer-chosen price."""
    chosen_price = {"categories": [PRICED["categories"][0] | {"minimum_minor": 500}]}
    typed = {"name": "Ada", "email": "ada@example.org"}
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(**TIMES, **PRICED | chosen_price)
        series = await create_weekly_series(platform, event=event)
        registered = (await platform.register(await platform.open_event(passing_on=True))).json()
        offer_body = {"seat": registered["registration"]["seats"][0]["number"]}
        offer = (
            await platform.public.post(f"/v1/registrations/{registered['link']}/offers", json=offer_body)
        ).json()["offer"]
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/acme/{series}/dates")
            await tab.run("[...document.querySelectorAll('[type=checkbox]')].slice(0, 2).map(x => x.click())")
            await tab.leave("location.reload()")
            assert await tab.run("document.querySelectorAll(':checked').length") == 2
            await tab.follow("Continue")
            await type_in(tab, typed | {"s0.price.std": "30"})
            await tab.until(f"{TOTAL} == '€60.00'")
            before = await tab.run(FORM_DATA)
            await tab.leave("location.reload()")
            await tab.until(f"{TOTAL} == '€60.00'")
            assert await tab.run(FORM_DATA) == before
            assert await tab.violations() == []
            await tab.back("document.querySelector('[name=step]')")
            await tab.follow("Continue")
            await tab.follow("Dates")
            await tab.click("English")
            await tab.follow("Deutsch")
            await tab.follow("Weiter")
            await tab.click("Deutsch")
            await tab.follow("English")
            assert (await tab.run(FORM_DATA)).items() >= (typed | {"total": "6000"}).items()
            await tab.follow("Buy now")
            await tab.open(f"{url}/e/acme/{series}/dates?all=1&n.std=1")
            assert (await tab.run(FORM_DATA))["email"] == "", "the next order begins empty"
            await type_in(tab, typed | {"email": "bo@example.org"})
            await tab.follow("Buy now")
            order = await tab.run("location.pathname")
            await tab.back("location.pathname.endsWith('/dates')")
            await tab.leave("location.reload()")
            await tab.follow("Buy now")
            assert await tab.run("location.pathname") == order, "the idempotency key must be reused"
            await tab.open(f"{url}/o/{offer}")
            await type_in(tab, typed)
            await tab.leave("location.reload()")
            assert (await tab.run(FORM_DATA)).items() >= typed.items()
            assert tab.errors == []


def with_longest_texts(value: Any, name: str = "") -> Any:
    """Return the event data with its texts replaced by unbreakable ones of maximum length."""
    if isinstance(value, dict):
        long_choices = {"choices": dict.fromkeys(value.get("choices", ()), "W" * limits.TEXT_MAX_CHARS)}
        return {key: with_longest_texts(item, key) for key, item in value.items()} | (
            long_choices if "choices" in value else {}
        )
    if isinstance(value, list):
        return [with_longest_texts(item) for item in value]
    longest = {"account_holder": 70} | dict.fromkeys(("title", "summary", "label"), limits.TEXT_MAX_CHARS)
    return "W" * longest[name] if name in longest else value


async def test_pages_with_the_longest_texts_fit_320_px(tmp_path):
    long_name = "W" * limits.NAME_MAX_CHARS
    email = f"{'w' * 64}@{'.'.join(['w' * 60] * 3)}.org"
    friend = {"category": "conf", "attendee": {"name": long_name, "email": f"b{email[1:]}"}}
    event = with_longest_texts(FULL_EVENT) | {"title": long_name, "venue": long_name}
    async with running_platform() as platform:
        event_id = await platform.open_event(**event)
        body = order_body() | {"seats": [{"category": "conf", "addons": ["rust"]}, friend]}
        body["contact"] = {"name": long_name, "email": email}
        response = await platform.register(event_id, body)
        assert response.status_code == 201, response.text
        link = response.json()["link"]
        ticket_number = response.json()["registration"]["seats"][0]["number"]
        body |= {"payment": "at_door", "contact": {"name": long_name, "email": f"c{email[1:]}"}}
        confirmed_order = (await platform.register(event_id, body)).json()
        payer_token = platform.signer.payer_token(confirmed_order["registration"]["id"], holder=1)
        offer = (
            await platform.public.post(f"/v1/registrations/{link}/offers", json={"seat": ticket_number})
        ).json()["offer"]
        async with served(platform) as url:
            with browser(tmp_path) as tab:
                await tab.emulate(width=320, dark=False)
                for path in (
                    f"/e/{event_id}?n.conf=3&n.eat=1&step=details",
                    f"/e/{event_id}",
                    f"/embed/{event_id}",
                    "/e/acme",
                    f"/r/{link}",
                    f"/r/{link}/change",
                    f"/r/{link}/mail",
                    f"/r/{link}/address",
                    f"/o/{offer}",
                    f"/tickets/{event_id}",
                    "/tickets",
                    f"/r/{confirmed_order['link']}",
                    f"/r/{confirmed_order['link']}/tickets",
                    f"/pay/{payer_token}",
                ):
                    await tab.open(url + path)
                    assert await tab.off_screen() == [], path
                    assert (await tab.run("location.pathname")) == path.partition("?")[0]


async def test_script_formats_the_total_like_the_server_in_every_currency(tmp_path):
    """Browsers use a different number of decimals for some currencies."""
    async with running_platform() as platform, served(platform) as url:
        with browser(tmp_path) as tab:
            for currency in ("HUF", "RSD", "JPY", "KWD"):
                price = {"amount_minor": 1234500, "currency": currency}
                event = await platform.open_event(categories=[{"key": "std", "price": price}])
                await tab.open(f"{url}/e/{event}?lang=en")
                assert await tab.run(TOTAL) == displayed_total(
                    (await platform.public.get(f"/e/{event}")).text
                ), currency


async def test_the_script_sends_what_the_form_sends(tmp_path):
    """Sending the order by script and then as a plain form must register once, so the requests are
    identical.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**FULL_EVENT)
        async with served(platform) as url:
            with browser(tmp_path) as tab:
                await tab.open(f"{url}/e/{event}?n.conf=2&n.go=1&lang=en")
                await tab.click("I have a code")
                await tab.type("half")
                await tab.press("Enter", leaves=True)
                assert await tab.run(TOTAL) == "€150.00"
                await tab.follow("Continue")
                await tick(tab, "s0.a.eat", "eat")
                await tab.until(f"{TOTAL} === '€175.00'")
                for name, value in (("s0.q.diet.b", "true"), ("q.consent", "true"), ("payment", "at_door")):
                    await tick(tab, name, value)
                people = {"name": "Ada", "email": "ada@example.org", "s1.attendee": "Bob"}
                await type_in(tab, people | {"s1.email": "bob@example.org"})
                fields = await tab.run(FORM_DATA)
                await tab.follow("Buy now")
                path, language = await tab.run("[location.pathname, navigator.languages.join()]")
                assert tab.errors == []
        resubmitted = await platform.public.post(
            f"/e/{event}?lang=en", data=fields, headers={"accept-language": language}
        )
        assert resubmitted.status_code == 303, resubmitted.text
        assert resubmitted.headers["location"].startswith(path)
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["category"] for ticket in row["seats"]] == ["conf", "conf", "eat", "go"]
        assert row["seats"][0]["answers"] == {"diet": ["b"]}
        assert row["seats"][1]["attendee"] == {"name": "Bob", "email": "bob@example.org"}
        assert (row["payment"]["method"], row["payment"]["total_minor"]) == ("at_door", 17500)


async def test_group_order_is_repriced_when_the_early_bird_ticket_sells_out(tmp_path):
    """Three tickets cost €15 + 2 * €20, and €60 once Eve has taken the only early-bird ticket."""
    price_tiers = [
        {"key": "early", "pools": ["room", "early"], "price": {"amount_minor": 1500}},
        {"key": "std", "pools": ["room"], "price": {"amount_minor": 2000}, "after": "early"},
    ]
    pools = [{"key": "room", "capacity": 9}, {"key": "early", "capacity": 1}]
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(
            pools=pools, categories=price_tiers, payment={"at_door": True}, waitlist={"size": 5}
        )
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/e/{event}?lang=en")
            for _ in range(2):
                await tab.click("One more")
            assert await tab.run(TOTAL) == "€55.00"
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await platform.register(event, order_body("Eve", ticket_type="early"))
            await tab.follow("Buy now")
            assert await tab.run(TOTAL) == "€60.00"
            await tab.follow("Buy now")
        _, row = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["status"], row["payment"]["total_minor"]) == ("confirmed", 6000)


async def test_only_an_invoice_over_a_large_sum_needs_the_address(tmp_path):
    """An invoice needs the buyer's address above €250. The VIP ticket costs one cent more."""
    vip = TAXED_EVENT["categories"][0] | {"key": "vip", "price": {"amount_minor": 25001, "currency": "EUR"}}
    async with invoicing_platform(categories=[vip]) as (platform, event), served(platform) as url:
        other = await platform.open_event(**(TAXED_EVENT | {"slug": "other"}))
        with browser(tmp_path) as tab:
            invalid_fields = "[...document.querySelectorAll('[aria-invalid]')].map((field) => field.name)"
            for event_id, missing in (
                (other, []),
                (event, ["invoice.street", "invoice.postal_code", "invoice.city"]),
            ):
                await tab.open(f"{url}/e/{event_id}?step=details&lang=en")
                await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
                await tab.click("I need an invoice")
                await tab.follow("Buy now")
                assert await tab.run(invalid_fields) == missing
                assert await tab.run("location.pathname.startsWith('/r/')") is not bool(missing)


@pytest.mark.parametrize("scripts", [True, False])
async def test_the_order_button_leads_to_the_payment(tmp_path, scripts):
    """With the script there is no page in between, and going back leads to the same order."""

    async def app(scope, receive, send):
        await platform.service.app(scope, receive, send)

    async with served_app(app) as url, running_platform(fast_settings(base_url=url)) as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}})
        with browser(tmp_path) as tab:
            await tab.allow_scripts(scripts)
            await tab.open(f"{url}/e/{event}?lang=en&n.std=1")
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.follow("Buy now")
            if not scripts:
                await eventually(lambda: tab.run("!location.pathname.endsWith('/checkout')"))
            assert (await tab.run("location.pathname")).startswith("/practice-payments/")
            if scripts:
                await tab.back("document.getElementById('name')?.value === 'Ada'")
                await tab.follow("Buy now")
        assert len((await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]) == 1


async def test_going_back_from_the_payment_changes_the_order(tmp_path):
    """Both checkout steps show the reservation. The buyer keeps the last ticket, the code and the details."""

    async def app(scope, receive, send):
        await platform.service.app(scope, receive, send)

    async def type_price(text):
        await tab.fill({"Your price": text})
        await tab.run(
            "document.querySelector('[data-reprices]').dispatchEvent(new Event('input', {bubbles: true}))"
        )

    shows_reservation = "document.body?.innerText.includes('You have reserved 1 ticket')"
    async with served_app(app) as url, running_platform(fast_settings(base_url=url)) as platform:
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(
            pools=[{"key": "hall", "capacity": 1}],
            categories=[
                {"key": "std", "pools": ["hall"], "price": {"amount_minor": 2500}, "minimum_minor": 500}
            ],
            access_codes=[{"code": "HALF", "discount": {"percent": 50}}],
            waitlist={"size": 5},
            payment={"online": {}},
        )
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?lang=en&code=half")
            await tab.follow("Continue")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await type_price("4")
            await eventually(lambda: tab.run("document.querySelector('[aria-invalid]')?.value === '4'"))
            await type_price("20")
            await eventually(lambda: tab.run("!document.querySelector('[aria-invalid]')"))
            await tab.follow("Buy now")
            await tab.back(shows_reservation)
            assert await tab.run("document.getElementById('order').textContent") == "Buy now"
            assert await tab.violations() == []
            assert await tab.off_screen() == []
            await tab.open(f"{url}/e/{event}?lang=en")
            await eventually(lambda: tab.run(shows_reservation))
            assert "waitlist" not in await tab.run("document.body.innerText")
            await tab.follow("Change order")
            assert "code=half" in await tab.run("location.search")
            await tab.follow("Continue")
            await eventually(lambda: tab.run("document.getElementById('total').textContent === '€10.00'"))
            await tab.fill({"E-mail": "ada@example.com"})
            await tab.follow("Buy now")
            # Wait for the redirect to the payment page, which would otherwise interrupt the next navigation.
            await eventually(lambda: tab.run("location.pathname.startsWith('/practice-payments/')"))
            await tab.open(f"{url}/e/{event}?lang=en")
            await eventually(lambda: tab.run(shows_reservation))
            await tab.run("sessionStorage.clear()")  # as in a new tab
            await tab.open(f"{url}/e/{event}?step=details&lang=en")
            await tab.until("performance.getEntries().some(({name}) => name.includes('/reserved/'))")
            assert not await tab.run(shows_reservation)
        orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert sorted(order["status"] for order in orders) == ["cancelled", "held"]


async def test_api_reference_dialog_sends_a_request_and_shows_the_response(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event()
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/docs?lang=en")
            await tab.run("document.querySelector('#getEvent a').click()")
            await tab.until(
                "document.querySelector('dialog[open]') && !document.querySelector('[aria-busy]')"
            )
            await tab.fill({"event (path)": event})
            await tab.click("Send")
            await tab.until(f"document.getElementById('answer').textContent.includes('\"id\": \"{event}')")
