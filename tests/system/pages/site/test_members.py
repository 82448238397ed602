"""Browser test of a member who books on a phone two weeks running."""

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.memberships.buying import (
    ADA,
    code_in,
    create_club,
    link_in,
    member_mails,
    member_type,
)
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.priced_series import ticket_type
from tests.support.site.ticket_form import registrations

TEMPEST = {
    "title": "The Tempest",
    "pools": [{"key": "main", "capacity": 50}],
    "categories": [ticket_type("std", 2400, title="Regular"), member_type(price_minor=1800, title="Members")],
    "payment": {"at_door": True},
}
ADD_TICKET = "document.querySelector('[data-key={key}] button:last-of-type').click()"
TOTAL = "document.getElementById('total').textContent"


async def order(tab):
    await tab.follow("Continue")
    assert await tab.run("[form.email.value, form.email.readOnly]") == [ADA, True]
    await tab.fill({"Name": "Ada"})
    await check_page(tab)
    await tab.follow("Buy now")
    assert "/r/" in await tab.run("location.pathname")
    await check_page(tab)


async def test_a_member_needs_one_mail_for_two_weeks(tmp_path):
    async with served_console() as (platform, url, _):
        await create_club(platform, ADA)
        _, events = await create_rebookable_series(platform, **TEMPEST)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{events[0]}")
            await tab.run(ADD_TICKET.format(key="std"))
            await check_page(tab)
            await tab.tap("I am a member", leaves=True)
            await tab.tap("E-mail of your membership")
            await tab.type(ADA)
            await tab.tap("Remember me on this device")
            await check_page(tab)
            await tab.tap("Send link", leaves=True)
            await check_page(tab)
            await tab.open(url + link_in((await member_mails(platform))[-1][1]))
            assert await tab.run(TOTAL) == "€42.00"
            await check_page(tab)
            await order(tab)

            await tab.open(f"{url}/e/{events[1]}")
            await tab.run(ADD_TICKET.format(key="member"))
            await order(tab)

            await tab.open(f"{url}/e/{events[1]}")
            assert "You already have all your member tickets" in await tab.run("document.body.innerText")
            await check_page(tab)
            assert tab.errors == []
        orders = [each for event in events[:2] for each in await registrations(platform, event)]
        assert [[ticket["category"] for ticket in each["seats"]] for each in orders] == [
            ["std", "member"],
            ["member"],
        ]
        assert len(await member_mails(platform)) == 1


@pytest.mark.parametrize("path, send", [("e", "Send link"), ("embed", "Send code")])
async def test_the_code_unlocks_with_taps(tmp_path, path, send):
    async with served_console() as (platform, url, _):
        await create_club(platform, ADA)
        event = await platform.open_event(**TEMPEST)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/{path}/{event}")
            await tab.tap("I am a member", leaves=True)
            await tab.tap("E-mail of your membership")
            await tab.type(ADA)
            await tab.tap(send, leaves=True)
            await tab.tap("Code from the mail")
            await tab.type(code_in((await member_mails(platform))[-1][1]))
            await tab.tap("Unlock", leaves=True)
            assert await tab.run(TOTAL) == "€18.00"


async def test_the_embedded_form_is_unlocked_with_the_keyboard(tmp_path):
    async with served_console() as (platform, url, _):
        await create_club(platform, ADA)
        event = await platform.open_event(**TEMPEST)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/embed/{event}")
            await tab.follow("I am a member")
            await tab.focus("E-mail of your membership")
            await tab.type(ADA)
            await tab.press("Enter", leaves=True)
            await tab.focus("Code from the mail")
            await tab.type(code_in((await member_mails(platform))[-1][1]))
            await tab.press("Enter", leaves=True)
            assert await tab.run(TOTAL) == "€18.00"
            await check_page(tab)
