"""Creates series (recurring events) through the API, and lists their dates.

Each date gets its own event in the background.
"""

from __future__ import annotations

import asyncio

from tests.support.clock import wall_clock, within
from tests.support.platform import POLL_S
from tests.support.rescheduling import EventClient, settle
from veltrix.domain.events.local_times import instant_ms

TUESDAYS = "FREQ=WEEKLY;BYDAY=TU;COUNT=6"


async def create_weekly_series(platform, **changes):
    """Create a series of six Tuesdays in 2031, wait for its events, and return its id."""
    event = changes.pop("event", None) or await platform.open_event(
        slug="pottery", starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00",
        windows=[{"opens_at": None, "closes_at": "2031-03-18T17:00:00+01:00"}],
    )  # fmt: skip
    response = await platform.organizer.post("/v1/series", json={"event": event, "rule": TUESDAYS} | changes)
    assert response.status_code == 201, response.text
    await wait_for_series(platform, response.json()["id"])
    return response.json()["id"]


async def wait_for_series(platform, series):
    """Wait until all dates of a series have an event and all jobs but scheduled messages have ended."""
    async with within(30):
        while True:
            state = (await platform.organizer.get(f"/v1/series/{series}")).json()
            jobs = (await platform.organizer.get("/v1/jobs")).json()["items"]
            # `unmade` reports the dates that have no event yet.
            if not state["unmade"] and all(job["ended_at"] for job in jobs if job["kind"] != "message"):
                return state
            await asyncio.sleep(POLL_S)


async def fetch_dates(platform, series, **query):
    response = await platform.organizer.get(f"/v1/series/{series}/dates", params=query)
    assert response.status_code == 200, response.text
    return response.json()["items"]


def advance_clock_to(platform, local):
    """Advance the clock to a local time in Berlin."""
    wall_clock.advance(instant_ms(local, "Europe/Berlin") - platform.clock.now_ms())


async def date_clients(platform, series):
    return [EventClient(platform, date["event"]) for date in await fetch_dates(platform, series)]


async def add_date(platform, series, start):
    """Add a date to the schedule, and return a client for its event."""
    path = f"/v1/series/{series}"
    further = (await platform.organizer.get(path)).json()["dates"]
    (await platform.organizer.patch(path, json={"dates": [*further, start]})).raise_for_status()
    await settle()
    (added,) = (date for date in await fetch_dates(platform, series) if date["planned_at"] == start)
    return EventClient(platform, added["event"])
