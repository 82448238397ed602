"""Lists the commands that a restore has decided by newer rules than they were sent to (`app/undecided.py`).

The lost server may have answered some of them, and the operator should know if the result can differ.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.adapters.generations import with_generation_offsets
from veltrix.app.undecided import Undecided, answered_by_old_rules, beyond_old_rules
from veltrix.domain import limits
from veltrix.formats.encoding.wire import decode_fact, rfc3339
from veltrix.ops.restoring.repair import RestoreReport, Stores, UndecidedCommand


async def undecided_in_cluster(stores: Stores) -> list[Undecided]:
    """Return the undecided commands, or raise `Mismatch` if published facts show that they were answered."""
    found = []
    for partition in stores.partitions:
        head = await stores.ledger.head(partition)
        undecided = await beyond_old_rules(with_generation_offsets(stores.log), partition, head)
        if undecided is None:
            continue
        next_seq = head.next_seq if head else 1
        if await stores.feed.last_seq(partition) < next_seq:
            found.append(undecided)
        elif not await _was_lifted(stores, undecided, next_seq):
            raise answered_by_old_rules(
                partition,
                "restore a newer backup of PostgreSQL, or run `veltrix restore` with the release that made "
                "these decisions and then update",
            )
    return found


async def _was_lifted(stores: Stores, undecided: Undecided, next_seq: int) -> bool:
    """Whether the first published fact after the ledger shows that supported rules made all decisions."""
    encoded = (await stores.read_published_facts(undecided.partition, next_seq - 1)).get(next_seq)
    if encoded is None:
        return False
    first = decode_fact(encoded)
    return first.offset == undecided.start and (first.fact.rules_version or 0) >= limits.BASE_RULES


async def report_undecided(
    stores: Stores, ranges: Sequence[tuple[int, int, int]], report: RestoreReport
) -> None:
    """Add the commands to the report, once they are decided."""
    for partition, start, end in ranges:
        report.undecided += end - start
        limit = min(end - start, limits.RESTORE_UNDECIDED_LISTED - len(report.undecided_commands))
        report.undecided_commands += [
            UndecidedCommand(
                partition,
                decision.offset,
                rfc3339(decision.log_time_ms),
                decision.organizer,
                decision.kind,
                decision.subject or decision.event,
                str(decision.refusal or decision.outcome),
            )
            for decision, _ in await stores.ledger.decisions(partition, start, limit)
        ]
