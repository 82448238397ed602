"""An event that limits unpaid tickets, and helpers that order from a given IP address."""

from __future__ import annotations

from dataclasses import replace

import httpx

from tests.support.platform import EVENT, FAST_SETTINGS, new_idempotency_key, order_body

ACCOUNT = {"account_holder": "Club", "iban": "DE89370400440532013000", "days": 14}
FREE = {"key": "free", "title": "Free", "price": {"amount_minor": 0, "currency": "EUR"}}
UNPAID_LIMIT_EVENT = {
    "pools": [{"key": "main", "capacity": 200}],
    "categories": [*EVENT["categories"], FREE],
    "seats_per_registration": 4,
    "payment": {"at_door": True, "transfer": ACCOUNT},
    "unpaid_limit": {},
}
DEFAULT_CLIENT_IP = "192.0.2.1"
NO_MAIL = replace(FAST_SETTINGS, mail_leaves=False)
"""Settings of a server that writes mails to files instead of sending them."""


async def post(platform, path, body, address=DEFAULT_CLIENT_IP, **headers):
    transport = httpx.ASGITransport(platform.service.app, client=(address, 1))
    async with httpx.AsyncClient(transport=transport, base_url="http://house", headers=headers) as client:
        return await client.post(path, json=body, headers={"idempotency-key": new_idempotency_key()})


async def order(platform, event, name, address=DEFAULT_CLIENT_IP, tickets=4, **fields):
    return await post(
        platform, f"/v1/events/{event}/registrations", order_body(name, tickets, **fields), address
    )


def result(response):
    """Return "accepted", or the last part of an error response's problem type."""
    return (
        "accepted" if response.is_success else response.json()["type"].rpartition("/")[2].rpartition(":")[2]
    )
