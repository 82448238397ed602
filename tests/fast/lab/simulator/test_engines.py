"""Tests which data the simulator's fake servers may lose under faults, and which errors they raise.

The servers are the command log, the ledger (the database of decisions) and the coordinator, which leases each
log partition to one owner. A `Term` numbers an ownership, so that the ledger can fence off earlier owners.
Tests run in virtual time and inject faults through `behaviour` objects, where 1.0 is a probability.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.simulator.world import empty_cluster, run_on_cluster
from veltrix.domain.limits import NEWEST_RULES
from veltrix.lab.simulator.coordinator import LEASE_TTL_S, SimCoordinator
from veltrix.lab.simulator.engines import SimLedger, SimLog
from veltrix.lab.simulator.network import CALL_TIMEOUT_S
from veltrix.lab.simulator.topics import SimFeed
from veltrix.ports.errors import Fenced, OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Changes, Term
from veltrix.ports.log import LogIdentity, Record

LOG_IDENTITY = LogIdentity("simulated", partitions=2, generation=0)


def empty_batch(term: Term, old: int = 0, new: int = 0) -> Changes:
    return Changes(
        partition=0,
        term=term,
        old_offset=old,
        new_offset=new,
        log_time_ms=0,
        rules_version=NEWEST_RULES,
        next_seq=1,
        last_hash="",
    )


async def end_offset(log: SimLog) -> int:
    """Return the offset after the last visible record of partition 0."""
    _, end = await log.bounds(0)
    return end


def test_lost_request_and_lost_response_both_raise_outcome_unknown():
    """The log stays empty after the lost request, but has the record after the lost response."""
    cluster = empty_cluster()

    async def main() -> list[int]:
        log = SimLog(cluster.engines)
        behaviour = cluster.network.behaviour
        ends: list[int] = []
        for name in ("lost", "answer_lost"):
            setattr(behaviour, name, 1.0)
            with pytest.raises(OutcomeUnknown):
                await log.append(0, Record(b"value"))
            setattr(behaviour, name, 0.0)
            ends.append(await end_offset(log))
        return ends

    assert run_on_cluster(cluster, main) == [0, 1]
    assert cluster.loop.time() > 2 * CALL_TIMEOUT_S


def test_power_loss_drops_only_unacknowledged_appends():
    surviving_counts: set[int] = set()
    for seed in range(20):
        cluster = empty_cluster(seed)

        async def main(cluster=cluster) -> int:
            log, server = SimLog(cluster.engines), cluster.engines.servers["log"]
            first = await log.append(0, Record(b"acknowledged"))
            cluster.engines.log.behaviour.quorum = False  # nothing is synced from here on
            in_flight = [asyncio.create_task(log.append(0, Record(b"%d" % n))) for n in range(5)]
            await asyncio.sleep(0.1)
            server.down()
            cluster.engines.log.lose_tail()
            cluster.engines.log.behaviour.quorum = True
            server.recover()
            results = await asyncio.gather(*in_flight, return_exceptions=True)
            assert all(isinstance(result, OutcomeUnknown) for result in results)
            await log.append(0, Record(b"last"))
            records = await log.read(partition=0, offset=0, max_records=100, wait_s=0)
            assert records[first.offset].value == b"acknowledged"
            assert [record.offset for record in records] == list(range(len(records)))
            assert records[-1].value == b"last"
            return len(records) - 2  # how many of the five unacknowledged appends survived

        surviving_counts.add(run_on_cluster(cluster, main))
    assert {0, 5} <= surviving_counts <= set(range(6))


def test_acknowledging_before_sync_loses_acknowledged_records():
    cluster = empty_cluster(seed=3)

    async def main() -> tuple[int, int]:
        log = SimLog(cluster.engines)
        engine = cluster.engines.log
        engine.behaviour.weak = True  # acknowledge before syncing
        acknowledged = [(await log.append(0, Record(b"%d" % n))).offset for n in range(20)]
        engine.change_leader()
        await asyncio.sleep(2)
        return len(acknowledged), await end_offset(log)

    acknowledged, stored = run_on_cluster(cluster, main)
    assert stored < acknowledged
    assert cluster.engines.log.lost_acknowledged == acknowledged - stored


def test_new_leader_briefly_lags_and_has_a_different_clock():
    cluster = empty_cluster(seed=4)

    async def main() -> tuple[list[int], bool]:
        log = SimLog(cluster.engines)
        before = [await log.append(0, Record(b"x")) for _ in range(10)]
        cluster.engines.log.change_leader()
        ends = [await end_offset(log)]
        await asyncio.sleep(2)
        ends.append(await end_offset(log))
        after = await log.append(0, Record(b"y"))
        return ends, abs(after.append_ms - before[-1].append_ms) > 3_000

    (end_after_election, end_after_catch_up), clock_differs = run_on_cluster(cluster, main)
    assert end_after_election < end_after_catch_up == 10
    assert clock_differs


@pytest.mark.parametrize(
    ("fault", "error", "committed"),
    [
        ("reset_before", Unavailable, False),
        ("reset_after", OutcomeUnknown, True),
        ("rolled_back", OutcomeUnknown, False),
        ("serialization", Unavailable, False),
        ("exhausted", Unavailable, False),
    ],
)
def test_ledger_fault_raises_unavailable_only_if_nothing_was_written(
    fault: str, error: type[Exception], committed: bool
):
    cluster = empty_cluster()

    async def main() -> None:
        ledger = SimLedger(cluster.engines)
        await ledger.take_over(0, Term(epoch=1, revision=1), "me", LOG_IDENTITY)
        before = cluster.engines.ledger.version
        setattr(cluster.engines.ledger.behaviour, fault, 1.0)
        with pytest.raises(error):
            await ledger.commit(empty_batch(Term(epoch=1, revision=1)))
        assert (cluster.engines.ledger.version > before) is committed

    run_on_cluster(cluster, main)


def test_timed_out_commit_arriving_after_a_takeover_is_fenced():
    cluster = empty_cluster()
    refused: list[Exception] = []

    async def main() -> None:
        engine = cluster.engines.ledger
        ledger = SimLedger(cluster.engines)
        other = SimLedger(cluster.engines)
        await ledger.take_over(0, Term(epoch=1, revision=1), "me", LOG_IDENTITY)
        original_commit = engine.commit

        async def recording_commit(changes: Changes) -> None:
            try:
                await original_commit(changes)
            except Fenced as error:
                refused.append(error)
                raise

        engine.commit = recording_commit  # type: ignore[method-assign]  # a spy
        engine.behaviour.slow, engine.behaviour.slow_s = 1.0, 1_000.0
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(empty_batch(Term(epoch=1, revision=1)))
        engine.behaviour.slow = 0.0
        await other.take_over(0, Term(epoch=1, revision=2), "you", LOG_IDENTITY)
        await asyncio.sleep(50_000)

    run_on_cluster(cluster, main)
    assert len(refused) == 1


def test_failover_loses_only_unreplicated_commits():
    """Without a standby, a commit is readable but not acknowledged.

    It is lost in a failover, and kept if the standbys return.
    """
    cluster = empty_cluster()

    async def main() -> list[int]:
        engine = cluster.engines.ledger
        ledger = SimLedger(cluster.engines)
        server = cluster.engines.servers["ledger"]
        revisions = []
        await ledger.take_over(0, Term(epoch=1, revision=1), "me", LOG_IDENTITY)
        for revision, lost in ((2, True), (3, False)):
            mark, server.replicated = engine.mark(), False
            with pytest.raises(Unavailable):
                await ledger.take_over(0, Term(epoch=1, revision=revision), "me", LOG_IDENTITY)
            revisions.append(await revision_at(ledger))
            if lost:
                engine.lose_since(mark)
            server.replicated = True
            server.replicate()
            revisions.append(await revision_at(ledger))
        return revisions

    assert run_on_cluster(cluster, main) == [2, 1, 3, 3]


async def revision_at(ledger: SimLedger) -> int:
    """Return the revision of the partition's current ownership term."""
    head = await ledger.head(0)
    assert head is not None
    return head.term.revision


