"""Buys a ticket at phone width in each language that is shipped for attendees but not for the console."""

import email
import email.policy

from tests.support.browser import browser
from tests.support.console.in_browser import check_page
from tests.support.e2e.running import ServerProcess, until
from tests.support.printing import pages_of
from veltrix.formats.texts import LANGUAGES, STANDARD_LANGUAGES

TICKET = {"key": "std", "title": "A", "pools": ["main"], "price": {"amount_minor": 2500, "currency": "EUR"}}
EVENT = {"categories": [TICKET], "pools": [{"key": "main", "capacity": 50}], "payment": {"at_door": True}}


async def check_page_in_language(tab, language):
    assert await tab.run("document.documentElement.lang") == language
    await check_page(tab)


async def buy(tab, platform, event, language):
    address = f"guest-{language}@example.org"
    await tab.emulate(width=320, dark=False, language=language)
    await tab.open(f"{platform.url}/e/{event}?lang={language}")
    await check_page_in_language(tab, language)
    await tab.leave("document.querySelector('button[name=step]').click()")
    await tab.run("document.getElementById('name').value = 'Ada'")
    await tab.run(f"document.getElementById('email').value = '{address}'")
    await check_page_in_language(tab, language)
    await tab.leave("document.getElementById('order').click()")
    await check_page_in_language(tab, language)
    async with platform.public() as client:
        pdf = await client.get(f"{await tab.run('location.pathname')}/tickets.pdf?lang={language}")
    [ticket] = pages_of(pdf)
    assert "Ada" in ticket.get_textpage().get_text_range()
    await until(lambda: platform.mails(address), f"mail to {address}")
    mail = email.message_from_bytes(platform.mails(address)[0].read_bytes(), policy=email.policy.default)
    assert mail["content-language"] == language


async def test_ticket_can_be_bought_in_each_additional_language(tmp_path, full):
    """Each page fits 320 px and passes axe, and the mail is in the buyer's language.

    Without --full, only the languages with a script of their own are tried.
    """
    platform = ServerProcess(tmp_path / "data")
    try:
        await platform.start()
        key = await platform.key()
        async with platform.organizer(key) as api:
            (await api.put("/v1/branding", json={"languages": LANGUAGES})).raise_for_status()
        event = await platform.open_event(key, **EVENT)
        with browser(tmp_path) as tab:
            for language in sorted({*LANGUAGES} - {*STANDARD_LANGUAGES}) if full else ("ar", "uk"):
                await buy(tab, platform, event, language)
    finally:
        await platform.stop()
    assert platform.errors == []
