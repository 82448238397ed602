"""Selects the events that may have tasks, so that the task list never reads an organizer's whole past."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.foundation.records.restores import RestoreStore
from veltrix.ports.event_query import FINISHED, PUBLISHED, UPCOMING, EventOrder, EventQuery
from veltrix.ports.paging import find_events, recent_events
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports


@dataclass(frozen=True)
class WatchedEvents:
    ports: Ports
    orders: OrderRows
    restores: RestoreStore

    async def find(self, organizer: str, with_tasks: Collection[str]) -> tuple[list[EventView], bool]:
        """Return the watched events, sorted by id, and whether the list is complete.

        The list has the upcoming events, those that have just ended, and those whose orders need attention.
        `with_tasks` adds the ids of events that are already known to have tasks.
        """
        queries, now_ms = self.ports.queries, self.ports.clock.now_ms()
        needing_attention, is_complete = await self.orders.events_needing_attention(organizer)
        event_queries = (
            EventQuery(organizer, UPCOMING),
            EventQuery(organizer, FINISHED, ends_after_ms=now_ms - limits.TASK_WATCHED_MS),
            EventQuery(organizer, PUBLISHED, EventOrder.ID, ids={*needing_attention, *with_tasks}),
        )
        views = {}
        for query in event_queries:
            async for view in find_events(queries, query):
                views[view.event.id] = view
        if (restore := await self.restores.last()) and now_ms < restore.holds_until_ms:
            # The restore is recent, so events that were recent when the backup was made are watched too.
            # They may have lost bank statements and invoices.
            for view in await recent_events(queries, EventQuery(organizer, FINISHED), restore.backup_ms):
                views[view.event.id] = view
        return [views[event] for event in sorted(views)], is_complete
