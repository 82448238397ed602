"""Streams of changes (server-sent events): an event's facts for its organizer, and a registration for its
holder.

A client that reconnects with `Last-Event-ID` gets what it missed: each fact of an event, once and in order,
or the latest state of a registration.
"""

from __future__ import annotations

import asyncio
import re
import zlib
from collections import deque
from typing import Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.encoding.public_facts import PUBLIC_KINDS, SEQUENCE_DIGITS, CloudEvent, public_fact
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.notification.notices import Deliveries, Wanted
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations
from veltrix.registrations.live.fact_position import FollowedEvent
from veltrix.schemas.registration_responses import RegistrationView, time_of
from veltrix.web.authorization import Who
from veltrix.web.event_streams import Client, Hub, Stream, event_of, last_id, wake_all
from veltrix.web.operations import BY_REF, ORGANIZER, PUBLIC, Operation, Shape
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem
from veltrix.web.requests import Call

_log = get_logger("registration")
_encoder = msgspec.json.Encoder()

_PAGE: Final = 500
_AGAIN_S: Final = 1.0
_NOTICES_SHOWN: Final = 50
_LOOK_S: Final = (1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
"""When to check unsent notices again, because no fact says that one was delivered. The last one repeats."""
_QUIET_BEATS: Final = 16
"""After so many heartbeats without a change, everything is read again. With each one, 10,000 open pages would
keep the deciding process busy."""
_IN_LINE: Final = re.compile(rb'"waitlist_ahead":\d')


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


class EventUpdates(FollowedEvent):
    """The latest facts of one event, encoded once for all clients.

    `_kept` has every fact after `floor`. Older ones are read from the ledger.
    """

    def __init__(self, queries: Queries, settings: LiveSettings, event: str) -> None:
        super().__init__(queries, event)
        self._settings = settings
        self.clients: dict[Client, None] = {}
        self._given_out = 0
        self._kept: deque[tuple[int, bytes]] = deque()

    async def _begin(self) -> None:
        await super()._begin()
        while self._kept and self._kept[0][0] <= self.floor:
            self._kept.popleft()

    def publish(self, numbered: NumberedFact) -> None:
        """Add a published fact of the event."""
        if numbered.fact.kind not in PUBLIC_KINDS or (self._kept and numbered.seq <= self._kept[-1][0]):
            return
        self._kept.append((numbered.seq, encoded(numbered, self._settings)))
        self.last = max(self.last, numbered.seq)
        if len(self._kept) > limits.STREAM_FACTS_KEPT:
            self.floor = self._kept.popleft()[0]

    def lose(self) -> None:
        """Facts were lost: start again. Clients read what they miss from the ledger."""
        self._kept.clear()
        self._begun = None

    async def knows(self, seq: int) -> bool:
        """Whether the partition has reached that sequence number. Raises the ports' errors.

        Other events' facts have numbers too. So a client that was connected to another process may be further
        than `last`.
        """
        if seq > max(self.last, self._given_out):
            head = await self._queries.head(self.partition)
            self._given_out = 0 if head is None else head.next_seq - 1
        return seq <= max(self.last, self._given_out)

    def after(self, seq: int) -> list[bytes] | None:
        """The facts after `seq`; None if some may be missing here."""
        if seq < self.floor:
            return None
        return [written for number, written in self._kept if number > seq]


class EventFactSource:
    """Sends an event's facts to one client."""

    __slots__ = ("_board", "_client", "_queries", "_settings")

    def __init__(self, queries: Queries, settings: LiveSettings, board: EventUpdates) -> None:
        self._queries = queries
        self._settings = settings
        self._board = board
        self._client: Client | None = None

    def join(self, client: Client) -> None:
        """Start sending."""
        self._client = client
        self._board.clients[client] = None

    def leave(self, client: Client) -> None:
        """Stop sending."""
        self._board.clients.pop(client, None)

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The facts after the last one the client has."""
        board = self._board
        try:
            await board.begin()
            seq = await self._place(seen)
            if seq is None:
                return self._beginning(missed=bool(seen))
            found = board.after(seq)
            if found is None:
                return await self._from_ledger(seq)
        except PortError as error:
            _log.warning("changes_not_read", event=board.event, error=str(error))
            asyncio.get_running_loop().call_later(_AGAIN_S, self._wake)
            return None
        return (b"".join(found), f"{board.partition}-{board.last}", False) if found else None

    async def _place(self, seen: str) -> int | None:
        """The sequence number in an event id; None if it is invalid or in the future."""
        partition, _, number = seen.partition("-")
        if partition != str(self._board.partition) or not (number.isascii() and number.isdecimal()):
            return None
        seq = int(number[:SEQUENCE_DIGITS])
        return seq if await self._board.knows(seq) else None

    def _beginning(self, *, missed: bool) -> tuple[bytes, str, bool]:
        board = self._board
        identity = f"{board.partition}-{board.last}"
        return (
            event_of("begin", _encoder.encode(Beginning(board.event, identity, missed)), identity),
            identity,
            False,
        )

    async def _from_ledger(self, seq: int) -> tuple[bytes, str, bool]:
        """Missed facts that the board no longer has, read from the ledger."""
        board, looked_at = self._board, 0
        if board.floor - seq > limits.STREAM_RESUME_FACTS_MAX:
            return self._beginning(missed=True)
        said: list[bytes] = []
        while seq < board.floor:
            page = await self._queries.facts(board.partition, seq, min(_PAGE, board.floor - seq))
            if not page:
                break
            seq, looked_at = page[-1].seq, looked_at + len(page)
            said += [
                encoded(each, self._settings)
                for each in page
                if each.fact.event == board.event and each.fact.kind in PUBLIC_KINDS
            ]
        self._wake()  # the board has the rest
        return b"".join(said) or b": nothing missed\n\n", f"{board.partition}-{seq}", False

    def _wake(self) -> None:
        if self._client is not None:
            self._client.wake()


class RegistrationSource:
    """Sends a registration and its notices to one client. `holder`: only notices to this person, for requests
    by link."""

    __slots__ = (
        "_beats",
        "_call",
        "_changes",
        "_client",
        "_holder",
        "_in_line",
        "_looks",
        "_registration",
        "_single",
        "_timer",
        "event",
    )

    def __init__(
        self,
        changes: Changes,
        single: Registrations,
        call: Call,
        registration: str,
        event: str,
        holder: str | None,
    ) -> None:
        self._changes = changes
        self._single = single
        self._call = call
        self._registration = registration
        self.event = event
        self._holder = holder
        self._client: Client | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._looks = 0
        self._beats = 0
        self._in_line = False

    def join(self, client: Client) -> None:
        """Start sending."""
        self._client = client
        self._changes.watch(self._registration, self.event, client)

    def leave(self, client: Client) -> None:
        """Stop sending."""
        self._changes.unwatch(self._registration, self.event, client)
        self._client = None
        if self._timer is not None:
            self._timer.cancel()

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The registration and its notices, each if it has changed.

        Heartbeats read only the registrations of people in line, whose place no fact tells.
        """
        client = self._client
        if client is None:
            return None
        self._beats = 0 if client.changed else self._beats + 1
        client.changed = False
        everything = self._beats % _QUIET_BEATS == 0
        if not everything and not self._in_line:
            return None
        known, _, known_notices = seen.partition("-")
        try:
            answer = await self._single.read(self._call)
            notices = await self._notices() if everything else None
        except Problem as problem:  # transferred to somebody else: the link no longer works
            return event_of("gone", problem_answer(problem, self._call).body, "gone"), "gone", True
        except PortError as error:
            _log.warning("registration_not_read", registration=self._registration, error=str(error))
            self._look_later(_AGAIN_S)
            return None
        self._in_line = _IN_LINE.search(answer.body) is not None
        state = f"{zlib.crc32(answer.body):08x}"
        told = known_notices if notices is None else f"{zlib.crc32(notices):08x}"
        identity = f"{state}-{told}"
        said = b""
        if state != known:
            self._looks = 0
            said += event_of("registration", answer.body, identity)
        if notices is not None and told != known_notices:
            said += event_of("notices", notices, identity)
        return (said, identity, False) if said else None

    async def _notices(self) -> bytes:
        """The notices; checked again later while one is unsent."""
        deliveries = self._changes.deliveries
        if deliveries is None:
            return _encoder.encode(Notices([]))
        async with self._changes.searching:
            found = await deliveries.search(Wanted(registration=self._registration), None, _NOTICES_SHOWN)
        if not self._looks or any(each.due_ms is not None for each in found):
            self._look_later(_LOOK_S[min(self._looks, len(_LOOK_S) - 1)])
            self._looks += 1
        now_ms = self._changes.clock.now_ms()
        return _encoder.encode(
            Notices(
                [
                    NoticeChange(
                        each.notice.id,
                        each.notice.kind,
                        each.notice.channel,
                        each.status.value,
                        time_of(each.notice.created_ms),
                    )
                    for each in found
                    if not each.notice.to_endpoint
                    and (
                        self._holder is None  # people are not told of reminders that are planned
                        or (self._holder == each.notice.recipient and each.notice.created_ms <= now_ms)
                    )
                ]
            )
        )

    def _look_later(self, delay_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._client is not None:
            self._timer = asyncio.get_running_loop().call_later(delay_s, self._client.wake)


class Changes:
    """Handlers for the streams of changes."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        event_cache: EventCache,
        hub: Hub,
        single: Registrations,
        deliveries: Deliveries | None,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self.clock = ports.clock
        self.hub = hub
        self.single = single
        self.deliveries = deliveries
        self.searching = asyncio.Lock()
        """For notices, one after the other. All HTTP processes search one database, which keeps few
        connections, and opening another takes longer than a search."""
        self._updates_by_event: dict[str, EventUpdates] = {}
        self._by_registration: dict[str, dict[Client, None]] = {}
        self._by_event: dict[str, dict[Client, None]] = {}
        self._waking: set[asyncio.Task[None]] = set()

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
        answers={200: Shape(CloudEvent, "text/event-stream", "`begin`, `fact` and `gone` events")},
    )
    async def event(self, call: Call) -> Stream:
        """Stream the facts of one of the organizer's events."""
        event = (await self._event_cache.find(call.params["event"])).event
        if event.organizer != call.organizer_key.organizer:
            raise Problem("unknown_event")
        for idle in [idle for idle, board in self._updates_by_event.items() if not board.clients]:
            del self._updates_by_event[idle]
        board = self._updates_by_event.setdefault(
            event.id, EventUpdates(self._ports.queries, self._settings, event.id)
        )
        return self.hub.admit(EventFactSource(self._ports.queries, self._settings, board), last_id(call))

    @Operation(
        "GET",
        "/v1/registrations/{ref}/stream",
        "watchRegistration",
        "Watch a registration",
        PUBLIC,
        "Server-sent events: `registration` and `notices` at once and after each change; `gone` when "
        "the link is no longer valid.",
        scope=Scope.READ,
        open_to=Who.HOLDER,
        streams=True,
        problems=BY_REF,
        answers={
            200: Shape(RegistrationView, "text/event-stream", "`registration`, `notices` and `gone` events")
        },
    )
    async def registration(self, call: Call) -> Stream:
        """Stream a registration."""
        call.query()
        subject = await self.single.subject(call)
        registration = subject.registration
        holder = None if subject.link is None else subject.person
        source = RegistrationSource(self, self.single, call, registration.id, registration.event, holder)
        return self.hub.admit(source, last_id(call))

    def watch(self, registration: str, event: str, client: Client) -> None:
        """Wake this client when the registration or its event changes."""
        self._by_registration.setdefault(registration, {})[client] = None
        self._by_event.setdefault(event, {})[client] = None

    def unwatch(self, registration: str, event: str, client: Client) -> None:
        """Stop waking this client."""
        for clients, key in ((self._by_registration, registration), (self._by_event, event)):
            theirs = clients.get(key)
            if theirs is not None:
                theirs.pop(client, None)
                if not theirs:
                    del clients[key]

    def publish(self, numbered: NumberedFact) -> None:
        """Pass on a fact. Facts come in the order of their partition."""
        fact = numbered.fact
        board = self._updates_by_event.get(fact.event)
        if board is not None:
            board.publish(numbered)
            self._wake(board.clients)
        if fact.registration is not None:
            for client in self._by_registration.get(fact.registration.id, ()):
                client.wake()
        elif fact.event in self._by_event:
            self._wake(self._by_event[fact.event])

    def forget(self, partition: int) -> None:
        """Facts of a partition were lost: have all clients read again."""
        for board in self._updates_by_event.values():
            if board.partition == partition:
                board.lose()
                self._wake(board.clients)
        for event, clients in self._by_event.items():
            if partition_of(event) == partition:
                self._wake(clients)

    def _wake(self, clients: dict[Client, None]) -> None:
        if not clients:
            return
        task = asyncio.create_task(wake_all(list(clients)), name="changes")
        self._waking.add(task)
        task.add_done_callback(self._waking.discard)


def encoded(numbered: NumberedFact, settings: LiveSettings) -> bytes:
    """A fact as a server-sent event: the same CloudEvent as in webhooks."""
    body = _encoder.encode(public_fact(numbered, settings.current.base_url))
    return event_of("fact", body, f"{numbered.partition}-{numbered.seq}")
