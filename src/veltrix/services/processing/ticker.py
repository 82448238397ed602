"""The ticker, which turns the passing of time into commands.

Registrations and events change only through commands in the log. So the ticker polls the ledger (the main
database) for due work, and appends commands that expire holds (temporary seat reservations), end events and
send reminders. It also corrects a log partition's time after a clock error, and makes partitions adopt the
business rules: that command is the first record of a new partition.

Its commands are harmless if appended twice, too early or too late: they are then deduplicated, refused or
have no effect.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, Protocol

from veltrix.domain import limits
from veltrix.domain.commands import (
    Actor,
    AdoptRules,
    Command,
    EndEvent,
    Envelope,
    ExpireHold,
    ExtendHold,
    Remind,
)
from veltrix.domain.identifiers import command_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.formats.encoding.wire import encode_command
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.ports.coordinator import Coordinator, Grant
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected
from veltrix.ports.ledger import NO_RULES_ADOPTED, DueItem, Ledger, PartitionHead
from veltrix.ports.log import Log, Record
from veltrix.ports.simulated import buggify
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.services.processing.key_ownership import abandoned_keys
from veltrix.services.processing.outages import LastOutage
from veltrix.services.processing.time_correction import TimeCorrection, TimeMetrics

_log = get_logger("ticker")

TICK_LAG_MAX: Final = 1_000
"""A partition with more unprocessed commands than this counts as lagging."""


class TickerMetrics(TimeMetrics, Protocol):
    """Metrics of the ticker."""

    def ticked(self, appended: int, seconds: float) -> None:
        """A round over all partitions ended: how many commands it appended, and how long it took."""

    def tick_failed(self, why: str) -> None:
        """A round failed: `unavailable`, `rejected` or `raised`; or its outcome is `unknown`."""


@dataclass(slots=True)
class Ticker:
    """Checks all partitions periodically, in the one process that has won the election (holds the `Grant`).

    It makes every partition adopt the newest rules that all processes support, but none beyond
    `rules_version`.
    """

    log: Log
    ledger: Ledger
    vault: Vault
    coordinator: Coordinator
    clock: Clock
    metrics: TickerMetrics
    interval_s: float = limits.TICK_INTERVAL_S
    refused_keys_days: int = limits.REFUSED_KEYS_DAYS
    """How long the encryption keys for the personal data of refused requests are kept."""
    rules_version: int = NEWEST_RULES
    _time_correction: TimeCorrection = field(init=False)
    _outage: LastOutage = field(init=False)
    """The latest outage. Holds that ran out during it are extended once, as their buyers could not act."""
    _swept_day: int = -1
    """The day, counted from the epoch, on which the keys of refused requests were last destroyed."""
    _swept_offsets: dict[int, int] = field(default_factory=dict)
    """The offset up to which the keys of refused commands were destroyed, by partition."""
    _rules: dict[int, int] = field(default_factory=dict)
    """The last known rules version of each partition."""
    _requested_rules: dict[int, int] = field(default_factory=dict)
    """The rules version that was last requested for each partition."""

    def __post_init__(self) -> None:
        self._time_correction = TimeCorrection(self.log, self.ledger, self.clock, self.metrics)
        self._outage = LastOutage(self.clock)

    def diagnose(self) -> Iterator[Diagnosis]:
        """Yield diagnoses of recent clock errors."""
        yield from self._time_correction.diagnose()

    async def run(self) -> None:
        """Wait for the grant and tick; start again when it is lost. Runs until cancelled."""
        while True:
            try:
                grant = await self._acquire()
                _log.info("ticker_elected", term=str(grant.term))
                try:
                    await self._tick_while(grant)
                finally:
                    await self.coordinator.release(grant)
            except PortError as error:
                _log.warning("tick_failed", error=str(error))
                await asyncio.sleep(limits.BACKOFF_MAX_S)

    async def _acquire(self) -> Grant:
        """Wait to become the active ticker.

        Meanwhile record ledger outages, which may be why the previous ticker stops.
        """
        watcher = asyncio.create_task(self._watch_ledger(), name="ticker/standby")
        try:
            return await self.coordinator.acquire("ticker")
        finally:
            watcher.cancel()

    async def _watch_ledger(self) -> None:
        while True:
            await asyncio.sleep(2 * self.interval_s)
            with suppress(PortError), self._outage.watching():
                # Any read shows whether the ledger is available.
                await self.ledger.head(0)

    async def _tick_while(self, grant: Grant) -> None:
        """Tick until the grant is lost, or until nothing has worked for so long that others should try."""
        failure_log = _log.backoff("tick_failed", min_delay_s=self.interval_s, max_delay_s=self.interval_s)
        failing_since_s: float | None = None
        while not grant.lost.is_set():
            try:
                await self.tick()
                failure_log.record_success()
                failing_since_s = None
            except PortError as error:
                self.metrics.tick_failed(_failure_label(error))
                failure_log.record_failure(error)
                now_s = self.clock.monotonic_s()
                failing_since_s = now_s if failing_since_s is None else failing_since_s
                if now_s - failing_since_s > limits.KEEP_GRANT_S:
                    return
            except Exception:  # a bug; holds must still expire in other partitions
                self.metrics.tick_failed("raised")
                _log.exception("ticking_failed")
            # `buggify` injects rare behaviour in simulations, and is false in production.
            await asyncio.sleep(limits.BACKOFF_MIN_S if buggify("ticker.early") else self.interval_s)

    async def tick(self) -> int:
        """Check every partition once, and return the number of commands appended."""
        appended = 0
        first_error = None
        began_s = self.clock.monotonic_s()
        now_ms = self.clock.now_ms()
        self._time_correction.detect_clock_jump()
        newest_rules = min(self.rules_version, await self.coordinator.rules_known())
        with self._outage.watching():
            due_partitions = await self.ledger.due_partitions(now_ms)
            heads = await self._time_correction.heads_to_check()
        for partition in range(self.log.identity.partitions):
            try:
                with self._outage.watching():
                    await self._request_adoption(partition, newest_rules, now_ms)
                    if partition in heads:
                        appended += await self._time_correction.check(heads[partition])
                    due_items = await self._find_due(partition, now_ms) if partition in due_partitions else []
                if due_items:
                    with self._outage.watching():
                        appended += await self._append(partition, due_items, now_ms)
            except PortError as error:  # may concern this partition only, so go on with the others
                first_error = first_error or error
        if first_error is not None:
            raise first_error
        self.metrics.ticked(appended, self.clock.monotonic_s() - began_s)
        if now_ms // limits.DAY_MS != self._swept_day:
            await self._sweep_keys(now_ms)
            self._swept_day = now_ms // limits.DAY_MS
        return appended

    async def _find_due(self, partition: int, now_ms: int) -> list[DueItem]:
        due_items = await self.ledger.due(partition, now_ms, limits.DUE_PER_TICK)
        if not due_items:  # avoids reading the log when nothing is due
            return []
        head = await self.ledger.head(partition)
        return [] if head is None or await self._is_lagging(head) else due_items

    async def _append(self, partition: int, due_items: list[DueItem], now_ms: int) -> int:
        extended = {due.registration for due in due_items if self._outage.affects(due)}
        commands = [_build_command(due, now_ms, extend=due.registration in extended) for due in due_items]
        records = [Record(encode_command(command)) for command in commands]
        # Append in parallel, so that the records share a commit of the log. Their order does not matter.
        await asyncio.gather(*(self.log.append(partition, record) for record in records))
        self._outage.extended |= extended
        return len(records)

    async def _request_adoption(self, partition: int, newest: int, now_ms: int) -> None:
        """Append a command by which a partition adopts these rules, unless it already uses them."""
        # `newest` drops when a process of the previous release joins, which may have refused the last
        # adoption. Forget that request, so that it is sent again once that process is gone.
        self._requested_rules[partition] = min(self._requested_rules.get(partition, NO_RULES_ADOPTED), newest)
        if self._rules.get(partition, NO_RULES_ADOPTED) >= newest:
            return
        head = await self.ledger.head(partition)
        self._rules[partition] = rules = NO_RULES_ADOPTED if head is None else head.rules_version
        if rules >= newest or self._requested_rules[partition] >= newest:
            return
        name = f"{partition}/{newest}/{now_ms // 1000}"
        # The id hashes organizer, route, event, sender and a unique name. The command concerns the whole
        # partition, so its organizer and event are empty.
        identity = command_id(["", "adopt", "", "system", name])
        envelope = Envelope(
            identity,
            organizer="",
            event="",
            body=AdoptRules(newest),
            actor=Actor.SYSTEM,
            stamp_ms=now_ms,
            fingerprint="",
        )
        await self.log.append(partition, Record(encode_command(envelope)))
        self._requested_rules[partition] = newest

    async def _is_lagging(self, head: PartitionHead) -> bool:
        """Whether many commands wait beyond the processed position `head`. One of them may confirm a hold."""
        _, end_offset = await self.log.bounds(head.partition)
        return end_offset - head.next_offset > TICK_LAG_MAX

    async def _sweep_keys(self, now_ms: int) -> None:
        """Erase the personal data of old refused requests, by destroying its encryption keys."""
        before_ms = now_ms - self.refused_keys_days * limits.DAY_MS
        for partition in range(self.log.identity.partitions):
            offset = self._swept_offsets.get(partition, -1)
            while page := await self.ledger.unaccepted_with_keys(
                partition, offset, before_ms, limits.DUE_PER_TICK
            ):
                await self.vault.destroy(await abandoned_keys(self.ledger, partition, page))
                offset = self._swept_offsets[partition] = page[-1].offset


def _failure_label(error: PortError) -> str:
    if isinstance(error, OutcomeUnknown):
        return "unknown"
    return "rejected" if isinstance(error, Rejected) else "unavailable"


def _build_command(due: DueItem, now_ms: int, *, extend: bool) -> Envelope:
    body: Command
    if due.remind:
        body = Remind()
        route = "remind"
        name = str(due.due_ms)
    elif extend:
        body = ExtendHold(due.registration, limits.OUTAGE_HOLD_S)
        route = "extend"
        name = due.registration
    elif due.hold_number:  # a registration's holds are numbered from 1
        body = ExpireHold(due.registration, due.hold_number)
        route = "expire"
        name = f"{due.registration}/{due.hold_number}"
    else:
        body = EndEvent()
        route = "end"
        name = str(due.due_ms)
    # Commands are judged by the log's time, which may lag behind this clock, so one may come too early. The
    # current second gives the next attempt a new id, which is not dropped as a duplicate.
    identity = command_id([due.organizer, route, due.event, "system", f"{name}/{now_ms // 1000}"])
    return Envelope(identity, due.organizer, due.event, body, Actor.SYSTEM, now_ms, fingerprint="")