def test_lagging_replica_honours_own_writes_barriers_and_monotonic_reads():
    """Only the reader's first read is stale. The writer, and the reader after a barrier, see revision 2."""
    cluster = empty_cluster()

    async def main() -> list[int]:
        writer, reader = SimLedger(cluster.engines), SimLedger(cluster.engines)
        await writer.take_over(0, Term(epoch=1, revision=1), "me", LOG_IDENTITY)
        await asyncio.sleep(10)
        cluster.engines.ledger.behaviour.behind_s = 5.0
        await writer.take_over(0, Term(epoch=1, revision=2), "me", LOG_IDENTITY)
        revisions = []
        for ledger in (reader, writer):
            head = await ledger.head(0)
            assert head is not None
            revisions.append(head.term.revision)
        await reader.sync_reads()
        for _ in range(2):
            head = await reader.head(0)
            assert head is not None
            revisions.append(head.term.revision)
        return revisions

    assert run_on_cluster(cluster, main) == [1, 2, 2, 2]
    assert cluster.engines.ledger.stale_reads == 1


def test_paused_owner_loses_its_lease_and_notices_after_resuming():
    cluster = empty_cluster()

    async def main() -> None:
        loop = cluster.loop
        processes = [loop.start_process("one"), loop.start_process("two")]
        node_a, node_b = (SimCoordinator(cluster.elections, process.host) for process in processes)
        first = await loop.spawn(processes[0], node_a.acquire("partition/0"))
        waiting = loop.spawn(processes[1], node_b.acquire("partition/0"))
        await asyncio.sleep(3 * LEASE_TTL_S)
        assert not waiting.done()
        loop.pause(processes[0])
        second = await waiting
        assert second.term > first.term
        assert not first.lost.is_set()
        loop.resume(processes[0])
        await asyncio.sleep(LEASE_TTL_S)
        assert first.lost.is_set()

    run_on_cluster(cluster, main)
    assert cluster.elections.expired_grants == 1


