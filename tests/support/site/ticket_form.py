"""A sample conference with workshop and dinner add-ons, and helpers that read and submit its registration
form.

Form fields that start with `s0.` belong to the first ticket.
"""

from __future__ import annotations

import html
import re
from typing import Any

from tests.support.platform import Platform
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


async def fetch_html(platform: Platform, path: str) -> str:
    """Fetch a page, unescaping entities and replacing non-breaking spaces."""
    return html.unescape((await platform.public.get(path)).text).replace("\u00a0", " ")


async def fetch_details_step(platform: Platform, event: str, query: str = "") -> str:
    """Open the event page, and return the checkout's details step for the selection in `query`."""
    await platform.public.get(f"/e/{event}")
    return await fetch_html(platform, f"/e/{event}?step=details&{query}")


async def blank_form(platform: Platform, event: str) -> dict[str, str]:
    """Return the form's hidden fields without ticket count and total, as release 0.7.0 sent them."""
    hidden = Outline(await fetch_details_step(platform, event)).hidden
    return {name: text for name, text in hidden.items() if name not in ("total", "seats")}


async def submit_order_form(platform: Platform, event: str, **fields: str) -> Any:
    """Submit the order form as Ada, and return the response."""
    return await platform.public.post(f"/e/{event}", data=await blank_form(platform, event) | ADA | fields)


def words(page: str) -> str:
    """Return the page's body without its tags."""
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", page.partition("<body")[2])).split())


def availability_notes(page: str) -> list[str]:
    """Return the availability note of each ticket type on an event page."""
    return re.findall(r'class="left quiet small"[^>]*>(.*?)<', page)


def displayed_total(page: str) -> str:
    """Return the total price that a checkout page shows."""
    return str(re.findall(r'id="total"[^>]*>(.*?)<', page)[0])


def order_button(page: str) -> str:
    """Return the label of the order button, or an empty string if the page has none."""
    return "".join(re.findall(r'id="order"[^>]*>(.*?)<', page))


async def registrations(platform: Platform, event: str) -> list[dict[str, Any]]:
    """Return the event's registrations, as its organizer reads them."""
    rows: list[dict[str, Any]] = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()[
        "items"
    ]
    return rows


KINDS = {
    "text": ("a", "a"),
    "long_text": ("a\r\nb", "a\nb"),
    "number": ("1,5", "1.5"),
    "date": ("2027-03-01", "2027-03-01"),
    "country": ("DE", "DE"),
    "email": ("a@example.org", "a@example.org"),
    "phone": ("+49 40 1234", "+49 40 1234"),
    "consent": ("true", True),
}
"""For each kind of question, a submitted form value and the answer that it is parsed to."""
