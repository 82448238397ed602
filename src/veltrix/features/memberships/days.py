"""Says which day it is for an organization's membership lists.

An order is checked in its event's time zone. An organization has no zone, so its lists are shown in that of
its latest event, and so agree with the checkout.
"""

from __future__ import annotations

from datetime import date

from veltrix.formats.formatting.formats import local_day
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class ListDays:
    def __init__(self, queries: Queries, clock: Clock) -> None:
        self._queries = queries
        self._clock = clock

    async def time_zone(self, organizer: str) -> str:
        latest = await self._queries.events(EventQuery(organizer, order=EventOrder.LATEST_START), "", 1)
        return latest[0].event.spec.time_zone if latest else "UTC"

    async def today(self, organizer: str) -> date:
        return local_day(self._clock.now_ms(), await self.time_zone(organizer))
