"""Connects to the engines of a cluster: Kafka, PostgreSQL and etcd. Requires `veltrix[cluster]`.

Kafka holds the log of commands and the feed that broadcasts their facts. PostgreSQL holds the ledger (the
state computed from the log) and the vault of encryption keys. etcd provides leases and cluster settings. The
log's generation rises when a lost log is replaced, and is part of each offset.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from enum import StrEnum
from typing import Final, Literal, TypeVar, cast

from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator, EtcdSettings
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.kafka import KafkaFeed, KafkaLog, KafkaSettings
from veltrix.adapters.kafka.appender import QUEUE_MAX_BYTES, QUEUE_MAX_RECORDS
from veltrix.adapters.kafka.statistics import KafkaMeters
from veltrix.adapters.kafka.topics import Admin
from veltrix.adapters.master_key import derive, read_master_key
from veltrix.adapters.postgres import (
    Postgres,
    PostgresLedger,
    PostgresSettings,
    PostgresTables,
)
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.system import SystemEntropy
from veltrix.app.clocks import ClockComparison, ClusterClock, JumpWatch, TimedLog
from veltrix.app.saved_settings import SavedSettings
from veltrix.app.telemetry import tracer_of
from veltrix.config import Config, Secret
from veltrix.domain import limits
from veltrix.domain.backoff import Backoff
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import generation_of
from veltrix.observability.diagnosis import CHECK_EXPLANATIONS, Diagnosis, diagnosis_from_error
from veltrix.observability.logging import get_logger
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Mismatch, OutcomeUnknown, PortError, Unavailable
from veltrix.ports.ledger import MOVING_TOPIC_PREFIX
from veltrix.ports.log import Log
from veltrix.ports.system import Clock

_log = get_logger("cluster")
Probe = Callable[[], Awaitable[object]]
T = TypeVar("T")

AUDIT_ROLE: Final = "veltrix_audit"
REGISTRATION_ROLE: Final = "veltrix_registration"
_RETRY_MIN_S: Final = 0.25
_RETRY_MAX_S: Final = 5.0
_CHECK_INTERVAL_S: Final = 2.0


def _revealed(secret: Secret | None) -> str | None:
    return None if secret is None else secret.reveal()


def kafka_settings(config: Config, name: str, meters: KafkaMeters | None = None) -> KafkaSettings:
    """Kafka connection settings for the client named `name`."""
    kafka = config.kafka
    return KafkaSettings(
        kafka.bootstrap_servers,
        security=cast(Literal["plaintext", "tls", "sasl", "sasl+tls"], kafka.security),
        mechanism=kafka.mechanism,
        username=kafka.username,
        password=_revealed(kafka.password),
        ca_file=kafka.ca_file,
        certificate_file=kafka.certificate_file,
        key_file=kafka.key_file,
        topic_prefix=kafka.topic_prefix,
        client_id=name,
        delivery_timeout_s=kafka.delivery_timeout_s,
        min_insync=kafka.min_insync,
        meters=meters,
    )


def postgres_settings(config: Config, name: str, role: str, *, vault: bool = False) -> PostgresSettings:
    """Connection settings for the ledger or the vault, as `postgres.user` if set, else as `role`."""
    postgres = config.postgres
    return PostgresSettings(
        postgres.vault_hosts if vault else postgres.hosts,
        postgres.vault_database if vault else postgres.database,
        postgres.user or role,
        _revealed(postgres.password),
        tls=cast(Literal["disable", "require", "verify-full"], postgres.tls),
        ca_file=postgres.ca_file,
        certificate_file=postgres.certificate_file,
        key_file=postgres.key_file,
        pool_max=postgres.pool_max,
        connect_timeout_s=postgres.connect_timeout_s,
        statement_timeout_s=postgres.statement_timeout_s,
        lock_timeout_s=postgres.lock_timeout_s,
        application=name,
    )


def etcd_settings(config: Config) -> EtcdSettings:
    """etcd connection settings."""
    etcd = config.etcd
    return EtcdSettings(
        etcd.endpoints,
        prefix=etcd.prefix,
        username=etcd.username,
        password=_revealed(etcd.password),
        ca_file=etcd.ca_file,
        certificate_file=etcd.certificate_file,
        key_file=etcd.key_file,
        lease_ttl_s=etcd.lease_ttl_s,
        call_timeout_s=etcd.call_timeout_s,
    )


def shared_signer(config: Config) -> Signer:
    """The signer of links, shared by all processes. Raises `Mismatch` if the master key is missing."""
    path = config.secrets.master_key_file
    if not path.exists():
        raise Mismatch(
            f"secrets.master_key_file {path} does not exist. `veltrix cluster prepare` creates it; "
            "copy the same file to every machine"
        )
    return Signer(derive(read_master_key(path), "links"))


@dataclass(slots=True)
class StartupWait:
    """Waits for engines to become reachable at startup, for at most `wait_s` in total."""

    clock: Clock
    wait_s: float
    deadline_s: float = 0.0
    waiting: tuple[str, str] | None = None
    """The engine that is waited for, and why it cannot be used."""

    def __post_init__(self) -> None:
        self.deadline_s = self.clock.monotonic_s() + self.wait_s

    async def get(self, engine: str, attempt: Callable[[], Awaitable[T]]) -> T:
        """Retry `attempt` until it succeeds, and return its result. Raises `Unavailable` on time-out."""
        backoff = Backoff(_RETRY_MIN_S, _RETRY_MAX_S)
        logged = ""
        while True:
            try:
                result = await attempt()
            except (Unavailable, OutcomeUnknown) as error:
                self.waiting = engine, str(error)
                left_s = self.deadline_s - self.clock.monotonic_s()
                if left_s <= 0:
                    raise Unavailable(
                        f"{engine} was not reachable within {self.wait_s:g} s "
                        f"(operations.start_wait): {error}"
                    ) from error
                if logged != str(error) or backoff.is_at_max:
                    logged = str(error)
                    _log.warning("waiting_for_engine", engine=engine, left_s=round(left_s), error=logged)
                await asyncio.sleep(min(backoff.next_delay_s(), max(left_s, 0.01)))
            else:
                self.waiting = None
                return result

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report the engine that the process is waiting for, if any."""
        if self.waiting is not None:
            engine, error = self.waiting
            yield diagnosis_from_error(
                "started",
                f"the process waits for {engine}",
                error,
                f"start {engine}, or correct its settings",
            )


