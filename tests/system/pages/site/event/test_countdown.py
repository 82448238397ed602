"""Browser tests of the countdown to a sale, which follows the server's clock and opens the form without a
reload.
"""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime

import pytest

from tests.support.browser import browser
from tests.support.clock import wall_clock
from tests.support.platform import running_platform
from tests.support.serving import served_app

HOUR_MS = 3_600_000
FREE_TICKET_TYPES = [{"key": "std", "title": "Admission"}]
TIMER = "document.querySelector('[role=timer]').textContent"
IS_LOCKED = "document.getElementById('order').disabled"
RETURN_TO_TAB = "document.dispatchEvent(new Event('visibilitychange'))"


class StaleCacheProxy:
    """An ASGI wrapper that counts requests, and replays its first page `stale_responses_left` times."""

    def __init__(self, platform):
        self.app = platform.service.app
        self.request_counts = Counter()
        self.stale_responses_left = 0
        self.first_response = []

    async def __call__(self, scope, receive, send):
        self.request_counts[scope["path"]] += 1
        is_page = scope["path"].startswith("/e/")
        if is_page and self.stale_responses_left:
            self.stale_responses_left -= 1
            for message in self.first_response:
                await send(message)
            return

        async def record_and_send(message):
            if is_page and self.request_counts[scope["path"]] == 1:
                self.first_response.append(message)
            await send(message)

        await self.app(scope, receive, record_and_send)


def in_two_hours(platform):
    return f"{datetime.fromtimestamp(platform.clock.now_ms() // 1000 + 7200, UTC):%FT%TZ}"


async def sleep_through(tab, duration_ms):
    """Advance the server's and the phone's clocks without firing timers, as when the phone sleeps."""
    wall_clock.advance(duration_ms)
    await tab.shift_clock(duration_ms)
    await tab.run(RETURN_TO_TAB)


@pytest.mark.parametrize("error_ms", [24 * HOUR_MS, -24 * HOUR_MS], ids=["fast", "slow"])
async def test_the_form_opens_by_the_servers_clock(tmp_path, error_ms):
    """The phone's clock is wrong, then changed, and the phone sleeps.

    The page is still requested only once.
    """
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=FREE_TICKET_TYPES, windows=[{"opens_at": in_two_hours(platform)}]
        )
        proxy = StaleCacheProxy(platform)
        async with served_app(proxy) as url:
            with browser(tmp_path) as tab:
                await tab.emulate(width=320, dark=False, language="en")
                await tab.shift_clock(error_ms)
                await tab.open(f"{url}/e/{event}")
                await tab.until(f"{TIMER}.startsWith('1:59:')")
                await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
                assert await tab.violations() == []
                assert await tab.off_screen() == []

                # Set the phone's clock past the opening. Two ticks later, almost two hours must still remain.
                await tab.shift_clock(3 * HOUR_MS)
                await tab.until(f"{TIMER} !== {await tab.run(TIMER)!r}")
                await tab.until(f"{TIMER} !== {await tab.run(TIMER)!r}")
                assert (await tab.run(TIMER)).startswith("1:5") and await tab.run(IS_LOCKED)

                await sleep_through(tab, HOUR_MS)
                await tab.until(f"{TIMER}.startsWith('0:5')")
                opens_ms = int(await tab.run("document.getElementById('form').dataset.opens"))
                # Wake up 1.5 s early, so that the running countdown unlocks the form.
                await sleep_through(tab, opens_ms - platform.clock.now_ms() - 1_500)
                await tab.until(f"!{IS_LOCKED}")
                assert platform.clock.now_ms() >= opens_ms
                assert proxy.request_counts[f"/e/{event}"] == 1
                await tab.leave("document.getElementById('order').click()")
                assert "You’re going" in await tab.run("document.body.innerText")


async def test_tickets_appear_although_a_cache_has_the_old_page(tmp_path):
    """A ticket type with its own opening time is missing from the form, so the page refetches until it
    appears.
    """
    async with running_platform() as platform:
        tickets = [{"key": "std", "price": {"amount_minor": 900}, "opens_at": in_two_hours(platform)}]
        event = await platform.open_event(categories=tickets)
        proxy = StaleCacheProxy(platform)
        async with served_app(proxy) as url:
            with browser(tmp_path) as tab:
                await tab.open(f"{url}/e/{event}?lang=en")
                await tab.until(f"{TIMER}.startsWith('1:59:')")
                assert not await tab.run("!!document.querySelector('#form [name=step]')")
                proxy.stale_responses_left = 2
                await sleep_through(tab, 2 * HOUR_MS)
                await tab.until("document.querySelector('#form [name=step]')")
                assert proxy.stale_responses_left == 0


async def test_form_unlocks_and_keeps_its_input_when_the_sale_opens_early(tmp_path):
    async with running_platform() as platform, served_app(platform.service.app) as url:
        event = await platform.open_event(
            categories=FREE_TICKET_TYPES, windows=[{"opens_at": in_two_hours(platform)}]
        )
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/e/{event}?lang=en")
            await tab.fill({"Name": "Ada"})
            assert await tab.run(IS_LOCKED)
            assert (await platform.organizer.patch(f"/v1/events/{event}", json={"windows": []})).is_success
            await tab.until(f"({RETURN_TO_TAB}, !{IS_LOCKED})")
            assert await tab.run("document.getElementById('name').value") == "Ada"
