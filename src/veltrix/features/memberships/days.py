"""Says which day it is for an organization's membership lists.

An order is checked in its event's time zone. The lists are shown in the zone of the latest event, and so
agree with the checkout.
"""

from __future__ import annotations

from datetime import date

from veltrix.formats.formatting.formats import local_day
from veltrix.ports.organizer_zone import organizer_time_zone
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class ListDays:
    def __init__(self, queries: Queries, clock: Clock) -> None:
        self._queries = queries
        self._clock = clock

    async def time_zone(self, organizer: str) -> str:
        return await organizer_time_zone(self._queries, organizer)

    async def today(self, organizer: str) -> date:
        return local_day(self._clock.now_ms(), await self.time_zone(organizer))