async def open_etcd(config: Config, stack: AsyncExitStack) -> EtcdClient:
    """Connect to etcd. `stack` closes the client."""
    client = await EtcdClient.open(etcd_settings(config))
    stack.push_async_callback(client.close)
    return client


async def log_of_ledger(postgres: Postgres) -> tuple[str | None, int]:
    """Return the topic id and generation of the ledger's log.

    Return (None, 0) if the ledger is new, or if `veltrix move` has not finished filling it.
    """
    head = max(await PostgresLedger(postgres).heads(), key=lambda head: head.next_offset, default=None)
    if head is None or head.topic_id.startswith(MOVING_TOPIC_PREFIX):
        return None, 0
    return head.topic_id, generation_of(head.next_offset)


async def open_log(
    config: Config,
    name: str,
    postgres: Postgres,
    stack: AsyncExitStack,
    *,
    write: bool = True,
    metrics: Metrics | None = None,
) -> tuple[Log, KafkaLog]:
    """Open the log, and return it both with generation offsets applied and as the raw `KafkaLog`.

    Raises `Mismatch` if the ledger belongs to a different log.
    """
    topic_id, generation = await log_of_ledger(postgres)
    log = await KafkaLog.open(
        kafka_settings(config, name, metrics),
        generation=generation,
        write=write,
        partitions=config.log.partitions,
        topic_id=topic_id,
    )
    stack.push_async_callback(log.close)
    if metrics is not None and write:
        metrics.bound("append_queue_records", lambda: log.waiting[0], QUEUE_MAX_RECORDS)
        metrics.bound("append_queue_bytes", lambda: log.waiting[1], QUEUE_MAX_BYTES)
    return with_generation_offsets(log), log


async def open_postgres(
    config: Config,
    name: str,
    role: str,
    stack: AsyncExitStack,
    *,
    vault: bool = False,
    metrics: Metrics | None = None,
) -> Postgres:
    """Open a connection pool for the ledger or the vault, and check that the primary responds."""
    postgres = await Postgres.open(postgres_settings(config, name, role, vault=vault), meters=metrics)
    try:
        await postgres.check()
    except BaseException:
        await postgres.close()
        raise
    stack.push_async_callback(postgres.close)
    if metrics is not None:
        database = "vault" if vault else "ledger"
        metrics.pool(database, lambda: postgres.figures, config.postgres.pool_max)
    return postgres


