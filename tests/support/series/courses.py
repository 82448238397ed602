"""Helpers for courses: series whose dates are sold only together."""

import re
from html import unescape

from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series
from tests.support.series.series import dates as dates_of

ADA = {"name": "Ada", "email": "ada@example.org", "payment": "at_door"}


async def a_course(house, **changes):
    """Create an open course, and return its series id and event ids."""
    event = await house.open_event(**TIMES, **(PRICED | changes))
    series = await a_series(house, event=event, only_together=True)
    return series, [date["event"] for date in await dates_of(house, series)]


def hidden(page):
    """Return the names and values of a page's hidden form fields."""
    pairs = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page)
    return {name: unescape(value) for name, value in pairs}
