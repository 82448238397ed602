"""Measures how far each reaction (work that follows from facts) is behind the ledger.

The lag is computed from the stored cursors, without asking the reactions, so it also grows if a reaction
hangs.
"""

from __future__ import annotations

from veltrix.foundation.jobs.reactions import ReactionName, ReactionStore
from veltrix.ports.journal import Cursor
from veltrix.ports.ledger import PartitionHead


class ReactionLag:
    def __init__(self, store: ReactionStore) -> None:
        self._store = store
        self._ports = store.ports
        self._started_s = store.ports.clock.monotonic_s()

    async def measure(self) -> dict[ReactionName, float]:
        """Return for each reaction how many seconds its oldest unhandled fact has waited, in any partition.

        The time before this process started does not count, because all processes may have been stopped.
        """
        cursors = await self._store.cursors()
        lags_s = dict.fromkeys(ReactionName, 0.0)
        for head in await self._ports.queries.heads():
            seq_by_reaction = {
                name: cursors.get((name, head.partition), Cursor()).seq for name in ReactionName
            }
            wait_s_by_seq = {
                seq: await self._wait_after_s(head, seq) for seq in sorted({*seq_by_reaction.values()})
            }
            lags_s = {
                name: max(lag_s, wait_s_by_seq[seq_by_reaction[name]]) for name, lag_s in lags_s.items()
            }
        return lags_s

    async def _wait_after_s(self, head: PartitionHead, seq: int) -> float:
        """Return how long the fact after number `seq` has waited since its commit; 0 if there is none."""
        queries, clock = self._ports.queries, self._ports.clock
        for fact in await queries.facts(head.partition, seq, 1) if seq < head.next_seq - 1 else ():
            committed_ms, _ = await queries.times(head.partition, fact.offset, fact.seq)
            wait_s = (clock.now_ms() - (committed_ms or fact.log_time_ms)) / 1000
            return min(wait_s, clock.monotonic_s() - self._started_s)
        return 0.0