@asynccontextmanager
async def command_pool(config: Config, *, vault: bool = False) -> AsyncIterator[Postgres]:
    """Yield a lazily connecting pool, for CLI commands that can continue without PostgreSQL."""
    postgres = await Postgres.open(postgres_settings(config, "veltrix-cli", REGISTRATION_ROLE, vault=vault))
    try:
        yield postgres
    finally:
        await postgres.close()


async def open_for_audit(config: Config, stack: AsyncExitStack) -> tuple[Log, PostgresLedger]:
    """Open the cluster's log and ledger read-only."""
    postgres = await open_postgres(config, "veltrix-audit", AUDIT_ROLE, stack)
    log, _ = await open_log(config, "veltrix-audit", postgres, stack, write=False)
    return log, PostgresLedger(postgres)


async def open_api_keys(config: Config, stack: AsyncExitStack) -> SqlAccess:
    return SqlAccess(PostgresTables(await open_postgres(config, "veltrix-keys", REGISTRATION_ROLE, stack)))


async def open_members(config: Config, stack: AsyncExitStack) -> SqlMembers:
    return SqlMembers(
        PostgresTables(await open_postgres(config, "veltrix-members", REGISTRATION_ROLE, stack))
    )


async def open_documents(config: Config, stack: AsyncExitStack) -> SqlDocuments:
    return SqlDocuments(
        PostgresTables(await open_postgres(config, "veltrix-documents", REGISTRATION_ROLE, stack))
    )


_FAILURE_THRESHOLD: Final = 2
"""Consecutive failed checks before an engine counts as down, since a busy machine may be slow once."""
_READINESS_CHECKS: Final = {"log": "log_answers", "ledger": "ledger_answers", "etcd": "lease_held"}
"""The check of /readyz for each engine."""


