"""Streams an event's free seats as server-sent events: GET /v1/events/{event}/seats/stream.

One task per watched event reloads the counts, at a limited rate, when a fact arrives. All clients share the
encoded result.
"""

from __future__ import annotations

import asyncio
import zlib

import msgspec

from veltrix.domain.events.event import EventStatus
from veltrix.features.events.operations import can_read_as_organizer
from veltrix.foundation.commands.cache_updates import CacheUpdates
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.seat_counts import Seats, seats_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.event_streams import (
    EventStreamResponse,
    StreamClient,
    StreamHub,
    encode_sse_event,
    last_event_id_header,
    wake_all,
)
from veltrix.foundation.web.operations import EVENTS, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")
_encoder = msgspec.json.Encoder()

_RETRY_S = 1.0


class SeatUpdates:
    """One event's free seats, read and encoded once for all clients. `full` selects the organizers' view."""

    def __init__(
        self, queries: Queries, clock: Clock, settings: LiveSettings, event: str, *, full: bool
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._event = event
        self._full = full
        self._clients: dict[StreamClient, None] = {}
        self._changed = asyncio.Event()
        self._latest = b""
        self._sse_id = ""
        self._refresh_task: asyncio.Task[None] | None = None

    @property
    def watched(self) -> bool:
        return bool(self._clients)

    def join(self, client: StreamClient) -> None:
        """Add a client. The first one starts the refresh task."""
        self._clients[client] = None
        if self._refresh_task is None:
            self._changed.set()
            self._refresh_task = asyncio.create_task(self._run(), name=f"seats/{self._event}")

    def leave(self, client: StreamClient) -> None:
        """Remove a client. The last one stops the refresh task."""
        self._clients.pop(client, None)
        if not self._clients and self._refresh_task is not None:
            self._refresh_task.cancel()
            self._refresh_task = None
            self._latest, self._sse_id = b"", ""

    def mark_changed(self) -> None:
        """Schedule a refresh, because a fact about the event arrived."""
        self._changed.set()

    async def next_event(self, last_event_id: str) -> tuple[bytes, str, bool] | None:
        """Return (message, message id, whether the stream ends), or None if the client is up to date."""
        if not self._latest or _checksum_of(last_event_id) == _checksum_of(self._sse_id):
            return None
        return self._latest, self._sse_id, False

    async def _run(self) -> None:
        now_s = self._clock.monotonic_s
        while True:
            await self._changed.wait()
            self._changed.clear()
            began_s = now_s()
            try:
                await self._refresh()
            except PortError as error:
                _log.warning("seats_not_read", event=self._event, error=str(error))
                self._changed.set()
                await asyncio.sleep(_RETRY_S)
            # Waking 10,000 clients takes half a second. An equally long pause leaves time for registrations.
            await asyncio.sleep(max(self._settings.current.stream_coalesce_s, now_s() - began_s))

    async def _refresh(self) -> None:
        view = await self._queries.event(self._event)
        if view is None:
            return
        seats = seats_out(view, full=self._full)
        checksum = zlib.crc32(_encoder.encode((seats.pools, seats.waiting, dict(view.waiting_addons))))
        sse_id = f"{view.partition}-{view.next_offset}-{checksum:08x}"
        if _checksum_of(sse_id) == _checksum_of(self._sse_id):
            return
        self._sse_id = sse_id
        self._latest = encode_sse_event("seats", _encoder.encode(seats), sse_id)
        await wake_all(list(self._clients))


def _checksum_of(sse_id: str) -> str:
    """Return the checksum of the counts in a message id. The id's offset also changes with other commands."""
    return sse_id.rpartition("-")[2]


class SeatStreams:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        cache_updates: CacheUpdates,
        hub: StreamHub,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._cache_updates = cache_updates
        self._hub = hub
        self._updates_by_event: dict[str, dict[bool, SeatUpdates]] = {}
        """By event id, and then by whether the clients are organizers."""

    @Operation(
        "GET",
        "/v1/events/{event}/seats/stream",
        "watchSeats",
        "Watch free seats",
        EVENTS,
        "Server-sent events: `seats` at once, and within a second of each change, or later with more than "
        "10,000 clients. `Last-Event-ID` resumes.",
        scope=Scope.READ,
        open_to=Audience.EVERYBODY,
        streams=True,
        answers={200: BodySchema(Seats, "text/event-stream", "`seats` events")},
        problems=("unknown_event",),
    )
    async def seats(self, request: HttpRequest) -> EventStreamResponse:
        event = (await self._event_cache.find(request.params["event"])).event
        is_organizer = can_read_as_organizer(request.key, event)
        if event.status is EventStatus.DRAFT and not is_organizer:
            raise Problem("unknown_event")
        idle_events = [
            event_id
            for event_id, by_audience in self._updates_by_event.items()
            if not any(updates.watched for updates in by_audience.values())
        ]
        for idle_event in idle_events:
            del self._updates_by_event[idle_event]
            self._cache_updates.unwatch(idle_event)
        updates = self._updates_by_event.setdefault(event.id, {}).setdefault(
            is_organizer, SeatUpdates(self._queries, self._clock, self._settings, event.id, full=is_organizer)
        )
        self._cache_updates.watch(event.id, lambda: self._mark_changed(event.id))
        # Open the stream, resuming from the client's `Last-Event-ID`.
        return self._hub.admit(updates, last_event_id_header(request))

    def refresh_all(self) -> None:
        """Refresh all watched events, after the feed lost facts."""
        for event in self._updates_by_event:
            self._mark_changed(event)

    def _mark_changed(self, event: str) -> None:
        for updates in self._updates_by_event[event].values():
            updates.mark_changed()
