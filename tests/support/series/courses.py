"""Courses that are sold only as a whole."""

import re
from html import unescape

from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series
from tests.support.series.series import dates as dates_of

ADA = {"name": "Ada", "email": "ada@example.org", "payment": "at_door"}


async def a_course(house, **changes):
    """An open course: its series, and the events of its dates."""
    event = await house.open_event(**TIMES, **(PRICED | changes))
    series = await a_series(house, event=event, only_together=True)
    return series, [each["event"] for each in await dates_of(house, series)]


def hidden(page):
    """What a form sends that nobody typed."""
    found = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page)
    return {name: unescape(value) for name, value in found}
