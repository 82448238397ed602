"""Checks invariants while a simulation runs: at every write to the stores, and at every published message.

The observer wraps the command log, the ledger (the database of decisions and the resulting changes, called
facts) and the notices (the mail queue) without changing their behaviour.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Coroutine, Iterable, Sequence
from typing import Any, Final

from veltrix.adapters.memory.tables import PoolRecord
from veltrix.lab.invariants.ledger import LedgerMonitor, Pool
from veltrix.lab.invariants.notices import early_claims, stale_results
from veltrix.lab.simulator.cluster import Cluster
from veltrix.ports.errors import Fenced
from veltrix.ports.feed import FactBatch, Reply
from veltrix.ports.ledger import Changes, PartitionHead, Term
from veltrix.ports.log import LogIdentity
from veltrix.ports.notification.notices import Result

VIOLATIONS_MAX: Final = 50
"""The maximum number of violations recorded per run."""
_LEDGER_WRITE_METHODS: Final = ("commit", "take_over", "rebind", "relayed")
"""The ledger's writes: store decisions, change a partition's owner, switch logs, mark facts as published."""


def _pool(event_and_key: tuple[str, str], pool: PoolRecord) -> Pool:
    """Convert a stored capacity pool for the checks. Its `ceiling` is the most seats that may be taken."""
    return Pool(*event_and_key, pool.capacity, pool.taken, pool.ceiling)


class EngineObserver:
    """Collects the invariant violations of a cluster. It must be created before the hosts start.

    For the final checks, it also records when each log record was appended, how often each notice was
    claimed, and when failovers lost writes.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.violations: list[str] = []
        self.claims: Counter[str] = Counter()
        self.lossy_failovers_s: list[float] = []
        self._cluster = cluster
        self._ledger: Any = cluster.engines.ledger
        self._monitor = LedgerMonitor()
        # By partition: its head (owner and position), decision count and fact count at the last check.
        self._heads: dict[int, tuple[PartitionHead, int, int]] = {}
        # The capacity pools at the last check, by (event id, pool key).
        self._pools: dict[tuple[str, str], PoolRecord] = {}
        # By partition: the sequence number of the last fact whose notices are queued.
        self._planned_seqs: dict[int, int] = {}
        # By partition: the sequence number up to which all facts are published, and those beyond a gap.
        self._published_seqs: dict[int, int] = {}
        self._out_of_order: dict[int, set[int]] = defaultdict(set)
        # When each log record was appended, by (partition, offset).
        self.appended_s: dict[tuple[int, int], float] = {}
        log: Any = cluster.engines.log
        log.append = self._wrap_append(log.append)
        for name in _LEDGER_WRITE_METHODS:
            setattr(self._ledger, name, self._wrap_ledger_write(name, getattr(self._ledger, name)))
        self._ledger.on_lost = self._on_ledger_failover
        notices: Any = cluster.engines.notices
        notices.record = self._wrap_record(notices.record)
        notices.on_lost = self._on_notices_failover
        notices.claim = self._wrap_claim(notices.claim)
        notices.finish = self._wrap_finish(notices.finish)
        cluster.topic.on_published = self._on_published
        cluster.topic.on_replied = self._on_replied

    def report(self, violations: Iterable[str]) -> None:
        """Record violations with the current time."""
        for violation in violations:
            if len(self.violations) < VIOLATIONS_MAX:
                self.violations.append(f"{violation} (at {self._cluster.loop.time():.3f} s)")

    def expect_restore(self, claims: Counter[str]) -> None:
        """Permit a restore to lose acknowledged data, and reset the claim counts to `claims` from the
        backup.
        """
        self._monitor.announced.clear()
        self.claims = claims

    def _wrap_append(self, original: Callable[..., Any]) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def append(partition: int, record: Any) -> Any:
            appended = await original(partition, record)
            self.appended_s[partition, appended.offset] = self._cluster.loop.time()
            return appended

        return append

    def _wrap_ledger_write(
        self, name: str, original: Callable[..., Any]
    ) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def write(*args: Any) -> Any:
            try:
                result = await original(*args)
            except Fenced:  # the writer does not own the partition
                if name == "take_over":
                    self._check_fenced_takeover(*args)
                raise
            finally:
                self._check_ledger()
            if name == "commit":
                changes: Changes = args[0]
                self.report(self._monitor.check_commit(changes.partition, changes.term))
            elif name == "relayed":
                self._check_relay_position(*args)
            return result

        return write

    def _check_ledger(self) -> None:
        """Check each changed partition position and capacity pool.

        Rows are immutable, so `is` detects changes.
        """
        tables = self._ledger._tables
        heads = self._heads
        for number, partition in tables.partitions.items():
            head = partition.head
            decision_count = len(partition.decisions)
            fact_count = len(partition.facts)
            last_checked = heads.get(number)
            if (
                last_checked is None
                or last_checked[0] is not head
                or last_checked[1:] != (decision_count, fact_count)
            ):
                heads[number] = head, decision_count, fact_count
                self.report(self._monitor.check_head(head, decision_count, fact_count))
        pools = tables.pools
        changed = [name for name, pool in pools.items() if self._pools.get(name) is not pool]
        if changed:
            self._pools.update((name, pools[name]) for name in changed)
            self.report(self._monitor.check_pools(_pool(name, pools[name]) for name in changed))

    def _on_ledger_failover(self) -> None:
        """Handle a failover of the ledger that lost writes."""
        self.lossy_failovers_s.append(self._cluster.loop.time())
        heads = [partition.head for partition in self._ledger._tables.partitions.values()]
        pools = self._ledger._tables.pools
        self.report(self._monitor.check_failover(heads, (_pool(name, pool) for name, pool in pools.items())))

    def _on_notices_failover(self) -> None:
        """Reset the expected state after a failover of the mail queue, which may lose progress and leases."""
        engines: Any = self._cluster.engines
        self._planned_seqs = dict(engines.notices._positions)
        engines.leases.clear()

    def _check_fenced_takeover(self, partition: int, term: Term, owner: str, _: LogIdentity) -> None:
        """Check that an owner can repeat its own takeover after a lost answer."""
        head: PartitionHead = self._ledger._tables.partitions[partition].head
        if (head.term, head.owner) == (term, owner):
            self.report([f"partition {partition}: {owner} was fenced by its own term {term}"])

    def _check_relay_position(self, partition: int, _: Term, seq: int, __: object) -> None:
        self.report(
            self._monitor.check_relay_position(partition, seq, self._published_seqs.get(partition, 0))
        )

    def _wrap_record(self, original: Callable[..., Any]) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def record(partition: int, after_seq: int, upto_seq: int, planned: Any) -> Any:
            planned_seq_before = self._planned_seqs.get(partition, 0)
            result = await original(partition, after_seq, upto_seq, planned)
            if upto_seq < planned_seq_before:
                self.report(
                    [f"partition {partition}: the inbox went back from {planned_seq_before} to {upto_seq}"]
                )
            self._planned_seqs[partition] = upto_seq
            return result

        return record

    def _wrap_claim(self, original: Callable[..., Any]) -> Callable[..., Coroutine[Any, Any, Any]]:
        async def claim(*args: Any, **kwargs: Any) -> Any:
            claimed = await original(*args, **kwargs)
            self.claims.update(entry.notice.id for entry in claimed)
            self.report(early_claims(claimed, self._cluster.engines.leases, self._cluster.loop.time()))
            return claimed

        return claim

    def _wrap_finish(self, original: Callable[..., Any]) -> Callable[..., Coroutine[Any, Any, Any]]:
        fence_of = self._cluster.engines.notices.fence_of

        async def finish(results: Sequence[Result]) -> Any:
            fences_before = {result.notice: fence_of(result.notice) for result in results}
            recorded = await original(results)
            self.report(
                stale_results(results, fences_before, {notice: fence_of(notice) for notice in fences_before})
            )
            return recorded

        return finish

    def _on_published(self, batch: FactBatch) -> None:
        """Check published facts, and track the sequence number up to which the topic has no gaps."""
        if batch.facts:
            self.report(self._monitor.check_publication(batch.partition, batch.facts[-1].seq))
        out_of_order = self._out_of_order[batch.partition]
        contiguous_seq = self._published_seqs.get(batch.partition, 0)
        out_of_order.update(fact.seq for fact in batch.facts)
        while contiguous_seq + 1 in out_of_order:
            contiguous_seq += 1
            out_of_order.discard(contiguous_seq)
        self._published_seqs[batch.partition] = contiguous_seq

    def _on_replied(self, replies: Sequence[Reply]) -> None:
        last = replies[-1].decision
        self.report(self._monitor.check_reply(last.partition, last.offset))
