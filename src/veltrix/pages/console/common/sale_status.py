"""Finds an event's sale state and its places."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import NamedTuple

from msgspec import UNSET

from veltrix.foundation.schemas.events import EventOut, TicketTypeOut, WindowOut
from veltrix.foundation.schemas.seat_counts import PlacesOut, Seats


class Sale(NamedTuple):
    """The state of an event's ticket sale, as shown on its status badge."""

    state: str
    """The event's status, except that an open event is `planned` before its sale and `over` after it."""
    opens_ms: int = 0
    """When a `planned` sale begins; otherwise 0."""


def sale_of(event: EventOut, now_ms: int) -> Sale:
    """Return the state of the event's sale at `now_ms`."""
    if event.status != "open":
        return Sale("postponed" if event.postponed_at else event.status)
    # The sale is open when both a sale window of the event and the sale period of a ticket type are open.
    event_periods, ticket_type_periods = _periods(event.windows), _periods(_tickets(event))
    times = {now_ms, *(opens for opens, _ in (*event_periods, *ticket_type_periods) if opens > now_ms)}
    for time in sorted(times):
        if _is_open(event_periods, time) and _is_open(ticket_type_periods, time):
            return Sale("open") if time == now_ms else Sale("planned", round(time))
    return Sale("over")


def places_of(seats: Seats) -> PlacesOut:
    assert seats.places is not UNSET, "the console reads as the organizer"
    return seats.places


def _tickets(event: EventOut) -> list[TicketTypeOut]:
    """Return the ticket types that admit people."""
    return [ticket_type for ticket_type in event.ticket_types if ticket_type.is_for_people]


def _periods(spans: Iterable[TicketTypeOut | WindowOut]) -> list[tuple[float, float]]:
    """Return the (opening, closing) times in milliseconds."""
    return [(_ms(span.opens_at, 0), _ms(span.closes_at, float("inf"))) for span in spans]


def _is_open(periods: list[tuple[float, float]], at_ms: float) -> bool:
    """Whether one of these periods has begun and not ended, or there are none."""
    return not periods or any(opens <= at_ms < closes for opens, closes in periods)


def _ms(time: str | None, default: float) -> float:
    return default if time is None else datetime.fromisoformat(time).timestamp() * 1000
