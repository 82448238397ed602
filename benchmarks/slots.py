"""Measures time slot booking: all families request three of a parents' evening's 720 slots at once.

Requests for slots that are taken go on the waitlist.
"""

from __future__ import annotations

import asyncio
import json
import random
import secrets
import time
from dataclasses import dataclass

from benchmarks.events import request_json
from benchmarks.servers import Server
from veltrix.lab.load.client import HttpClient, Target

TEACHERS, TIMES, SLOTS_PER_FAMILY = 40, 18, 3
_ROW = {"minutes": 10, "count": TIMES, "capacity": 1, "categories": ["talk"], "once": True}
_EVENING = {
    "slug": "parents",
    "title": "Parents' evening",
    "time_zone": "UTC",
    "starts_at": "2031-05-01T16:00",
    "ends_at": "2031-05-01T19:00",
    "waitlist": {"size": 100},
    "pools": [{"key": "all", "capacity": 1_000_000}],
    "categories": [{"key": "family", "days": []}, {"key": "talk", "addon_to": []}],
    "programme": [
        {"time": "16:00", "title": f"Room {number}", "slots": _ROW | {"key": f"t{number}"}}
        for number in range(TEACHERS)
    ],
}


@dataclass(frozen=True)
class Evening:
    """The time until the last family had a response, and the number of booked slots."""

    families: int
    last_s: float
    booked: int

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        note = f"{self.booked} of {TEACHERS * TIMES} slots given, each once; goal: 5 s for 1,000"
        return [(f"{self.families:,} families book slots at once", f"{self.last_s:.1f} s", note)]


async def measure(server: Server, families: int) -> Evening:
    """Send all families' bookings concurrently, each on its own connection."""
    organizer, rng = server.http(), random.Random(1)
    path = f"/v1/events/{(await request_json(organizer, 'POST', '/v1/events', _EVENING))['id']}"
    await request_json(organizer, "POST", f"{path}/open")
    await organizer.close()
    requested = [
        [
            f"t{teacher}/{turn + 1}"
            for teacher, turn in zip(
                rng.sample(range(TEACHERS), SLOTS_PER_FAMILY),
                rng.sample(range(TIMES), SLOTS_PER_FAMILY),
                strict=True,
            )
        ]
        for _ in range(families)
    ]
    began_s = time.perf_counter()
    bookings = await asyncio.gather(
        *(_book(server, path, number, slots) for number, slots in enumerate(requested))
    )
    last_s, booked = time.perf_counter() - began_s, sorted(slot for slots in bookings for slot in slots)
    assert booked == sorted({slot for slots in requested for slot in slots}), "each wanted slot is given once"
    return Evening(families, last_s, len(booked))


async def _book(server: Server, path: str, number: int, slots: list[str]) -> list[str]:
    client = HttpClient(Target.of(server.url))
    ticket = {"category": "family", "timed_addons": [{"category": "talk", "slot": slot} for slot in slots]}
    body = {
        "contact": {"name": f"Family {number}", "email": f"family{number}@example.org"},
        "seats": [ticket],
    }
    headers = {"Idempotency-Key": secrets.token_hex(16), "Prefer": "wait=30"}
    response = await client.request("POST", f"{path}/registrations", json.dumps(body).encode(), headers)
    await client.close()
    assert response.status == 201, response.body
    return [
        ticket["slot"]
        for ticket in json.loads(response.body)["registration"]["seats"][1:]
        if ticket["status"] == "active"
    ]
