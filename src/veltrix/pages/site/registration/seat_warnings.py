"""What buyers must know about their reserved seats before they pay."""

from __future__ import annotations

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import Registration
from veltrix.domain.seats.hall import hall_of


def seat_warnings(order: Registration, spec: EventSpec) -> list[str]:
    """Return the warnings that apply, as text keys in `pages/seats`: a chosen seat was replaced, or the
    seats are not adjacent.
    """
    hall = hall_of(spec)
    if hall is None:
        return []
    warnings = {
        "replaced": any(ticket.wished_seat and order.seat_of(ticket) for ticket in order.tickets()),
        "apart": len(hall.groups(order.reserved_seats().values())) > 1,
    }
    return [name for name, applies in warnings.items() if applies]
