"""Runs bulk actions on registrations."""

from __future__ import annotations

import asyncio

from tests.support.house import POLL_S, person

PAID = {
    "pools": [{"key": "main", "capacity": 200}],
    "categories": [{"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}],
    "payment": {"at_door": True},
}


async def carried_out(house, job):
    """The job after its end, and its report."""
    path = f"/v1/jobs/{job['id']}"
    await house.organizer.post(f"{path}/begin")
    async with asyncio.timeout(30):
        found = (await house.organizer.get(path)).json()
        while found["ended_at"] is None:
            await asyncio.sleep(POLL_S)
            found = (await house.organizer.get(path)).json()
    return found, (await house.organizer.get(f"{path}/report")).json()["items"]


async def registered(house, event, *names):
    """New registrations by name."""
    made = [(await house.register(event, person(name))).json() for name in names]
    return {name: each["registration"]["id"] for name, each in zip(names, made, strict=True)}
