"""Reads all registrations that a filter selects, even while a draw changes their arrival numbers."""

from __future__ import annotations

from collections.abc import AsyncIterator

from veltrix.domain.orders.registration import Registration
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter, Queries


async def scan_registrations(
    queries: Queries, selection: Filter, page_size: int, after_arrival: int = -1
) -> AsyncIterator[list[Registration]]:
    """Yield non-empty pages of registrations, sorted by arrival number (the order of their requests).

    A concurrent draw renumbers registrations, and can move them to positions already scanned. Each moves only
    once, so a second pass finds the missed registrations and yields them last.
    """
    view = await queries.event(selection.event)
    if view is None or not view.event.has_pending_draw:
        async for page in registration_pages(queries, selection, page_size, after_arrival):
            yield page
        return
    seen: set[str] = set()
    for _ in range(2):
        async for page in registration_pages(queries, selection, page_size, after_arrival):
            if unseen := [registration for registration in page if registration.id not in seen]:
                seen.update(registration.id for registration in unseen)
                yield unseen
        view = await queries.event(selection.event)
        if view is None or view.event.draw is None or view.event.draw.revealed_ms is None:
            return  # the draw's result is not known yet, so nothing has been renumbered
