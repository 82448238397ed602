"""Completes the group tickets of a request, which need not list their further people."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.groups import seat_count


def with_whole_groups(spec: EventSpec, requested: Iterable[Any]) -> list[Any]:
    """A `SeatIn` or `DoorSeatIn` for each person. A seat that `joins_group` takes a vacant place in the last
    ticket of its category, if any. An oversized order is cut to a size that the rules still refuse."""
    seats, vacant = list[Any](), dict[str, list[int]]()
    for seat in requested:
        if seat.joins_group and vacant.get(seat.category):
            index = vacant[seat.category].pop(0)
            seats[index] = replace(seat, slot=seats[index].slot)
            continue
        seats.append(seat)
        if further := seat_count(spec, seat.category) - 1:
            vacant[seat.category] = list(range(len(seats), len(seats) + further))
            seats += [type(seat)(seat.category, slot=seat.slot, joins_group=True) for _ in range(further)]
    return seats[: limits.SEATS_PER_REGISTRATION_MAX + 1]
