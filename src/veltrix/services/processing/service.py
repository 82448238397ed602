"""The processing service, which competes for partitions of the command log and processes those that it wins.

The coordinator grants each partition to one process, under a rising term that fences off earlier owners. For
each grant, a `Processor` decides (accepts or refuses) commands and commits the results to the ledger, the
main database, and a `Relay` publishes the changes.

A database outage only interrupts a partition: the owner retries, and after a while releases the grant to let
others try. A partition has failed if an operator must act, as when its log and ledger do not match.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, Protocol, TypeVar

from veltrix.domain import limits
from veltrix.domain.backoff import Backoff
from veltrix.domain.decider import RulesUnknown
from veltrix.domain.limits import NEWEST_RULES
from veltrix.observability.diagnosis import Diagnosis, by_partition
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.coordinator import Coordinator, Grant
from veltrix.ports.errors import Fenced, LogBehind, Mismatch, PortError, TermsBehind, Unavailable
from veltrix.ports.feed import Feed, Replies
from veltrix.ports.ledger import Ledger, Term
from veltrix.ports.log import Log
from veltrix.ports.simulated import sometimes
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.services.processing.lagging import LagMetrics, LagWatch
from veltrix.services.processing.processor import Processor, ProcessorMetrics
from veltrix.services.processing.relay import Relay, RelayMetrics
from veltrix.services.processing.standstill import StandstillWatch
from veltrix.services.processing.ticker import Ticker, TickerMetrics
from veltrix.services.processing.turns import Turns

_log = get_logger("processing")
T = TypeVar("T")


_INTERRUPTED_REMEDY: Final = (
    "check PostgreSQL, its standbys (patronictl list) and Kafka; on one machine the disk"
)


class ProcessingMetrics(ProcessorMetrics, RelayMetrics, TickerMetrics, LagMetrics, Protocol):
    """All metrics of processing."""

    def owned(self, partition: int, owned: bool) -> None:
        """This process began or ceased to own a partition."""

    def fenced(self, partition: int) -> None:
        """A write was refused because a newer term exists."""

    def partitions_failed(self, count: int) -> None:
        """How many partitions need an operator."""


@dataclass(slots=True)
class ProcessingService:
    """Decides every partition that it can acquire."""

    log: Log
    ledger: Ledger
    feed: Feed
    replies: Replies
    vault: Vault
    coordinator: Coordinator
    clock: Clock
    metrics: ProcessingMetrics
    batch_max: int = limits.READ_BATCH_MAX
    tick_interval_s: float = limits.TICK_INTERVAL_S
    ticks: bool = True
    """Whether this process competes for running the `Ticker`, which can be a separate process instead."""
    rules_version: int = NEWEST_RULES
    """The newest version of the business rules to which the ticker may upgrade partitions."""
    tracer: Tracer = OFF
    failed: dict[int, str] = field(default_factory=dict)
    """The errors of the partitions that need an operator."""
    _tasks: list[asyncio.Task[None]] = field(default_factory=list)
    """The ownership loops, indexed by partition."""
    _processors: dict[int, Processor] = field(default_factory=dict)
    _turns: Turns = field(default_factory=Turns)
    _ticker_task: asyncio.Task[None] | None = None
    _ticker: Ticker | None = None
    _lag_watch: LagWatch | None = None
    _watch_tasks: list[asyncio.Task[None]] = field(default_factory=list)
    _standstill: StandstillWatch = field(init=False)
    """Detects partitions that are stuck, because they keep failing at the same record."""
    _stopping: asyncio.Event = field(default_factory=asyncio.Event)
    _unavailable: set[int] = field(default_factory=set)
    """The partitions whose last attempt failed because of an external system."""
    _interrupted: set[int] = field(default_factory=set)
    """The partitions for which an interruption has been logged as a warning."""
    _last_logged: dict[tuple[int, str], tuple[Term, int]] = field(default_factory=dict)
    """The state of `Processor.last_logged`, which suppresses repeated log lines across restarts."""
    _interruption_errors: dict[int, str] = field(default_factory=dict)
    """The error message of each partition's latest interruption."""
    _logged_error_types: dict[int, type[Exception]] = field(default_factory=dict)
    """The type of the error that was last logged for each failed partition."""

    def __post_init__(self) -> None:
        self._standstill = StandstillWatch(self.log, self.ledger, self.clock, self._report_failed_count)

    async def start(self) -> None:
        """Start to compete for every partition, and for the ticker."""
        self._lag_watch = LagWatch(self.log, self.clock, self.metrics, self._processors)
        self._watch_tasks = [
            asyncio.create_task(self._lag_watch.run(), name="processing/lag"),
            asyncio.create_task(self._standstill.run(), name="processing/standstill"),
        ]
        for partition in range(self.log.identity.partitions):
            self._tasks.append(
                asyncio.create_task(self._ownership_loop(partition), name=f"partition/{partition}")
            )
        if not self.ticks:
            return
        self._ticker = Ticker(
            self.log,
            self.ledger,
            self.vault,
            self.coordinator,
            self.clock,
            self.metrics,
            self.tick_interval_s,
            rules_version=self.rules_version,
        )
        self._ticker_task = asyncio.create_task(self._ticker.run(), name="ticker")

    def reconfigure(self, batch_max: int, tick_interval_s: float) -> None:
        """Change settings while it runs; they apply from the next batch and tick on."""
        self.batch_max, self.tick_interval_s = batch_max, tick_interval_s
        for processor in self._processors.values():
            processor.batch_max = batch_max
        if self._ticker is not None:
            self._ticker.interval_s = tick_interval_s

    def bounded(self) -> dict[str, tuple[Callable[[], float], Callable[[], float]]]:
        """Return the bounded resources of this service by name: how much is in use, and the limit."""
        processors = self._processors
        return {
            "relay_buffer_facts": (
                lambda: max((processor.relay.buffered for processor in processors.values()), default=0),
                lambda: limits.RELAY_BUFFER_MAX,
            )
        }

    def diagnose(self) -> Iterator[Diagnosis]:
        """Yield diagnoses for the partitions that this process cannot decide, and for recent clock errors."""
        yield from by_partition("partitions_sound", self.stuck | self.failed, "nothing is decided")
        interrupted = {
            partition: problem
            for partition, problem in self._interruption_errors.items()
            if partition not in self.failed | self.stuck and not self._has_taken(partition)
        }
        yield from by_partition("deciding", interrupted, "nothing is decided", _INTERRUPTED_REMEDY)
        if self._ticker is not None:
            yield from self._ticker.diagnose()

    @property
    def ready(self) -> bool:
        """Whether this process owns every partition. True only for a single process."""
        return len(self._processors) == self.log.identity.partitions and not self.failed

    @property
    def stuck(self) -> dict[int, str]:
        """Partitions that cannot get past a record, and why."""
        return self._standstill.stuck

    @property
    def campaigning(self) -> bool:
        """Whether this process competes for every partition that has not failed, even if it owns none."""
        competing = [
            not task.done() or partition in self.failed for partition, task in enumerate(self._tasks)
        ]
        return bool(competing) and all(competing)

    async def stop(self) -> None:
        """Finish the current batch, publish its facts, and release the partitions; safe to call twice."""
        self._stopping.set()
        for processor in self._processors.values():
            processor.stop()
        if self._ticker_task is not None:
            self._ticker_task.cancel()
            await asyncio.gather(self._ticker_task, return_exceptions=True)
        for task in self._watch_tasks:
            task.cancel()
        await asyncio.gather(*self._watch_tasks, return_exceptions=True)
        waiting = [task for task in self._tasks if not task.done()]
        if waiting:
            _, late = await asyncio.wait(waiting, timeout=limits.DRAIN_MAX_S)
            for task in late:
                task.cancel()
            await asyncio.gather(*late, return_exceptions=True)

    async def drained(self) -> None:
        """Return once everything in the log is decided; bounded by `limits.DRAIN_MAX_S`."""
        deadline_s = self.clock.monotonic_s() + limits.DRAIN_MAX_S
        for partition, processor in list(self._processors.items()):
            while self.clock.monotonic_s() < deadline_s and partition not in self.failed:
                _, end_offset = await self.log.bounds(partition)
                if processor.state is None or processor.state.next_offset >= end_offset:
                    break
                await asyncio.sleep(limits.BACKOFF_MIN_S)

    async def _ownership_loop(self, partition: int) -> None:
        """Acquire and decide the partition in a loop.

        Back off after errors, and stop if an operator is needed.
        """
        backoff = Backoff(limits.BACKOFF_MIN_S, limits.BACKOFF_MAX_S)
        while not self._stopping.is_set():
            started_s = self.clock.monotonic_s()
            grant: Grant | None = None
            try:
                grant = await self._unless_stopping(self._campaign(partition))
                if grant is not None and not self._stopping.is_set():
                    await self._decide_while_granted(partition, grant)
            except Fenced as error:
                # `sometimes` marks a branch that simulations should reach.
                sometimes("processing.fenced")
                self.metrics.fenced(partition)
                self._interruption_errors.pop(partition, None)
                _log.warning("fenced", partition=partition, error=str(error))
            except (Mismatch, RulesUnknown) as error:
                self._mark_failed(partition, error)
                # Two errors can pass without a restart: an operator can raise a restored coordinator's terms,
                # and a log may only look short because a cut-off server answered.
                if not isinstance(error, (TermsBehind, LogBehind)):
                    return
            except PortError as error:
                self._unavailable.add(partition)
                was_deciding = partition in self._processors
                is_first_failure = was_deciding and self._standstill.record_failure(partition, error)
                self._log_interruption(partition, error, is_first_failure)
            except Exception as error:  # a bug; nothing is decided while it lasts, but it may be temporary
                self._standstill.record_failure(partition, error)
                _log.exception("deciding_failed", partition=partition)
            finally:
                if partition in self._processors:
                    if self._stopping.is_set():
                        reason = "stopping"
                    else:
                        reason = "lost" if _is_lost(grant) else "failed"
                    _log.info("partition_given_up", partition=partition, reason=reason)
                self._processors.pop(partition, None)
                if self._lag_watch is not None:
                    self._lag_watch.drop(partition)
                self.metrics.owned(partition, owned=False)
                self._report_failed_count()
                if grant is not None:
                    with suppress(PortError):  # a grant that cannot be released expires
                        await self.coordinator.release(grant)
            if self.clock.monotonic_s() - started_s > limits.BACKOFF_MAX_S:
                backoff.reset()  # the attempt lasted, so this is not a tight failure loop
            backoff.max_s = limits.BACKOFF_OWNED_S if partition in self._unavailable else limits.BACKOFF_MAX_S
            await self._unless_stopping(asyncio.sleep(backoff.next_delay_s()))

    async def _campaign(self, partition: int) -> Grant:
        """Wait for a grant of the partition.

        After a failure, first check that the ledger and the log work again. Otherwise a disconnected process
        would keep winning the partition and block it for `limits.KEEP_GRANT_S` each time.
        """
        if partition in self._unavailable or partition in self.failed:
            await self._check_recovered(partition)
        self._interruption_errors.pop(partition, None)  # another process may own it by now
        return await self.coordinator.acquire(f"partition/{partition}")

    async def _check_recovered(self, partition: int) -> None:
        """Raise if the partition's earlier error persists.

        Waiting for a grant would not reveal a recovery, because another process may own the partition by now.
        """
        head = await self.ledger.head(partition)
        _, end_offset = await self.log.bounds(partition)
        if head is not None and partition in self.failed:
            await self.coordinator.verify(head.term)
            if head.next_offset > end_offset:
                raise LogBehind(self.failed[partition])
        self._unavailable.discard(partition)
        self._clear_failure(partition)

    def _mark_failed(self, partition: int, error: Exception) -> None:
        """Record that the partition needs an operator, and log that once across retries."""
        self.failed[partition] = str(error)
        if self._logged_error_types.get(partition) is type(error):
            return
        self._logged_error_types[partition] = type(error)
        if isinstance(error, TermsBehind):
            _log.error("terms_behind", partition=partition, error=str(error))
        else:
            _log.error("partition_stopped", partition=partition, error=str(error))

    def _clear_failure(self, partition: int) -> None:
        self._logged_error_types.pop(partition, None)
        if self.failed.pop(partition, None) is not None:
            self._report_failed_count()

    def _report_failed_count(self) -> None:
        self.metrics.partitions_failed(len(self.failed.keys() | self.stuck.keys()))

    async def _decide_while_granted(self, partition: int, grant: Grant) -> None:
        """Decide, and keep the grant for a while when log or ledger are unavailable.

        Releasing it at once would pass the partition around between processes that cannot use them either. If
        only this process is cut off, others can try after `limits.KEEP_GRANT_S`.
        """
        backoff = Backoff(limits.BACKOFF_MIN_S, limits.BACKOFF_OWNED_S)
        interrupted_s: float | None = None
        granted_s = self.clock.monotonic_s()
        if self._lag_watch is not None:
            self._lag_watch.take(partition)
        while not self._stopping.is_set() and not grant.lost.is_set():
            started_s = self.clock.monotonic_s()
            try:
                await self._check_term(partition, grant)
                await self._decide(partition, grant, granted_s)
            except Unavailable as error:
                now_s = self.clock.monotonic_s()
                # A new outage begins only if this attempt took the partition over and then ran for a while.
                # Time alone proves nothing: an attempt may take long because no server answers.
                had_recovered = self._has_taken(partition) and now_s - started_s > limits.BACKOFF_MAX_S
                if interrupted_s is None or had_recovered:
                    interrupted_s = now_s
                    backoff.reset()
                if now_s - interrupted_s > limits.KEEP_GRANT_S:
                    raise
                self._log_interruption(partition, error, self._standstill.record_failure(partition, error))
                self._processors.pop(partition, None)
                sometimes("processing.kept_grant")
            else:
                return
            await self._unless_stopping(asyncio.sleep(backoff.next_delay_s()))

    def _log_interruption(self, partition: int, error: PortError, is_first_failure: bool) -> None:
        """Warn only of the first failure since the last progress, as there are several attempts a second."""
        self._interruption_errors[partition] = str(error)
        if is_first_failure or partition not in self._interrupted:
            self._interrupted.add(partition)
            self._last_logged.pop((partition, "partition_taken"), None)  # log the next takeover
            _log.warning("partition_interrupted", partition=partition, error=str(error))
        else:
            _log.debug("partition_interrupted", partition=partition, error=str(error))

    def _has_taken(self, partition: int) -> bool:
        """Return whether the current processor already owns the partition in the ledger."""
        processor = self._processors.get(partition)
        return processor is not None and processor.state is not None

    async def _unless_stopping(self, coroutine: Coroutine[Any, Any, T]) -> T | None:
        """Return the coroutine's result; None if the service is stopped first."""
        task = asyncio.create_task(coroutine)
        stopping = asyncio.create_task(self._stopping.wait())
        try:
            await asyncio.wait({task, stopping}, return_when=asyncio.FIRST_COMPLETED)
            task.cancel()  # does nothing if it is done
            with suppress(asyncio.CancelledError):
                return await task  # it may have finished anyway: a new grant must be released
            return None
        finally:
            stopping.cancel()
            task.cancel()

    async def _check_term(self, partition: int, grant: Grant) -> None:
        """Raise if the ledger has a newer term than the grant.

        Usually another process has taken over (`Fenced`). But if the coordinator has not reached that term,
        it was restored from a backup and all its grants are too old: `verify` then raises `TermsBehind`.
        """
        head = await self.ledger.head(partition)
        if head is not None and head.term > grant.term:
            await self.coordinator.verify(head.term)
            raise Fenced(f"partition {partition} was taken under term {head.term}, after {grant.term}")
        self._clear_failure(partition)

    async def _decide(self, partition: int, grant: Grant, granted_s: float) -> None:
        """Run a processor and its relay; if one ends, the other ends too."""
        relay = Relay(
            partition, grant, self.ledger, self.feed, self.vault, self.clock, self.metrics, self.tracer
        )
        processor = Processor(
            partition,
            grant,
            self.log,
            self.ledger,
            self.replies,
            relay,
            self.clock,
            self.metrics,
            self.batch_max,
            granted_s,
            self.tracer,
            last_logged=self._last_logged,
            turns=self._turns,
        )
        self._processors[partition] = processor
        self.metrics.owned(partition, owned=True)
        relaying = asyncio.create_task(relay.run(), name=f"relay/{partition}")
        relaying.add_done_callback(lambda _: processor.stop())
        try:
            await processor.run()
            if self._stopping.is_set():
                relay.stop()
            if self._stopping.is_set() or relaying.done():
                await relaying  # it has published everything, or it raises and ends the ownership
        finally:
            relaying.cancel()
            await asyncio.gather(relaying, return_exceptions=True)


def _is_lost(grant: Grant | None) -> bool:
    return grant is not None and grant.lost.is_set()
