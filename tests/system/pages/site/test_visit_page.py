"""Browser test of booking a date of a series with a pass, a ticket for several visits.

The form field `slot` holds the entry time, and `s0.spot` the seat of the first ticket.
"""

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.seats import THEATRE
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import OFFER
from tests.support.series.priced_series import accepted, paid_order, priced_series
from tests.support.slots import MUSEUM

TIMED_ENTRY = {name: MUSEUM[name] for name in ("categories", "programme")}


@pytest.mark.parametrize(
    ("changes", "field", "choice"), [(TIMED_ENTRY, "slot", "entry/2"), (THEATRE, "s0.spot", "Stalls/C/1")]
)
async def test_a_pass_holder_chooses_time_or_seat_on_a_phone(tmp_path, changes, field, choice):
    """The time or seat is chosen in a second step, after the date."""
    with browser(tmp_path) as tab:
        async with served_console() as (platform, url, _):
            series, events = await priced_series(platform, **changes)
            pass_event = accepted(await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER))[
                "event"
            ]
            pass_link = await paid_order(platform, pass_event, "Ada", 1, "visits-3")
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{pass_link}?all=1")
            for name, value in ("event", events[1]), (field, choice):
                await tab.run(f"document.getElementsByName('{name}')[0].form['{name}'].value = '{value}'")
                await check_page(tab)
                await tab.follow("Book this date")
            (visit,) = accepted(await platform.public.get(f"/v1/registrations/{pass_link}/visits"))["items"]
            (ticket,) = (await fetch_registration(platform, visit["link"]))["seats"]
            assert ticket[field.removeprefix("s0.")] == choice
