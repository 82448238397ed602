"""Publishes which reserved seats are taken, cached for a second per event."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

import msgspec
from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.seats.hall import Hall, hall_of
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.features.events.operations import can_read_as_organizer
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import EVENTS, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

SEATS_FRESH_S: Final = 1.0


@published_as("SpotsOut")
class SeatAvailabilityOut(msgspec.Struct):
    """A seating plan, and which of its seats are taken."""

    hall: str | None
    taken: str


@dataclass
class _Snapshot:
    """An event's taken seats, cached until the monotonic time `until_s`."""

    hall: Hall
    taken: frozenset[str]
    until_s: float

    @cached_property
    def occupancy(self) -> Occupancy:
        return Occupancy(self.hall, self.taken)

    @cached_property
    def bitmap(self) -> str:
        """The taken seats as a base64 bitmap, with one bit per seat in plan order, most significant first."""
        bits = bytearray((len(self.hall.seats) + 7) // 8)
        for index, key in enumerate(self.hall.seats):
            if key in self.taken:
                bits[index // 8] |= 0x80 >> index % 8
        return b64encode(bits).decode()


@dataclass
class _CacheEntry:
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    snapshot: _Snapshot | None = None


class SeatAvailability:
    def __init__(self, queries: Queries, clock: Clock, event_cache: EventCache) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._entries: LRUCache[tuple[str, int], _CacheEntry] = LRUCache(limits.HALLS_CACHED)

    @Operation(
        "GET",
        "/v1/events/{event}/spots",
        "getSpots",
        "Read the seating plan",
        EVENTS,
        "The plan's text and its taken seats, which may be a second old.",
        scope=Scope.READ,
        open_to=Audience.EVERYBODY,
        returns="The seating plan",
        problems=("unknown_event",),
    )
    async def read(self, request: HttpRequest) -> SeatAvailabilityOut:
        request.query()  # rejects any query parameter
        event = (await self._event_cache.find(request.params["event"])).event
        if not can_read_as_organizer(request.key, event):
            if event.status is EventStatus.DRAFT:
                raise Problem("unknown_event")
            if event.spec.invited_only and event.spec.hides_details:
                return SeatAvailabilityOut(None, "")  # the plan could reveal the venue
        return SeatAvailabilityOut(event.spec.hall, (await self._snapshot(event)).bitmap)

    async def taken(self, event: Event) -> frozenset[str]:
        return (await self._snapshot(event)).taken

    async def occupancy(self, event: Event) -> Occupancy:
        """Return the event's cached occupancy. It is shared, so callers must not take or release seats."""
        return (await self._snapshot(event)).occupancy

    async def common_occupancy(self, events: Sequence[Event]) -> Occupancy:
        """The first event's plan, in which a seat is free only if it is free at all these events."""
        snapshots = [await self._snapshot(event) for event in events]
        hall = snapshots[0].hall
        plans = {snapshot.hall for snapshot in snapshots}
        taken = set[str]().union(*(snapshot.taken for snapshot in snapshots))
        unavailable = (
            key
            for key, seat in hall.seats.items()
            if seat.is_for_sale and (key in taken or not all(plan.offers(key, seat.pool) for plan in plans))
        )
        return Occupancy(hall, unavailable)

    async def _snapshot(self, event: Event) -> _Snapshot:
        hall = hall_of(event.spec)
        key = (event.id, event.version)
        if hall is None:
            return _Snapshot(Hall(()), frozenset(), 0)
        entry = self._entries.setdefault(key, _CacheEntry())
        now_s = self._clock.monotonic_s()
        if entry.snapshot is not None and now_s < entry.snapshot.until_s:
            return entry.snapshot
        async with entry.lock:
            if entry.snapshot is None or entry.snapshot.until_s <= now_s:
                taken = frozenset(await self._queries.taken_seats(event.id))
                entry.snapshot = _Snapshot(hall, taken, self._clock.monotonic_s() + SEATS_FRESH_S)
            return entry.snapshot
