"""The pages and mails of a weekly series whose slots each take one group. The dates are Tuesdays at 19:00."""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import running_platform
from tests.support.rescheduling import EventClient, event_with_mail, mails_after
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.passes import buy_pass, create_pass_sale
from tests.support.series.priced_series import ticket_type
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import main_text
from tests.support.slots import escape_room, programme_item

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

ROOM = {
    "pools": [{"key": "main", "capacity": 18}],
    "categories": [ticket_type("std", 2800)],
    "programme": [programme_item("lab", "19:00", "std", count=3, capacity=6, exclusive=True)],
    "payment": {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000"}},
    "transfers_in_time": True,
}
PAIR = [{"category": "std", "slot": "lab/2"}] * 2


@pytest.mark.parametrize(("at_door", "day"), [(False, 25), (True, 18)])
async def test_the_series_page_leads_to_the_first_date_that_can_still_be_paid(at_door, day):
    wall_clock.move_to("2031-03-17T19:00")
    async with running_platform() as platform:
        payment = ROOM["payment"] | {"at_door": at_door}
        series, _ = await create_rebookable_series(platform, **ROOM | {"payment": payment})
        page = (await platform.public.get(f"/e/acme/{series}", follow_redirects=True)).text
        assert re.search(r"Book\sTue\s(\d+)", page)[1] == str(day)
        assert ("too late for a bank transfer" not in page) == at_door


async def test_lists_of_dates_count_private_slots_instead_of_people():
    async with running_console() as (platform, _, sign_in):
        series, events = await create_rebookable_series(platform, **ROOM)
        order = await EventClient(platform, events[0]).order("Bo", PAIR)
        assert "1 of 3 booked" in await (await sign_in()).open(f"/console/series/{series}")
        for path, expected in (
            (f"/e/acme/{series}", {"2", "3"}),
            (f"/e/acme/{series}/dates", {"2", "3"}),
            (f"/r/{order['link']}/date", {"3"}),
        ):
            page = (await platform.public.get(path, follow_redirects=True)).text
            assert set(re.findall(r"(\d+) left", page)) == expected


async def test_a_pass_offers_days_if_the_time_is_chosen_afterwards():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, **ROOM)
        page = main_text((await platform.public.get(f"/r/{await buy_pass(platform, sale)}")).text)
        assert "3 left" in page and "19:00" not in page


async def test_the_mail_about_a_changed_date_names_the_time_that_was_given_up():
    async with event_with_mail(**escape_room()) as organizer:
        platform = organizer.platform
        series = await create_weekly_series(platform, event=organizer.event, changeable_until=24)
        order = await EventClient(platform, organizer.event).order("Bo", PAIR)
        path = f"/r/{order['link']}/date"
        choice = {"date": (await fetch_dates(platform, series))[1]["event"], "slot": "lab/3"}
        form = form_of((await platform.public.get(path)).text) | choice
        mails = await mails_after(organizer, platform.public.post(path, data=form))
        assert re.search(r"replaces the one on [^:]*(\d\d:\d\d)", mails["bo"])[1] == "20:00"
        assert "21:00" in mails["bo"]
