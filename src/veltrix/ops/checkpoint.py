"""Rebuilds the starting state for `veltrix audit` when the command log has replaced a lost log.

The audit normally replays all commands. The lost log's commands are gone, but the ledger still has each
command's decision and the facts (state changes) that it produced. Applying these facts to an empty ledger,
with all constraints enforced, gives the checkpoint. The audit thus still detects rows that the facts do not
explain, but cannot tell whether the lost commands were decided correctly.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Final, cast

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import KIND_OF
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import first_offset, generation_of
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import PartitionState, evolve
from veltrix.encoding.wire import decode_fact
from veltrix.ports.ledger import Ledger, LedgerRows, Term
from veltrix.ports.log import LogIdentity
from veltrix.processing.batch import STARTS_BATCH, collect_changes

AUDIT_TERM: Final = Term(epoch=0, revision=1)
"""The fencing token with which the audit writes to its in-memory ledger."""


async def rebuild_checkpoint(
    source: LedgerRows, target: Ledger, log: LogIdentity, on_fact: Callable[[NumberedFact], None]
) -> int:
    """Copy the decisions that predate `log` into the empty `target`, apply their facts, and return their
    count.

    Raises `Rejected` if decisions or facts have a gap, or violate a constraint.
    """
    decisions, facts = defaultdict[int, list[Decision]](list), defaultdict[object, list[bytes]](list)
    async with aclosing(source.rows()) as rows:
        async for table, row in rows:
            # A fact's row begins (partition, seq, encoded fact), and a decision's row (partition, offset).
            if table == "facts":
                facts[row[0]].append(cast(bytes, row[2]))
            elif table == "decisions" and cast(int, row[1]) < first_offset(log.generation):
                decision = msgspec.convert(dict(zip(Decision.__match_args__, row, strict=True)), Decision)
                decisions[decision.partition].append(decision)
    for partition, partition_decisions in decisions.items():
        state = PartitionState(partition)
        for batch in _batches(partition_decisions):
            lost_log = replace(log, generation=generation_of(batch[0].offset))
            head = await target.rebind(partition, AUDIT_TERM, "audit", lost_log)
            state.next_offset, state.log_time_ms = batch[-1].offset + 1, batch[-1].log_time_ms
            state.next_seq += sum(decision.facts for decision in batch)
            batch_facts = [
                decode_fact(data) for data in facts[partition][head.next_seq - 1 : state.next_seq - 1]
            ]
            for numbered_fact in batch_facts:
                # Apply the fact to the partition's state.
                evolve(state, numbered_fact.fact)
                on_fact(numbered_fact)
            await target.commit(
                collect_changes(
                    state, AUDIT_TERM, head.next_offset, last_hash="", decisions=batch, facts=batch_facts
                )
            )
    return sum(map(len, decisions.values()))


def _batches(decisions: Sequence[Decision]) -> Iterator[list[Decision]]:
    """Split decisions into batches as processing does: offsets are consecutive, and only the first
    decision may change an event.
    """
    starting_kinds = {KIND_OF[command] for command in STARTS_BATCH}
    batch: list[Decision] = []
    for decision in decisions:
        if batch and (
            decision.kind in starting_kinds
            or decision.offset != batch[-1].offset + 1
            or len(batch) == limits.READ_BATCH_MAX
        ):
            yield batch
            batch = []
        batch.append(decision)
    yield batch
