"""Checks the consistency of the ledger, the database that stores the results of all commands.

Commands are read from a partitioned log. For each log offset the ledger stores one decision, with the
resulting facts, which are numbered by `seq` and then published by a relay. A partition's `PartitionHead`
holds its positions, its owner, and the owner's term (a fencing token). The checks do not use the code that
makes the decisions, so they do not repeat its mistakes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain.commands import KIND_OF, AdoptRules, ContinuePromotions, CorrectTime
from veltrix.domain.facts import NumberedFact
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.ledger import NO_RULES_ADOPTED, PartitionHead, Term

_ADOPT_RULES: Final = KIND_OF[AdoptRules]
_CONTINUE_PROMOTIONS: Final = KIND_OF[ContinuePromotions]
_CORRECT_TIME: Final = KIND_OF[CorrectTime]
_REPEATED: Final = (Outcome.DUPLICATE, Outcome.KEY_REUSED)


@dataclass(frozen=True, slots=True)
class PartitionRecords:
    """All decisions and facts of a partition. `first_offset` is the log offset of the first decision."""

    partition: int
    decisions: Sequence[Decision]
    facts: Sequence[NumberedFact]
    first_offset: int = 0


def check_partition(records: PartitionRecords) -> Iterator[str]:
    """Run all checks on a partition."""
    yield from check_offsets(records)
    yield from check_decided_once(records)
    yield from check_log_time(records)
    yield from check_rules_versions(records)
    yield from check_fact_sequence(records)
    yield from check_none_quarantined(records)


def check_offsets(records: PartitionRecords) -> Iterator[str]:
    """Check that each offset has exactly one decision, in log order."""
    for index, decision in enumerate(records.decisions, records.first_offset):
        if decision.offset != index:
            where = f"partition {records.partition}"
            yield f"{where}: offset {decision.offset} found instead of {index}"
            return


def check_decided_once(records: PartitionRecords) -> Iterator[str]:
    """Check that a command is decided once, and that repeats refer to that decision.

    A repeat must be a duplicate if its fingerprint matches, and a reused key otherwise.
    """
    first_decisions: dict[str, Decision] = {}
    for decision in records.decisions:
        where = f"partition {records.partition} offset {decision.offset}"
        if not decision.command:
            continue
        prior = first_decisions.setdefault(decision.command, decision)
        if decision.outcome not in _REPEATED:
            if prior is not decision:
                yield f"{where}: {decision.command} was decided at {prior.offset} already"
            continue
        if prior is decision or decision.original != prior.offset:
            yield f"{where}: repeats {decision.original}, but {decision.command} was first at {prior.offset}"
        elif (decision.outcome is Outcome.DUPLICATE) != (decision.fingerprint == prior.fingerprint):
            yield f"{where}: {decision.outcome}, which its body is not"


def check_log_time(records: PartitionRecords) -> Iterator[str]:
    """Check that log time goes backward only in a time correction."""
    last_ms = 0
    for decision in records.decisions:
        corrected = decision.kind == _CORRECT_TIME and decision.outcome not in _REPEATED
        if decision.log_time_ms < last_ms and not corrected:
            back_ms = last_ms - decision.log_time_ms
            where = f"partition {records.partition} offset {decision.offset}"
            yield f"{where}: log time runs back by {back_ms} ms"
        last_ms = decision.log_time_ms


def check_rules_versions(records: PartitionRecords) -> Iterator[str]:
    """Check that each decision has the rules version in force, and that only `AdoptRules` changes it.

    A partition without supported rules is new, or has only sealed history. It decides by `BASE_RULES`, which
    any command adopts, unless `AdoptRules` comes first: that decision has the version that it adopts.
    """
    adoptions = {
        numbered.offset: numbered.fact.rules_version
        for numbered in records.facts
        if numbered.fact.rules_version is not None
    }
    version = NO_RULES_ADOPTED
    for decision in records.decisions:
        where = f"partition {records.partition} offset {decision.offset}"
        adopted = adoptions.get(decision.offset)
        is_first = version < BASE_RULES and decision.rules_version >= BASE_RULES
        expected = (adopted or BASE_RULES) if is_first else version
        if decision.rules_version != expected:
            yield f"{where}: decided by rules {decision.rules_version}, while {expected} are in force"
        if adopted is None:
            continue
        if decision.kind != _ADOPT_RULES and not (is_first and adopted == BASE_RULES):
            yield f"{where}: adopts rules {adopted} after {version}, and no command says so"
        version = adopted


def check_fact_sequence(records: PartitionRecords) -> Iterator[str]:
    """Check that facts are numbered without gaps and match the ranges that their decisions state."""
    for index, fact in enumerate(records.facts, 1):
        if fact.seq != index:
            yield f"partition {records.partition}: fact {fact.seq} found instead of {index}"
            return
    seq = 1
    for decision in records.decisions:
        where = f"partition {records.partition} offset {decision.offset}"
        if decision.outcome in _REPEATED and decision.facts:
            yield f"{where}: a {decision.outcome} led to {decision.facts} facts"
        if not decision.facts:
            continue
        if decision.first_seq != seq:
            yield f"{where}: its facts begin at {decision.first_seq}, those before it end at {seq - 1}"
            return
        for fact in records.facts[seq - 1 : seq - 1 + decision.facts]:
            if fact.offset != decision.offset or fact.log_time_ms != decision.log_time_ms:
                yield f"{where}: fact {fact.seq} says offset {fact.offset} at {fact.log_time_ms}"
        seq += decision.facts
    if seq != len(records.facts) + 1:
        yield f"partition {records.partition}: {len(records.facts)} facts, decisions led to {seq - 1}"


def last_continuations(records: PartitionRecords) -> dict[str, int]:
    """Return the last offset at which each event's promotions were continued."""
    return {
        decision.event: decision.offset
        for decision in records.decisions
        if decision.kind == _CONTINUE_PROMOTIONS
    }


