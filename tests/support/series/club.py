"""A club with three courts, which are booked by the hour from 08:00 to 22:00. `court-1/13` is at 20:00."""

from tests.support.series.priced_series import PRICED, accepted, as_staff, ticket_type
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.slots import programme_item

MORNING, NOON, EVENING = "court-1/1", "court-1/5", "court-1/13"
EVENING_PRICES = [
    ticket_type("std", 2400, title="Daytime", entry_hours={"from": "08:00", "until": "18:00"}),
    ticket_type("late", 3200, title="Evening", entry_hours={"from": "18:00", "until": "00:00"}),
]


async def open_club(platform, **changes):
    """Open Tuesday, 18 March 2031. An hour costs 40 EUR, refunded in full until 24 hours before."""
    types = changes.get("categories", PRICED["categories"])
    keys = [body["key"] for body in types if "addon_to" not in body]
    courts = [
        programme_item(f"court-{number}", "08:00", minutes=60, count=14, categories=keys)
        for number in (1, 2, 3)
    ]
    times = {"starts_at": "2031-03-18T08:00", "ends_at": "2031-03-18T22:00"}
    programme = courts + changes.pop("programme", [])
    return await platform.open_event(**PRICED | times | {"programme": programme} | changes)


async def club_series(platform, rule="FREQ=DAILY;COUNT=14", **changes):
    """Return the id of a daily series, and the ids of its events."""
    event = await open_club(platform, **changes)
    series = await create_weekly_series(platform, event=event, rule=rule, changeable_until=24)
    return series, [date["event"] for date in await fetch_dates(platform, series)]


def court_order(*slots, name="Ada", **ticket):
    contact = {"name": name, "email": f"{name.lower()}@example.org"}
    return {"contact": contact, "seats": [{"category": "std", "slot": slot} | ticket for slot in slots]}


async def paid_court(platform, event, *slots, **fields):
    """Book and pay these slots, and return the buyer's link."""
    created = accepted(await platform.register(event, court_order(*slots, **fields)))
    due_minor = created["registration"]["payment"]["due_minor"]
    accepted(await as_staff(platform, created["link"], "payments", amount_minor=due_minor))
    return created["link"]
