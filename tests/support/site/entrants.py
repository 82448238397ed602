"""Enters people in a draw, and lets its time pass."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from typing import Any

from tests.support.clock import wall_clock
from tests.support.house import POLL_S, House, person, strong_key

HOUR_MS = 3_600_000


async def open_draw(house: House, seats: int = 1, *, beacon: bool = False, **changes: Any) -> str:
    """An event whose draw closes within an hour."""
    closes_at = f"{datetime.fromtimestamp((house.clock.now_ms() + HOUR_MS) // 1000, UTC):%FT%TZ}"
    pools = [{"key": "main", "capacity": seats}]
    return await house.open_event(pools=pools, draw={"closes_at": closes_at, "beacon": beacon}, **changes)


async def mail_code(house: House, registration_id: str) -> str:
    registration = await house.ledger.registration(registration_id)
    return house.signer.mail_code(registration.id, registration.holder, registration.person)


async def unverified(house: House, event: str, name: str) -> tuple[str, str]:
    """The path of a new entry's page, and the code in its mail."""
    made = (await house.register(event, person(name))).json()
    return f"/r/{made['link']}", await mail_code(house, made["registration"]["id"])


async def entered(house: House, event: str, name: str) -> str:
    """The path of a confirmed entry's page."""
    path, code = await unverified(house, event, name)
    confirmed = await house.public.post(f"{path}/confirm", data={"key": strong_key(), "code": code})
    assert confirmed.status_code == 303, confirmed.text
    return path


async def pass_time(house: House, event: str, until: str) -> None:
    """Skip an hour, and wait until the draw's progress has the field `until` in the cache of pages."""
    wall_clock.advance(HOUR_MS)
    woken = await house.organizer.patch(f"/v1/events/{event}", json={"description": strong_key()})
    assert woken.is_success, woken.text
    cache = house.service.base.event_cache
    async with asyncio.timeout(60):
        while not getattr((await cache.find(event)).event.draw, until, None):  # noqa: ASYNC110 - polls
            await asyncio.sleep(POLL_S)
