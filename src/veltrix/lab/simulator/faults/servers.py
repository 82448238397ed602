"""Simulated faults of the mail server (relay) and of the backing services (engines).

The engines are the command log, the ledger (the database of decided state), the vault (encryption keys), the
notices (the mail queue), the coordinator (leases on log partitions) and the topics (messages between
services).
"""

from __future__ import annotations

from random import Random
from typing import Any, ClassVar, Final

from veltrix.lab.simulator.faults.scene import Fault, FaultContext


class _ServerDown(Fault):
    """An engine has no primary or no quorum for a while."""

    server: ClassVar[str]

    async def inject(self, context: FaultContext, random: Random) -> None:
        server = context.cluster.engines.servers[self.server]
        if not server.up:
            return
        context.record(self.name)
        server.down()
        try:
            await context.sleep_randomly(random, 2.0)
        finally:
            server.recover()


class LedgerFailover(_ServerDown):
    """The ledger's primary fails. A standby with every commit takes over."""

    name = "ledger_failover"
    server = "ledger"


class _LossyFailover(Fault):
    """Replication stops, so writes are readable but unacknowledged. A failover then loses these writes."""

    server: ClassVar[str]

    async def inject(self, context: FaultContext, random: Random) -> None:
        engines = context.cluster.engines
        engine: Any = getattr(engines, self.server)
        server = engines.servers[self.server]
        if not (server.up and server.replicated):
            return
        context.record(self.name)
        snapshot = engine.mark()
        causes_failover = False
        try:
            with context.override(server, replicated=False):
                await context.sleep_randomly(random, 2.0)
                causes_failover = engines.servers[self.server].up  # another fault may have stopped it
                if causes_failover:
                    server.down()
                    engine.lose_since(snapshot)
            await context.sleep_randomly(random, 0.5)
        finally:
            if causes_failover:
                server.recover()
            server.replicate()


class LedgerLosesTail(_LossyFailover):
    """The ledger loses writes that no standby had."""

    name = "ledger_loses_tail"
    server = "ledger"


class NoticesLoseTail(_LossyFailover):
    """The store of notices loses writes that no standby had."""

    name = "notices_lose_tail"
    server = "notices"
    weight = 0.5


class CoordinatorQuorumLoss(_ServerDown):
    """The coordinator has no quorum: it grants nothing, and no lease expires."""

    name = "coordinator_quorum"
    server = "coordinator"


class VaultDown(_ServerDown):
    """The vault is down."""

    name = "vault_down"
    server = "vault"


class NoticesDown(_ServerDown):
    """The store of notices is down."""

    name = "notices_down"
    server = "notices"


class TopicsDown(_ServerDown):
    """Facts are not published and replies are not delivered."""

    name = "topics_down"
    server = "topics"


class LogDown(_ServerDown):
    """The log is down."""

    name = "log_down"
    server = "log"
    weight = 0.5


class LogNoQuorum(Fault):
    """The log accepts records and acknowledges none until its replicas are back."""

    name = "log_no_quorum"

    async def inject(self, context: FaultContext, random: Random) -> None:
        log = context.cluster.engines.log
        context.record(self.name)
        try:
            with context.override(log.behaviour, quorum=False):
                await context.sleep_randomly(random, 2.0)
        finally:
            log.resume()


class LogLeaderChange(Fault):
    """Another broker leads: unacknowledged records may be lost, and its clock differs."""

    name = "log_leader_change"

    async def inject(self, context: FaultContext, random: Random) -> None:
        context.record(self.name)
        context.cluster.engines.log.change_leader()


class _ChangedBehaviour(Fault):
    """Changes how an engine behaves."""

    async def change(self, context: FaultContext, random: Random, target: Any, **settings: Any) -> None:
        """Change attributes for a while. Most of the values are probabilities per request."""
        context.record(self.name)
        with context.override(target, **settings):
            await context.sleep_randomly(random)


class LogAmbiguous(_ChangedBehaviour):
    """Appends fail with an unknown outcome."""

    name = "log_ambiguous"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.engines.log.behaviour, ambiguous=0.2)


