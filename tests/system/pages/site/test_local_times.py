"""The pages of an online event repeat its times in the visitor's zone."""

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.platform import order_body

# JavaScript that returns the clock times in each <local-time> element, or null for an element without any.
LOCAL_TIMES = "[...document.querySelectorAll('local-time')].map((time) => time.innerText.match(/\\d+:\\d+/g))"


async def test_each_day_is_converted_with_its_own_offset(tmp_path):
    """A course meets at 15:00 Berlin time on 23 October, 30 October and 6 November.

    New York is six hours behind, but only five on 30 October, because it changes its clocks a week later.
    Paris has Berlin's time, so a visitor there sees no converted times.
    """
    days = {"starts_at": "2031-10-23T15:00", "ends_at": "2031-10-23T16:00", "rule": "FREQ=WEEKLY;COUNT=3"}
    course = {"days": days, "time_zone": "Europe/Berlin", "categories": [{"key": "std"}]}
    course |= {"starts_at": days["starts_at"], "ends_at": "2031-11-06T16:00"}
    async with served_console() as (platform, url, _):
        programme = [{"day": 8, "time": "15:30", "title": "Questions"}]  # on 30 October
        event = await platform.open_event(join_url="https://example.org/join", programme=programme, **course)
        link = (await platform.register(event, order_body("Ada"))).json()["link"]
        assert "UTC+2/UTC+1" in (await platform.public.get(f"/e/{event}")).text
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.set_time_zone("America/New_York")
            times = ["9:00", "10:00", "10:00", "11:00", "9:00", "10:00"]  # each meeting's start and end
            # The event page also shows the programme, but the order page does not.
            for path, expected in ((f"/e/{event}", [times, ["10:30"]]), (f"/r/{link}", [times])):
                await tab.open(url + path)
                assert await tab.run(LOCAL_TIMES) == expected
                await check_page(tab)
            await tab.set_time_zone("Europe/Paris")
            await tab.open(f"{url}/e/{event}")
            assert await tab.run(LOCAL_TIMES) == [None, None]
