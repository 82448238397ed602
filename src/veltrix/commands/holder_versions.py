"""Resolves holder versions, consulting the ledger for the versions that a restore has skipped.

A holder version is a counter that rises with each ticket transfer, which invalidates older links and codes.
"""

from __future__ import annotations

from veltrix.domain.orders.holder_versions import version_after
from veltrix.ports.queries import Queries
from veltrix.web.links import Links, TicketClaim


async def verify_ticket(links: Links, queries: Queries, event: str, text: str) -> TicketClaim | None:
    """Verify a ticket code of the event, returning None if it is invalid. Most codes need no ledger read."""
    return links.verify_ticket(event, text) or links.verify_ticket(
        event, text, await _holder_floors(queries, event)
    )


async def following_holder(
    queries: Queries, event: str, registration_id: str, ticket_number: int | None, holder: int
) -> int:
    """Return the holder version that has replaced `holder`, or will once the transfer is decided.

    The version is the ticket's if `ticket_number` is given, and otherwise the registration's. A registration
    that is split off follows version 0.
    """
    registration = await queries.registration(registration_id)
    if registration is not None:
        current = next(
            (ticket for ticket in registration.seats if ticket.number == ticket_number), registration
        )
        if current.holder > holder:
            return version_after(holder, current.holder_skips)
    return max([holder + 1, *await _holder_floors(queries, event)])


async def _holder_floors(queries: Queries, event: str) -> list[int]:
    view = await queries.event(event)
    return [] if view is None else view.counters.holder_floors
