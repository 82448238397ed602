"""Publishes committed facts in order and at least once, and carries out erasures.

The facts table of the ledger (the main database) is a transactional outbox, ordered by sequence number
(`seq`). Suppose that facts up to 120 are committed, 110 are published to the feed, and the saved position is
100. The relay publishes 111 to 120 next. After a crash, it would start again at 101.

Personal data is erased by destroying its encryption keys in the vault. The relay does so before it publishes
the erasure's fact, so a crash cannot skip an erasure.

The position is saved once a second, because saving it with every batch would cost a second fsync.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, Protocol

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.facts import ERASURE, PAYMENT_OPENED, REFUND_PROGRESS, Fact, FactKind, NumberedFact
from veltrix.domain.outcomes import Decision
from veltrix.observability.logging import get_logger
from veltrix.observability.tracing import OFF, Tracer
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import Fenced, PortError
from veltrix.ports.feed import Feed
from veltrix.ports.ledger import Ledger, PartitionHead
from veltrix.ports.simulated import buggify, sometimes
from veltrix.ports.spans import SpanKind
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.services.processing.key_ownership import abandoned_keys, registered_offset

_log = get_logger("processing")

_RELAY_MARK_S: Final = 1.0
"""The interval at which the published position is saved."""
RELAY_TIMES_MAX: Final = 1_000
"""The most publication times that are remembered between two saves."""
_RELAY_KEEP_GRANT_S: Final = 30.0
"""If publishing keeps failing for longer than this, the relay raises `Stuck`."""


class Stuck(PortError):
    """Facts are committed, but this process cannot publish them."""


class RelayMetrics(Protocol):
    """Metrics of a relay."""

    def decision_latency(self, seconds: float) -> None:
        """The time from a command's append to the publication of its facts."""

    def published(self, facts: int, seconds: float) -> None:
        """The feed acknowledged facts, `seconds` after it got them."""

    def publish_failed(self, partition: int) -> None:
        """Facts could not be published, or the position could not be recorded."""

    def erased(self) -> None:
        """A person's keys were destroyed."""


