"""Browser tests of the ticket page that attendees show at the entrance, including offline use.

A page sets `data-kept` once it is cached for offline use. A ticket is a `.stub` on the order page and a
`.pass` on the ticket page. Both stay white in dark mode, so that the QR code can be scanned.
"""

from __future__ import annotations

from datetime import UTC, datetime

from tests.support.browser import browser
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.platform import order_body, running_platform
from tests.support.serving import served
from tests.support.site.event_times import times

TICKET_INDEX = (
    "document.querySelector('.passes').scrollLeft / document.querySelector('.passes section').offsetWidth"
)
IS_CACHE_EMPTY = """caches.open("veltrix-tickets").then((cache) => cache.keys()).then((all) => {
  window.cachedTickets = all.filter((request) => request.url.includes("/r/"));
}) && window.cachedTickets?.length === 0"""
"""JavaScript that is true once the offline cache has no tickets."""
REQUESTED_URLS = """performance.getEntriesByType("resource").map(({name}) => name).filter(
  (url) => /\\/(tickets|stream)\\b(?!\\.js)/.test(url))"""
"""JavaScript that lists the ticket pages and streams that the page has requested."""


def event_times_today():
    """Return the times of an event that has just begun or begins later today."""
    return times(-0.1 if datetime.now(UTC).hour > 21 else 1)


async def wait_for(tab, condition):
    """Wait until a JavaScript condition is true on the page."""
    script = f"""new Promise((resolve, reject) => {{
      setTimeout(() => reject(new Error(document.body.innerText)), {HANG_TIMEOUT_S * 1000});
      const poll = () => (({condition}) ? resolve(true) : requestAnimationFrame(poll));
      poll();
    }})"""
    assert await tab.run(script)


async def test_tickets_open_without_a_network(tmp_path):
    """Opening the order page is enough to cache the tickets. Cancelled tickets are removed from the cache."""
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(venue="Old Customs House, Quay Street 12")
        order = (await platform.register(event, order_body("Ada", tickets=2))).json()
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=True, language="en")
            await tab.open(f"{url}/r/{order['link']}")
            await wait_for(tab, "document.querySelector('article').dataset.kept")
            assert await tab.run(REQUESTED_URLS) == [], "caching must not need a second request"
            await tab.offline(True)
            code = order["registration"]["seats"][0]["ticket"]
            for path in ("", "/tickets"):
                await tab.open(f"{url}/r/{order['link']}{path}")
                assert (
                    await tab.run("document.querySelector('.stub:has(.qr svg) .number').textContent") == code
                )
                assert await tab.run("getComputedStyle(document.querySelector('.stub')).backgroundColor") == (
                    "rgb(255, 255, 255)"
                )
            await tab.offline(False)
            await tab.open(f"{url}/r/{order['link']}/tickets")
            await wait_for(tab, "document.querySelector('article').dataset.kept")
            await tab.offline(True)
            await tab.open(f"{url}/r/{order['link']}")
            displayed_code = "document.querySelector('.pass code').textContent.replaceAll(' ', '')"
            assert await tab.run(displayed_code) == code
            assert await tab.run("getComputedStyle(document.querySelector('.pass')).backgroundColor") == (
                "rgb(255, 255, 255)"
            )
            await tab.offline(False)
            await platform.organizer.post(f"/v1/registrations/{order['registration']['id']}/cancel")
            await tab.open(f"{url}/r/{order['link']}")
            await wait_for(tab, IS_CACHE_EMPTY)


async def test_new_order_page_opens_its_stream_only_when_it_regains_focus(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        link = (await platform.register(await platform.open_event())).json()["link"]
        with browser(tmp_path) as tab:
            await tab.open(f"{url}/r/{link}?done=register")
            await tab.run(
                """window.streams = [];
                window.EventSource = class extends EventSource {
                  constructor(url) { super(url); streams.push(url); }
                }; dispatchEvent(new Event("blur"))"""
            )
            assert await tab.run("streams") == []
            await tab.run("dispatchEvent(new Event('focus'))")
            assert await tab.run("streams") == [f"/v1/registrations/{link}/stream"]


async def test_group_tickets_advance_by_button_key_and_check_in(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(**event_times_today(), pools=[{"key": "main", "capacity": 9}])
        order = (await platform.register(event, order_body("Ada", tickets=3))).json()
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/r/{order['link']}")
            assert await tab.run("document.querySelector('time').textContent.startsWith('today')")
            current_index = "Math.round(" + TICKET_INDEX + ")"
            for _ in range(2):
                await tab.run("document.activeElement.blur()")
                before = await tab.run(current_index)
                await tab.run(
                    f"""document.querySelectorAll('[aria-label="Next ticket"]')[{before}].click()"""
                )
                await wait_for(tab, f"{current_index} === {before + 1}")
            await tab.run("document.querySelector('.passes').focus()")
            await tab.press("ArrowLeft")
            await wait_for(tab, f"{current_index} === 1")
            code = order["registration"]["seats"][0]["ticket"]
            scan = {"ticket": code, "scan_id": "door-1"}
            await platform.organizer.post(f"/v1/events/{event}/check-ins", json=scan)
            await wait_for(tab, f"document.querySelector('[data-used]') && {current_index} === 1")
            assert await tab.off_screen() == []
            assert tab.errors == []


async def test_ticket_says_today_only_if_the_date_matches_in_the_readers_time_zone(tmp_path):
    """Even with a very long title, the QR code must fit the smallest screen, which is 568 px high."""
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(**event_times_today(), title="Conference " * 18)
        link = (await platform.register(event)).json()["link"]
        distant_zone = "Pacific/Kiritimati" if datetime.now(UTC).hour >= 10 else "Pacific/Pago_Pago"
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            for zone, is_today in (("UTC", True), (distant_zone, False)):
                await tab.set_time_zone(zone)
                await tab.open(f"{url}/r/{link}/tickets")
                date_text = await tab.run("document.querySelector('time').textContent")
                assert date_text.startswith("today") is is_today, date_text
                assert (
                    await tab.run("document.querySelector('.pass svg').getBoundingClientRect().bottom") < 568
                )
                assert await tab.off_screen() == []


async def test_safari_is_promised_offline_tickets_only_for_a_week(tmp_path):
    """Safari deletes a site's cache seven days after the last visit."""
    async with running_platform() as platform, served(platform) as url:
        order = (await platform.register(await platform.open_event(), order_body("Ada"))).json()
        with browser(tmp_path) as tab:

            async def shows_offline_note():
                await tab.open(f"{url}/r/{order['link']}/tickets")
                await wait_for(tab, "document.querySelector('article').dataset.kept")
                return await tab.run("!document.getElementById('kept').hidden")

            assert await shows_offline_note()
            left_ms = await tab.run("document.querySelector('article').dataset.keepUntil - Date.now()")
            await tab.run_on_new_pages(
                "Object.defineProperty(navigator, 'vendor', {value: 'Apple Computer'})"
            )
            await tab.shift_clock(left_ms - 8 * 86_400_000)
            assert not await shows_offline_note()
            await tab.shift_clock(2 * 86_400_000)
            assert await shows_offline_note()