def check_none_quarantined(records: PartitionRecords) -> Iterator[str]:
    """Check that no log record was quarantined. This holds only if nobody writes invalid records."""
    for decision in records.decisions:
        if decision.outcome is Outcome.QUARANTINED:
            yield f"partition {records.partition} offset {decision.offset}: quarantined: {decision.detail}"


@dataclass(frozen=True, slots=True)
class Pool:
    """The stored counters of a pool, a capacity that ticket types share."""

    event: str
    key: str
    capacity: int
    taken: int
    ceiling: int
    """The most seats that may be taken. It exceeds `capacity` only after the capacity was lowered."""


@dataclass(slots=True)
class LedgerMonitor:
    """Follows a ledger write by write. Each method yields the violations that the write caused."""

    first_offset: int = 0
    """The log offset at which partitions begin."""
    heads: dict[int, PartitionHead] = field(default_factory=dict)
    ceilings: dict[tuple[str, str], int] = field(default_factory=dict)
    announced: dict[int, tuple[int, int]] = field(default_factory=dict)
    """By partition: the last answered offset and the last published fact."""

    def check_head(self, head: PartitionHead, decisions: int, facts: int) -> Iterator[str]:
        """Check a partition's position against the number of its decisions and facts."""
        where = f"partition {head.partition}"
        before = self.heads.get(head.partition)
        self.heads[head.partition] = head
        if before is not None:
            if head.term < before.term:
                yield f"{where}: the term went back from {before.term} to {head.term}"
            elif head.term == before.term and head.owner != before.owner:
                yield f"{where}: {before.owner} and {head.owner} are owners under one term, {head.term}"
            for name in ("next_offset", "next_seq", "relayed_seq"):
                old, new = getattr(before, name), getattr(head, name)
                if new < old:
                    yield f"{where}: {name} went back from {old} to {new}"
        if decisions != head.next_offset - self.first_offset:
            yield f"{where}: {decisions} decisions at offset {head.next_offset}: not one transaction"
        if facts != head.next_seq - 1:
            yield f"{where}: {facts} facts at sequence {head.next_seq}: not one transaction"
        if head.relayed_seq >= head.next_seq:
            yield f"{where}: facts are published up to {head.relayed_seq}, and {head.next_seq - 1} exist"

    def check_pools(self, pools: Iterable[Pool]) -> Iterator[str]:
        """Check that no pool exceeds its ceiling, and that no ceiling was raised to hide overselling."""
        for pool in pools:
            key = pool.event, pool.key
            before = self.ceilings.get(key, pool.capacity)
            allowed = max(pool.capacity, min(before, pool.taken))
            self.ceilings[key] = allowed
            if not 0 <= pool.taken <= allowed:
                yield f"pool {pool.key} of {pool.event}: {pool.taken} taken, {allowed} allowed"
                self.ceilings[key] = max(allowed, pool.taken)  # report only once
            elif pool.ceiling != allowed:
                yield f"pool {pool.key} of {pool.event}: its ceiling is {pool.ceiling}, not {allowed}"

    def check_commit(self, partition: int, term: Term) -> Iterator[str]:
        """Check that a batch was written under the newest term."""
        head = self.heads.get(partition)
        if head is not None and term != head.term:
            yield f"partition {partition}: a batch was written under {term}, while {head.term} owns it"

    def check_publication(self, partition: int, seq: int) -> Iterator[str]:
        """Check that a published fact is committed."""
        head = self.heads.get(partition)
        offset, last_seq = self.announced.get(partition, (-1, 0))
        self.announced[partition] = offset, max(seq, last_seq)
        if head is None or seq >= head.next_seq:
            committed_seq = 0 if head is None else head.next_seq - 1
            yield f"partition {partition}: fact {seq} was published, {committed_seq} are committed"

    def check_reply(self, partition: int, offset: int) -> Iterator[str]:
        """Check that an answered command is committed."""
        head = self.heads.get(partition)
        last_offset, seq = self.announced.get(partition, (-1, 0))
        self.announced[partition] = max(offset, last_offset), seq
        if head is None or offset >= head.next_offset:
            end_offset = 0 if head is None else head.next_offset
            yield (
                f"partition {partition}: offset {offset} was answered, decided is what is below {end_offset}"
            )

    def check_failover(self, heads: Iterable[PartitionHead], pools: Iterable[Pool]) -> Iterator[str]:
        """Check that a new primary has everything that was answered or published."""
        self.heads = {head.partition: head for head in heads}
        self.ceilings = {(pool.event, pool.key): pool.ceiling for pool in pools}
        for partition, (offset, seq) in sorted(self.announced.items()):
            head = self.heads.get(partition)
            if head is None or offset >= head.next_offset:
                yield f"partition {partition}: offset {offset} was answered, and a failover lost it"
            if head is None or seq >= head.next_seq:
                yield f"partition {partition}: fact {seq} was published, and a failover lost it"

    def check_relay_position(self, partition: int, seq: int, published: int) -> Iterator[str]:
        """Check that the relay's position is not ahead of the topic."""
        if seq > published:
            yield f"partition {partition}: marked as published up to {seq}, the topic has {published}"
