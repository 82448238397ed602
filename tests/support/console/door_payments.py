"""Helpers for tests of payments that are taken at check-in."""

from __future__ import annotations

MANY = {"pools": [{"key": "main", "capacity": 20}]}


async def payment_of(house, registration):
    """Return a registration's status, amount paid and amount due."""
    body = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
    return body["status"], body["payment"]["paid_minor"], body["payment"]["due_minor"]
