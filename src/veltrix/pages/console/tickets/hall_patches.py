"""Updates an event's pools and ticket types when its seating plan (`hall`) changes.

A pool is a capacity from which tickets are sold. Each price area of the plan, such as the balcony, is a pool
with one place per seat. A ticket type uses a shared pool (`seats_pool`: its price area, or the whole venue),
and may also have a pool that limits only this type (its `pool`).
"""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec.structs import replace

from veltrix.domain.identifiers import SERIES
from veltrix.domain.seats.hall import WHEELCHAIR_POOL, parse_hall
from veltrix.foundation.schemas.events import EventOut, PoolOut
from veltrix.pages.console.common.pages import Fields
from veltrix.pages.console.common.ticket_types import price_areas, seats_pool, ticket_types, venue_pool
from veltrix.pages.console.tickets.form_fields import fields_of
from veltrix.pages.console.tickets.form_parsing import Sales
from veltrix.pages.console.tickets.form_values import Row
from veltrix.pages.console.tickets.hall_edits import into_area, with_edit
from veltrix.pages.console.tickets.patches import patch_of


def with_hall(event: EventOut, text: str) -> EventOut:
    """Return the event with the plan `text` and matching pools. Blank text removes the plan.

    Ticket types whose price area was removed move to a newly added area; for the first plan, the event-wide
    pool counts as removed. If no new area is available, their capacity becomes 0, so that no ticket is sold
    without a seat. Raises `HallError`.
    """
    if not text.strip():
        return replace(event, hall=msgspec.UNSET)
    capacities = {pool.key: pool.capacity for pool in event.pools}
    areas = parse_hall(text).capacities
    removed = [pool for pool in price_areas(event) or [venue_pool(event)] if pool and pool not in areas]
    added = [pool for pool in areas if pool not in capacities and pool != WHEELCHAIR_POOL]
    changed = replace(event, hall=text)
    for old_pool, new_pool in zip((pool for pool in removed if pool != WHEELCHAIR_POOL), added, strict=False):
        changed = _replace_area(changed, old_pool, new_pool)
    resized = {pool.key: 0 if pool.key in removed else pool.capacity for pool in changed.pools}
    resized |= price_areas(changed)
    # A type's own limit follows its shared pool if both are of the same size. When an area grows from 100
    # to 120 seats, a limit of 100 becomes 120, but a limit of 30 stays.
    for old_type, new_type in zip(ticket_types(event), ticket_types(changed), strict=True):
        old_pool, new_pool = seats_pool(event, old_type), seats_pool(changed, new_type)
        if (
            old_pool
            and new_pool
            and new_type.pool in capacities
            and capacities[new_type.pool] == capacities[old_pool]
        ):
            resized[new_type.pool] = resized[new_pool]
    return replace(changed, pools=[PoolOut(key, capacity) for key, capacity in resized.items()])


def _replace_area(event: EventOut, old: str, new: str) -> EventOut:
    """Replace price area `old` with `new`. Published events and series keep the old pool key."""
    if event.status != "draft" or event.series or event.id.startswith(SERIES):
        hall = parse_hall(event.hall or "")
        seats = (seat for seat in hall.seats.values() if seat.pool == new)
        return replace(event, hall=with_edit(hall, seats, into_area(old)))
    return replace(
        event,
        pools=[replace(pool, key=new) if pool.key == old else pool for pool in event.pools],
        ticket_types=[
            replace(ticket_type, pools=[new if pool == old else pool for pool in ticket_type.pools])
            for ticket_type in event.ticket_types
        ],
    )


def hall_patch(event: EventOut, changed: EventOut) -> dict[str, Any]:
    """Return the seating changes as a JSON merge patch."""
    return {
        name: None if new is msgspec.UNSET else msgspec.to_builtins(new)
        for name, old, new in (
            ("hall", event.hall, changed.hall),
            ("pools", event.pools, changed.pools),
            ("categories", event.ticket_types, changed.ticket_types),
        )
        if new != old
    }


def area_ticket_patch(event: EventOut, area: str, submitted: Fields, now_ms: int) -> dict[str, Any]:
    """Return a patch that sets the submitted title and price on the area's first ticket type.

    The patch creates a ticket type if the area has none.
    """
    fields = fields_of(event, submitted["lang"], now_ms) | {"lang": submitted["lang"]}
    # Fill in the form of the Tickets page, whose rows `t0.`, `t1.`, … are the ticket types, and parse it.
    rows = Row(fields, {}).rows("t")
    prefix = next((row.prefix for row in rows if row.text("area") == area), f"t{len(rows)}.")
    row_fields = {
        "title": submitted.get("title", ""),
        "price": submitted.get("price", ""),
        "area": area,
        "open": "1",
    }
    fields |= {prefix + name: text for name, text in row_fields.items()}
    return patch_of(fields, event, now_ms, Sales(taken={}, taken_or_waitlisted={}, figures={})).body
