"""Rebuilds the starting state for `veltrix audit` when the command log has replaced a lost log.

The audit normally replays all commands. The lost log's commands are gone, but the ledger still has each
command's decision and the facts that it produced. Applying these facts to an empty ledger, with all
constraints enforced, gives the checkpoint. The audit thus still detects rows that the facts do not explain,
but cannot tell whether the lost commands were decided correctly.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing
from dataclasses import replace
from typing import Final, cast

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import first_offset, generation_of
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import PartitionState, RequiredKeys, evolve
from veltrix.ops.replay import state_at
from veltrix.ports.errors import Rejected
from veltrix.ports.ledger import Ledger, LedgerRows, PartitionHead, Term
from veltrix.ports.log import LogIdentity
from veltrix.services.processing.batch import STARTS_BATCH, collect_changes, forget_touched, merge

AUDIT_TERM: Final = Term(epoch=0, revision=1)
"""The fencing token with which the audit writes to its own ledger."""


async def bind_partition(ledger: Ledger, partition: int, log: LogIdentity) -> PartitionHead:
    """Bind a partition of the audit's ledger to a log."""
    return await ledger.rebind(partition, AUDIT_TERM, "audit", log)


async def rebuild_checkpoint(
    source: LedgerRows, target: Ledger, log: LogIdentity, on_fact: Callable[[NumberedFact], None]
) -> int:
    """Copy the decisions that predate `log` into the empty `target`, apply their facts, and return their
    count.

    Raises `Rejected` if decisions or facts have a gap, or violate a constraint.
    """
    count = 0
    state: PartitionState | None = None
    async with aclosing(source.rows()) as rows:
        async for batch in _batches(rows, first_offset(log.generation)):
            partition, generation = batch[0].partition, generation_of(batch[0].offset)
            if state is None or (state.partition, state.generation) != (partition, generation):
                lost_log = replace(log, generation=generation)
                state = state_at(await bind_partition(target, partition, lost_log), lost_log)
            fact_count = sum(decision.facts for decision in batch)
            facts = await source.facts(partition, state.next_seq - 1, fact_count)
            state.next_seq += fact_count
            await _apply(state, batch, facts, target)
            for numbered_fact in facts:
                on_fact(numbered_fact)
            count += len(batch)
    return count


async def _apply(
    state: PartitionState, batch: list[Decision], facts: list[NumberedFact], target: Ledger
) -> None:
    """Load what the facts change from `target`, apply them, and commit them with their decisions."""
    events = {numbered.fact.event for numbered in facts}
    registrations = {numbered.fact.registration.id for numbered in facts if numbered.fact.registration}
    needs = RequiredKeys(events=events - state.events.keys(), registrations=registrations)
    merge(state, [], await target.load(state.partition, needs))
    state.touched |= events
    for numbered_fact in facts:
        event = numbered_fact.fact.event
        if event and state.events[event] is None and numbered_fact.fact.event_after is None:
            raise Rejected(f"fact {numbered_fact.seq} precedes the creation of {event}")
        evolve(state, numbered_fact.fact)
    old_offset = state.next_offset
    state.next_offset, state.log_time_ms = batch[-1].offset + 1, batch[-1].log_time_ms
    await target.commit(
        collect_changes(state, AUDIT_TERM, old_offset, last_hash="", decisions=batch, facts=facts)
    )
    forget_touched(state, limits.EVENTS_CACHED)


async def _batches(
    rows: AsyncIterator[tuple[str, tuple[object, ...]]], end: int
) -> AsyncIterator[list[Decision]]:
    """Split the decisions before the offset `end` into batches as processing does: offsets are consecutive,
    and only the first decision may change an event.
    """
    starting_kinds = {KIND_OF[command] for command in STARTS_BATCH}
    batch: list[Decision] = []
    async for table, row in rows:
        # A decision's row begins (partition, offset).
        if table != "decisions" or cast(int, row[1]) >= end:
            continue
        decision = msgspec.convert(dict(zip(Decision.__match_args__, row, strict=True)), Decision)
        if batch and (
            decision.kind in starting_kinds
            or (decision.partition, decision.offset) != (batch[-1].partition, batch[-1].offset + 1)
            or len(batch) == limits.READ_BATCH_MAX
        ):
            yield batch
            batch = []
        batch.append(decision)
    if batch:
        yield batch
