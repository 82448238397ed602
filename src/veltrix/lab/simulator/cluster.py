"""Runs a whole cluster in one process: the real services, each on a simulated host.

The servers that they depend on, called engines, are simulated too: the command log, the ledger (the database
of decided state), the vault (encryption keys), the notices (the mail queue), the coordinator (leases) and the
topics (messages between services).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from copy import copy
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple
from zlib import crc32

import msgspec

from veltrix.adapters.memory import (
    MemoryAccess,
    MemoryDocuments,
    MemoryIsolation,
    MemoryJournal,
    MemoryMailbox,
    MemoryNotices,
    MemoryNotificationSettings,
    MemoryOrderRows,
    MemoryVault,
)
from veltrix.adapters.memory.notice_rows import NoticeEntry
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import NumberedFact
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.orders.registration import Registration
from veltrix.foundation.commands.settings import Settings
from veltrix.foundation.web.meters import NoMeters
from veltrix.lab.invariants.admission import Invitee
from veltrix.lab.simulator.beacon import SimBeacon
from veltrix.lab.simulator.chance import RandomStreams
from veltrix.lab.simulator.coordinator import Elections, SimCoordinator
from veltrix.lab.simulator.engines import Engines, RemoteAdapter, SimLedger, SimLog, SimNotices, SimVault
from veltrix.lab.simulator.environment import (
    Buggify,
    forbid_nondeterminism,
    simulate_releases,
)
from veltrix.lab.simulator.ledger import EngineLedger
from veltrix.lab.simulator.log import LogEngine
from veltrix.lab.simulator.loop import SimProcess, SimulatedLoop
from veltrix.lab.simulator.network import Network, Server
from veltrix.lab.simulator.topics import SimFeed, SimReplies, Topic
from veltrix.observability.metrics import NullMetrics
from veltrix.observability.tracing import OFF
from veltrix.ports.errors import PortError
from veltrix.ports.feed import Replies
from veltrix.ports.ledger import Changes, Term
from veltrix.ports.notification.notices import OPEN, Result
from veltrix.ports.registration import ConsolePorts, NotificationPorts, Ports
from veltrix.ports.system import Clock
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.mail.previews import TemplatePreviews
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores
from veltrix.services.processing.service import ProcessingService
from veltrix.services.registration.service import RegistrationService
from veltrix.services.registration.wiring.foundation import Externals

SIMULATION_START_MS: Final = 1_800_000_000_000
ENGINES: Final = ("log", "ledger", "vault", "notices", "coordinator", "topics")
RESTART_DELAY_S: Final = 0.5
STOP_TIMEOUT_S: Final = 3.0
OLD_RELEASE: Final = 1
"""The release before a simulated rolling upgrade. It knows `BASE_RULES`, but not `NEWEST_RULES`."""
NEW_RELEASE: Final = 2
SECRET: Final = b"a simulated cluster's secret key"
NDJSON: Final = "application/x-ndjson"
CSV: Final = "text/csv"
_DECODERS: Final[dict[bytes, Callable[[bytes], Any]]] = {
    NDJSON.encode(): msgspec.json.Decoder().decode_lines,
    b"text/plain; charset=utf-8": bytes.decode,
}


class SimClock:
    """A host's clock: virtual time plus `skew_ms`."""

    def __init__(self, loop: SimulatedLoop) -> None:
        self._loop = loop
        self.skew_ms = 0

    def now_ms(self) -> int:
        """Return milliseconds since the epoch, by this host's clock."""
        return SIMULATION_START_MS + self.skew_ms + int(self._loop.now_s * 1000)

    def monotonic_s(self) -> float:
        """Return virtual seconds."""
        return self._loop.now_s


class _ObservedLedger(EngineLedger):
    """A ledger that records the term under which each batch was written."""

    def __init__(self, committed: list[tuple[int, Term]], clock: SimClock) -> None:
        super().__init__(clock, replicated=True)
        self._committed = committed

    async def commit(self, changes: Changes) -> None:
        """Commit a batch and record its term."""
        await super().commit(changes)
        self._committed.append((changes.partition, changes.term))


