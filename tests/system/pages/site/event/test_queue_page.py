"""Browser tests of the checkout while an order waits in the queue ("line") for its decision.

The tests stop the processing service to keep orders in the queue. The queue is not the waitlist, which an
order joins after its decision if the event is full.
"""

from __future__ import annotations

import asyncio
import re
import time

from starlette.responses import JSONResponse

from tests.support.browser import browser
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.platform import fast_settings, order_body, running_platform, until
from tests.support.serving import served, served_app
from tests.support.site.ticket_form import registrations
from veltrix.domain import limits

SHOW_QUEUE_AT_ONCE = fast_settings(queue_shown_after_s=0.01, stream_coalesce_s=0.01)


QUEUE_TEXT = "document.getElementById('line').innerText"
BUTTON_TEXT = "document.querySelector('#order').textContent"
STATUS_TEXT = "document.getElementById('said').textContent"
CLICK_ORDER = "document.getElementById('order').click()"
"""JavaScript that clicks the order button, which ignores clicks while sending or just after its label
changes.
"""
LONGEST_EMAIL = f"{'w' * 64}@{'.'.join(['w' * 60] * 3)}.org"


async def wait_for_text(tab, script, text):
    """Poll `script` until its result contains `text`. Each poll makes the page refresh its free seats."""
    actual = ""
    until_s = time.monotonic() + HANG_TIMEOUT_S
    while text not in actual:
        assert time.monotonic() < until_s, actual
        actual = await tab.run(f"document.dispatchEvent(new Event('visibilitychange')), {script}")
        await asyncio.sleep(0.05)
    return actual


async def test_queued_buyer_sees_the_position_and_is_offered_a_freed_ticket(tmp_path):
    """The position survives a reload. If an order would join the waitlist, the button says so beforehand."""
    async with running_platform(SHOW_QUEUE_AT_ONCE) as platform, served(platform) as url:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        waitlist_event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "W" * limits.NAME_MAX_CHARS})
            await tab.fill({"E-mail": LONGEST_EMAIL})
            await platform.stop_processing()
            earlier_order = asyncio.create_task(platform.register(event))
            await until(lambda: platform.service.foundation.submitter.gateway.progress[0].undecided == 1)
            await tab.click("Buy now")
            await wait_for_text(tab, QUEUE_TEXT, "you can close this page")
            text = await wait_for_text(tab, QUEUE_TEXT, "1 ticket is left, probably not enough")
            assert "1\nperson ahead of you" in re.sub("\n+", "\n", text)
            assert await tab.off_screen() == []
            await tab.leave("location.reload()")
            await wait_for_text(tab, QUEUE_TEXT, "person ahead of you")
            await platform.start_processing()
            await wait_for_text(tab, STATUS_TEXT, "not enough tickets left")
            link = (await earlier_order).json()["link"]
            cancelled = await platform.public.post(f"/v1/registrations/{link}/cancel")
            assert cancelled.status_code == 200, cancelled.text
            await wait_for_text(tab, STATUS_TEXT, "Tickets are available again")
            await tab.leave("document.querySelector('#order').click()")
            assert "/r/" in await tab.run("location.pathname")

            await tab.open(f"{url}/e/{waitlist_event}?step=details")
            await wait_for_text(tab, BUTTON_TEXT, "Buy now")
            await platform.register(waitlist_event, order_body("Bob"))
            await wait_for_text(tab, BUTTON_TEXT, "Join the waitlist")
            assert await tab.run("document.querySelector('[name=gets]').value") == "waitlist", (
                "the form must record that the buyer expects the waitlist"
            )
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await platform.stop_processing()
            await tab.until(f"({CLICK_ORDER}, !document.getElementById('line').hidden)")
            await wait_for_text(tab, QUEUE_TEXT, "All tickets are taken. You’ll probably join the waitlist.")
            assert await tab.violations() == []


async def test_order_for_a_just_sold_out_event_asks_before_joining_the_waitlist(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.run(
                """dispatchEvent(new Event("pagehide")); window.isSamePage = true"""
            )  # closes the page's stream, so that it misses Bob's order
            await platform.register(event, order_body("Bob"))
            await tab.run(CLICK_ORDER)
            await wait_for_text(tab, STATUS_TEXT, "just sold out. Nothing has been ordered yet.")
            assert await tab.run(f"[isSamePage, {BUTTON_TEXT}]") == [True, "Join the waitlist"]
            assert (await platform.public.get(f"/v1/events/{event}/seats")).json()["waiting"] == 0


async def test_a_reload_in_line_leads_to_the_order_that_took_the_last_ticket(tmp_path):
    """The order is decided while the buyer is away, so the reloaded page says "Sold out" and has no form."""
    async with running_platform(SHOW_QUEUE_AT_ONCE) as platform, served(platform) as url:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await platform.stop_processing()
            await tab.click("Buy now")
            await tab.until(f"JSON.parse(sessionStorage.getItem('{event} sent'))")
            await tab.open(f"{url}/healthz")  # away from the stream, so that the decision passes unseen
            await platform.start_processing()
            async with asyncio.timeout(HANG_TIMEOUT_S):
                while 'id="closed"' not in (await platform.public.get(f"/e/{event}")).text:  # noqa: ASYNC110 - no signal
                    await asyncio.sleep(0.05)
            await tab.open(f"{url}/e/{event}")
            await tab.run("location.reload()")
            await wait_for_text(tab, "document.querySelector('h1')?.textContent ?? ''", "You’re going")


async def test_order_is_retried_after_429_and_503_and_registers_once(tmp_path):
    """Every attempt reaches the platform; only its response is replaced."""
    refusals = [429, 503] * 6

    async def app(scope, receive, send):
        if not (scope["path"].startswith("/line/") and refusals):
            return await platform.service.app(scope, receive, send)
        await platform.service.app(scope, receive, asyncio.Queue().put)
        status = refusals.pop()
        return await JSONResponse({"status": status}, status, {"retry-after": "1"})(scope, receive, send)

    async with running_platform(fast_settings(queue_shown_after_s=60)) as platform, served_app(app) as url:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await tab.run("{ const later = setTimeout; setTimeout = (act, ms) => later(act, ms / 500); }")
            await tab.follow("Buy now")
            assert "You’re going" in await tab.run("document.querySelector('h1').textContent")
        assert refusals == []
        assert len(await registrations(platform, event)) == 1


async def test_buyer_who_loses_the_last_ticket_in_the_queue_can_leave_the_waitlist(tmp_path):
    """The button still said "Buy now", so the queue must warn about the waitlist."""
    async with running_platform(SHOW_QUEUE_AT_ONCE) as platform, served(platform) as url:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}?step=details")
            await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
            await platform.stop_processing()
            earlier_order = asyncio.create_task(platform.register(event, order_body("Bob")))
            await until(lambda: platform.service.foundation.submitter.gateway.progress[0].undecided == 1)
            await tab.click("Buy now")
            await wait_for_text(tab, QUEUE_TEXT, "If you don’t get one, you’ll join the waitlist.")
            await platform.start_processing()
            await earlier_order
            await wait_for_text(
                tab, "document.querySelector('h1')?.textContent ?? ''", "You’re on the waitlist"
            )
            await tab.until("document.readyState === 'complete'")
            await tab.click("Manage")
            await tab.open_dialog("Leave the waitlist")
            await tab.leave("document.querySelector('dialog[open] form[method=post]').requestSubmit()")
        assert (await platform.public.get(f"/v1/events/{event}/seats")).json()["waiting"] == 0
