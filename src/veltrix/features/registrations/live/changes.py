"""Serves two streams of server-sent events (SSE).

- An organizer watches an event, and gets each of its facts: committed changes, such as a new registration.
  The message id "3-42" means fact 42 of log partition 3. A client that reconnects with this `Last-Event-ID`
  gets the later facts, from a cache or else from the ledger (the main database).
- A ticket holder watches a registration, and gets its latest state and the status of its mails ("notices").
  The message id is a checksum of each, so that only what has changed is sent.

Each client has a source, whose `next_event` is called after a wake-up and at each heartbeat. It returns
(encoded messages, last message id, whether the stream ends), or None if there is nothing to send.
"""

from __future__ import annotations

import asyncio
import re
import zlib
from collections import deque
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.live.fact_position import RecentFactsCache
from veltrix.formats.encoding.id_ranges import IdRanges
from veltrix.formats.encoding.public_facts import SEQUENCE_DIGITS, CloudEvent, is_public, public_fact
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.schemas.registration_responses import RegistrationView, format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.event_streams import (
    EventStreamResponse,
    StreamClient,
    StreamHub,
    encode_sse_event,
    last_event_id_header,
    wake_all,
)
from veltrix.foundation.web.operations import (
    ORGANIZER,
    PUBLIC,
    REGISTRATION_READ_ERRORS,
    BodySchema,
    Operation,
)
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.notification.notices import Deliveries, Notice, NoticeFilter
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

_CACHED_FACTS_MAX: Final = 512  # the number of an event's latest facts that are kept in memory
_encoder = msgspec.json.Encoder()

