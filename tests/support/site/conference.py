"""Creates a sample conference registration for tests of the order page."""

from __future__ import annotations

from typing import Any

from tests.support.platform import Platform, order_body
from tests.support.site.ticket_form import CONFERENCE

ACCOUNT = {"account_holder": "Acme", "iban": "DE89370400440532013000", "bic": "COBADEFFXXX", "days": 10}
BOB = {"category": "conf", "attendee": {"name": "Bob", "email": "bob@example.org"}}


async def conference(
    platform: Platform, *tickets: dict[str, Any], **overrides: Any
) -> tuple[dict[str, Any], str]:
    """Open a conference, fill its Rust workshop, and register Ada. Return her order and its page's path."""
    event = await platform.open_event(**CONFERENCE | overrides)
    first = order_body("Eve") | {"seats": [{"category": "conf", "addons": ["rust"]}]}
    assert (await platform.register(event, first)).status_code == 201
    body = order_body("Ada") | {"seats": list(tickets) or [{"category": "conf", "addons": ["rust", "eat"]}]}
    response = await platform.register(event, body)
    assert response.status_code == 201, response.text
    return response.json(), f"/r/{response.json()['link']}"
