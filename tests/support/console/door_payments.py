"""Helpers for tests of payments that are taken at check-in."""

from __future__ import annotations

TWENTY_SEATS = {"pools": [{"key": "main", "capacity": 20}]}


async def payment_of(platform, registration):
    """Return a registration's status, amount paid and amount due."""
    body = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
    return body["status"], body["payment"]["paid_minor"], body["payment"]["due_minor"]
