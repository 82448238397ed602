"""Supports sales from the check-in page of 0.8.0 and earlier, which phones may still have cached."""

from __future__ import annotations

from collections import Counter
from typing import Annotated, Any

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.money.pricing import marginal_prices, prorated, ticket_types_across_steps
from veltrix.pages.console.door.basket import is_sold_now


class Sale(msgspec.Struct):
    """A sale at the door or, with `undo`, its reversal."""

    scan_id: Annotated[str, Meta(min_length=1, max_length=200)]
    """The phone's id for this request, by which a retry is recognized."""
    ticket_type: Annotated[str, Meta(max_length=64)] = msgspec.field(name="category")
    """The key of the ticket type."""
    paid: bool = False
    name: Annotated[str, Meta(max_length=limits.NAME_MAX_CHARS)] = ""
    list: Annotated[str, Meta(max_length=64)] | None = None
    """The key of the check-in list."""
    undo: bool = False
    count: Annotated[int, Meta(ge=1, le=limits.TICKETS_PER_REGISTRATION_MAX)] = 1
    steps: Annotated[tuple[str, ...], Meta(max_length=limits.TICKETS_PER_REGISTRATION_MAX)] | UnsetType = (
        UNSET
    )
    """The type of each ticket if the sale spans price steps, such as ("early", "regular")."""


def sale_settings(spec: EventSpec, now_ms: int, free: dict[str, int]) -> dict[str, Any]:
    """Return the ticket types on sale and the maximum order size.

    `free` is the remaining capacity by pool key.
    """
    offers = [
        _offer(spec, ticket_type, now_ms, free)
        for ticket_type in spec.ticket_types
        if ticket_type.addon_to is None
        and ticket_type.admits == 1  # those pages support neither group tickets nor donations
        and not ticket_type.hidden
        and is_sold_now(spec, ticket_type, now_ms, free)
    ]
    return {"sale": offers, "most": spec.tickets_per_registration}


def _offer(spec: EventSpec, ticket_type: TicketType, now_ms: int, free: dict[str, int]) -> dict[str, Any]:
    """Describe a ticket type on sale. `seats` lists each ticket's price for the largest possible order."""
    requested_keys = [ticket_type.key] * spec.tickets_per_registration
    # A large order may exhaust one price step, such as early bird, and continue at the next.
    stepped_keys = ticket_types_across_steps(spec, requested_keys, now_ms, free)
    remaining = Counter(free)
    tickets = []
    # If even the first ticket would get a later step, keep the requested type, which this offer is about.
    keys = stepped_keys if stepped_keys[0] == requested_keys[0] else requested_keys
    for key, price_minor in zip(keys, marginal_prices(spec, keys, applied=None, now_ms=now_ms), strict=True):
        pools = (spec.ticket_type(key) or ticket_type).pools
        remaining.subtract(pools)
        if any(remaining[pool] < 0 for pool in pools):
            break
        tickets.append({"key": key, "price_minor": price_minor})
    return {
        "key": ticket_type.key,
        "price_minor": prorated(spec, ticket_type, now_ms).price_minor,
        "currency": ticket_type.currency,
        "free": min(free.get(pool, 0) for pool in ticket_type.pools),
        "seats": tickets,
    }
