"""Chooses reserved seats for imported tickets that do not request a specific seat.

Without this step, automatic seating could give an early row a seat that a later row of the file requests.
"""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain.commands import Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.seats.hall import Hall
from veltrix.domain.seats.occupancy import Occupancy


class SeatPlanner:
    def __init__(self, spec: EventSpec, hall: Hall, taken_or_named: Iterable[str]) -> None:
        self._spec = spec
        self._occupancy = Occupancy(hall, taken_or_named)

    def fill_seat_requests(self, register: Register) -> None:
        """Fill the gaps in `register.seats`, the requested seats, with seats that no row requests.

        If too few such seats remain, the gaps are left to automatic seating, so that earlier rows still get
        in first.
        """
        requested_seats = list(register.seats or [None] * len(register.ticket_types))
        pool_by_ticket = {
            index: pool
            for index, key in enumerate(register.ticket_types)
            if not requested_seats[index]
            and (pool := self._occupancy.hall.pool_of(self._spec.ticket_type(key)))
        }
        pools = list(pool_by_ticket.values())
        if pools and self._occupancy.has_room_for(pools):
            # `group_starts` identifies the group of each ticket by the index of the group's first ticket.
            group_starts = group_start_indexes(
                self._spec, (register.ticket_types[index] for index in pool_by_ticket)
            )
            seats = self._occupancy.choose(
                pools, near=list(filter(None, requested_seats)), group_ids=group_starts
            )
            self._occupancy.take(seats)
            for index, seat in zip(pool_by_ticket, seats, strict=True):
                requested_seats[index] = seat
            register.seats = tuple(requested_seats)