class EngineChecks:
    """Checks every two seconds whether each engine answers; used for readiness."""

    def __init__(self, probes: dict[str, Probe]) -> None:
        self._probes = probes
        self.answers: dict[str, bool] = dict.fromkeys(probes, True)  # all were reachable at the start
        self.errors: dict[str, str] = {}
        """The last error of each unreachable engine."""
        self._failures = dict.fromkeys(probes, 0)

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            await asyncio.sleep(_CHECK_INTERVAL_S)
            await asyncio.gather(*(self._probe(name) for name in self._probes))

    async def _probe(self, name: str) -> None:
        try:
            async with asyncio.timeout(_CHECK_INTERVAL_S):
                await self._probes[name]()
        except Mismatch:  # the engine is reachable; the code that uses it reports the mismatch
            pass
        except (PortError, TimeoutError) as error:
            self._failures[name] += 1
            if self._failures[name] < _FAILURE_THRESHOLD:
                return
            self.errors[name] = str(error) or f"no answer within {_CHECK_INTERVAL_S:g} s"
            if self.answers[name]:
                _log.warning("engine_silent", engine=name, error=self._diagnosis(name).sentence)
            self.answers[name] = False
            return
        self._failures[name] = 0
        self.errors.pop(name, None)
        if not self.answers[name]:
            _log.info("engine_answers", engine=name)
        self.answers[name] = True

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report each unreachable engine with its error."""
        yield from map(self._diagnosis, self.errors)

    def _diagnosis(self, name: str) -> Diagnosis:
        problem, remedy = CHECK_EXPLANATIONS[_READINESS_CHECKS[name]]
        return diagnosis_from_error(_READINESS_CHECKS[name], problem, self.errors[name], remedy)


_RETRY_S: Final = 5.0


class ServiceKind(StrEnum):
    """The kinds of processes in a cluster."""

    REGISTRATION = "registration"
    PROCESSING = "processing"
    NOTIFICATION = "notification"
    TICKER = "ticker"


ROLES: Final = {
    ServiceKind.REGISTRATION: REGISTRATION_ROLE,
    ServiceKind.PROCESSING: "veltrix_processing",
    ServiceKind.TICKER: "veltrix_processing",
    ServiceKind.NOTIFICATION: "veltrix_notification",
}
"""The PostgreSQL role of each kind of process."""


class EngineSetup:
    """Connects one process to its engines, waiting for each; `stack` closes them in reverse order."""

    def __init__(
        self, kind: ServiceKind, config: Config, metrics: Metrics, clock: ClusterClock, stack: AsyncExitStack
    ) -> None:
        self.kind = kind
        self.config = config
        self.metrics = metrics
        self.stack = stack
        self.name = f"veltrix-{kind}"
        self.clock = clock
        self.clock_jumps = JumpWatch(metrics.clock_jumped)
        self.entropy = SystemEntropy()
        self.tracer = tracer_of(config, kind.value, clock, self.entropy, metrics, stack)
        self.startup_wait = StartupWait(self.clock, config.operations.start_wait_s)
        self.settings = kafka_settings(config, self.name, metrics)
        self._kafka = Admin.shared(self.settings)  # keeps one admin client while waiting for Kafka
        self._etcd: EtcdClient | None = None
        self._pools: dict[bool, Postgres] = {}  # the key is True for the vault, False for the ledger
        self._timed_log: TimedLog | None = None

    async def etcd(self) -> EtcdClient:
        """Connect to etcd."""
        self._etcd = await self.startup_wait.get("etcd", lambda: open_etcd(self.config, self.stack))
        return self._etcd

    async def cluster_settings(self) -> SavedSettings:
        """Load the cluster settings from their copy in PostgreSQL, without waiting for etcd."""
        if self._etcd is None:
            self._etcd = EtcdClient(etcd_settings(self.config))
            self.stack.push_async_callback(self._etcd.close)
        settings = SavedSettings(self._etcd, await self.postgres())
        await self.startup_wait.get("PostgreSQL", settings.load)
        return settings

    async def coordinator(self, etcd: EtcdClient) -> EtcdCoordinator:
        """Open the coordinator that distributes work among the processes of this kind."""
        group = self.kind.value
        coordinator = await self.startup_wait.get("etcd", lambda: EtcdCoordinator.open(etcd, group=group))
        self.stack.push_async_callback(coordinator.close)
        return coordinator

    async def wait_for_coordinator(self, group: str) -> EtcdCoordinator:
        """Open a coordinator for `group`, retrying without a time limit until etcd responds."""
        while True:
            try:
                if self._etcd is None:
                    self._etcd = await open_etcd(self.config, self.stack)
                coordinator = await EtcdCoordinator.open(self._etcd, group=group)
            except PortError:
                await asyncio.sleep(_RETRY_S)
                continue
            self.stack.push_async_callback(coordinator.close)
            return coordinator

    def diagnose_clocks(self) -> Iterator[Diagnosis]:
        """Report clocks that are wrong or have jumped."""
        yield from self.clock.diagnose()
        yield from self.clock_jumps.diagnose()
        if self._timed_log is not None:
            yield from self._timed_log.diagnose()

    def clock_comparison_task(
        self, ledger: PostgresLedger, exchange_offsets: Callable[[int], Sequence[int]]
    ) -> Callable[[], Awaitable[None]]:
        """Return a background task that compares the cluster's clocks and corrects `clock`.

        `exchange_offsets` publishes this process's clock offset, and returns those of the others.
        """
        return ClockComparison(self.clock, self.metrics, ledger.now_ms, exchange_offsets).run

    async def log(self) -> tuple[Log, KafkaLog]:
        """Open the log, and return it together with the underlying `KafkaLog`."""
        postgres = await self.postgres()
        log, kafka = await self.startup_wait.get(
            "Kafka", lambda: open_log(self.config, self.name, postgres, self.stack, metrics=self.metrics)
        )
        self._timed_log = TimedLog(log, self.clock)
        return self._timed_log, kafka

    async def feed(self, *, listen: bool) -> KafkaFeed:
        """Open the feed of facts.

        If `listen` is true, subscribers receive the facts published from now on.
        """
        partitions = self.config.log.partitions
        feed = await self.startup_wait.get(
            "Kafka", lambda: KafkaFeed.open(self.settings, listen=listen, partitions=partitions)
        )
        self.stack.push_async_callback(feed.close)
        if listen:
            self.metrics.bound("feed_queue_batches", lambda: feed.waiting, limits.FEED_QUEUE_MAX_BATCHES)
        return feed

    async def postgres(self, *, vault: bool = False) -> Postgres:
        """Return the connection pool for the ledger, or for the vault if `vault` is true."""
        engine = "PostgreSQL (vault)" if vault else "PostgreSQL"
        if vault not in self._pools:
            self._pools[vault] = await self.startup_wait.get(
                engine,
                lambda: open_postgres(
                    self.config, self.name, ROLES[self.kind], self.stack, vault=vault, metrics=self.metrics
                ),
            )
        return self._pools[vault]


def watch_engines(metrics: Metrics, checks: EngineChecks, coordinator: EtcdCoordinator | None) -> None:
    """Register gauges for reachable engines and the remaining lease time."""
    metrics.engines_up(lambda: checks.answers)
    if coordinator is not None:
        metrics.lease(lambda: coordinator.margin_s, lambda: coordinator.leases_lost)
