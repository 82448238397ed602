"""Series in a simulated cluster: people buy tickets for an occurrence, and rebook them to another one."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any, Final

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.conference import ONLINE_PAYMENT_SETTINGS, REFUND_POLICIES, TICKET_PRICE_MINOR

OCCURRENCES: Final = 3
POLLS: Final = 60

Ask = Callable[[LightRandom, str, Any], Awaitable[Any]]
"""A function that retries a request until it gets a response, and returns None if it is refused."""
OrganizerAsk = Callable[..., Awaitable[Any]]
"""A function like `Workload.ask`, which sends a setup request that must succeed and returns the response."""


def occurrence_spec(slug: str, capacity: int, price_minor: int) -> dict[str, Any]:
    """Return the request body that creates the first event of a series."""
    price = {"amount_minor": price_minor, "currency": "EUR"}
    return {
        "slug": slug,
        "title": slug.title(),
        "time_zone": "Europe/Berlin",
        "starts_at": "2031-10-04T10:00",
        "ends_at": "2031-10-04T11:00",
        "pools": [{"key": "main", "capacity": capacity}],
        "categories": [{"key": "std", "title": "S", "price": price}],
    }


async def publish_series(
    ask: OrganizerAsk, headers: dict[str, str], first_event: dict[str, Any], **settings: Any
) -> tuple[str, list[str]]:
    """Create a series before the faults begin. Return its id and the event ids of its occurrences."""
    event = (await ask("POST", "/v1/events", first_event, headers))["id"]
    await ask("POST", f"/v1/events/{event}/open", None, headers)
    body = {"event": event, "rule": f"FREQ=DAILY;COUNT={OCCURRENCES}", "open": True, **settings}
    series = (await ask("POST", "/v1/series", body, headers))["id"]
    events: list[str] = []
    for _ in range(POLLS):
        items = (await ask("GET", f"/v1/series/{series}/dates", None, headers))["items"]
        events = [item["event"] for item in items if item["event"] and item["status"] == "open"]
        if len(events) == OCCURRENCES:
            break
        await asyncio.sleep(1.0)
    return series, events


async def rebookable_occurrences(dice: LightRandom, ask: OrganizerAsk, headers: dict[str, str]) -> list[str]:
    """Create a series that is paid online and allows rebooking, and return its events."""
    first_event = occurrence_spec("workshop", dice.choice([8, 100]), TICKET_PRICE_MINOR)
    first_event |= {"payment": ONLINE_PAYMENT_SETTINGS, "refund_steps": dice.choice(REFUND_POLICIES)}
    _, events = await publish_series(ask, headers, first_event, changeable_until=0)
    return events
