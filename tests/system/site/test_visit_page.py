"""Browser test of booking a date with a pass, a ticket for several visits."""

import pytest

from tests.support.browser import browser
from tests.support.console.in_browser import a_site, look
from tests.support.series.date_changes import registration
from tests.support.series.passes import OFFER
from tests.support.series.priced_series import accepted, paid_order, priced_series
from tests.support.slots import MUSEUM
from tests.support.spots import THEATRE

TIMED = {name: MUSEUM[name] for name in ("categories", "programme")}


@pytest.mark.parametrize(
    ("changes", "field", "choice"), [(TIMED, "slot", "entry/2"), (THEATRE, "s0.spot", "Stalls/C/1")]
)
async def test_a_pass_holder_chooses_time_or_seat_on_a_phone(tmp_path, changes, field, choice):
    """The time or seat is chosen in a second step, after the date."""
    with browser(tmp_path) as tab:
        async with a_site() as (house, url, _):
            series, events = await priced_series(house, **changes)
            sale = accepted(await house.organizer.post(f"/v1/series/{series}/cards", json=OFFER))["event"]
            link = await paid_order(house, sale, "Ada", 1, "visits-3")
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{link}?all=1")
            for name, value in ("event", events[1]), (field, choice):
                await tab.run(f"document.getElementsByName('{name}')[0].form['{name}'].value = '{value}'")
                await look(tab)
                await tab.follow("Book this date")
            (visit,) = accepted(await house.public.get(f"/v1/registrations/{link}/visits"))["items"]
            (ticket,) = (await registration(house, visit["link"]))["seats"]
            assert ticket[field.removeprefix("s0.")] == choice