@dataclass(slots=True)
class Relay:
    """Publishes the facts of one partition. Its processor calls `committed` after each commit."""

    partition: int
    grant: Grant
    ledger: Ledger
    feed: Feed
    vault: Vault
    clock: Clock
    metrics: RelayMetrics
    tracer: Tracer = OFF
    _published_seq: int = 0
    _saved_seq: int = 0
    """The last published sequence number that was saved in the ledger."""
    _saved_at_s: float = 0.0
    _committed_seq: int = 0
    _next_offset: int = 0
    """The log offset of the next undecided command. It is published too, even without new facts."""
    _published_offset: int = 0
    _buffer: deque[NumberedFact] = field(default_factory=deque)
    """Unpublished facts, which save a read of the ledger. Dropping them is always safe."""
    _appended_ms: list[int] = field(default_factory=list)
    """When the unpublished commands were appended to the log, for the latency metric."""
    _publish_times: list[tuple[int, int]] = field(default_factory=list)
    """The (sequence number, publication time in ms) pairs that are not saved yet."""
    _version_conflicts: list[Decision] = field(default_factory=list)
    """The decisions refused with a version conflict whose keys are yet to be destroyed."""
    _wake: asyncio.Event = field(default_factory=asyncio.Event)
    _stopping: bool = False

    def resume(self, head: PartitionHead) -> None:
        """Start from the ledger's position. Facts that were published after it are published again."""
        self._buffer.clear()
        self._published_seq = self._saved_seq = head.relayed_seq
        self._committed_seq = head.next_seq - 1
        self._next_offset = head.next_offset
        self._wake.set()

    def committed(self, facts: Sequence[NumberedFact], next_offset: int, appended_ms: list[int]) -> None:
        """Queue newly committed facts.

        Beyond the buffer's limit, they are later read from the ledger instead.
        """
        # `buggify` injects rare behaviour in simulations, and is false in production.
        capacity = 0 if buggify("relay.tiny_buffer") else limits.RELAY_BUFFER_MAX
        if len(self._buffer) + len(facts) <= capacity:
            self._buffer.extend(facts)
        else:
            self._buffer.clear()
        if facts:
            self._committed_seq = facts[-1].seq
        self._next_offset = next_offset
        self._appended_ms.extend(appended_ms[: limits.RELAY_BUFFER_MAX - len(self._appended_ms)])
        self._wake.set()

    def schedule_key_destruction(self, decision: Decision) -> None:
        """Schedule the destruction of the keys of a change that was refused because it was outdated.

        The change may contain a copy of data that was erased since. After a crash, the daily sweep of refused
        requests destroys the keys instead.
        """
        if decision.key_id:
            self._version_conflicts.append(decision)
            self._wake.set()

    @property
    def unpublished(self) -> int:
        """How many committed facts are not published yet."""
        return max(0, self._committed_seq - self._published_seq)

    @property
    def buffered(self) -> int:
        """How many unpublished facts are in memory."""
        return len(self._buffer)

    def stop(self) -> None:
        """Let `run` end once all committed facts are published."""
        self._stopping = True
        self._wake.set()

    async def run(self) -> None:
        """Publish until stopped or fenced. Retries after errors of the feed and the vault, for a while.

        Raises `Stuck` if nothing could be published for too long, because another process may be able to.
        """
        failure_log = _log.backoff("relay_failed", limits.BACKOFF_MIN_S, limits.BACKOFF_OWNED_S)
        failing_since_s: float | None = None
        while True:
            try:
                await self._publish_all()
                await self._save_position(force=self._stopping)
                if self._stopping and self._published_seq >= self._committed_seq:
                    return
                failure_log.record_success()
                failing_since_s = None
                await self._wait()
            except Fenced:
                raise
            except PortError as error:
                self.metrics.publish_failed(self.partition)
                delay_s = failure_log.record_failure(error, partition=self.partition)
                self._buffer.clear()
                now_s = self.clock.monotonic_s()
                failing_since_s = now_s if failing_since_s is None else failing_since_s
                if now_s - failing_since_s > _RELAY_KEEP_GRANT_S and not self._stopping:
                    raise Stuck(f"nothing went out for {now_s - failing_since_s:.0f} s: {error}") from error
                await asyncio.sleep(delay_s)

    async def _wait(self) -> None:
        """Wait for new work, or until an unsaved position is due to be saved."""
        if self._saved_seq == self._published_seq:
            await self._wake.wait()
        else:
            # This runs for each batch, and a plain timer is ten times as fast as `asyncio.timeout`.
            save_timer = asyncio.get_running_loop().call_later(_RELAY_MARK_S, self._wake.set)
            try:
                await self._wake.wait()
            finally:
                save_timer.cancel()
        self._wake.clear()

    async def _publish_all(self) -> None:
        while True:
            if outdated := self._version_conflicts.copy():
                await self.vault.destroy(await abandoned_keys(self.ledger, self.partition, outdated))
                del self._version_conflicts[: len(outdated)]
            facts = await self._next_facts()
            appended_ms, self._appended_ms = self._appended_ms, []
            next_offset = self._next_offset
            if not facts and next_offset == self._published_offset:
                return
            for numbered in facts:
                if numbered.fact.kind is FactKind.PERSON_ERASED:
                    await self._erase(numbered)
                elif _may_store_personal_data(numbered.fact):
                    await self._erase_raced_change(numbered)
            began_s = self.clock.monotonic_s()
            began_ms = self.clock.now_ms()
            await self.feed.publish(self.partition, facts, next_offset)
            self._published_offset = next_offset
            if facts:
                ended_s = self.clock.monotonic_s()
                self._published_seq = facts[-1].seq
                self._record_publish_time(self._published_seq, began_ms)
                self.metrics.published(len(facts), ended_s - began_s)
                if self.tracer.enabled:
                    self._trace(facts, began_s, ended_s)
            now_ms = self.clock.now_ms()
            for append_ms in appended_ms:
                self.metrics.decision_latency(max(0, now_ms - append_ms) / 1000)

    def _record_publish_time(self, seq: int, at_ms: int) -> None:
        """Remember when the facts up to `seq` were first published, until the position is next saved."""
        if self._publish_times and self._publish_times[-1][0] >= seq:
            return
        if len(self._publish_times) == RELAY_TIMES_MAX:
            self._publish_times.pop()  # the new entry covers its facts
        self._publish_times.append((seq, at_ms))

    def _trace(self, facts: Sequence[NumberedFact], began_s: float, ended_s: float) -> None:
        for numbered in facts:
            if (parent := self.tracer.sampled_context(numbered.trace)) is not None:
                attributes = {"veltrix.fact": numbered.fact.kind.value, "veltrix.seq": numbered.seq}
                self.tracer.span("publish", SpanKind.PRODUCER, parent, began_s, ended_s, attributes)

    async def _next_facts(self) -> list[NumberedFact]:
        while self._buffer and self._buffer[0].seq <= self._published_seq:
            self._buffer.popleft()
        if self._buffer and self._buffer[0].seq == self._published_seq + 1:
            facts = list(self._buffer)
            self._buffer.clear()
            return facts
        if self._published_seq >= self._committed_seq:
            return []
        # `sometimes` marks a branch that simulations should reach.
        sometimes("relay.from_ledger")
        page = 1 if buggify("relay.tiny_page") else limits.RELAY_PAGE
        # Later facts may belong to a commit without acknowledgement, which a failover would lose.
        unpublished_count = self._committed_seq - self._published_seq
        return await self.ledger.facts(self.partition, self._published_seq, min(page, unpublished_count))

    async def _erase(self, numbered: NumberedFact) -> None:
        person = numbered.fact.person
        assert person is not None
        keys = await self.ledger.keys_of(numbered.fact.event, person, numbered.offset)
        await self.vault.destroy(keys)
        sometimes("relay.erased")
        self.metrics.erased()
        _log.info("person_erased", partition=self.partition, offset=numbered.offset, keys=len(keys))

    async def _erase_raced_change(self, numbered: NumberedFact) -> None:
        """Destroy the new key of a change that raced with an erasure.

        An edit reads Ann's data, Ann is erased, and then the edit stores her data under a new key. The sign
        of this race is that all her earlier keys are gone.
        """
        for person, key_id in (_changed_data(numbered.fact), *_former_holders_data(numbered.fact)):
            keys = await self.ledger.keys_of(numbered.fact.event, person, numbered.offset)
            if keys and not await self.vault.existing(keys) and await self._was_erased(numbered, person):
                await self.vault.destroy([key_id])

    async def _was_erased(self, numbered: NumberedFact, person_hash: str) -> bool:
        """Return whether the person whose data changed was erased between their registration and this fact.

        Missing keys do not prove that: they are also destroyed to erase somebody whom this person registered.
        """
        assert numbered.fact.registration is not None, "a change is about a registration"
        after = registered_offset(numbered.fact.registration)
        person = (numbered.fact.event, person_hash)
        while page := await self.ledger.erasures(self.partition, after, limits.RELAY_PAGE):
            for offset, event, erased_person in page:
                if offset >= numbered.offset:
                    return False
                if (event, erased_person) == person:
                    return True
                after = offset
        return False

    async def _save_position(self, *, force: bool) -> None:
        """Store the published position periodically. After a crash, later facts are published again."""
        now_s = self.clock.monotonic_s()
        if self._saved_seq == self._published_seq:
            return
        if not force and (now_s - self._saved_at_s < _RELAY_MARK_S or buggify("relay.mark_late")):
            return
        await self.ledger.relayed(
            self.partition, self.grant.term, self._published_seq, tuple(self._publish_times)
        )
        self._publish_times.clear()
        self._saved_seq = self._published_seq
        self._saved_at_s = now_s


