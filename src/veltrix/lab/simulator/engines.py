"""The simulated storage servers (engines), and the clients through which the services reach them.

The engines are the command log, the ledger (the database of decided state), the vault (encryption keys) and
the notices (the mail queue). Each wraps an in-memory adapter behind the simulated network. The clients
implement the interfaces in `ports/`, which document the methods.

Engines are reliable by default. Their `behaviour` can make appended records visible late, let replicas lag,
and let writes take effect without a response or long after the caller's timeout.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from typing import Any, Final, TypeVar

from veltrix.adapters.memory import MemoryLedger, MemoryNotices, MemoryVault
from veltrix.domain.events.event import Event
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import RequiredKeys
from veltrix.formats.encoding.wire import WireError, decode_command
from veltrix.lab.simulator.ledger import EngineLedger
from veltrix.lab.simulator.log import LogEngine
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.network import CALL_TIMEOUT_S, Network, Server
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.event_query import EventQuery
from veltrix.ports.history import Seal, StoredDecision
from veltrix.ports.ledger import Changes, DueItem, LoadedState, PartitionHead, Term
from veltrix.ports.log import Appended, LogIdentity, LogRecord, Record
from veltrix.ports.notification.notices import ClaimedNotice, ConcurrencyLimits
from veltrix.ports.queries import EventView, Filter, Mention


@dataclass
class Engines:
    """The engines' state."""

    network: Network
    log: LogEngine
    ledger: EngineLedger
    vault: MemoryVault
    notices: MemoryNotices
    servers: dict[str, Server]
    random: Random
    claims: dict[tuple[str, str], tuple[float, float]] = field(default_factory=dict)
    """The request time and lease expiry of the latest claim, by (host, notice id)."""
    leases: dict[str, tuple[int, float]] = field(default_factory=dict)
    """The fencing token and lease expiry of the latest claim that got a response, by notice id."""

    @property
    def loop(self) -> SimulatedLoop:
        """Return the loop that everything runs on."""
        return self.network.loop


T = TypeVar("T")
# The methods of the stores and the payment provider that change nothing. If the response is lost, they raise
# `Unavailable`, whereas all other methods raise `OutcomeUnknown`.
_READ_METHODS: Final = frozenset(
    {"look", "refunds", "check"}  # the payment provider
    | {"document", "documents", "latest", "due", "next_due", "cursors", "states", "rows", "registrations_of"}
    | {"keys", "existing"}  # the vault
    | {"now_ms", "position", "positions", "jobs", "of_registration", "held", "counts"}  # the notices
    | {"search", "targets", "bounced", "backlog", "progress", "mail_usage"}
    | {"revision", "endpoints", "secrets", "suppressed", "templates", "actions", "direct_mails"}
)


def _describe_append(record: Record) -> str:
    try:
        envelope = decode_command(record.value)
    except WireError:  # the conformance suite appends any bytes
        return "garbage was appended"
    return f"{type(envelope.body).__name__} {envelope.id} was appended"


class SimLog:
    """The port `Log`, as one process sees the log."""

    def __init__(self, engines: Engines) -> None:
        self._engine = engines.log
        self._network = engines.network
        self._server = engines.servers["log"]
        self._pending_appends: set[asyncio.Future[Any]] = set()
        self._pending_reads: set[asyncio.Future[Any]] = set()
        self._closed = False

    @property
    def identity(self) -> LogIdentity:
        """Return the identity of the log."""
        return self._engine.identity

    async def append(self, partition: int, record: Record) -> Appended:
        """Append a record. Without an answer the outcome is unknown."""
        self._check_open()
        self._network.attempts[_describe_append(record)] += 1
        call = self._network.start_call(
            self._server, self._engine.handle_append, partition, record, writes=True
        )
        self._pending_appends.add(call)
        try:
            appended: Appended = await call
            return appended
        finally:
            self._pending_appends.discard(call)
            del call  # break the reference cycle through the exception's traceback

    async def read(self, partition: int, offset: int, max_records: int, wait_s: float) -> list[LogRecord]:
        """Return records below the high watermark; wait at the log for the first one."""
        self._check_open()
        call = self._network.start_call(
            self._server,
            self._engine.fetch,
            partition,
            offset,
            max_records,
            wait_s,
            writes=False,
            patience_s=wait_s + CALL_TIMEOUT_S,
        )
        self._pending_reads.add(call)
        try:
            result: list[LogRecord] = await call
            return result
        finally:
            self._pending_reads.discard(call)
            del call

    async def bounds(self, partition: int) -> tuple[int, int]:
        """Return the first offset and the end offset of the visible records."""
        self._check_open()
        result: tuple[int, int] = await self._network.start_call(
            self._server, self._engine.handle_bounds, partition, writes=False
        )
        return result

    async def close(self) -> None:
        """Finish pending appends and end pending reads."""
        self._closed = True
        for call in list(self._pending_reads):
            if not call.done():
                call.set_exception(Unavailable("the log was closed"))
        if self._pending_appends:
            await asyncio.wait(self._pending_appends)

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the log is closed")


