"""Browser test that an open event page updates itself when the visitor returns to its tab."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.support.browser import browser
from tests.support.platform import running_platform
from tests.support.serving import served

TEXT = "document.getElementById('page').innerText"
RETURN_TO_TAB = "document.dispatchEvent(new Event('visibilitychange'))"
QUANTITY_FIELD = "document.querySelector('[name=\"n.std\"]')"
"""JavaScript for the field with the number of tickets of the type `std`."""


async def test_open_page_shows_event_changes_and_keeps_the_visitors_input_and_focus(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 1}], waitlist=None, seats_per_registration=4
        )
        await platform.register(event)

        async def change(**changes):
            changed = await platform.organizer.patch(f"/v1/events/{event}", json=changes)
            assert changed.is_success, changed.text

        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{url}/e/{event}")
            assert "Sold out" in await tab.run(TEXT)
            await change(pools=[{"key": "main", "capacity": 9}])
            await tab.until(f"({RETURN_TO_TAB}, {TEXT}.includes('8 left'))")
            assert "Sold out" not in await tab.run(TEXT)
            await tab.run(
                f"{QUANTITY_FIELD}.value = 3, "
                f"{QUANTITY_FIELD}.dispatchEvent(new Event('input', {{bubbles: true}}))"
            )
            await tab.run(f"{QUANTITY_FIELD}.focus()")
            opens = (datetime.now(UTC) + timedelta(seconds=6)).strftime("%Y-%m-%dT%H:%M:%SZ")
            await change(title="Another title", windows=[{"opens_at": opens}])
            await tab.until(f"({RETURN_TO_TAB}, {TEXT}.includes('Another title'))")
            await tab.until(f"!{TEXT}.includes('Registration opens')")
            assert await tab.run(
                f"[{QUANTITY_FIELD}.value, {QUANTITY_FIELD} === document.activeElement]"
            ) == ["3", True]
