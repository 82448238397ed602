"""Gives a new event with a venue and a link its two kinds of attendance, each with its own limit.

Ticket types that are added later share the seats of the room. If the venue is removed, all tickets get the
link.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.events.event import Text
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.formatting.venues import ONLINE_POOL, Attendance, attendance_with
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.setup.event_presets import standard_text

ONLINE: Final = "online"
"""The key of the online ticket type."""


def is_hybrid(event: dict[str, Any]) -> bool:
    if "venue" not in event or "join_url" not in event:
        return False
    return attendance_with(Text(**event["venue"]), event["join_url"]) is Attendance.HYBRID


def with_online_ticket(event: dict[str, Any], fields: Fields) -> dict[str, Any]:
    """Add an online ticket at the regular price to the request body of a new event."""
    languages, seats = event["languages"], fields.get("online_seats", "").strip()
    regular = max(event["categories"], key=lambda ticket_type: ticket_type["price"]["amount_minor"])
    room = regular | {"title": standard_text(languages, "event_tickets", "room")}
    online = regular | {
        "key": ONLINE,
        "title": standard_text(languages, "event_tickets", ONLINE),
        "pools": [ONLINE_POOL],
    }
    online.pop("after", None)
    pool = {"key": ONLINE_POOL, "capacity": parse_count(seats) if seats else limits.ONLINE_SEATS}
    at_venue = [room if ticket_type is regular else ticket_type for ticket_type in event["categories"]]
    hybrid = event | {"pools": [*event["pools"], pool], "categories": [*at_venue, online]}
    if "waitlist" in event:  # with "strict", a queue for the room would announce a waitlist to online guests
        hybrid["waitlist"] = event["waitlist"] | {"mode": "skip"}
    return hybrid
