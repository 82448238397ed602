"""Tests a club's evening prices, months and closed periods in a browser of a phone's width."""

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.series.club import EVENING, EVENING_PRICES, NOON, club_series, open_club, paid_court

TOTAL = "document.getElementById('total').textContent"
COUNTS = "[form['n.std'].value, form['n.late'].value]"


async def test_choosing_a_time_selects_its_ticket(tmp_path):
    async with served_console() as (platform, url, _):
        event = await open_club(platform, categories=EVENING_PRICES)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/e/{event}")
            await tab.run(f"document.querySelector('[value=\"{NOON}\"]').click()")
            assert (await tab.run(COUNTS), await tab.run(TOTAL)) == (["1", "0"], "€24.00")
            await tab.run(f"document.querySelector('[value=\"{EVENING}\"]').click()")
            assert (await tab.run(COUNTS), await tab.run(TOTAL)) == (["0", "1"], "€32.00")
            await check_page(tab)
            await tab.follow("Continue")
            assert "Evening" in await tab.run("document.body.innerText")
            assert not await tab.run("document.querySelector('.notice[role=alert]')?.textContent")


async def test_organizer_reaches_a_month_and_closes_a_period(tmp_path):
    async with served_console() as (platform, url, link):
        series, events = await club_series(platform, "FREQ=DAILY;COUNT=16", categories=EVENING_PRICES)
        await paid_court(platform, events[2], NOON)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/series/{series}")
            await tab.click("Go to a month")
            await check_page(tab)
            await tab.tap("April", leaves=True)
            assert await tab.run("document.querySelectorAll('#series tbody tr').length") == 2

            await tab.open_dialog("Close a period")
            await tab.fill({"First closed day": "2031-03-20", "Last closed day": "2031-03-23"})
            await check_page(tab)
            await tab.tap("Show what changes")
            await tab.until("document.querySelector('[name=bookings]')")
            await check_page(tab)

            await tab.open(f"{url}/console/events/{series}/slots")
            await tab.open_dialog("Prices by time")
            await check_page(tab)
            await tab.open(f"{url}/console/events/{events[0]}/door?show=link&all_dates=1")
            await check_page(tab)
