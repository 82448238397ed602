"""Sets up a new hybrid event, which has both a venue and a link to join online.

The event gets an online ticket type with a capacity of its own. Ticket types that are added later share the
venue's capacity. If the venue is removed, all tickets get the link.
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
    languages, online_capacity = event["languages"], fields.get("online_seats", "").strip()
    regular = max(event["categories"], key=lambda ticket_type: ticket_type["price"]["amount_minor"])
    venue_type = regular | {"title": standard_text(languages, "event_tickets", "room")}
    online = regular | {
        "key": ONLINE,
        "title": standard_text(languages, "event_tickets", ONLINE),
        "pools": [ONLINE_POOL],
    }
    online.pop("after", None)  # unlike the regular ticket, it does not wait for the early-bird sale to end
    pool = {
        "key": ONLINE_POOL,
        "capacity": parse_count(online_capacity) if online_capacity else limits.ONLINE_SEATS,
    }
    at_venue = [venue_type if ticket_type is regular else ticket_type for ticket_type in event["categories"]]
    hybrid = event | {"pools": [*event["pools"], pool], "categories": [*at_venue, online]}
    # In the mode "strict", online guests would be shown a waitlist whenever somebody waits for the venue.
    if "waitlist" in event:
        hybrid["waitlist"] = event["waitlist"] | {"mode": "skip"}
    return hybrid
