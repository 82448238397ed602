"""Streams an event's free seats (server-sent events)."""

from __future__ import annotations

import asyncio
import zlib

import msgspec

from veltrix.commands.cache_updates import CacheUpdates
from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain.event import EventStatus
from veltrix.events.operations import owns
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.ports.system import Clock
from veltrix.schemas.events import Seats, seats_of
from veltrix.web.authorization import Who
from veltrix.web.event_streams import Client, Hub, Stream, event_of, last_id, wake_all
from veltrix.web.operations import EVENTS, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Call

_log = get_logger("registration")
_encoder = msgspec.json.Encoder()

_READ_AGAIN_S = 1.0


class SeatUpdates:
    """One event's free seats, read and encoded once for all clients."""

    def __init__(self, queries: Queries, clock: Clock, settings: LiveSettings, event: str) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._event = event
        self._clients: dict[Client, None] = {}
        self._changed = asyncio.Event()
        self._latest = b""
        self._identity = ""
        self._reading: asyncio.Task[None] | None = None

    @property
    def watched(self) -> bool:
        """Whether there are clients."""
        return bool(self._clients)

    def join(self, client: Client) -> None:
        """Add a client. The first one starts the reading."""
        self._clients[client] = None
        if self._reading is None:
            self._changed.set()
            self._reading = asyncio.create_task(self._run(), name=f"seats/{self._event}")

    def leave(self, client: Client) -> None:
        """Remove a client. The last one ends the reading."""
        self._clients.pop(client, None)
        if not self._clients and self._reading is not None:
            self._reading.cancel()
            self._reading = None
            self._latest, self._identity = b"", ""

    def touch(self) -> None:
        """Read again: a fact about the event came."""
        self._changed.set()

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The latest numbers, if they have changed."""
        if not self._latest or _state(seen) == _state(self._identity):
            return None
        return self._latest, self._identity, False

    async def _run(self) -> None:
        now_s = self._clock.monotonic_s
        while True:
            await self._changed.wait()
            self._changed.clear()
            began_s = now_s()
            try:
                await self._read()
            except PortError as error:
                _log.warning("seats_not_read", event=self._event, error=str(error))
                self._changed.set()
                await asyncio.sleep(_READ_AGAIN_S)
            # Waking 10,000 clients takes half a second. As long a pause lets people register meanwhile.
            await asyncio.sleep(max(self._settings.current.stream_coalesce_s, now_s() - began_s))

    async def _read(self) -> None:
        view = await self._queries.event(self._event)
        if view is None:
            return
        seats = seats_of(view)
        numbers = zlib.crc32(_encoder.encode((seats.pools, seats.waiting, dict(view.waiting_addons))))
        identity = f"{view.partition}-{view.next_offset}-{numbers:08x}"
        if _state(identity) == _state(self._identity):
            return
        self._identity = identity
        self._latest = event_of("seats", _encoder.encode(seats), identity)
        await wake_all(list(self._clients))


def _state(identity: str) -> str:
    """The part of an event id that changes with the numbers; other commands change only the offset."""
    return identity.rpartition("-")[2]


class SeatStreams:
    """The handler for the stream of an event's seats."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        event_cache: EventCache,
        cache_updates: CacheUpdates,
        hub: Hub,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._cache_updates = cache_updates
        self._hub = hub
        self._updates_by_event: dict[str, SeatUpdates] = {}

    @Operation(
        "GET",
        "/v1/events/{event}/seats/stream",
        "watchSeats",
        "Watch free seats",
        EVENTS,
        "Server-sent events: `seats` at once, and within a second of each change, or later with more than "
        "10,000 clients. `Last-Event-ID` resumes.",
        scope=Scope.READ,
        open_to=Who.EVERYBODY,
        streams=True,
        answers={200: Shape(Seats, "text/event-stream", "`seats` events")},
        problems=("unknown_event",),
    )
    async def seats(self, call: Call) -> Stream:
        """Stream an event's free seats."""
        event = (await self._event_cache.find(call.params["event"])).event
        if event.status is EventStatus.DRAFT and not owns(call.key, event):
            raise Problem("unknown_event")
        for idle in [idle for idle, board in self._updates_by_event.items() if not board.watched]:
            del self._updates_by_event[idle]
            self._cache_updates.unwatch(idle)
        board = self._updates_by_event.setdefault(
            event.id, SeatUpdates(self._ports.queries, self._ports.clock, self._settings, event.id)
        )
        self._cache_updates.watch(event.id, board.touch)
        return self._hub.admit(board, last_id(call))

    def forget(self) -> None:
        """Facts were lost: read all watched events again."""
        for board in self._updates_by_event.values():
            board.touch()
