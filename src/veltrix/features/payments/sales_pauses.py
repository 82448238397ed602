"""Pauses an event's sales when a payment arrives for an order that was lost by restoring a backup.

The seats of the lost order appear to be free, and could otherwise be sold twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.commands import CloseEvent
from veltrix.domain.events.event import Event, EventStatus
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.restores import Pause, RestoreStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.event_query import EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.payment_books import KnownPayment
from veltrix.ports.queries import Queries


@dataclass(frozen=True)
class SalesPauses:
    """Pauses sales for checkouts paid after `veltrix restore`.

    The restore itself handles earlier payments.
    """

    queries: Queries
    event_cache: EventCache
    commands: SystemCommands
    restores: RestoreStore

    async def pause_for(self, organizer: str, payment: KnownPayment, event_id: str) -> None:
        """Close all open events that the payment may be for. Raises `Problem` if the call must be retried."""
        if (restore := await self.restores.last()) is None:
            return
        # The order was made after the backup, so its event was not over then.
        query = EventQuery(organizer, ends_after_ms=restore.backup_ms)
        events = [view.event async for view in find_events(self.queries, query)]
        for event in possible_events(events, event_id, payment.title):
            if event.status is EventStatus.OPEN:
                # Record the pause before closing, so that a crash cannot lose it. Record it again afterwards,
                # because the pause of an event that is still open may be pruned.
                await self.restores.pause(event, Pause.SALES, restore)
                cached_event = await self.event_cache.latest(event.id)
                if not await self.commands.submit_named(cached_event, CloseEvent(), "pause", payment.id):
                    raise Problem("unavailable").retry_after(1)
                await self.restores.pause(event, Pause.SALES, restore)


def possible_events(events: Sequence[Event], event_id: str = "", title: str = "") -> list[Event]:
    """Return the events that a payment may be for.

    A payment provider knows an event only by its title. If no title matches, the event may have been renamed,
    so all events with online payment are returned.
    """
    if event_id:
        return [event for event in events if event.id == event_id]
    online = [event for event in events if event.spec.payment and event.spec.payment.online]
    return [event for event in online if title and _has_title(event, title)] or online


def _has_title(event: Event, title: str) -> bool:
    return any(text[: limits.PROVIDER_TITLE_MAX_CHARS] == title for text in event.spec.title.values.values())
