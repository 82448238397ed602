"""Browser test of the page that predicts whether the server can handle the start of a sale."""

from __future__ import annotations

from tests.support.console.calibrator import BlockingCalibrator
from tests.support.console.in_browser import check_page, served_console
from veltrix.adapters.isolation import Processes


async def test_capacity_prediction_appears_without_a_reload_after_measuring(tab):
    """The fake calibrator's measurement of the server lasts until the test calls `finish`."""
    calibrator = BlockingCalibrator()
    async with served_console(calibrator=calibrator, isolation=Processes(max_concurrent=1)) as (
        platform,
        url,
        sign_in_link,
    ):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 2_000}])
        await tab.emulate(width=320, dark=False, language="en")
        await tab.open(sign_in_link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/events/{event}")
        await tab.click("More")
        await tab.follow("Will it hold?")
        await check_page(tab)
        await tab.follow("Measure now")
        await calibrator.finish(platform.documents)
        await tab.until("document.querySelector('.verdict')")
        await tab.fill({"People expected": "100,000"})
        await tab.follow("Check")
        assert "100,000 people" in await tab.run("document.querySelector('.plot svg').ariaLabel")
        await check_page(tab)