class SimLedger:
    """The ports `Ledger`, `Queries` and `SealableHistory`, as one process sees the ledger."""

    def __init__(self, engines: Engines) -> None:
        self._network = engines.network
        self._ledger = engines.ledger
        self._server = engines.servers["ledger"]
        self._random = engines.random
        self._seen_version = 0
        self._closed = False

    async def take_over(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Take over a partition. It may be repeated, so a lost answer raises `Unavailable`."""
        return await self._write_idempotent(lambda: self._ledger.take_over(partition, term, owner, log))

    async def rebind(self, partition: int, term: Term, owner: str, log: LogIdentity) -> PartitionHead:
        """Connect the partition to another log."""
        return await self._write_idempotent(lambda: self._ledger.rebind(partition, term, owner, log))

    async def erasures(self, partition: int, after_offset: int, limit: int) -> list[tuple[int, str, str]]:
        """Return accepted erasures."""
        return await self._read_primary(lambda: self._ledger.erasures(partition, after_offset, limit))

    async def load(self, partition: int, needs: RequiredKeys) -> LoadedState:
        """Return the state that deciding a batch of commands needs."""
        return await self._read(lambda ledger: ledger.load(partition, needs))

    async def large_events(self, partition: int) -> list[str]:
        """Return the events to preload."""
        return await self._read(lambda ledger: ledger.large_events(partition))

    async def commit(self, changes: Changes) -> None:
        """Commit a batch."""
        await self._write(lambda: self._ledger.commit(changes))

    async def head(self, partition: int) -> PartitionHead | None:
        """Return a partition's position."""
        return await self._read(lambda ledger: ledger.head(partition))

    async def decisions(self, partition: int, from_offset: int, limit: int) -> list[StoredDecision]:
        """Return decisions with their facts."""
        return await self._read(lambda ledger: ledger.decisions(partition, from_offset, limit))

    async def seals(self) -> dict[int, Seal]:
        """Return the seal of each partition that has one."""
        return await self._read(lambda ledger: ledger.seals())

    async def store_seal(self, seal: Seal) -> None:
        """Store a partition's seal."""
        await self._write_idempotent(lambda: self._ledger.store_seal(seal))

    async def heads(self) -> list[PartitionHead]:
        """Return the positions of all partitions."""
        return await self._read(lambda ledger: ledger.heads())

    async def facts(self, partition: int, after_seq: int, limit: int) -> list[NumberedFact]:
        """Return committed facts."""
        return await self._read(lambda ledger: ledger.facts(partition, after_seq, limit))

    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        """Store the sequence number up to which the partition's facts have been published."""
        await self._write_idempotent(lambda: self._ledger.relayed(partition, term, seq, times))

    async def due(self, partition: int, before_ms: int, limit: int) -> list[DueItem]:
        """Return work that is due."""
        return await self._read_primary(lambda: self._ledger.due(partition, before_ms, limit))

    async def due_partitions(self, before_ms: int) -> list[int]:
        """Return the partitions that may have due work."""
        return await self._read_primary(lambda: self._ledger.due_partitions(before_ms))

    async def now_ms(self) -> int:
        """Return the server's time."""
        return await self._read_primary(self._ledger.now_ms)

    async def holds_after(self, partition: int, after_ms: int, limit: int) -> list[DueItem]:
        """Return holds whose registration changed after this log time."""
        return await self._read_primary(lambda: self._ledger.holds_after(partition, after_ms, limit))

    async def keys_of(self, event: str, person: str, before_offset: int) -> list[str]:
        """Return the ids of the keys that protect a person's data."""
        return await self._read(lambda ledger: ledger.keys_of(event, person, before_offset))

    async def unaccepted_with_keys(
        self, partition: int, after_offset: int, before_ms: int, limit: int
    ) -> list[Decision]:
        return await self._read_primary(
            lambda: self._ledger.unaccepted_with_keys(partition, after_offset, before_ms, limit)
        )

    async def event(self, event: str) -> EventView | None:
        return await self._read(lambda ledger: ledger.event(event))

    async def deleted_event(self, event: str) -> Event | None:
        return await self._read(lambda ledger: ledger.deleted_event(event))

    async def open_event_ids(self, limit: int) -> list[str]:
        return await self._read(lambda ledger: ledger.open_event_ids(limit))

    async def pending_draws(self) -> list[Event]:
        return await self._read(lambda ledger: ledger.pending_draws())

    async def event_by_slug(self, organizer: str, slug: str) -> EventView | None:
        """Return an event by its slug."""
        return await self._read(lambda ledger: ledger.event_by_slug(organizer, slug))

    async def organizers(self, limit: int) -> list[str]:
        """Return the organizers that have events."""
        return await self._read(lambda ledger: ledger.organizers(limit))

    async def events(self, query: EventQuery, after: str, limit: int, skip: int = 0) -> list[EventView]:
        return await self._read(lambda ledger: ledger.events(query, after, limit, skip))

    async def count_events(self, query: EventQuery) -> int:
        return await self._read(lambda ledger: ledger.count_events(query))

    async def registration(self, registration: str, *, deleted: bool = False) -> Any:
        return await self._read(lambda ledger: ledger.registration(registration, deleted=deleted))

    async def registrations(self, wanted: Filter, after: int, limit: int) -> Any:
        """Return a page of registrations."""
        return await self._read(lambda ledger: ledger.registrations(wanted, after, limit))

    async def listed_entries(self, event: str) -> Any:
        return await self._read(lambda ledger: ledger.listed_entries(event))

    async def taken_seats(self, event: str) -> dict[str, int]:
        return await self._read(lambda ledger: ledger.taken_seats(event))

    async def waiting_ahead(self, registration: Any) -> int:
        """Return the number of registrations ahead of this registration on the waitlist."""
        return await self._read(lambda ledger: ledger.waiting_ahead(registration))

    async def earlier(self, registrations: Any) -> dict[str, str]:
        """Return earlier registrations of the same people."""
        return await self._read(lambda ledger: ledger.earlier(registrations))

    async def decision(self, command: str) -> Any:
        """Return the decision of a command."""
        return await self._read(lambda ledger: ledger.decision(command))

    async def history(self, event: str, person: str, after: int, limit: int) -> Any:
        """Return the decisions that name a person."""
        return await self._read(lambda ledger: ledger.history(event, person, after, limit))

    async def facts_at(self, partition: int, seqs: Sequence[int]) -> list[NumberedFact]:
        return await self._read(lambda ledger: ledger.facts_at(partition, seqs))

    async def log_ranges(self, partition: int, events: Sequence[str], first: int, end: int) -> list[range]:
        return await self._read(lambda ledger: ledger.log_ranges(partition, events, first, end))

    async def hash_keys(self, query: EventQuery, after: str, limit: int) -> list[tuple[str, str]]:
        return await self._read(lambda ledger: ledger.hash_keys(query, after, limit))

    async def mentions(self, people: Sequence[tuple[str, str]]) -> set[Mention]:
        return await self._read(lambda ledger: ledger.mentions(people))

    async def facts_of(
        self, organizer: str, partition: int, after_seq: int, limit: int
    ) -> list[NumberedFact]:
        return await self._read(lambda ledger: ledger.facts_of(organizer, partition, after_seq, limit))

    async def times(self, partition: int, offset: int, seq: int) -> tuple[int | None, int | None]:
        """Return when a decision was committed and a fact published."""
        return await self._read(lambda ledger: ledger.times(partition, offset, seq))

    async def sync_reads(self) -> None:
        """Write to the primary, so that later reads come from it."""
        await self._write_idempotent(self._ledger.sync_reads)

    async def close(self) -> None:
        """Refuse further requests from this process."""
        self._closed = True

    # Used by the audit

    def rows(self) -> Any:
        """Return the whole ledger as rows."""
        return self._ledger.rows()

    async def quarantined(self, partition: int) -> dict[int, str]:
        return await self._read_primary(lambda: self._ledger.quarantined(partition))

    # Request helpers

    async def _read(self, operation: Callable[[MemoryLedger], Coroutine[Any, Any, T]]) -> T:
        """Read from the primary, or from a replica that is at least as recent as this client's last
        access.
        """
        self._check_open()
        ledger = self._ledger

        async def read() -> tuple[T, int]:
            replica = ledger.ledger_for_read(self._seen_version)
            version = ledger.version if replica is ledger else ledger.replica_version
            return await operation(replica), version

        result, version = await self._network.execute(self._server, read, writes=False)
        self._seen_version = max(self._seen_version, version)
        return result

    async def _read_primary(self, operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
        self._check_open()
        return await self._network.execute(self._server, operation, writes=False)

    async def _write_idempotent(self, operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Make a write that may be repeated: an unknown outcome becomes `Unavailable`."""
        try:
            return await self._write(operation)
        except OutcomeUnknown as error:
            raise Unavailable(str(error)) from error

    async def _write(self, operation: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Write to the primary, injecting the failures and delays that the ledger's `behaviour` specifies."""
        self._check_open()
        behaviour = self._ledger.behaviour
        ledger = self._ledger
        if behaviour.exhausted and self._random.random() < behaviour.exhausted:
            await asyncio.sleep(0.2)
            raise Unavailable("no connection to the ledger is free")
        if behaviour.reset_before and self._random.random() < behaviour.reset_before:
            raise Unavailable("the connection was reset before anything was sent")
        if behaviour.serialization and self._random.random() < behaviour.serialization:
            raise Unavailable("could not serialize access due to concurrent update")
        loses_response = behaviour.reset_after and self._random.random() < behaviour.reset_after
        if behaviour.rolled_back and self._random.random() < behaviour.rolled_back:
            raise OutcomeUnknown("the connection was reset while it was being committed")
        late_s = 0.0
        if behaviour.slow and self._random.random() < behaviour.slow:
            late_s = self._random.expovariate(1 / behaviour.slow_s)

        async def write() -> tuple[T, int]:
            return await operation(), ledger.version

        result, version = await self._network.execute(self._server, write, writes=True, late_s=late_s)
        if loses_response:
            raise OutcomeUnknown("the connection was reset while it was being committed")
        self._seen_version = max(self._seen_version, version)
        return result

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the ledger is closed")


class RemoteAdapter:
    """An in-memory adapter behind the network. Methods that are not in `_READ_METHODS` count as writes."""

    def __init__(self, network: Network, server: Server, adapter: object) -> None:
        self._network = network
        self._server = server
        self._adapter = adapter

    def __getattr__(self, name: str) -> Callable[..., Coroutine[Any, Any, Any]]:
        return partial(self._call, name)

    async def _call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        if self._server.name == "provider" and len(args) > 1:
            subject = args[1]  # a payment, a refund or a request; the first argument is the account
            self._network.attempts[f"the provider was asked to {name} {getattr(subject, 'id', subject)}"] += 1
        operation = partial(getattr(self._adapter, name), *args, **kwargs)
        return await self._network.execute(self._server, operation, writes=name not in _READ_METHODS)


class _Store(RemoteAdapter):
    """One process's connection to a store."""

    _closed = False

    async def close(self) -> None:
        """Refuse further requests from this process."""
        self._closed = True

    async def _call(self, name: str, /, *args: Any, **kwargs: Any) -> Any:
        if self._closed:
            raise Unavailable(f"the connection to the {self._server.name} is closed")
        return await super()._call(name, *args, **kwargs)


class SimVault(_Store):
    """The port `Vault`."""

    def __init__(self, engines: Engines) -> None:
        super().__init__(engines.network, engines.servers["vault"], engines.vault)

    async def reserve(self, count: int) -> Any:
        """Reserve a block of new encryption keys. If the response is lost, the block is never used."""
        try:
            return await self._call("reserve", count)
        except OutcomeUnknown as error:
            raise Unavailable(str(error)) from error


class SimNotices(_Store):
    """The ports `Notices`, `Deliveries` and `ActionExecutor`."""

    def __init__(self, engines: Engines) -> None:
        super().__init__(engines.network, engines.servers["notices"], engines.notices)
        self._claims, self._leases = engines.claims, engines.leases

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, allowed: ConcurrencyLimits | None = None
    ) -> list[ClaimedNotice]:
        """Claim due notices."""
        requested_s = self._network.loop.time()
        host = self._network.loop.current_process().host
        claimed: list[ClaimedNotice] = await self._call("claim", now_ms, limit, lease_ms, allowed)
        for claim in claimed:
            ends_s = requested_s + lease_ms / 1000
            self._claims[host, claim.notice.id] = requested_s, ends_s
            self._leases[claim.notice.id] = claim.fence, ends_s
        return claimed
