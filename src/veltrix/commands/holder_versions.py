"""Finds holder versions where the ledger must say which ones a restore has skipped."""

from __future__ import annotations

from veltrix.domain.orders.holder_versions import version_after
from veltrix.ports.queries import Queries
from veltrix.web.links import Links, TicketClaim


async def verify_ticket(links: Links, queries: Queries, event: str, text: str) -> TicketClaim | None:
    """None if the text is not a ticket code of the event. Most codes need no read."""
    return links.verify_ticket(event, text) or links.verify_ticket(event, text, await _floors(queries, event))


async def following_holder(
    queries: Queries, event: str, registration_id: str, seat: int | None, holder: int
) -> int:
    """The version that has replaced `holder`, or will if that is not decided yet. It is the registration's
    unless a seat is named. A registration that is split off follows version 0."""
    registration = await queries.registration(registration_id)
    if registration is not None:
        current = next((ticket for ticket in registration.seats if ticket.number == seat), registration)
        if current.holder > holder:
            return version_after(holder, current.holder_skips)
    return max([holder + 1, *await _floors(queries, event)])


async def _floors(queries: Queries, event: str) -> list[int]:
    view = await queries.event(event)
    return [] if view is None else view.counters.holder_floors
