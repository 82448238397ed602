"""Provides an event's attendee search index to code that visits all of an organizer's events: the task
list and the search across events.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.notes import NoteStore
from veltrix.registrations.people_index import PeopleIndex


@dataclass(frozen=True)
class SearchIndexes:
    ports: Ports
    notes: NoteStore
    shared: PeopleSearch

    @asynccontextmanager
    async def open(self, event: str) -> AsyncIterator[PeopleSearch]:
        """Yield the event's search index.

        A small event gets a temporary index, so that it does not evict a large event from the shared index.
        """
        first_page = await self.ports.queries.registrations(
            Filter(event), after=-1, limit=limits.SHARED_INDEX_MIN_ROWS
        )
        temporary = PeopleIndex(self.ports.queries, self.ports.vault, self.notes)
        try:
            yield temporary if len(first_page) < limits.SHARED_INDEX_MIN_ROWS else self.shared
        finally:
            await temporary.close()
