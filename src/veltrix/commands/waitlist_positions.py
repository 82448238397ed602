"""Positions on the waitlist: of new registrations, and of add-ons whose ticket has a seat.

The waitlists of recently used events are kept in memory and updated by facts, so that the answer needs no
read of the ledger.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_left, insort
from collections import OrderedDict
from typing import Final

from veltrix.domain.facts import NumberedFact
from veltrix.domain.registration import SEATED, AddOnStatus, Registration, RegistrationStatus, Seat
from veltrix.ports.queries import Filter, Queries

_LINES_MAX: Final = 100
_PAGE: Final = 5_000


class _Line:
    """Who waits in one event, and changes that came while it was read.

    `arrivals` has the arrival numbers of registrations, `addons` (arrival, seat number) for each category.
    `seats` has the waiting add-ons of each registration, to remove them when it changes.
    """

    __slots__ = ("addons", "arrivals", "changes", "partition", "seats", "settled")

    def __init__(self, partition: int) -> None:
        self.partition = partition
        self.arrivals: list[int] = []
        self.addons: dict[str, list[tuple[int, int]]] = {}
        self.seats: dict[str, list[Seat]] = {}
        self.changes: list[Registration] | None = []
        self.settled = asyncio.Event()

    def put(self, registration: Registration) -> None:
        """Update the lists from a registration. Repeating it changes nothing."""
        for seat in self.seats.pop(registration.id, ()):
            self.addons[seat.category].remove(_place(seat))
        if waiting := waiting_addons(registration):
            self.seats[registration.id] = waiting
            for seat in waiting:
                insort(self.addons.setdefault(seat.category, []), _place(seat))
        self._put_arrival(registration.arrival, registration.status is RegistrationStatus.WAITLISTED)

    def _put_arrival(self, arrival: int, waits: bool) -> None:
        if waits and (not self.arrivals or arrival > self.arrivals[-1]):
            self.arrivals.append(arrival)
            return
        index = bisect_left(self.arrivals, arrival)
        present = index < len(self.arrivals) and self.arrivals[index] == arrival
        if waits and not present:
            insort(self.arrivals, arrival)
        elif present and not waits:
            del self.arrivals[index]


class WaitlistPositions:
    """The waitlists of up to 100 events."""

    def __init__(self, queries: Queries) -> None:
        self._queries = queries
        self.lines: OrderedDict[str, _Line] = OrderedDict()

    def apply(self, fact: NumberedFact) -> None:
        """Update the waitlist from a fact about a registration."""
        registration = fact.fact.registration
        if registration is None:
            return
        line = self.lines.get(registration.event)
        if line is not None and line.changes is not None:
            line.changes.append(registration)
        elif line is not None:
            line.put(registration)

    def forget(self, partition: int) -> None:
        """Drop the waitlists of a partition, because facts were lost."""
        for event in [key for key, line in self.lines.items() if line.partition == partition]:
            del self.lines[event]

    async def ahead(self, registration: Registration, partition: int) -> int:
        """How many registrations are before this one on the waitlist, as far as this process knows."""
        line = await self._line(registration.event, partition)
        if line is None:
            return await self._queries.waiting_ahead(registration)
        return bisect_left(line.arrivals, registration.arrival)

    async def addons_ahead(self, registration: Registration, partition: int) -> dict[int, int]:
        """How many wait before each waiting add-on of a registration for the same category, by seat number,
        as far as this process knows. Those whose ticket waits too are not in line yet."""
        waiting = waiting_addons(registration)
        line = await self._line(registration.event, partition) if waiting else None
        if line is None:
            return {}
        return {
            seat.number: bisect_left(line.addons.get(seat.category, []), _place(seat)) for seat in waiting
        }

    async def _line(self, event: str, partition: int) -> _Line | None:
        """An event's waitlist, which is read if it is not known; None if another task failed to read it."""
        line = self.lines.get(event)
        if line is None:
            return await self._read(event, partition)
        if line.changes is not None:
            await line.settled.wait()
        return line if line.changes is None else None

    async def _read(self, event: str, partition: int) -> _Line:
        line = self.lines[event] = _Line(partition)
        if len(self.lines) > _LINES_MAX:
            self.lines.popitem(last=False)
        try:
            for wanted in (
                Filter(event, statuses=frozenset({RegistrationStatus.WAITLISTED})),
                Filter(event, waiting_addons=True),
            ):
                after = -1
                while page := await self._queries.registrations(wanted, after, _PAGE):
                    for registration in page:
                        line.put(registration)
                    if len(page) < _PAGE:
                        break
                    after = page[-1].arrival
            changes, line.changes = line.changes, None
            for registration in changes or ():
                line.put(registration)
        finally:
            if line.changes is not None and self.lines.get(event) is line:
                del self.lines[event]
            line.settled.set()
        return line


def waiting_addons(registration: Registration) -> list[Seat]:
    """The add-ons that wait for their place while the tickets have seats."""
    if registration.status not in SEATED:
        return []
    return [
        seat
        for seat in registration.seats
        if seat.active and seat.addon and seat.addon.status is AddOnStatus.WAITING
    ]


def _place(seat: Seat) -> tuple[int, int]:
    assert seat.addon, "only add-ons wait by themselves"
    return seat.addon.arrival, seat.number
