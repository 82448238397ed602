"""Sample events with time slots or day tickets."""

from __future__ import annotations

from typing import Any


def programme_item(key: str, time: str, category: str = "tour", **row: Any) -> dict[str, Any]:
    """Build a programme item with three slots of half an hour."""
    slots = {"key": key, "minutes": 30, "count": 3, "capacity": 1, "categories": [category]}
    return {"time": time, "title": key.title(), "slots": slots | row}


EVENING: dict[str, Any] = {
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "waitlist": None,
    "pools": [{"key": "main", "capacity": 100}],
    "categories": [{"key": "std"}],
}
MUSEUM: dict[str, Any] = EVENING | {
    "categories": [{"key": "std"}, {"key": "tour", "addon_to": []}],
    "programme": [
        programme_item("entry", "19:00", "std", capacity=3),
        programme_item("tour", "19:00", place="Gate"),
        programme_item("roof", "19:15", once=True),
    ],
}
EXAM: dict[str, Any] = EVENING | {
    "categories": [
        {"key": "std", "days": [], "price": {"amount_minor": 12_000}},
        {"key": "tour", "addon_to": []},
    ],
    "programme": [programme_item("oral", "19:00")],
    "payment": {"at_door": True},
    "refund_steps": [{"hours": 0, "percent": 75}],
}
"""An event whose priced ticket is valid only during its booked slots."""


def slot_order_body(name: str, entry: str, *tours: str, tickets: int = 1) -> dict[str, Any]:
    """Build a registration body with an entry slot and tour slots."""
    addons = [{"category": "tour", "slot": slot} for slot in tours]
    seat = {"category": "std", "timed_addons": addons} | ({"slot": entry} if entry else {})
    return {"contact": {"name": name, "email": f"{name.lower()}@example.org"}, "seats": [seat] * tickets}


DAY_TICKETS = {
    "starts_at": "2031-04-04T10:00",
    "ends_at": "2031-04-05T22:00",
    "days": {"starts_at": "2031-04-04T10:00", "ends_at": "2031-04-04T22:00", "rule": "FREQ=DAILY;COUNT=2"},
    "pools": [{"key": "seats", "capacity": 2}],
    "categories": [{"key": "fri", "days": ["day-1"]}, {"key": "sat", "days": ["day-2"]}],
}
