"""Finds out whether a date of a series is really sold out, after it has refused a booking as full.

A booking is an order for several dates, which gets all of them or none. It holds seats provisionally, and
releases them if one date is full. For example, Ada holds the last seat on Monday, but is about to release it
because Tuesday is full. Bo, who was just refused on Monday, should not be told that Monday is sold out.

`BookingOperations` therefore asks `sold_out` whether to report the refusal, to retry, or to wait. Seats are
counted by pool, a capacity that ticket types share.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.identifiers import arrival_number
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.foundation.records.bookings import Booking, BookingStage
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.paging import registration_pages, rows_of
from veltrix.ports.queries import EventView, Filter, Queries

_HELD: Final = frozenset({RegistrationStatus.HELD})
_HELD_OR_RELEASED: Final = _HELD | {RegistrationStatus.CANCELLED}
_PROVISIONAL_STAGES: Final = frozenset({BookingStage.TAKING, BookingStage.RELEASING, BookingStage.RELEASED})
"""The stages of a booking that may yet release its seats, or is doing so."""


class SeatContention:
    def __init__(self, queries: Queries, bookings: RecordStore[Booking], log_generation: int) -> None:
        self._queries = queries
        self._bookings = bookings
        self._log_generation = log_generation
        self._running_counts: dict[str, asyncio.Task[Counter[str]]] = {}
        """The counts of seats that are in progress, by event id."""

    async def sold_out(self, tickets: Mapping[str, Sequence[str]], refused: str) -> list[str] | None:
        """Return the ids of the sold-out events, after the event `refused` has rejected a booking as full.

        `tickets` maps event ids to the requested ticket type keys. Return an empty list if all events have
        room now, and None while the result depends on provisional holds.
        """
        views = [view for event in tickets if (view := await self._queries.event(event)) is not None]
        full = []
        for view in views:
            has_room = _fits(view.event.spec, tickets[view.event.id], _free_seats(view))
            # People on the refusing event's waitlist get its free seats first.
            if not has_room or (view.event.id == refused and view.waiting):
                full.append(view)
        if not full:
            return []
        for view in full:
            if await self._stays_full(view, tickets[view.event.id]):
                return [full_view.event.id for full_view in full]
        return None

    async def _stays_full(self, view: EventView, ticket_types: Sequence[str]) -> bool:
        """Whether the event lacks room for these tickets even if all provisional holds are released."""
        if view.waiting:  # released seats go to the waitlist
            return True
        return not _fits(view.event.spec, ticket_types, await self._attainable_seats(view))

    async def _attainable_seats(self, view: EventView) -> Counter[str]:
        """The free and the provisionally held seats of each pool. Concurrent callers share one count."""
        event = view.event.id
        if event not in self._running_counts:
            self._running_counts[event] = task = asyncio.create_task(
                self._count_attainable_seats(view), name="bookings/contention"
            )
            task.add_done_callback(lambda _: self._running_counts.pop(event))
        return await asyncio.shield(self._running_counts[event])

    async def _count_attainable_seats(self, initial_view: EventView) -> Counter[str]:
        """Count the free and provisionally held seats per pool.

        Bookings continue between the reads. No seat is missed, because a hold that occupies a seat in
        `later_view` is found by one of two queries: the first lists existing holds, and the second those that
        have arrived since `initial_view`, even if they are already released.
        """
        event = initial_view.event
        holds = await self._load_booking_registrations(Filter(event.id, _HELD), after=-1)
        later_view = await self._queries.event(event.id) or initial_view
        # A registration's arrival number is derived from the position of its command in the log.
        last_earlier_arrival = arrival_number(self._log_generation, initial_view.next_offset) - 1
        holds |= await self._load_booking_registrations(
            Filter(event.id, _HELD_OR_RELEASED), last_earlier_arrival
        )
        seats = _free_seats(later_view)
        for hold in holds.values():
            booking = await self._bookings.get(event.organizer, hold.booking or "")
            if booking is not None and booking.value.stage in _PROVISIONAL_STAGES:
                held_types = [ticket.ticket_type for ticket in hold.places(with_ended=True)]
                seats.update(_seats_by_pool(later_view.event.spec, held_types))
        return seats

    async def _load_booking_registrations(self, selection: Filter, after: int) -> dict[str, Registration]:
        """Return the matching registrations that belong to bookings, by id.

        Reading starts behind the arrival number `after`; -1 reads from the start.
        """
        pages = registration_pages(self._queries, selection, after_arrival=after)
        return {row.id: row async for row in rows_of(pages) if row.booking is not UNSET}


def _free_seats(view: EventView) -> Counter[str]:
    return Counter({pool.key: pool.free for pool in view.pools})


def _seats_by_pool(spec: EventSpec, ticket_types: Sequence[str]) -> Counter[str]:
    """Count the seats that these tickets, given by the keys of their types, need from each pool."""
    seats = Counter[str]()
    for key in ticket_types:
        if ticket_type := spec.ticket_type(key):
            seats.update(ticket_type.pools)
    return seats


def _fits(spec: EventSpec, ticket_types: Sequence[str], seats: Counter[str]) -> bool:
    return all(seats[pool] >= count for pool, count in _seats_by_pool(spec, ticket_types).items())
