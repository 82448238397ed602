"""Browser test of the page that predicts whether the server can handle the start of a sale."""

from __future__ import annotations

from tests.support.console.calibrator import HeldCalibrator
from tests.support.console.in_browser import a_site, look
from veltrix.adapters.isolation import Processes


async def test_capacity_prediction_appears_without_a_reload_after_measuring(tab):
    calibrator = HeldCalibrator()
    async with a_site(calibrator=calibrator, isolation=Processes(1)) as (house, url, link):
        event = await house.open_event(pools=[{"key": "main", "capacity": 2_000}])
        await tab.look(width=320, dark=False, language="en")
        await tab.open(link)
        await tab.follow("Sign in")
        await tab.open(f"{url}/console/events/{event}")
        await tab.click("More")
        await tab.follow("Will it hold?")
        await look(tab)
        await tab.follow("Measure now")
        await calibrator.finish(house.documents)
        await tab.until("document.querySelector('.verdict')")
        await tab.fill({"People expected": "100,000"})
        await tab.follow("Check")
        assert "100,000 people" in await tab.run("document.querySelector('.plot svg').ariaLabel")
        await look(tab)
