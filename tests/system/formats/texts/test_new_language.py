"""Adding a language by adding one translation catalogue, tested on a real server run from a copy of the
source.
"""

import email
import email.policy
import re

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import check_page
from tests.support.e2e.running import key_of, until
from tests.support.languages import copy_of_veltrix, pseudo_arabic, round_trip, running_copy, translate
from tests.support.printing import pages_of
from tests.support.site.conference import ACCOUNT
from veltrix.formats.texts import STANDARD_LANGUAGES

TICKET = {
    "key": "std",
    "title": "عادي",
    "pools": ["main"],
    "price": {"amount_minor": 2500, "currency": "EUR"},
}
EVENT = {
    "title": "أمسية الخريف",
    "venue": "القاعة الكبرى",
    "categories": [TICKET],
    "payment": {"at_door": False, "transfer": ACCOUNT | {"account_holder": "النادي"}},
}
ALL_TEXT = """(() => {
  const page = document.documentElement.cloneNode(true);
  page.querySelectorAll("script, style, noscript, body [lang]").forEach((element) => element.remove());
  const labels = ["aria-label", "title", "placeholder", "alt"].flatMap(
    (name) => [...page.querySelectorAll(`[${name}]`)].map((element) => element.getAttribute(name)));
  return [page.textContent, ...labels].join(" ");
})()"""
LEFT_EDGES = """(() => {
  const text = [...document.querySelectorAll("dd *")].flatMap((element) => [...element.childNodes])
    .find((node) => node.data?.startsWith("DE89"));
  return [0, 5, 10].map((index) => {
    const range = new Range();
    range.setStart(text, index);
    return range.getBoundingClientRect().left;
  });
})()"""
"""JavaScript that returns the horizontal positions of the IBAN's first three groups."""


def english_in(text):
    """Return the words in Latin letters, except addresses and codes."""
    return re.findall(r"[A-Za-z][a-z]+", re.sub(r"\S+@\S+|https?://\S+", "", text))


async def assert_fully_translated(tab):
    assert await tab.run("document.dir") == "rtl"
    assert english_in(await tab.run(ALL_TEXT)) == []
    await check_page(tab)


async def mails_to(platform, address, count=1):
    await until(lambda: len(platform.mails(address)) >= count, f"mail to {address}")
    return [
        email.message_from_bytes(path.read_bytes(), policy=email.policy.default)
        for path in platform.mails(address)
    ]


async def mail_in(platform, event, locale, number):
    """Register a new attendee with this locale, and return the resulting mail."""
    address = f"guest{number}@example.org"
    body = {"contact": {"name": "Ada", "email": address, "locale": locale}, "seats": [{"category": "std"}]}
    async with platform.public() as client:
        response = await client.post(
            f"/v1/events/{event}/registrations", json=body, headers={"idempotency-key": key_of(number)}
        )
    assert response.status_code == 201, response.text
    return (await mails_to(platform, address))[0]


async def order_ticket(tab, url):
    """Order a ticket, correcting an invalid address on the way, and return the order's path."""
    await tab.emulate(width=320, dark=False, language="ar")
    await tab.open(url)
    await assert_fully_translated(tab)
    await tab.leave("document.querySelector('button[name=step]').click()")
    await assert_fully_translated(tab)
    await tab.run("document.getElementById('name').value = 'ليلى'")
    await tab.run("document.getElementById('email').value = 'guest@example'")
    await tab.run("document.getElementById('order').click()")
    await tab.until("document.querySelector('#email[aria-invalid]')")
    tab.errors.clear()  # the browser logs the status 422
    await assert_fully_translated(tab)
    await tab.run("document.getElementById('email').select()")
    await tab.type("guest@example.org")
    await tab.leave("document.getElementById('order').click()")
    await assert_fully_translated(tab)
    edges = await tab.run(LEFT_EDGES)
    assert edges == sorted(set(edges)), "the groups of the IBAN keep their order"
    return await tab.run("location.pathname")


