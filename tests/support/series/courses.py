"""Helpers for courses: series whose dates are sold only together."""

import re
from html import unescape

from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series
from tests.support.series.series import fetch_dates as dates_of

ADA = {"name": "Ada", "email": "ada@example.org", "payment": "at_door"}


async def create_course_series(platform, **changes):
    """Create an open course, and return its series id and event ids."""
    event = await platform.open_event(**TIMES, **(PRICED | changes))
    series = await create_weekly_series(platform, event=event, only_together=True)
    return series, [date["event"] for date in await dates_of(platform, series)]


def hidden_inputs(page):
    """Return the names and values of a page's hidden form fields."""
    pairs = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page)
    return {name: unescape(value) for name, value in pairs}
