"""Helpers that enter people in a draw (ticket lottery) and advance the clock until it closes."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from typing import Any

from tests.support.clock import wall_clock, within
from tests.support.platform import POLL_S, Platform, new_idempotency_key, order_body

HOUR_MS = 3_600_000


async def open_draw(platform: Platform, seats: int = 1, *, beacon: bool = False, **changes: Any) -> str:
    """Open an event whose draw closes in an hour, and return its id.

    `beacon` adds public randomness (drand).
    """
    closes_at = f"{datetime.fromtimestamp((platform.clock.now_ms() + HOUR_MS) // 1000, UTC):%FT%TZ}"
    pools = [{"key": "main", "capacity": seats}]
    return await platform.open_event(pools=pools, draw={"closes_at": closes_at, "beacon": beacon}, **changes)


async def mail_code(platform: Platform, registration_id: str) -> str:
    registration = await platform.ledger.registration(registration_id)
    return platform.signer.mail_code(registration.id, registration.holder, registration.person)


async def create_unverified_entry(platform: Platform, event: str, name: str) -> tuple[str, str]:
    """Enter a person, and return the entry page's path and the mailed confirmation code."""
    entry = (await platform.register(event, order_body(name))).json()
    return f"/r/{entry['link']}", await mail_code(platform, entry["registration"]["id"])


async def create_confirmed_entry(platform: Platform, event: str, name: str) -> str:
    """Enter and confirm a person, and return the entry page's path."""
    path, code = await create_unverified_entry(platform, event, name)
    confirmed = await platform.public.post(
        f"{path}/confirm", data={"key": new_idempotency_key(), "code": code}
    )
    assert confirmed.status_code == 303, confirmed.text
    return path


async def pass_time(platform: Platform, event: str, until: str) -> None:
    """Skip an hour, and wait until the field named by `until` is set on the cached event's draw."""
    wall_clock.advance(HOUR_MS)
    # Submit an arbitrary change, so that a command for the event is decided at the new time.
    response = await platform.organizer.patch(
        f"/v1/events/{event}", json={"description": new_idempotency_key()}
    )
    assert response.is_success, response.text
    cache = platform.service.foundation.event_cache
    async with within(60):
        while not getattr((await cache.find(event)).event.draw, until, None):  # noqa: ASYNC110 - polls
            await asyncio.sleep(POLL_S)
