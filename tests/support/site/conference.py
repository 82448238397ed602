"""A registration for a conference, and its page."""

from __future__ import annotations

from typing import Any

from tests.support.house import House, person
from tests.support.site.ticket_form import CONFERENCE

ACCOUNT = {"account_holder": "Acme", "iban": "DE89370400440532013000", "bic": "COBADEFFXXX", "days": 10}
BOB = {"category": "conf", "attendee": {"name": "Bob", "email": "bob@example.org"}}


async def conference(house: House, *seats: dict[str, Any], **more: Any) -> tuple[dict[str, Any], str]:
    """A conference whose Rust workshop is full, and Ada's registration for it with its path."""
    event = await house.open_event(**CONFERENCE | more)
    first = person("Eve") | {"seats": [{"category": "conf", "addons": ["rust"]}]}
    assert (await house.register(event, first)).status_code == 201
    body = person("Ada") | {"seats": list(seats) or [{"category": "conf", "addons": ["rust", "eat"]}]}
    made = await house.register(event, body)
    assert made.status_code == 201, made.text
    return made.json(), f"/r/{made.json()['link']}"
