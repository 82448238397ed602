"""A two-day conference with workshops and an early-bird price, and a ball with tables, as request bodies."""

from typing import Any

from tests.support.invoices.business import BANK
from tests.support.platform import order_body
from tests.support.slots import DAY_TICKETS, programme_item


def _priced(key: str, title: str, euros: int, **fields: Any) -> dict[str, Any]:
    return {"key": key, "title": title, "price": {"amount_minor": euros * 100}, "pools": ["main"]} | fields


SUMMIT: dict[str, Any] = DAY_TICKETS | {
    "slug": "summit",
    "title": "Maker Summit",
    "payment": {"transfer": BANK},
    "pools": [
        {"key": "main", "capacity": 200},
        {"key": "early", "capacity": 1},
        {"key": "slots", "capacity": 40},
    ],
    "categories": [
        _priced("early", "Regular", 290, pools=["main", "early"]),
        _priced("std", "Regular", 390, after="early"),
        _priced("slots", "Time slot", 90, pools=["slots"], addon_to=[]),
    ],
    "programme": [
        programme_item(key, "14:00", "slots", count=1, minutes=180, capacity=20, day="day-2") | {"day": 2}
        for key in ("soldering", "welding")
    ],
}
"""Both workshops are on Saturday, 5 April 2031, and share one add-on, as in the console."""
SUMMIT_ORDER = order_body() | {
    "seats": [
        {"category": key, "timed_addons": [{"category": "slots", "slot": slot}]}
        for key, slot in (("early", "soldering/1"), ("std", "welding/1"))
    ]
}
"""One ticket at each price, each with another workshop."""
BALL: dict[str, Any] = {
    "slug": "ball",
    "title": "School Ball",
    "payment": {"transfer": BANK},
    "hall": "[main]\n#1-20: 1-8",
    "seats_per_registration": 16,
    "categories": [_priced("std", "Single", 35), _priced("table", "Table for 8", 250, admits=8)],
}
TABLE_ORDER = order_body(ticket_type="table")