_PAGE_SIZE: Final = 500
_RETRY_S: Final = 1.0
_NOTICES_SHOWN: Final = 50
_POLL_DELAYS_S: Final = (1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
"""The delays between polls of unsent notices, because no fact reports a delivery. The last delay repeats."""
_HEARTBEATS_PER_RELOAD: Final = 16
"""Everything is reloaded after this many heartbeats without a change. Reloading at every heartbeat would keep
the deciding process busy with 10,000 open pages."""
_WAITLIST_POSITION: Final = re.compile(rb'"waitlist_ahead":\d')


class Beginning(msgspec.Struct):
    """The start of a stream: all facts after `fact` follow. `missed`: too many facts were missed to send
    them; reload what you show."""

    event: str
    fact: str
    missed: bool


class NoticeChange(msgspec.Struct):
    """A notice about the registration, and its status."""

    id: str
    kind: str
    channel: str
    status: str
    created_at: str


class Notices(msgspec.Struct):
    """The notices of a registration, newest first."""

    items: list[NoticeChange]


class EventFactCache(RecentFactsCache):
    """The latest public facts of one event, encoded once for all clients. Facts up to `floor` are read from
    the ledger instead."""

    def __init__(self, queries: Queries, settings: LiveSettings, event: str, id_ranges: IdRanges) -> None:
        super().__init__(queries, event)
        self._settings = settings
        self._id_ranges = id_ranges
        self.clients: dict[StreamClient, None] = {}
        self._partition_last_seq = 0
        self._facts: deque[tuple[int, bytes]] = deque()
        """Pairs of sequence number and SSE message, the oldest first."""

    async def _load_position(self) -> None:
        await super()._load_position()
        while self._facts and self._facts[0][0] <= self.floor:
            self._facts.popleft()

    def encode(self, numbered: NumberedFact) -> bytes:
        """Return a fact as a server-sent event: the same CloudEvent as in webhooks."""
        body = _encoder.encode(public_fact(numbered, self._settings.current.base_url, self._id_ranges))
        return encode_sse_event("fact", body, f"{numbered.partition}-{numbered.seq}")

    def publish(self, numbered: NumberedFact) -> None:
        if not is_public(numbered.fact) or (self._facts and numbered.seq <= self._facts[-1][0]):
            return
        self._facts.append((numbered.seq, self.encode(numbered)))
        self.last = max(self.last, numbered.seq)
        if len(self._facts) > _CACHED_FACTS_MAX:
            self.floor = self._facts.popleft()[0]

    def reset(self) -> None:
        """Empty the cache after the feed lost facts. Clients read what they missed from the ledger."""
        self._facts.clear()
        self._initializing = None

    async def has_reached(self, seq: int) -> bool:
        """Return whether the partition has reached this sequence number. Raises `PortError`.

        The partition's other events use sequence numbers too, so a client that was connected to another
        process may be ahead of `last`.
        """
        if seq > max(self.last, self._partition_last_seq):
            head = await self._queries.head(self.partition)
            self._partition_last_seq = 0 if head is None else head.next_seq - 1
        return seq <= max(self.last, self._partition_last_seq)

    def facts_after(self, seq: int) -> list[bytes] | None:
        """Return the encoded facts after `seq`; None if the cache does not reach back that far."""
        if seq < self.floor:
            return None
        return [message for fact_seq, message in self._facts if fact_seq > seq]


class EventFactSource:
    """Sends an event's facts to one client."""

    __slots__ = ("_cache", "_client", "_queries")

    def __init__(self, queries: Queries, cache: EventFactCache) -> None:
        self._queries = queries
        self._cache = cache
        self._client: StreamClient | None = None

    def join(self, client: StreamClient) -> None:
        self._client = client
        self._cache.clients[client] = None

    def leave(self, client: StreamClient) -> None:
        self._cache.clients.pop(client, None)

    async def next_event(self, last_event_id: str) -> tuple[bytes, str, bool] | None:
        """Return the facts after the last one the client has."""
        cache = self._cache
        try:
            await cache.initialize()
            seq = await self._parse_last_seq(last_event_id)
            if seq is None:
                return self._begin_event(missed=bool(last_event_id))
            messages = cache.facts_after(seq)
            if messages is None:
                return await self._from_ledger(seq)
        except PortError as error:
            _log.warning("changes_not_read", event=cache.event, error=str(error))
            asyncio.get_running_loop().call_later(_RETRY_S, self._wake)
            return None
        return (b"".join(messages), f"{cache.partition}-{cache.last}", False) if messages else None

    async def _parse_last_seq(self, last_event_id: str) -> int | None:
        """Return the sequence number in a `Last-Event-ID`; None if it is invalid or in the future."""
        partition, _, number = last_event_id.partition("-")
        if partition != str(self._cache.partition) or not (number.isascii() and number.isdecimal()):
            return None
        seq = int(number[:SEQUENCE_DIGITS])
        return seq if await self._cache.has_reached(seq) else None

    def _begin_event(self, *, missed: bool) -> tuple[bytes, str, bool]:
        cache = self._cache
        sse_id = f"{cache.partition}-{cache.last}"
        return (
            encode_sse_event("begin", _encoder.encode(Beginning(cache.event, sse_id, missed)), sse_id),
            sse_id,
            False,
        )

    async def _from_ledger(self, seq: int) -> tuple[bytes, str, bool]:
        """Return missed facts that are no longer cached, read from the ledger."""
        cache = self._cache
        if cache.floor - seq > limits.STREAM_RESUME_FACTS_MAX:
            return self._begin_event(missed=True)
        messages: list[bytes] = []
        while seq < cache.floor:
            page = await self._queries.facts(cache.partition, seq, min(_PAGE_SIZE, cache.floor - seq))
            if not page:
                break
            seq = page[-1].seq
            messages += [
                cache.encode(numbered)
                for numbered in page
                if numbered.fact.event == cache.event and is_public(numbered.fact)
            ]
        self._wake()  # the rest comes from the cache
        # A line that starts with a colon is an SSE comment, which clients ignore.
        return b"".join(messages) or b": nothing missed\n\n", f"{cache.partition}-{seq}", False

    def _wake(self) -> None:
        if self._client is not None:
            self._client.wake()


class RegistrationSource:
    """Sends a registration and its notices to one client.

    For a request by link, `holder` is the keyed hash of the holder's address, and only notices to that person
    are sent. For an organizer it is None.
    """

    __slots__ = (
        "_changes",
        "_client",
        "_idle_heartbeats",
        "_is_waitlisted",
        "_operations",
        "_poll_count",
        "_recipient_hash",
        "_registration",
        "_request",
        "_timer",
        "event",
    )

    def __init__(
        self,
        changes: ChangeStreams,
        operations: RegistrationOperations,
        request: HttpRequest,
        registration: str,
        event: str,
        holder: str | None,
    ) -> None:
        self._changes = changes
        self._operations = operations
        self._request = request
        self._registration = registration
        self.event = event
        self._recipient_hash = holder
        self._client: StreamClient | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._poll_count = 0
        self._idle_heartbeats = 0
        self._is_waitlisted = False

    def join(self, client: StreamClient) -> None:
        self._client = client
        self._changes.watch(self._registration, self.event, client)

    def leave(self, client: StreamClient) -> None:
        self._changes.unwatch(self._registration, self.event, client)
        self._client = None
        if self._timer is not None:
            self._timer.cancel()

    async def next_event(self, last_event_id: str) -> tuple[bytes, str, bool] | None:
        """Return the registration and its notices, each only if it has changed.

        Most heartbeats reload only waitlisted registrations, because no fact reports a change of waitlist
        position.
        """
        client = self._client
        if client is None:
            return None
        self._idle_heartbeats = 0 if client.changed else self._idle_heartbeats + 1
        client.changed = False
        # A change resets the count to 0, so it always causes a full reload.
        reload_all = self._idle_heartbeats % _HEARTBEATS_PER_RELOAD == 0
        if not reload_all and not self._is_waitlisted:
            return None
        last_checksum, _, last_notices_checksum = last_event_id.partition("-")
        try:
            response = await self._operations.read(
                self._request, await self._operations.resolve(self._request)
            )
            notices = await self._notices() if reload_all else None
        except Problem as problem:  # transferred to somebody else: the link no longer works
            return (
                encode_sse_event("gone", problem_response(problem, self._request).body, "gone"),
                "gone",
                True,
            )
        except PortError as error:
            _log.warning("registration_not_read", registration=self._registration, error=str(error))
            self._schedule_poll(_RETRY_S)
            return None
        self._is_waitlisted = _WAITLIST_POSITION.search(response.body) is not None
        checksum = f"{zlib.crc32(response.body):08x}"
        notices_checksum = last_notices_checksum if notices is None else f"{zlib.crc32(notices):08x}"
        sse_id = f"{checksum}-{notices_checksum}"
        messages = b""
        if checksum != last_checksum:
            self._poll_count = 0
            messages += encode_sse_event("registration", response.body, sse_id)
        if notices is not None and notices_checksum != last_notices_checksum:
            messages += encode_sse_event("notices", notices, sse_id)
        return (messages, sse_id, False) if messages else None

    async def _notices(self) -> bytes:
        """Return the encoded notices. Schedules another poll while one is unsent."""
        store = self._changes.deliveries
        async with self._changes.search_lock:
            deliveries = await store.search(
                NoticeFilter(registration=self._registration), None, _NOTICES_SHOWN
            )
        # Poll at least once after a change, because its mail may not have been queued yet.
        if not self._poll_count or any(delivery.due_ms is not None for delivery in deliveries):
            self._schedule_poll(_POLL_DELAYS_S[min(self._poll_count, len(_POLL_DELAYS_S) - 1)])
            self._poll_count += 1
        now_ms = self._changes.clock.now_ms()
        notices = [
            NoticeChange(
                delivery.notice.id,
                delivery.notice.kind,
                delivery.notice.channel,
                delivery.shown_status,
                format_timestamp(delivery.notice.created_ms),
            )
            for delivery in deliveries
            if self._is_shown(delivery.notice, now_ms)
        ]
        return _encoder.encode(Notices(notices))

    def _is_shown(self, notice: Notice, now_ms: int) -> bool:
        """Organizers see every mail. Holders see only their own, without reminders that are not due yet."""
        if notice.to_endpoint:  # a webhook
            return False
        if self._recipient_hash is None:
            return True
        return notice.recipient == self._recipient_hash and notice.created_ms <= now_ms

    def _schedule_poll(self, delay_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._client is not None:
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._client.wake)


class ChangeStreams:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        hub: StreamHub,
        registration_operations: RegistrationOperations,
        deliveries: Deliveries,
        restores: RestoreStore,
    ) -> None:
        self._queries = queries
        self._restores = restores
        self._settings = settings
        self._event_cache = event_cache
        self.clock = clock
        self.hub = hub
        self.registration_operations = registration_operations
        self.deliveries = deliveries
        self.search_lock = asyncio.Lock()
        """Serializes searches for notices. All HTTP processes search one database, which keeps few
        connections, and opening another takes longer than a search."""
        self._caches_by_event: dict[str, EventFactCache] = {}
        self._clients_by_registration: dict[str, dict[StreamClient, None]] = {}
        self._clients_by_event: dict[str, dict[StreamClient, None]] = {}
        self._wake_tasks: set[asyncio.Task[None]] = set()

    @Operation(
        "GET",
        "/v1/events/{event}/stream",
        "watchEvent",
        "Watch an event",
        ORGANIZER,
        "Server-sent events: `begin`, then each `fact` in the format of webhooks. `Last-Event-ID` "
        "resumes: each fact comes once and in order; after a very long absence `begin` says that some"
        " were missed. `gone`: the API key is no longer valid.",
        scope=Scope.READ,
        streams=True,
        problems=("unknown_event",),
        answers={200: BodySchema(CloudEvent, "text/event-stream", "`begin`, `fact` and `gone` events")},
    )
    async def event(self, request: HttpRequest) -> EventStreamResponse:
        event = (await self._event_cache.find(request.params["event"])).event
        if event.organizer != request.organizer_key.organizer:
            raise Problem("unknown_event")
        id_ranges = await self._restores.id_ranges()
        idle_events = [event_id for event_id, cache in self._caches_by_event.items() if not cache.clients]
        for idle_event in idle_events:
            del self._caches_by_event[idle_event]
        cache = self._caches_by_event.setdefault(
            event.id, EventFactCache(self._queries, self._settings, event.id, id_ranges)
        )
        # Open the stream, resuming from the client's `Last-Event-ID`.
        return self.hub.admit(EventFactSource(self._queries, cache), last_event_id_header(request))

    @Operation(
        "GET",
        "/v1/registrations/{ref}/stream",
        "watchRegistration",
        "Watch a registration",
        PUBLIC,
        "Server-sent events: `registration` and `notices` at once and after each change; `gone` when "
        "the link is no longer valid.",
        scope=Scope.READ,
        open_to=Audience.HOLDER,
        streams=True,
        problems=REGISTRATION_READ_ERRORS,
        answers={
            200: BodySchema(
                RegistrationView, "text/event-stream", "`registration`, `notices` and `gone` events"
            )
        },
    )
    async def registration(self, request: HttpRequest) -> EventStreamResponse:
        # Called only to validate the query string.
        request.query()
        access = await self.registration_operations.resolve(request)
        registration = access.registration
        holder = None if access.link is None else access.person
        source = RegistrationSource(
            self, self.registration_operations, request, registration.id, registration.event, holder
        )
        return self.hub.admit(source, last_event_id_header(request))

    def watch(self, registration: str, event: str, client: StreamClient) -> None:
        """Wake this client when the registration or its event changes."""
        self._clients_by_registration.setdefault(registration, {})[client] = None
        self._clients_by_event.setdefault(event, {})[client] = None

    def unwatch(self, registration: str, event: str, client: StreamClient) -> None:
        for clients_by_key, key in (
            (self._clients_by_registration, registration),
            (self._clients_by_event, event),
        ):
            watchers = clients_by_key.get(key)
            if watchers is not None:
                watchers.pop(client, None)
                if not watchers:
                    del clients_by_key[key]

    def publish(self, numbered: NumberedFact) -> None:
        """Wake the clients that a fact concerns. Facts arrive in the order of their partition."""
        fact = numbered.fact
        cache = self._caches_by_event.get(fact.event)
        if cache is not None:
            cache.publish(numbered)
            self._wake(cache.clients)
        if fact.registration is not None:
            for client in self._clients_by_registration.get(fact.registration.id, ()):
                client.wake()
        elif fact.event in self._clients_by_event:
            self._wake(self._clients_by_event[fact.event])

    def reset_partition(self, partition: int) -> None:
        """Make all clients of a partition reload, after the feed lost facts."""
        for cache in self._caches_by_event.values():
            if cache.partition == partition:
                cache.reset()
                self._wake(cache.clients)
        for event, clients in self._clients_by_event.items():
            if partition_of(event) == partition:
                self._wake(clients)

    def _wake(self, clients: dict[StreamClient, None]) -> None:
        if not clients:
            return
        task = asyncio.create_task(wake_all(list(clients)), name="changes")
        self._wake_tasks.add(task)
        task.add_done_callback(self._wake_tasks.discard)