def test_leases_survive_a_coordinator_outage():
    cluster = empty_cluster()

    async def main() -> None:
        coordinator = SimCoordinator(cluster.elections, "me")
        grant = await coordinator.acquire("ticker")
        server = cluster.elections.server
        server.down()
        await asyncio.sleep(10 * LEASE_TTL_S)
        server.recover()
        await asyncio.sleep(2 * LEASE_TTL_S)
        assert not grant.lost.is_set()

    run_on_cluster(cluster, main)


def test_waiter_gets_the_grant_even_if_the_watch_event_was_compacted():
    cluster = empty_cluster()

    async def main() -> None:
        node_a, node_b = SimCoordinator(cluster.elections, "one"), SimCoordinator(cluster.elections, "two")
        grant = await node_a.acquire("ticker")
        waiting = asyncio.create_task(node_b.acquire("ticker"))
        await asyncio.sleep(0.5)
        cluster.elections.behaviour.compacted = 1.0
        await node_a.release(grant)
        async with asyncio.timeout(5):
            assert (await waiting).term > grant.term

    run_on_cluster(cluster, main)


def test_clogged_requests_are_delivered_late_and_reordered():
    """A clogged network link buffers its messages until it is unclogged."""
    arrival_orders: set[tuple[bytes, ...]] = set()
    for seed in range(5):
        cluster = empty_cluster(seed)

        async def main(cluster=cluster) -> tuple[bytes, ...]:
            log = SimLog(cluster.engines)
            cluster.network.clog("tester", "log")
            appends = [asyncio.create_task(log.append(0, Record(b"%d" % n))) for n in range(4)]
            results = await asyncio.gather(*appends, return_exceptions=True)
            assert all(isinstance(result, OutcomeUnknown) for result in results)
            assert cluster.engines.log.high_watermarks == [0, 0], "neither partition has a visible record"
            cluster.network.unclog("tester", "log")
            return tuple(
                record.value
                for record in await log.read(partition=0, offset=0, max_records=10, wait_s=1.0)
                + await log.read(partition=0, offset=1, max_records=10, wait_s=1.0)
            )

        arrival_orders.add(run_on_cluster(cluster, main)[:4])
    assert len(arrival_orders) > 1


def test_network_duplicates_feed_messages_but_not_requests():
    cluster = empty_cluster()

    async def main() -> tuple[int, int]:
        feed = SimFeed(cluster.topic)
        log = SimLog(cluster.engines)
        batches = feed.subscribe()
        cluster.network.behaviour.duplicated = 1.0
        await feed.publish(0, [], 7)
        await log.append(0, Record(b"once"))
        await asyncio.sleep(1)
        return len(batches._batches), await end_offset(log)

    assert run_on_cluster(cluster, main) == (2, 1)
