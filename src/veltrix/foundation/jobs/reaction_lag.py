"""Measures how far the reactions are behind the ledger.

A fact is a numbered record of something that happened, such as a cancellation. A reaction is background work
that handles the facts in order, for example by sending mails. Its cursor stores, for each partition of the
ledger, the number (`seq`) of the last fact it has handled.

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
            # Reactions are often at the same fact, so each position is looked up only once.
            distinct_seqs = sorted(set(seq_by_reaction.values()))
            wait_s_by_seq = {seq: await self._wait_after_s(head, seq) for seq in distinct_seqs}
            for name, seq in seq_by_reaction.items():
                lags_s[name] = max(lags_s[name], wait_s_by_seq[seq])
        return lags_s

    async def _wait_after_s(self, head: PartitionHead, seq: int) -> float:
        """Return how long the fact after number `seq` has waited since its commit; 0 if there is none."""
        queries, clock = self._ports.queries, self._ports.clock
        newest_seq = head.next_seq - 1
        if seq >= newest_seq:
            return 0.0
        facts = await queries.facts(head.partition, seq, 1)
        if not facts:
            return 0.0
        fact = facts[0]
        committed_ms, _ = await queries.times(head.partition, fact.offset, fact.seq)
        wait_s = (clock.now_ms() - (committed_ms or fact.log_time_ms)) / 1000
        uptime_s = clock.monotonic_s() - self._started_s
        return min(wait_s, uptime_s)
