"""Resolves holder versions, allowing for the versions that were skipped after a restore from a backup.

A holder version (`holder`) is a counter that rises with each ticket transfer, which invalidates older links
and ticket codes. A restore can lose transfers, so later transfers jump to a higher minimum version instead of
reusing a number. An event stores these minimums as `holder_floors`, and a registration or ticket stores its
jumps as `holder_skips`.
"""

from __future__ import annotations

from veltrix.domain.orders.holder_versions import version_after
from veltrix.foundation.web.links import Links, TicketClaim
from veltrix.ports.queries import Queries


async def verify_ticket(links: Links, queries: Queries, event: str, text: str) -> TicketClaim | None:
    """Verify a ticket code of the event, returning None if it is invalid. Most codes need no ledger read."""
    return links.verify_ticket(event, text) or links.verify_ticket(
        event, text, await _holder_floors(queries, event)
    )


async def following_holder(
    queries: Queries, event: str, registration_id: str, ticket_number: int | None, holder: int
) -> int:
    """Return the holder version that has replaced `holder`, or will once the transfer is processed.

    The version is the ticket's if `ticket_number` is given, and otherwise the registration's. For a new
    registration that a transfer splits off, pass 0 as `holder`.
    """
    registration = await queries.registration(registration_id)
    if registration is not None:
        current = registration.find_item(ticket_number) or registration
        if current.holder > holder:
            return version_after(holder, current.holder_skips)
    return max([holder + 1, *await _holder_floors(queries, event)])


async def _holder_floors(queries: Queries, event: str) -> list[int]:
    view = await queries.event(event)
    return [] if view is None else view.counters.holder_floors
