"""A conference, and its registration form as a browser submits it."""

from __future__ import annotations

import html
from typing import Any

from tests.support.house import House
from tests.support.site.outline import Outline

PRICE = {"amount_minor": 10000, "currency": "EUR"}
CONFERENCE: dict[str, Any] = {
    "pools": [
        {"key": key, "capacity": size} for key, size in (("hall", 9), ("rust", 1), ("go", 5), ("eat", 5))
    ],
    "categories": [
        {"key": "conf", "title": "Conference", "pools": ["hall"], "price": PRICE, "tax_percent": 19},
        {"key": "day", "title": "One day", "pools": ["hall"], "summary": "Monday or Tuesday"},
        {"key": "rust", "title": "Rust", "pools": ["rust"], "addon_to": ["conf"], "group": "slot"},
        {"key": "go", "title": "Go", "pools": ["go"], "addon_to": ["conf"], "group": "slot"},
        {"key": "eat", "title": "Dinner", "pools": ["eat"], "addon_to": [], "price": {"amount_minor": 2500}},
    ],
    "waitlist": {"size": 5},
}
ADA = {"name": "Ada", "email": "ada@example.org", "s0.category": "conf"}


async def shown(house: House, path: str) -> str:
    """The text of a page, as people read it."""
    return html.unescape((await house.public.get(path)).text).replace("\u00a0", " ")


async def submitted(house: House, event: str, **more: str) -> Any:
    """What the form of the event's page answers to Ada."""
    page = await house.public.get(f"/e/{event}")
    sent = Outline(page.text).hidden | ADA | more
    return await house.public.post(f"/e/{event}", data=sent)


async def registrations(house: House, event: str) -> list[dict[str, Any]]:
    """The event's registrations, as its organizer reads them."""
    rows: list[dict[str, Any]] = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()[
        "items"
    ]
    return rows


KINDS = {
    "text": ("a", "a"),
    "long_text": ("a\r\nb", "a\nb"),
    "number": ("1,5", "1,5"),
    "date": ("2027-03-01", "2027-03-01"),
    "country": ("DE", "DE"),
    "email": ("a@example.org", "a@example.org"),
    "phone": ("+49 40 1234", "+49 40 1234"),
    "consent": ("true", True),
}