def _may_store_personal_data(fact: Fact) -> bool:
    """Return whether the fact may store personal data under a new key. Checkouts and refunds never do."""
    return fact.kind is FactKind.REGISTRATION_CHANGED and fact.reason not in (PAYMENT_OPENED, REFUND_PROGRESS)


def _former_holders_data(fact: Fact) -> list[tuple[str, str]]:
    """Return (person hash, key id) for the previous ticket holders whose data the fact may re-encrypt."""
    former_holders = fact.registration.former_holders if fact.registration and fact.reason == ERASURE else ()
    return [(former.person, former.payload.key_id) for former in former_holders or ()]


def _changed_data(fact: Fact) -> tuple[str, str]:
    """Return the hash of the person whose data the fact changed, and the key id of the new data.

    The person is the attendee of the fact's ticket, if that attendee has separately encrypted data.
    Otherwise it is the registration's contact.
    """
    registration = fact.registration
    assert registration is not None, "a change is about a registration"
    if fact.ticket_number is not None:
        for ticket in registration.guests(with_ended=True):
            is_changed_ticket = ticket.number == fact.ticket_number
            if is_changed_ticket and ticket.payload is not None and ticket.person is not UNSET:
                return ticket.person, ticket.payload.key_id
    return registration.person, registration.payload.key_id
