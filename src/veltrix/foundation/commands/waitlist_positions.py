"""Computes the waitlist positions of registrations and of add-ons.

A waitlist is sorted by arrival number, the order in which requests reached the log. An add-on has a position
of its own when the registration already has its seats and only the add-on is waiting.

The waitlists of up to 100 events are cached in memory, so that a response needs no database read. The cache
is updated from facts.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_left, insort
from typing import Final

from cachetools import LRUCache

from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Ticket
from veltrix.ports.paging import registration_pages, rows_of
from veltrix.ports.queries import Filter, Queries

_WAITLISTS_MAX: Final = 100
_PAGE_SIZE: Final = 5_000


class _CachedWaitlist:
    """The cached waitlist of one event."""

    __slots__ = (
        "addons",
        "addons_by_registration",
        "arrivals",
        "buffered_updates",
        "load_finished",
        "partition",
        "versions",
    )

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.arrivals: list[int] = []
        """The sorted arrival numbers of the waitlisted registrations."""
        self.addons: dict[str, list[tuple[int, int]]] = {}
        """The sorted (arrival number, ticket number) pairs for each `kind`: add-on type and time slot."""
        self.addons_by_registration: dict[str, list[Ticket]] = {}
        self.versions: dict[int, int] = {}
        """Each registration's latest version, by arrival number. Updates can arrive out of order."""
        self.buffered_updates: list[Registration] | None = []
        """The updates that arrive while the waitlist is loading; None afterwards."""
        self.load_finished = asyncio.Event()
        """Set when loading has finished or failed."""

    def put(self, registration: Registration) -> None:
        """Update the lists from a registration. Idempotent."""
        if registration.version < self.versions.get(registration.arrival, 0):
            return
        is_waitlisted = registration.status is RegistrationStatus.WAITLISTED
        waiting = waiting_addons(registration)
        if is_waitlisted or waiting or registration.arrival in self.versions:
            self.versions[registration.arrival] = registration.version
        for ticket in self.addons_by_registration.pop(registration.id, ()):
            self.addons[ticket.kind].remove(_sort_key(ticket))
        if waiting:
            self.addons_by_registration[registration.id] = waiting
            for ticket in waiting:
                insort(self.addons.setdefault(ticket.kind, []), _sort_key(ticket))
        self._put_arrival(registration.arrival, is_waitlisted)

    def _put_arrival(self, arrival: int, is_waitlisted: bool) -> None:
        if is_waitlisted and (not self.arrivals or arrival > self.arrivals[-1]):
            self.arrivals.append(arrival)
            return
        index = bisect_left(self.arrivals, arrival)
        present = index < len(self.arrivals) and self.arrivals[index] == arrival
        if is_waitlisted and not present:
            insort(self.arrivals, arrival)
        elif present and not is_waitlisted:
            del self.arrivals[index]


class WaitlistPositions:
    def __init__(self, queries: Queries) -> None:
        self._queries = queries
        self.by_event: LRUCache[str, _CachedWaitlist] = LRUCache(_WAITLISTS_MAX)

    def apply(self, fact: NumberedFact) -> None:
        """Update the waitlist from a fact about a registration."""
        registration = fact.fact.registration
        if registration is None:
            return
        waitlist = self.by_event.get(registration.event)
        if waitlist is not None and waitlist.buffered_updates is not None:
            waitlist.buffered_updates.append(registration)
        elif waitlist is not None:
            waitlist.put(registration)

    def drop_partition(self, partition: int) -> None:
        """Drop the waitlists of a partition, because facts were lost."""
        for event in [key for key, waitlist in self.by_event.items() if waitlist.partition == partition]:
            del self.by_event[event]

    async def ahead(self, registration: Registration, partition: int) -> int:
        """How many registrations are before this one on the waitlist, as far as this process knows."""
        waitlist = await self._waitlist(registration.event, partition)
        if waitlist is None:
            return await self._queries.waiting_ahead(registration)
        return bisect_left(waitlist.arrivals, registration.arrival)

    async def addons_ahead(self, registration: Registration, partition: int) -> dict[int, int]:
        """Return how many add-ons of the same type are ahead of each waiting one, by ticket number.

        The counts come from this process's cache. Add-ons whose ticket is waitlisted have no position yet.
        """
        waiting = waiting_addons(registration)
        waitlist = await self._waitlist(registration.event, partition) if waiting else None
        if waitlist is None:
            return {}
        return {
            ticket.number: bisect_left(waitlist.addons.get(ticket.kind, []), _sort_key(ticket))
            for ticket in waiting
        }

    async def _waitlist(self, event: str, partition: int) -> _CachedWaitlist | None:
        """An event's waitlist, loaded if it is not cached; None if another task failed to load it."""
        waitlist = self.by_event.get(event)
        if waitlist is None:
            return await self._read(event, partition)
        if waitlist.buffered_updates is not None:
            await waitlist.load_finished.wait()
        return waitlist if waitlist.buffered_updates is None else None

    async def _read(self, event: str, partition: int) -> _CachedWaitlist:
        waitlist = self.by_event[event] = _CachedWaitlist(partition)
        try:
            for selection in (
                Filter(event, statuses=frozenset({RegistrationStatus.WAITLISTED})),
                Filter(event, waiting_addons=True),
            ):
                async for registration in rows_of(registration_pages(self._queries, selection, _PAGE_SIZE)):
                    waitlist.put(registration)
            changes, waitlist.buffered_updates = waitlist.buffered_updates, None
            for registration in changes or ():
                waitlist.put(registration)
        finally:
            if waitlist.buffered_updates is not None and self.by_event.get(event) is waitlist:
                del self.by_event[event]
            waitlist.load_finished.set()
        return waitlist


def waiting_addons(registration: Registration) -> list[Ticket]:
    """Return the registration's waitlisted add-ons, or an empty list if the registration has no seats."""
    if registration.status not in SEATED:
        return []
    return [
        ticket
        for ticket in registration.addons()
        if ticket.addon and ticket.addon.status is AddOnStatus.WAITING
    ]


def _sort_key(ticket: Ticket) -> tuple[int, int]:
    assert ticket.addon, "only add-ons have a waitlist position of their own"
    return ticket.addon.arrival, ticket.number