class LogDuplicates(_ChangedBehaviour):
    """Records are appended twice, as by a producer that retries."""

    name = "log_duplicates"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.engines.log.behaviour, duplicated=0.2)


class LogLag(_ChangedBehaviour):
    """Fetches miss the newest records, and acknowledged records become visible late."""

    name = "log_lag"

    async def inject(self, context: FaultContext, random: Random) -> None:
        lag = random.randint(0, 5)
        await self.change(context, random, context.cluster.engines.log.behaviour, lag=lag, shown_late_s=0.2)


class LedgerResets(_ChangedBehaviour):
    """Connections are reset before, during or after a commit. Only the first is certain to have no effect."""

    name = "ledger_resets"

    async def inject(self, context: FaultContext, random: Random) -> None:
        behaviour = context.cluster.engines.ledger.behaviour
        await self.change(context, random, behaviour, reset_before=0.1, rolled_back=0.1, reset_after=0.1)


class LedgerConflicts(_ChangedBehaviour):
    """Writes fail to serialize and must be retried."""

    name = "ledger_conflicts"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.engines.ledger.behaviour, serialization=0.3)


class LedgerExhausted(_ChangedBehaviour):
    """The ledger has no free connection."""

    name = "ledger_exhausted"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.engines.ledger.behaviour, exhausted=0.5)


class SlowCommits(_ChangedBehaviour):
    """Commits take effect late, some long after their owner gave up."""

    name = "slow_commits"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.engines.ledger.behaviour, slow=0.3)


class StaleReplica(_ChangedBehaviour):
    """Reads come from a lagging replica, as far as the ports allow."""

    name = "stale_replica"

    async def inject(self, context: FaultContext, random: Random) -> None:
        behind_s = random.choice([0.1, 1.0, 5.0])
        await self.change(context, random, context.cluster.engines.ledger.behaviour, behind_s=behind_s)


class LateCoordinatorNotification(_ChangedBehaviour):
    """The coordinator's notifications come late."""

    name = "late_notice"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.elections.behaviour, late_s=1.0)


class CompactedWatch(_ChangedBehaviour):
    """The coordinator's notifications are lost."""

    name = "compacted_watch"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.cluster.elections.behaviour, compacted=0.7)


class HandOver(Fault):
    """An owner is asked to release a partition, as when partitions are rebalanced."""

    name = "hand_over"

    async def inject(self, context: FaultContext, random: Random) -> None:
        resource = f"partition/{random.randrange(context.cluster.partitions)}"
        if context.cluster.elections.hand_over(resource):
            context.record(self.name, resource)


class RelayDefers(_ChangedBehaviour):
    """The mail server rejects messages temporarily (4xx)."""

    name = "relay_4xx"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.mailbox, not_sent=0.4)


class RelayRefuses(_ChangedBehaviour):
    """The mail server rejects messages permanently (5xx)."""

    name = "relay_5xx"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.mailbox, refused=0.3)


class RelaySilent(_ChangedBehaviour):
    """The mail server accepts messages without answering."""

    name = "relay_silent"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.mailbox, unknown=0.3)


class RelaySlow(_ChangedBehaviour):
    """The mail server answers after the client has timed out."""

    name = "relay_slow"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.mailbox, slow_s=random.choice([1.0, 100.0]))


class RelayThrottles(_ChangedBehaviour):
    """The mail server says when to try again."""

    name = "relay_throttles"

    async def inject(self, context: FaultContext, random: Random) -> None:
        await self.change(context, random, context.mailbox, throttled=0.6)


SERVER_FAULTS: Final = (
    LedgerFailover,
    LedgerLosesTail,
    NoticesLoseTail,
    CoordinatorQuorumLoss,
    VaultDown,
    NoticesDown,
    TopicsDown,
    LogDown,
    LogNoQuorum,
    LogLeaderChange,
    LogAmbiguous,
    LogDuplicates,
    LogLag,
    LedgerResets,
    LedgerConflicts,
    LedgerExhausted,
    SlowCommits,
    StaleReplica,
    LateCoordinatorNotification,
    CompactedWatch,
    HandOver,
    RelayDefers,
    RelayRefuses,
    RelaySilent,
    RelaySlow,
    RelayThrottles,
)
