"""Runs bulk actions on registrations."""

from __future__ import annotations

import asyncio

from tests.support.clock import within
from tests.support.platform import POLL_S, order_body

PAID = {
    "pools": [{"key": "main", "capacity": 200}],
    "categories": [{"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}],
    "payment": {"at_door": True},
}


async def run_bulk_job(platform, job):
    """Start a job, and return its final state and its report rows."""
    path = f"/v1/jobs/{job['id']}"
    await platform.organizer.post(f"{path}/begin")
    async with within(30):
        state = (await platform.organizer.get(path)).json()
        while state["ended_at"] is None:
            await asyncio.sleep(POLL_S)
            state = (await platform.organizer.get(path)).json()
    return state, (await platform.organizer.get(f"{path}/report")).json()["items"]


async def register_people(platform, event, *names):
    """Register each person, and return the ids by name."""
    responses = [(await platform.register(event, order_body(name))).json() for name in names]
    return {name: response["registration"]["id"] for name, response in zip(names, responses, strict=True)}
