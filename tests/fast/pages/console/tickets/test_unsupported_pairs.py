"""Tests unsupported combinations of features, which the console refuses and the API only warns about.

A seating plan (`hall`) does not work with entry time slots or with tickets for different days. Entry slots
also do not work with `prorated` prices, where late joiners pay only for the remaining days.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.slots import DAY_TICKETS

HALL = {"hall": "A: 1-2"}
PLAIN_EVENT = {"pools": DAY_TICKETS["pools"], "categories": [{"key": "std"}]}
SLOTS = {"key": "show", "minutes": 60, "count": 2, "capacity": 2, "categories": ["std"]}
EVENT_WITH_SLOTS = PLAIN_EVENT | {"programme": [{"time": "19:00", "title": "Show", "slots": SLOTS}]}
ONE_DAY_TICKET = DAY_TICKETS | {"categories": [{"key": "fri", "days": ["day-1"]}, {"key": "all"}]}
NEW_SLOTS_FORM = {
    "kind": "entry",
    "titles": "Show",
    "times": "19:00-21:00",
    "minutes": "60",
    "capacity": "2",
}


async def submit(member, event, page, fields):
    path = f"/console/events/{event}/{page}"
    return await member.send(form_of(await member.open(path)) | fields, path.partition("?")[0])


@pytest.mark.parametrize(
    ("body", "page", "fields"),
    [
        (DAY_TICKETS, "seating/text", HALL),
        (EVENT_WITH_SLOTS, "seating/text", HALL),
        (PLAIN_EVENT | HALL, "slots/new", NEW_SLOTS_FORM),
        (ONE_DAY_TICKET | HALL, "tickets?edit=t-all", {"t1.day.day-1": "", "t1.day.day-2": "1"}),
    ],
)
async def test_the_console_refuses_a_pair_and_names_the_alternative(body, page, fields):
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(**body)
        before = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert "warnings" not in before
        assert "a series with one date for each" in await submit(member, event, page, fields)
        assert (await platform.organizer.get(f"/v1/events/{event}")).json() == before


@pytest.mark.parametrize("body", [DAY_TICKETS, EVENT_WITH_SLOTS])
async def test_the_api_accepts_a_pair_with_a_warning_and_the_console_can_still_edit_it(body):
    """Only the organizer sees the warning."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(**body)
        path = f"/v1/events/{event}"
        (warning,) = (await platform.organizer.patch(path, json=HALL)).json()["warnings"]
        assert "use a series" in warning["remedy"]
        assert "warnings" not in (await platform.public.get(path)).json()
        await submit(member, event, "seating/text", {"hall": "A: 1-9"})
        assert (await platform.organizer.get(path)).json()["hall"].strip() == "A: 1-9"


async def test_entry_times_and_a_price_for_late_joiners_are_refused_in_the_console():
    """A visit on the second day would cost half. The API accepts the pair with a warning."""
    show = {"time": "19:00", "title": "Show", "slots": SLOTS | {"day": "day-2"}}
    tickets = [{"key": "std", "price": {"amount_minor": 2000}}]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**DAY_TICKETS | {"categories": tickets, "programme": [show]})
        page = await submit(await sign_in(), event, "settings/prorated", {"prorated": "1"})
        assert "a ticket type for each day" in page
        changed = await platform.organizer.patch(f"/v1/events/{event}", json={"prorated": True})
        assert [warning["field"] for warning in changed.json()["warnings"]] == ["/prorated"]