class _ObservedNotices(MemoryNotices):
    """A notice store that adds the ids of finished notices to a shared set."""

    def __init__(self, finished_ids: set[str], clock: Clock) -> None:
        super().__init__(clock=clock)
        self._state_attributes = tuple(name for name in vars(self) if name != "_clock")
        self._finished_ids = finished_ids
        self.on_lost: Callable[[], None] = lambda: None

    @property
    def entries(self) -> Collection[NoticeEntry]:
        """Return all notices with their state."""
        return self._entries.values()

    @property
    def open(self) -> bool:
        """Whether any notice may still be attempted, apart from reminders for a later day."""
        tomorrow_ms = self._clock.now_ms() + limits.DAY_MS
        return any(
            entry.status in OPEN and min(entry.notice.created_ms, entry.due_ms or 0) < tomorrow_ms
            for entry in self._open_entries.values()
        )

    def make_due_by(self, latest_ms: int) -> None:
        """Make all retries due by `latest_ms`, as an operator does when the mail server works again."""
        for entry in self._open_entries.values():
            if entry.due_ms is not None:
                entry.due_ms = min(entry.due_ms, latest_ms)

    def mark(self) -> dict[str, Any]:
        """Return a snapshot of all rows, which `lose_since` can restore."""
        rows = {name: copy(getattr(self, name)) for name in self._state_attributes}
        rows["_entries"] = entries = {name: copy(entry) for name, entry in self._entries.items()}
        rows["_open_entries"] = {name: entries[name] for name in self._open_entries}
        rows["_jobs"] = {place: copy(job) for place, job in self._jobs.items()}
        return {**rows, "_finished_ids": set(self._finished_ids)}

    def lose_since(self, mark: dict[str, Any]) -> None:
        """Revert to the snapshot `mark`, as in a failover to a lagging standby."""
        finished_ids = mark.pop("_finished_ids")
        self._finished_ids.intersection_update(finished_ids)
        vars(self).update(mark)
        self.on_lost()

    async def finish(self, results: Sequence[Result]) -> int:
        """Record delivery results, and remember the notices whose result is final."""
        fences_before = {result.notice: self.fence_of(result.notice) for result in results}
        recorded = await super().finish(results)
        for result in results:
            if result.next_ms is None and fences_before[result.notice] == result.fence:
                self._finished_ids.add(result.notice)
        return recorded


class _NotSimulated:
    """A stub for the ports that call webhooks and test mail accounts, which no simulated organizer uses."""

    def __getattr__(self, name: str) -> Any:
        raise NotImplementedError(f"{name} needs a server that the simulator does not have")


class SimResponse(NamedTuple):
    """An HTTP response: status, decoded body, and the seconds in Retry-After (0 without)."""

    status: int
    value: Any
    retry_after_s: float


@dataclass
class Host:
    """A host that runs one service. `process` is None while it is down."""

    name: str
    kind: str
    chance: RandomStreams
    clock: SimClock
    process: SimProcess | None = None
    service: Any = None
    start_count: int = 0
    release: int = OLD_RELEASE
    """The release that its next process runs."""


