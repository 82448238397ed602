"""Registering while many others do: who waits sees where they stand, and loses nothing."""

from __future__ import annotations

import asyncio
import re
import time

from starlette.responses import JSONResponse

from tests.support.browser import browser
from tests.support.house import a_house, person, quick, until
from tests.support.serving import served, served_app
from tests.support.site.ticket_form import registrations
from veltrix.domain import limits

SOON = quick(line_shown_after_s=0.01, stream_coalesce_s=0.01)


LINE = "document.getElementById('line').innerText"
BUTTON = "document.querySelector('#order').textContent"
SAID = "document.getElementById('said').textContent"
ORDERS = "document.getElementById('order').click()"
"""It does nothing for a moment after the button has changed, and while the order is on its way."""
LONGEST = f"{'w' * 64}@{'.'.join(['w' * 60] * 3)}.org"


async def shown(tab, script, text):
    """Wait until the page shows this. It looks at the free seats whenever somebody comes back to it."""
    found, until_s = "", time.monotonic() + 30
    while text not in found:
        assert time.monotonic() < until_s, found
        found = await tab.run(f"document.dispatchEvent(new Event('visibilitychange')), {script}")
        await asyncio.sleep(0.05)
    return found


async def test_people_in_line_see_their_place_and_are_offered_what_is_free_again(tmp_path):
    """The place and whether tickets will be left, also on a small phone, and after a reload. Who got none is
    told when there is one. The button never leads to the waitlist by surprise."""
    async with a_house(SOON) as house, served(house) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        waits = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "W" * limits.NAME_MAX_CHARS})
            await tab.fill({"E-mail": LONGEST})
            await house.pause()
            first = asyncio.create_task(house.register(event))
            await until(lambda: house.service.base.submitter.gateway.progress[0].undecided == 1)
            await tab.click("Buy now")
            await shown(tab, LINE, "you can close this page")
            text = await shown(tab, LINE, "1 ticket is left, probably not enough")
            assert "1\nperson ahead of you" in re.sub("\n+", "\n", text)
            assert await tab.off_screen() == []
            await tab.leave("location.reload()")
            await shown(tab, LINE, "person ahead of you")
            await house.decide()
            await shown(tab, SAID, "not enough tickets left")
            link = (await first).json()["link"]
            gone = await house.public.post(f"/v1/registrations/{link}/cancel")
            assert gone.status_code == 200, gone.text
            await shown(tab, SAID, "Tickets are available again")
            await tab.leave("document.querySelector('#order').click()")
            assert "/r/" in await tab.run("location.pathname")

            await tab.open(f"{url}/e/{waits}?step=details")
            await shown(tab, BUTTON, "Buy now")
            await house.register(waits, person("Bob"))
            await shown(tab, BUTTON, "Join the waitlist")
            assert await tab.run("document.querySelector('[name=gets]').value") == "waitlist", "they know"
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await house.pause()
            await tab.until(f"({ORDERS}, !document.getElementById('line').hidden)")
            await shown(tab, LINE, "All tickets are taken. You’ll probably join the waitlist.")
            assert await tab.violations() == []


async def test_an_order_that_would_wait_is_asked_about_on_the_same_page(tmp_path):
    """The page had not heard that the last ticket is gone. Nothing is ordered, and no page is rendered."""
    async with a_house() as house, served(house) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.run(
                """dispatchEvent(new Event("pagehide")); window.isSamePage = true"""
            )  # which closes its stream
            await house.register(event, person("Bob"))
            await tab.run(ORDERS)
            await shown(tab, SAID, "just sold out. Nothing has been ordered yet.")
            assert await tab.run(f"[isSamePage, {BUTTON}]") == [True, "Join the waitlist"]
            assert (await house.public.get(f"/v1/events/{event}/seats")).json()["waiting"] == 0


async def test_a_reload_in_line_leads_to_the_order_that_took_the_last_ticket(tmp_path):
    """By then the page says "Sold out" and has no form. It is decided while the page loads again."""
    async with a_house(SOON) as house, served(house) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        with browser(tmp_path) as tab:
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await house.pause()
            await tab.click("Buy now")
            await tab.until(f"JSON.parse(sessionStorage.getItem('{event} sent'))")
            await tab.open(f"{url}/healthz")  # away from the stream, so that the decision passes unseen
            await house.decide()
            async with asyncio.timeout(30):
                while 'id="closed"' not in (await house.public.get(f"/e/{event}")).text:  # noqa: ASYNC110 - no signal
                    await asyncio.sleep(0.05)
            await tab.open(f"{url}/e/{event}")
            await tab.run("location.reload()")
            await shown(tab, "document.querySelector('h1')?.textContent ?? ''", "You’re going")


async def test_a_busy_server_is_asked_until_it_answers_and_orders_once(tmp_path):
    """More often than a server that is away. Each attempt arrives here, and only its answer says "busy"."""
    refusals = [429, 503] * 6

    async def app(scope, receive, send):
        if not (scope["path"].startswith("/line/") and refusals):
            return await house.service.app(scope, receive, send)
        await house.service.app(scope, receive, asyncio.Queue().put)
        status = refusals.pop()
        return await JSONResponse({"status": status}, status, {"retry-after": "1"})(scope, receive, send)

    async with a_house(quick(line_shown_after_s=60)) as house, served_app(app) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.run("{ const later = setTimeout; setTimeout = (act, ms) => later(act, ms / 500); }")
            await tab.follow("Buy now")
            assert "You’re going" in await tab.run("document.querySelector('h1').textContent")
        assert (refusals, len(await registrations(house, event))) == ([], 1)


async def test_who_loses_the_last_ticket_in_line_can_leave_the_waitlist_at_once(tmp_path):
    """The button said "Buy now", because nobody knew yet. The line warns, and the order's page is true."""
    async with a_house(SOON) as house, served(house) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.look(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await house.pause()
            first = asyncio.create_task(house.register(event, person("Bob")))
            await until(lambda: house.service.base.submitter.gateway.progress[0].undecided == 1)
            await tab.click("Buy now")
            await shown(tab, LINE, "If you don’t get one, you’ll join the waitlist.")
            await house.decide()
            await first
            await shown(tab, "document.querySelector('h1')?.textContent ?? ''", "You’re on the waitlist")
            await tab.until("document.readyState === 'complete'")
            await tab.click("Manage")
            await tab.open_dialog("Leave the waitlist")
            await tab.leave("document.querySelector('dialog[open] form[method=post]').requestSubmit()")
        assert (await house.public.get(f"/v1/events/{event}/seats")).json()["waiting"] == 0