async def test_a_ticket_is_bought_in_a_long_right_to_left_language(tmp_path):
    """The language is one file. Pages fit 320 px, and neither they nor the mails have an English word."""
    translate(copy_of_veltrix(tmp_path) / "attendees", "ar", pseudo_arabic)
    async with running_copy(tmp_path) as platform:
        key = await platform.key()
        async with platform.organizer(key) as api:
            (
                await api.put("/v1/branding", json={"name": "النادي", "languages": ["en", "ar"]})
            ).raise_for_status()
            event = await platform.open_event(key, **EVENT)
            with browser(tmp_path) as tab:
                path = await order_ticket(tab, f"{platform.url}/e/{event}")
                await tab.open(f"{platform.url}/e/acme")  # the order's page would reload with the payment
                await assert_fully_translated(tab)
                await mails_to(platform, "guest@example.org")
                [registration] = (await api.get(f"/v1/events/{event}/registrations")).json()["items"]
                payments = f"/v1/registrations/{registration['id']}/payments"
                (await api.post(payments, json={"amount_minor": 2500})).raise_for_status()
                for page in (path, f"{path}/tickets", f"{path}/cancel"):
                    await tab.open(platform.url + page)
                    await assert_fully_translated(tab)
            [ticket] = pages_of(await api.get(f"{path}/tickets.pdf?lang=ar"))
            assert ticket.get_textpage().get_charbox(0)[0] > ticket.get_width() / 2
        for mail in await mails_to(platform, "guest@example.org", count=2):
            assert english_in(f"{mail['subject']} {mail.get_body(('plain',)).get_content()}") == []
            assert 'dir="rtl"' in mail.get_body(("html",)).get_content()


async def test_a_new_language_changes_nothing_until_an_organizer_offers_it(tmp_path):
    """Once Polish is offered, a custom English template still takes precedence and keeps its date format.

    Only the first buyer gets the single seat and that template. The others get the standard waitlist mail.
    """
    translate(copy_of_veltrix(tmp_path) / "attendees", "pl", lambda *_: None)
    polish = {"accept-language": "pl, de;q=0.5"}
    template = {"subject": "Ours", "text": "{{ when }} {{ link }}"}
    async with running_copy(tmp_path) as platform, platform.public() as public:
        event = await platform.open_event(await platform.key())
        for path in (f"/e/{event}", "/console/sign-in"):
            assert (await public.get(path, headers=polish)).headers["content-language"] == "de"
        assert (await mail_in(platform, event, "pl", 1))["content-language"] == "en"

        key = await platform.key("other")
        async with platform.organizer(key) as api:
            (
                await api.put("/v1/branding", json={"languages": ["en", "pl"], "region": "US"})
            ).raise_for_status()
            (await api.put("/v1/templates/confirmed/en", json=template)).raise_for_status()
        event = await platform.open_event(key, pools=[{"key": "main", "capacity": 1}])
        assert "4 października 2031" in (await public.get(f"/e/{event}", headers=polish)).text
        for number, (locale, date) in enumerate(
            [
                ("pl", "Saturday, 4 October 2031, 19:00–22:00"),
                ("pl", "4 października"),
                ("en", "October 4, 2031, 7:00 PM"),
            ],
            2,
        ):
            text = (await mail_in(platform, event, locale, number)).get_body(("plain",)).get_content()
            assert date in " ".join(text.split())


@pytest.mark.slow
async def test_pages_and_mails_are_the_same_after_a_round_trip(tmp_path):
    """The catalogues are rewritten by translate-toolkit. A fast test compares every single text."""

    async def pages_and_mails(platform, first_number):
        rendered = []
        async with platform.public() as client:
            for number, language in enumerate(STANDARD_LANGUAGES, first_number):
                for path in (f"/e/{shown_event}", f"/e/{shown_event}?step=details", "/console/sign-in"):
                    page = (await client.get(path, headers={"accept-language": language})).raise_for_status()
                    rendered.append(re.sub("<[^>]*>", "", page.text))
                mail = await mail_in(platform, booked_event, language, number)
                rendered += mail["subject"], mail.get_body(("plain",)).get_content()
        return [re.sub(r"http://\S+|T1[A-Z0-9 -]+", "", text) for text in rendered]

    folder = copy_of_veltrix(tmp_path)
    async with running_copy(tmp_path) as platform:
        key = await platform.key()
        shown_event, booked_event = [await platform.open_event(key, slug=slug) for slug in ("one", "two")]
        before = await pages_and_mails(platform, 100)
    for path in folder.glob("*/*.po*"):
        round_trip(path)
    async with running_copy(tmp_path) as platform:
        assert await pages_and_mails(platform, 200) == before