@dataclass
class Cluster:
    """The hosts, the engines behind the network, and the delivered mail."""

    loop: SimulatedLoop
    chance: RandomStreams
    partitions: int = 2
    hosts: dict[str, Host] = field(default_factory=dict)
    access: MemoryAccess = field(default_factory=MemoryAccess)
    mailbox: MemoryMailbox = field(default_factory=MemoryMailbox)
    notification_settings: MemoryNotificationSettings = field(default_factory=MemoryNotificationSettings)
    start_errors: list[str] = field(default_factory=list)
    defects: list[str] = field(default_factory=list)
    """Descriptions of bugs that were noticed while the simulation ran."""
    committed: list[tuple[int, Term]] = field(default_factory=list)
    """The partition and ownership term of each ledger commit, in order."""
    finished_notices: set[str] = field(default_factory=set)
    """The ids of the notices that have a final result."""
    old_release_hosts: set[str] = field(default_factory=set)
    """Hosts whose current process runs the old release."""
    channel: Any = None
    """The mail transport of the notification services."""
    mail_provider: Any = None
    """The organizer's mail account, in runs with quotas (`mail_provider.py`)."""
    console: ConsolePorts | None = None
    shop: Any = None
    """The payment provider and related stores, in runs with online payments (`shop.py`)."""
    invitees: dict[tuple[str, int], Invitee] = field(default_factory=dict)
    """The invitees by event and invitation number, in runs with courses (`courses.py`)."""

    def __post_init__(self) -> None:
        loop = self.loop
        self.buggify = Buggify(self.chance.stream("difficulties"))
        loop.environment += [
            forbid_nondeterminism,
            lambda: simulate_releases(self.old_release_hosts),
            self.buggify.installed,
        ]
        self.network = Network(loop, self.chance.stream("network"))
        servers = {name: Server(name, loop.start_process(name)) for name in ENGINES}
        clock = SimClock(loop)
        self.engines = Engines(
            self.network,
            LogEngine(self.partitions, clock, loop, servers["log"], self.chance.stream("log")),
            _ObservedLedger(self.committed, clock),
            MemoryVault(self.chance.of("vault")),
            _ObservedNotices(self.finished_notices, clock),
            servers,
            self.chance.stream("engines"),
        )
        self.topic = Topic(self.network, servers["topics"])
        self.elections = Elections(self.network, servers["coordinator"])
        self.clock = clock
        self.signer = Signer(SECRET)
        self._notification_config = NotificationConfig(
            "http://veltrix.example", "Veltrix <veltrix@example.org>", self.signer, self.partitions
        )
        self._remote_settings = RemoteAdapter(self.network, servers["notices"], self.notification_settings)
        self.beacon = SimBeacon(clock, self.chance.stream("beacon"))

    def add(self, name: str, kind: str) -> Host:
        """Add a host for one service. It stays down until it is started."""
        host = Host(name, kind, self.chance.of(name), SimClock(self.loop))
        self.hosts[name] = host
        return host

    def ensure_running(self, host: Host) -> SimProcess:
        """Return the host's process; start one if there is none, as a supervisor does."""
        if host.process is None:
            host.start_count += 1
            if host.release == OLD_RELEASE:
                self.old_release_hosts.add(host.name)
            else:
                self.old_release_hosts.discard(host.name)
            host.process = self.loop.start_process(host.name)
            _ = self.loop.spawn(host.process, self._serve(host))
        return host.process

    def crash(self, host: Host) -> None:
        """End the host's process at once."""
        assert host.process is not None, "the host is not running"
        self.loop.crash(host.process)
        host.process = host.service = None

    @property
    def upgraded(self) -> bool:
        """Whether every host runs the new release, or will after its next start."""
        return not self.old_release_hosts and all(host.release == NEW_RELEASE for host in self.hosts.values())

    @property
    def facts(self) -> list[NumberedFact]:
        """The ledger's facts, partition after partition."""
        return [fact for stored in self.engines.ledger._tables.partitions.values() for fact in stored.facts]

    @property
    def registrations(self) -> list[Registration]:
        """The ledger's registrations."""
        return list(self.engines.ledger._tables.registrations.values())

    def rules_known(self) -> int:
        """Return the newest rules version that every host knows."""
        return NEWEST_RULES if self.upgraded else BASE_RULES

    async def restart(self, host: Host) -> None:
        """Stop the host's service gracefully, within a time limit, and start it again."""
        process, service = host.process, host.service
        if process is not None and not process.paused and service is not None:
            stopping = self.loop.spawn(process, service.stop())
            try:
                await asyncio.wait([stopping], timeout=STOP_TIMEOUT_S)
            finally:  # also if cancelled, or the stopped service would never be restarted
                if host.process is process:
                    self.crash(host)
                self.ensure_running(host)
            return
        if process is not None:  # paused or still starting, so it cannot stop gracefully
            self.crash(host)
        self.ensure_running(host)

    async def _serve(self, host: Host) -> None:
        while True:
            try:
                host.service = await self._start_service(host)
            except PortError as error:
                self.start_errors.append(f"{self.loop.time():.3f} {host.name} does not start: {error}")
            except Exception as error:
                self.defects.append(f"{host.name} cannot be started: {type(error).__name__}: {error}")
                raise
            else:
                return
            await asyncio.sleep(RESTART_DELAY_S)

    async def _start_service(self, host: Host) -> Any:
        # Calls `_registration`, `_processing` or `_notification`.
        service = await getattr(self, f"_{host.kind}")(host)
        await service.start()
        return service

    async def _registration(self, host: Host) -> RegistrationService:
        replies = SimReplies(self.topic, f"{host.name}.{host.start_count}")
        externals = self.externals(host.clock, host.chance, replies)
        return RegistrationService(externals, Settings(key_block=200, keys_reserved_low=100))

    def externals(self, clock: Clock, entropy: RandomStreams, replies: Replies) -> Externals:
        """Return the external dependencies of a registration service."""
        engines, shop = self.engines, self.shop
        ports = Ports(
            log=SimLog(engines),
            queries=SimLedger(engines),
            vault=SimVault(engines),
            feed=SimFeed(self.topic),
            replies=replies,
            access=self.access,
            documents=MemoryDocuments() if shop is None else shop.documents,
            journal=MemoryJournal() if shop is None else shop.journal,
            order_rows=MemoryOrderRows() if shop is None else shop.order_rows,
            clock=clock,
            entropy=entropy,
        )
        return Externals(
            ports=ports,
            signer=self.signer,
            isolation=MemoryIsolation(),
            meters=NoMeters(),
            tracer=OFF,
            payment_providers={} if shop is None else shop.providers,
            notification=NotificationPorts(
                notification_settings=self._remote_settings,
                deliveries=SimNotices(engines),
                destinations=_NotSimulated(),
                secret_key=SECRET,
                previews=TemplatePreviews(self._notification_config.mail_sender(), built_in_texts()),
                action_progress=SimNotices(engines),
                mail_servers=_NotSimulated(),
            ),
            console=self.console,
            people=None,
            beacon=self.beacon,
        )

    async def _processing(self, host: Host) -> ProcessingService:
        engines = self.engines
        coordinator = SimCoordinator(self.elections, f"{host.name}.{host.start_count}", self.rules_known)
        return ProcessingService(
            SimLog(engines),
            SimLedger(engines),
            SimFeed(self.topic),
            SimReplies(self.topic, ""),
            SimVault(engines),
            coordinator,
            host.clock,
            NullMetrics(),
        )

    async def _notification(self, host: Host) -> NotificationService:
        engines = self.engines
        notices = SimNotices(self.engines)
        router = MailRouter(self.mail_provider, self.mail_provider, notices) if self.mail_provider else None
        return NotificationService(
            notices=notices,
            queries=SimLedger(engines),
            feed=SimFeed(self.topic),
            vault=SimVault(engines),
            mail=[self.channel],
            clock=host.clock,
            entropy=host.chance,
            settings=self._notification_config,
            stores=NotificationStores(
                self._remote_settings, notices, notices, _NotSimulated(), SECRET, router
            ),
        )

    async def request(
        self,
        client: str,
        host: Host,
        method: str,
        path: str,
        body: Any,
        headers: dict[str, str],
        patience_s: float,
    ) -> SimResponse | None:
        """Send an HTTP request over the network. Returns None when no response arrives in time.

        With the matching content type, request and response bodies are sequences with one value on each line.
        """
        future: asyncio.Future[SimResponse | None] = self.loop.create_future()
        process = host.process
        if process is not None and host.service is not None:
            if headers.get("content-type") == NDJSON:
                raw = msgspec.json.Encoder().encode_lines(body)
            elif headers.get("content-type") == CSV:
                raw = body.encode()
            else:
                raw = b"" if body is None else msgspec.json.encode(body)
            self.network.send(
                client,
                process,
                self._accept_request,
                host,
                _asgi_scope(method, path, raw, headers),
                raw,
                future,
            )
        self.loop.call_on_timeout(future, self.loop.outside, patience_s, _set_result_once)
        return await future

    def _accept_request(
        self,
        host: Host,
        scope: dict[str, Any],
        raw: bytes,
        future: asyncio.Future[SimResponse | None],
    ) -> None:
        """Start handling a request that has arrived at the host."""
        if host.service is not None and host.process is not None:
            _ = self.loop.create_task(self._handle_request(host, host.service.app, scope, raw, future))

    async def _handle_request(
        self,
        host: Host,
        app: Callable[..., Any],
        scope: dict[str, Any],
        raw: bytes,
        future: asyncio.Future[SimResponse | None],
    ) -> None:
        messages = [{"type": "http.request", "body": raw, "more_body": False}]
        sent: list[dict[str, Any]] = []

        async def receive() -> dict[str, Any]:
            if messages:
                return messages.pop()
            await self.loop.create_future()
            raise AssertionError("this future never completes")

        async def send(message: dict[str, Any]) -> None:
            sent.append(message)

        await app(scope, receive, send)
        start, *parts = sent
        headers = dict(start["headers"])
        body = b"".join([part.get("body", b"") for part in parts])
        decode = _DECODERS.get(headers.get(b"content-type", b""), msgspec.json.decode)
        retry_after_s = float(headers.get(b"retry-after", 0))
        response = SimResponse(start["status"], decode(body) if body else None, retry_after_s)
        self.network.send(host.name, self.loop.outside, _set_result_once, future, response)


def _asgi_scope(method: str, path: str, raw: bytes, headers: dict[str, str]) -> dict[str, Any]:
    pairs = [(name.encode(), value.encode()) for name, value in headers.items()]
    if "content-type" not in headers:
        pairs.append((b"content-type", b"application/json"))
    pairs.append((b"content-length", b"%d" % len(raw)))
    path, _, query = path.partition("?")
    return {
        "type": "http",
        "http_version": "1.1",
        "method": method,
        "path": path,
        "raw_path": path.encode(),
        "query_string": query.encode(),
        "headers": pairs,
        "client": (f"192.0.2.{crc32(headers.get('idempotency-key', '').encode()) % 250}", 1),
        "server": ("veltrix.example", 80),
        "scheme": "http",
        "root_path": "",
    }


def _set_result_once(future: asyncio.Future[SimResponse | None], value: SimResponse | None = None) -> None:
    if not future.done():
        future.set_result(value)
