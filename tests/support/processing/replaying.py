"""Generates command logs, and replays them in batches into an in-memory ledger (the database of results)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, repeat
from random import Random

from tests.support.domain.partition import NOW_MS, Partition
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from veltrix.adapters.memory import MemoryLedger
from veltrix.domain import limits
from veltrix.domain.commands import Actor, AdoptRules, CreateEvent, Envelope, OpenEvent
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.state import PartitionState
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import NO_RULES_ADOPTED, Term
from veltrix.ports.log import LogIdentity, LogRecord
from veltrix.services.processing.batch import (
    Continuation,
    Outcome,
    decide_batch,
    forget_touched,
    read_entries,
)
from veltrix.services.processing.loading import load_state

LOG = LogIdentity("log-1", partitions=1, generation=0)
TERM = Term(epoch=1, revision=1)
"""The partition owner's fencing token, which every commit carries."""
Rows = list[tuple[str, tuple[object, ...]]]


def started_partition() -> Partition:
    """Return a partition whose log begins as in production: offset 0 adopts the newest rules, as fact 1."""
    partition = Partition(PartitionState(0, rules_version=NO_RULES_ADOPTED))
    partition.submit(AdoptRules(NEWEST_RULES), actor=Actor.SYSTEM)
    return partition


def record(offset: int, value: bytes | Envelope, append_ms: int = NOW_MS, reply_to: str = "") -> LogRecord:
    raw = value if isinstance(value, bytes) else encode_command(value)
    return LogRecord(offset, append_ms, raw, reply_to=reply_to)


def records_of(values: Iterable[tuple[bytes | Envelope, int]]) -> list[LogRecord]:
    """Build consecutive log records from pairs of value and append time."""
    return [record(offset, value, append_ms) for offset, (value, append_ms) in enumerate(values)]


def random_log(random: Random, length: int) -> list[LogRecord]:
    """Generate random commands, mixed with invalid and duplicate records."""
    partition = started_partition()
    values: list[tuple[bytes | Envelope, int]] = [*partition.log]
    generator = CommandGenerator(partition, [])
    for slug in ("first", "second"):
        created = partition.judge(partition.envelope(CreateEvent(any_spec(random, slug), "key_hash")))
        generator.events.append(created.decision.event)
        values.append(partition.log[-1])
        partition.judge(partition.envelope(OpenEvent(), created.decision.event))
        values.append(partition.log[-1])
    for _ in range(length):
        envelope = generator.envelope(any_intent(random))
        if envelope is not None:
            partition.judge(envelope)
            values.append(partition.log[-1])
        if random.random() < 0.05:
            values.append((random_invalid_record(random, values), partition.now_ms))
            partition.state.next_offset += 1  # an invalid record only advances the offset
        if random.random() < 0.05:
            # Repeat an earlier command, as a client's retry would.
            envelope = random.choice(partition.log)[0]
            partition.judge(envelope)
            values.append(partition.log[-1])
    return records_of(values)


def random_invalid_record(random: Random, values: Sequence[tuple[bytes | Envelope, int]]) -> bytes:
    """Return a record that is empty, random, truncated, oversized, or of an unknown version or kind."""
    value = random.choice(values)[0]
    encoded = value if isinstance(value, bytes) else encode_command(value)
    return random.choice(
        [
            b"",
            random.randbytes(20),
            encoded[:-10],
            encoded.replace(b'"v":1', b'"v":2'),
            encoded.replace(b'"kind":"', b'"kind":"un'),
            encoded.ljust(limits.RECORD_MAX_BYTES + 1),
        ]
    )


def split_batches(records: Sequence[LogRecord], sizes: Iterable[int]) -> Iterator[Sequence[LogRecord]]:
    """Yield batches of the given sizes, and then the remaining records one by one."""
    start = 0
    for size in chain(sizes, repeat(1)):
        if start >= len(records):
            return
        yield records[start : start + size]
        start += size


class Replay:
    """Decides a log into a ledger in memory, batch by batch."""

    def __init__(self, quarantined: Mapping[int, str] | None = None, partition: int = 0) -> None:
        """Start with an empty ledger.

        Records at the offsets in `quarantined` are set aside without being decided.
        """
        self.ledger = MemoryLedger()
        self.quarantined = quarantined or {}
        self.state = PartitionState(partition, rules_version=NO_RULES_ADOPTED)
        self.continuations: list[Continuation] = []
        self.events_cached = limits.EVENTS_CACHED
        self.log = LOG
        self._owned = False

    async def decide(self, records: Sequence[LogRecord]) -> list[Outcome]:
        """Decide the records in as few batches as possible."""
        if not self._owned:
            await self.ledger.take_over(self.state.partition, TERM, "me", self.log)
            self._owned = True
        outcomes: list[Outcome] = []
        remaining = records
        while remaining:
            entries = read_entries(remaining)
            await load_state(self.state, entries, self.ledger)
            outcome = decide_batch(self.state, entries, TERM, self.quarantined)
            await self.ledger.commit(outcome.changes)
            # Trim the cached state between batches, as the processor does.
            forget_touched(self.state, self.events_cached)
            self.continuations += outcome.continuations
            outcomes.append(outcome)
            remaining = remaining[len(entries) :]
        return outcomes

    async def rows(self) -> Rows:
        """Return all ledger rows, with facts as bytes."""
        return [row async for row in self.ledger.rows()]


async def replayed(
    records: Sequence[LogRecord],
    sizes: Iterable[int] = (),
    quarantined: Mapping[int, str] | None = None,
    events_cached: int = limits.EVENTS_CACHED,
) -> Rows:
    """Return the ledger after these records, decided in batches of these sizes."""
    replay = Replay(quarantined)
    replay.events_cached = events_cached
    for batch in split_batches(records, sizes):
        await replay.decide(batch)
    return await replay.rows()
