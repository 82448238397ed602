"""Payments at the door."""

from __future__ import annotations

MANY = {"pools": [{"key": "main", "capacity": 20}]}


async def payment_of(house, registration):
    """What was paid for a registration and what is owed."""
    found = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
    return found["status"], found["payment"]["paid_minor"], found["payment"]["due_minor"]
