"""Helpers for the web checkout of several dates of a series, with add-ons, codes and time slots."""

from tests.support.series.courses import ADA
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.outline import Outline

STANDARD = {"key": "std", "title": "Class", "pools": ["main"], "price": {"amount_minor": 2000}}
MAT = {"key": "mat", "title": "Rental mat", "pools": ["mats"], "addon_to": [], "price": {"amount_minor": 300}}
MASSAGE = MAT | {"key": "massage", "title": "Massage", "pools": ["spa"], "price": {"amount_minor": 900}}
MEMBER = {"code": "MEMBER", "discount": {"percent": 50}}
YOGA = {
    "title": "Yoga",
    "pools": [
        {"key": "main", "capacity": 24},
        {"key": "mats", "capacity": 1},
        {"key": "spa", "capacity": 27},
    ],
    "categories": [STANDARD, MAT],
    "access_codes": [MEMBER | {"uses": 1}],
}


def slot_row(key, ticket_type, capacity=9):
    """Build a programme item with slots at 19:00, 19:20 and 19:40."""
    slots = {"key": key, "minutes": 20, "count": 3, "capacity": capacity, "categories": [ticket_type]}
    return {"time": "19:00", "title": key.title(), "slots": slots}


async def three_dates(platform, **changes):
    """Create a series of three dates, and return its checkout path and event ids."""
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(**TIMES | PRICED | changes)
    series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=3")
    return f"/e/acme/{series}/dates", [date["event"] for date in await fetch_dates(platform, series)]


async def details_page(platform, path, selection):
    """Return the checkout's details page for a selection, for all dates of a series or for one event."""
    return (await platform.public.get(path, params={"all": "1", "step": "details"} | selection)).text


async def submit(platform, path, page, fields=None):
    """Submit the page's form as Ada, and return the response."""
    return await platform.public.post(path, data=Outline(page).values | ADA | (fields or {}))


async def last_orders(platform, events):
    """Return the latest registration of each event."""
    paths = (f"/v1/events/{event}/registrations" for event in events)
    return [(await platform.organizer.get(path)).json()["items"][-1] for path in paths]
