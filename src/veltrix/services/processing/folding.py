"""Rebuilds a ledger from stored decisions and facts, without deciding any command.

This is the only way through sealed history, whose rules are gone, and through the history of a lost log,
whose commands are gone. The target ledger enforces all its constraints, but nothing shows whether the
commands were decided correctly.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.vat import STORED_VAT_SINCE, without_vat_history
from veltrix.domain.identifiers import generation_of
from veltrix.domain.state import PartitionState, RequiredKeys, evolve
from veltrix.formats.encoding.wire import decode_fact
from veltrix.ports.errors import Mismatch, Rejected
from veltrix.ports.history import History, StoredDecision
from veltrix.ports.ledger import Changes, Ledger, PartitionHead, Term
from veltrix.ports.log import Log, LogIdentity, LogRecord
from veltrix.services.processing.batch import (
    STARTS_BATCH,
    collect_changes,
    forget_touched,
    merge,
    record_hash,
)
from veltrix.services.processing.sealing import pages_while

_FIRST_TERM: Final = Term(epoch=0, revision=1)
"""The fencing token for an empty ledger. Every coordinator grants higher ones."""
_STARTING_KINDS: Final = frozenset(KIND_OF[command] for command in STARTS_BATCH)


async def fold(
    history: History, ledger: Ledger, log: Log, partition: int, is_wanted: Callable[[StoredDecision], bool]
) -> AsyncIterator[Changes]:
    """Apply the history from `ledger`'s head on while `is_wanted` holds, and yield each committed batch.

    No other process may write to `ledger`. Raises `Rejected` if decisions or facts have a gap or violate a
    constraint, and `Mismatch` if the log is too short.
    """
    head = await ledger.head(partition)
    state: PartitionState | None = None
    async for page in pages_while(history, partition, head.next_offset if head else 0, is_wanted):
        for batch in _batches(page):
            last_offset = batch[-1].decision.offset
            generation = generation_of(last_offset)
            if head is None or state is None or state.generation != generation:
                identity = replace(log.identity, generation=generation)
                head = await bind_partition(ledger, partition, identity)
                state = state_at(head, identity)
            last_hash = ""
            if generation == log.identity.generation:
                (record,) = await read_decided(log, partition, last_offset, 1)
                last_hash = record_hash(record.value)
            changes = await _apply(state, batch, ledger, head.term, last_hash)
            await ledger.commit(changes)
            forget_touched(state, limits.EVENTS_CACHED)
            yield changes


async def bind_partition(ledger: Ledger, partition: int, log: LogIdentity) -> PartitionHead:
    """Bind a partition to a log, in a ledger that no other process writes."""
    head = await ledger.head(partition)
    term, owner = (head.term, head.owner) if head else (_FIRST_TERM, "rebuild")
    return await ledger.rebind(partition, term, owner, log)


def state_at(head: PartitionHead, log: LogIdentity) -> PartitionState:
    """Return the state from which a partition continues, with nothing loaded."""
    return PartitionState(
        head.partition, log.generation, head.next_offset, head.log_time_ms, head.rules_version, head.next_seq
    )


async def read_decided(log: Log, partition: int, offset: int, limit: int) -> list[LogRecord]:
    """Read records that the ledger has decided. Raises `Mismatch` if the log is too short."""
    if records := await log.read(partition, offset, limit, limits.READ_WAIT_S):
        return records
    raise Mismatch(
        f"partition {partition}: the ledger decided offset {offset}, but the log ends before it; "
        "restore both from the same time"
    )


async def _apply(
    state: PartitionState, batch: list[StoredDecision], ledger: Ledger, term: Term, last_hash: str
) -> Changes:
    """Load what the facts change, apply them, and return the transaction."""
    decisions = [stored.decision for stored in batch]
    facts = [decode_fact(encoded) for stored in batch for encoded in stored.facts]
    events = {numbered.fact.event for numbered in facts}
    registrations = {numbered.fact.registration.id for numbered in facts if numbered.fact.registration}
    needs = RequiredKeys(events=events - state.events.keys(), registrations=registrations)
    merge(state, [], await ledger.load(state.partition, needs))
    state.touched |= events
    for numbered in facts:
        _apply_fact(state, numbered)
    old_offset = state.next_offset
    state.next_offset, state.log_time_ms = decisions[-1].offset + 1, decisions[-1].log_time_ms
    state.next_seq += sum(decision.facts for decision in decisions)
    return collect_changes(state, term, old_offset, last_hash, decisions, facts)


def _apply_fact(state: PartitionState, numbered: NumberedFact) -> None:
    fact = numbered.fact
    if fact.event and state.events[fact.event] is None and fact.event_after is None:
        raise Rejected(f"fact {numbered.seq} precedes the creation of {fact.event}")
    evolve(state, fact)
    if fact.event_after and state.rules_version < STORED_VAT_SINCE:
        state.changed[fact.event].event = without_vat_history(fact.event_after)


def _batches(page: list[StoredDecision]) -> Iterator[list[StoredDecision]]:
    """Split a page as processing does: offsets are consecutive, and only the first may change an event."""
    start = 0
    for index in range(1, len(page)):
        decision = page[index].decision
        if decision.kind in _STARTING_KINDS or decision.offset != page[index - 1].decision.offset + 1:
            yield page[start:index]
            start = index
    yield page[start:]
