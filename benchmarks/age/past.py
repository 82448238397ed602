"""Builds the data directory of two organizers whose events ended a year ago."""

import asyncio
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx

from benchmarks.events import event_body, import_lines
from tests.support.filling.served import FULL_SCOPES, URL, config_of, moved_clock, new_key
from veltrix.app.embedded import embedded
from veltrix.domain.limits import DAY_MS
from veltrix.services.registration.service import RegistrationService

YOUNG, OLD = "young", "old"
ORDERS = 25
_EVENTS_AT_ONCE = 3  # the server limits concurrent imports
_IMPORTED_AT_ONCE = 2_000


async def build_past(directory: Path, events: int) -> None:
    """Give `YOUNG` this many events with `ORDERS` orders, and `OLD` ten times as many with one order."""
    config, day = config_of(directory), (datetime.now(UTC) - timedelta(days=365)).date()
    times = {"starts_at": f"{day}T19:00", "ends_at": f"{day}T22:00"}
    async with moved_clock() as clock:
        clock.ahead_ms = -400 * DAY_MS
        keys = {organizer: await new_key(config, organizer, FULL_SCOPES) for organizer in (YOUNG, OLD)}
        async with embedded(config, 8080) as platform:
            await platform.start()
            assert isinstance(platform.registration, RegistrationService)
            transport = httpx.ASGITransport(platform.registration.app)
            for organizer, count, orders in ((YOUNG, events, ORDERS), (OLD, 10 * events, 1)):
                async with httpx.AsyncClient(
                    transport=transport, base_url=URL, headers=api_headers(keys[organizer])
                ) as api:
                    for first in range(0, count, _EVENTS_AT_ONCE):
                        sales = (
                            add_event(
                                api, f"past-{number}", range(number * orders, (number + 1) * orders), **times
                            )
                            for number in range(count)[first : first + _EVENTS_AT_ONCE]
                        )
                        await asyncio.gather(*sales)
            await platform.stop()


def api_headers(key: str) -> dict[str, str]:
    return {"authorization": f"Bearer {key}", "prefer": "wait=60"}


async def add_event(api: httpx.AsyncClient, slug: str, people: range, **changes: object) -> str:
    """Open an event, and import the people with these numbers without mails."""
    event: str = (
        (await api.post("/v1/events", json=event_body(slug) | changes)).raise_for_status().json()["id"]
    )
    (await api.post(f"/v1/events/{event}/open")).raise_for_status()
    for first in range(0, len(people), _IMPORTED_AT_ONCE):
        response = await api.post(
            f"/v1/events/{event}/imports?mail=false",
            content=import_lines(people[first : first + _IMPORTED_AT_ONCE]),
            headers={"content-type": "application/x-ndjson"},
        )
        response.raise_for_status()
    return event
