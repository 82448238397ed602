"""Sample events with time slots or day tickets, as API request bodies."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any


def programme_item(key: str, time: str, ticket_type: str = "tour", **slot_overrides: Any) -> dict[str, Any]:
    """Build a programme item with three half-hour slots, each for one ticket of the type `ticket_type`."""
    slots = {"key": key, "minutes": 30, "count": 3, "capacity": 1, "categories": [ticket_type]}
    return {"time": time, "title": key.title(), "slots": slots | slot_overrides}


EVENING: dict[str, Any] = {
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "waitlist": None,
    "pools": [{"key": "main", "capacity": 100}],
    "categories": [{"key": "std"}],
}
"""A free event without slots, on which the next two samples are based."""
MUSEUM: dict[str, Any] = EVENING | {
    "categories": [{"key": "std"}, {"key": "tour", "addon_to": []}],
    "programme": [
        programme_item("entry", "19:00", "std", capacity=3),
        programme_item("tour", "19:00", place="Gate"),
        programme_item("roof", "19:15", once=True),
    ],
}
"""An event with timed entry and two guided tours.

A tour is an add-on to any ticket (the empty `addon_to`). A ticket can book the roof tour only once.
"""
EXAM: dict[str, Any] = EVENING | {
    "categories": [
        {"key": "std", "days": [], "price": {"amount_minor": 12_000}},
        {"key": "tour", "addon_to": []},
    ],
    "programme": [programme_item("oral", "19:00")],
    "payment": {"at_door": True},
    "refund_steps": [{"hours": 0, "percent": 75}],
}
"""An oral exam for €120. The ticket has no valid `days`, so it admits only during its booked slots."""


def escape_room(time: str = "19:00", offsets: Sequence[int] = (0, 60, 120)) -> dict[str, Any]:
    """Build an event whose half-hour games, such as "lab/2", each take one order of up to six people."""
    settings = {"count": len(offsets), "offsets": list(offsets), "capacity": 6, "exclusive": True}
    return EVENING | {
        "categories": [{"key": "std"}, {"key": "team", "admits": 6}],
        "programme": [programme_item("lab", time, categories=["std", "team"], **settings)],
    }


def slot_order_body(name: str, entry: str, *tours: str, tickets: int = 1) -> dict[str, Any]:
    """Build an order whose tickets each have this entry slot (unless empty) and these tours, such as
    "tour/2".
    """
    addons = [{"category": "tour", "slot": slot} for slot in tours]
    ticket = {"category": "std", "timed_addons": addons} | ({"slot": entry} if entry else {})
    return {"contact": {"name": name, "email": f"{name.lower()}@example.org"}, "seats": [ticket] * tickets}


DAY_TICKETS = {
    "starts_at": "2031-04-04T10:00",
    "ends_at": "2031-04-05T22:00",
    "days": {"starts_at": "2031-04-04T10:00", "ends_at": "2031-04-04T22:00", "rule": "FREQ=DAILY;COUNT=2"},
    "pools": [{"key": "seats", "capacity": 2}],
    "categories": [{"key": "fri", "days": ["day-1"]}, {"key": "sat", "days": ["day-2"]}],
}
"""An event on a Friday and a Saturday, with one ticket type for each day."""
