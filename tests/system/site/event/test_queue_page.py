"""Browser tests of the checkout while an order waits in the queue ("line") for its decision."""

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
"""The order button ignores clicks just after its label changes, and while an order is being sent."""
LONGEST = f"{'w' * 64}@{'.'.join(['w' * 60] * 3)}.org"


async def shown(tab, script, text):
    """Poll `script` until its result contains `text`. Each poll makes the page refresh its free seats."""
    actual, until_s = "", time.monotonic() + 30
    while text not in actual:
        assert time.monotonic() < until_s, actual
        actual = await tab.run(f"document.dispatchEvent(new Event('visibilitychange')), {script}")
        await asyncio.sleep(0.05)
    return actual


async def test_people_in_line_see_their_place_and_are_offered_what_is_free_again(tmp_path):
    """The position survives a reload. If an order would join the waitlist, the button says so beforehand."""
    async with a_house(SOON) as house, served(house) as url:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        waitlist_event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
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
            cancelled = await house.public.post(f"/v1/registrations/{link}/cancel")
            assert cancelled.status_code == 200, cancelled.text
            await shown(tab, SAID, "Tickets are available again")
            await tab.leave("document.querySelector('#order').click()")
            assert "/r/" in await tab.run("location.pathname")

            await tab.open(f"{url}/e/{waitlist_event}?step=details")
            await shown(tab, BUTTON, "Buy now")
            await house.register(waitlist_event, person("Bob"))
            await shown(tab, BUTTON, "Join the waitlist")
            assert await tab.run("document.querySelector('[name=gets]').value") == "waitlist", (
                "the form must record that"
            )
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await house.pause()
            await tab.until(f"({ORDERS}, !document.getElementById('line').hidden)")
            await shown(tab, LINE, "All tickets are taken. You’ll probably join the waitlist.")
            assert await tab.violations() == []


async def test_order_for_a_just_sold_out_event_asks_before_joining_the_waitlist(tmp_path):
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
    """The order is decided while the buyer is away, so the reloaded page says "Sold out" and has no form."""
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


async def test_order_is_retried_after_429_and_503_and_registers_once(tmp_path):
    """Every attempt reaches the platform; only its response is replaced."""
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


async def test_buyer_who_loses_the_last_ticket_in_the_queue_can_leave_the_waitlist(tmp_path):
    """The button still said "Buy now", so the queue must warn about the waitlist."""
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
