"""Prices of the ticket types that an organizer can currently add to an order."""

from __future__ import annotations

from veltrix.domain.money.pricing import prorated
from veltrix.domain.money.repricing import added_ticket_minor
from veltrix.domain.policies import SalesChannel, is_offered
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.queries import Queries


async def offered_prices(visitor: Visitor, queries: Queries, registration_id: str = "") -> dict[str, int]:
    """Return each ticket type's price in a new order, or the amount it adds to the given registration.

    The caller must have checked that the member may see the event and the registration.
    """
    now_ms = visitor.fmt.now_ms
    view = await queries.event(visitor.event_id)
    if view is None:
        raise Problem("unknown_event")
    event = view.event
    order = await queries.registration(registration_id) if registration_id else None
    return {
        ticket_type.key: added_ticket_minor(event, order, ticket_type, now_ms)
        if order
        else prorated(event.spec, ticket_type, now_ms).price_minor
        for ticket_type in event.spec.ticket_types
        if is_offered(event.spec, ticket_type, now_ms, SalesChannel.ORGANIZER)
    }
