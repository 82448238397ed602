"""Tests that the processing service acquires and hands over partitions, stops cleanly and survives failures.

The service decides the commands in each partition of the log, commits to the ledger (database), and publishes
the resulting facts to the feed. A "grant" is the coordinator's permission to own a partition, and its "term"
fences off earlier owners.

The in-memory harness records metrics in `metrics` and published sequence numbers in `feed.published_seqs`.
Adopting the rules, and creating and opening the event are three facts, so n registrations give n + 3. Even a
`garbage` record gets a decision and a reply.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest

from tests.support.domain.partition import event_spec
from tests.support.processing.harness import FlakyLedger, ProcessingHarness
from veltrix.adapters.memory import MemoryCoordinator, MemoryLog
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.observability.logging import captured
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Term
from veltrix.services.processing.service import ProcessingService

STOP_TIMEOUT_S = 25.0
"""A timeout below `limits.DRAIN_MAX_S`, so that a stop that needs the drain deadline fails the test."""


@pytest.fixture(autouse=True)
def _short_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "BACKOFF_MIN_S", 0.001)
    monkeypatch.setattr(limits, "BACKOFF_MAX_S", 0.01)


async def stop_promptly(service: ProcessingService) -> None:
    """Stop the service, and fail if that takes nearly the whole drain timeout."""
    assert STOP_TIMEOUT_S < limits.DRAIN_MAX_S
    async with asyncio.timeout(STOP_TIMEOUT_S):
        await service.stop()


async def append_registrations(harness: ProcessingHarness, registrations: int = 3) -> int:
    """Append registrations to the log, creating the event on first use. Return the last offset."""
    start = len(harness.partition.log) if harness.partition.state.events else 0
    if not start:
        harness.partition.create(event_spec(1_000))
    [event] = harness.partition.state.events
    for _ in range(registrations):
        harness.partition.register(event)
    return await harness.append_partition_commands(start)


async def test_service_decides_publishes_and_replies_on_every_partition():
    harness = ProcessingHarness(partitions=3)
    service = harness.service()
    await service.start()
    for partition in range(3):
        await harness.append(b"garbage", partition=partition)
        await harness.wait_until_decided(0, partition)
    assert service.ready, "every partition is owned here"
    last = await append_registrations(harness)
    await harness.wait_until_decided(last)
    await harness.metrics.until(lambda: len(harness.feed.published_seqs) == 6)
    await stop_promptly(service)
    assert len(harness.received_replies) == 3 + 6  # the garbage records and the test's commands
    assert harness.cluster.owners == {}


async def test_stop_publishes_all_decided_facts():
    harness = ProcessingHarness()
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness, 50))
    await stop_promptly(service)
    assert harness.feed.published_seqs == list(range(1, 54))
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.relayed_seq == 53  # the ledger remembers the last published fact


async def test_stop_interrupts_an_idle_read(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "READ_WAIT_S", 3_600.0)
    harness = ProcessingHarness(partitions=2)
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(service)
    assert harness.cluster.owners == {}
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.relayed_seq == head.next_seq - 1


async def test_stop_before_start_does_nothing():
    await stop_promptly(ProcessingHarness().service())


async def test_concurrent_stops_both_return():
    harness = ProcessingHarness()
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await asyncio.gather(stop_promptly(service), stop_promptly(service))
    assert harness.cluster.owners == {}


async def test_stop_during_takeover_decides_nothing(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness()
    await append_registrations(harness)
    entered = asyncio.Event()
    proceed = asyncio.Event()
    original = harness.ledger.take_over

    async def slow_take_over(*arguments: Any) -> Any:
        entered.set()
        await proceed.wait()
        return await original(*arguments)

    monkeypatch.setattr(harness.ledger, "take_over", slow_take_over)
    service = harness.service()
    await service.start()
    await entered.wait()
    stopping = asyncio.create_task(stop_promptly(service))
    await asyncio.sleep(0)
    proceed.set()
    await stopping
    assert await harness.next_offset() == 0
    assert harness.cluster.owners == {}


class SlowCoordinator(MemoryCoordinator):
    """A coordinator that delays every grant until `proceed` is set."""

    entered = asyncio.Event()

    def __init__(self, harness: ProcessingHarness) -> None:
        super().__init__(harness.cluster)
        self.entered, self.proceed = asyncio.Event(), asyncio.Event()

    async def acquire(self, resource: str) -> Grant:
        """Wait, then grant. A partition is granted even after cancellation, like a response in flight."""
        self.entered.set()
        try:
            await self.proceed.wait()
        except asyncio.CancelledError:
            if resource == "ticker":
                raise
        return await super().acquire(resource)


async def test_grant_received_during_stop_is_released():
    harness = ProcessingHarness()
    await append_registrations(harness)
    coordinator = SlowCoordinator(harness)
    service = harness.service(coordinator)
    await service.start()
    await coordinator.entered.wait()
    await stop_promptly(service)
    assert harness.cluster.owners == {}
    assert await harness.next_offset() == 0


async def test_standby_stops_promptly_or_takes_over_when_the_owner_leaves():
    harness = ProcessingHarness()
    first, standby = harness.service(), harness.service(MemoryCoordinator(harness.cluster))
    other = harness.service(MemoryCoordinator(harness.cluster))
    for service in (first, standby, other):
        await service.start()
        await harness.metrics.until(lambda: ("owned", 0, True) in harness.metrics.seen)
    await stop_promptly(other)
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(first)
    await harness.wait_until_decided(await append_registrations(harness))
    assert standby.ready
    await stop_promptly(standby)
    assert harness.feed.published_seqs == list(range(1, 10))


async def test_fenced_service_reacquires_the_partition():
    harness = ProcessingHarness()
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    harness.cluster.revision += 5
    await harness.ledger.take_over(
        0, Term(epoch=1, revision=harness.cluster.revision), "successor", harness.log.identity
    )
    last = await append_registrations(harness)
    await harness.wait_until_decided(last)
    await stop_promptly(service)
    assert harness.metrics.calls_to("fenced") == [(0,)]
    assert list(dict.fromkeys(harness.feed.published_seqs)) == list(range(1, 10))


@pytest.mark.parametrize(
    "error", [Unavailable("no primary"), OutcomeUnknown("broken"), ZeroDivisionError("?")]
)
@pytest.mark.parametrize("when", ["before", "after"])
async def test_every_command_is_decided_once_despite_commit_errors(error: Exception, when: str):
    harness = ProcessingHarness()
    service = harness.service()
    harness.ledger.script.extend([(when, error), None, (when, error)])
    await service.start()
    last = await append_registrations(harness)
    await harness.metrics.until(lambda: len(harness.ledger.tries) >= 1)
    last = await append_registrations(harness)
    await harness.poll_until_decided(last)
    await stop_promptly(service)
    decisions = harness.ledger._tables.partitions[0].decisions
    assert [decision.offset for decision in decisions] == list(range(last + 1))
    assert list(dict.fromkeys(harness.feed.published_seqs)) == list(range(1, 10))
    assert service.failed == {}


async def test_log_mismatch_stops_only_the_affected_partition():
    harness = ProcessingHarness(partitions=2)
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await harness.append(b"garbage", partition=1)
    await harness.wait_until_decided(upto=0, partition=1)
    await stop_promptly(service)
    harness.log._records[0].pop()
    restarted = harness.service()
    await restarted.start()
    await harness.metrics.until(lambda: bool(restarted.failed))
    await harness.append(b"garbage", partition=1)
    await harness.wait_until_decided(upto=1, partition=1)
    assert "Restore both from the same time" in restarted.failed[0]
    assert not restarted.ready
    await stop_promptly(restarted)


async def test_a_log_that_seems_shorter_for_a_moment_does_not_stop_the_partition(
    monkeypatch: pytest.MonkeyPatch,
):
    """An isolated log leader may report a stale end offset."""
    harness = ProcessingHarness()
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(service)
    bounds = harness.log.bounds

    async def stale_bounds(partition: int) -> tuple[int, int]:
        return 0, 1

    monkeypatch.setattr(harness.log, "bounds", stale_bounds)
    restarted = harness.service()
    await restarted.start()
    await harness.metrics.until(lambda: bool(restarted.failed))
    assert restarted.campaigning
    monkeypatch.setattr(harness.log, "bounds", bounds)
    await harness.wait_until_decided(await append_registrations(harness))
    assert restarted.failed == {}
    await stop_promptly(restarted)


async def test_transient_mismatch_is_cleared_while_another_process_owns_the_partition(
    monkeypatch: pytest.MonkeyPatch,
):
    """Otherwise the process would fail its readiness check and alert forever."""
    harness = ProcessingHarness()
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(service)
    bounds = harness.log.bounds
    stale = MemoryLog(1, topic_id=harness.log.identity.topic_id, clock=harness.clock)
    reconnected = harness.service(MemoryCoordinator(harness.cluster), log=stale, ticks=False)
    await reconnected.start()
    await harness.metrics.until(lambda: bool(reconnected.failed))
    other = harness.service(MemoryCoordinator(harness.cluster), ticks=False)
    await other.start()
    await harness.wait_until_decided(await append_registrations(harness))
    assert reconnected.failed

    async def current_bounds(partition: int) -> tuple[int, int]:
        harness.metrics.record_call("heard")
        return await bounds(partition)

    monkeypatch.setattr(stale, "bounds", current_bounds)
    await harness.metrics.until(lambda: not reconnected.failed)
    assert reconnected.campaigning
    assert other.ready
    await stop_promptly(reconnected)
    await stop_promptly(other)


async def test_reset_coordinator_blocks_processing_until_the_epoch_is_raised():
    """The ledger would fence the lower terms forever. This is logged once, and recovery needs no restart."""
    harness = ProcessingHarness()
    harness.cluster.revision = 1_000_000
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(service)
    harness.cluster.revision = 0
    restarted = harness.service()
    with captured() as lines:
        await restarted.start()
        await harness.metrics.until(lambda: harness.metrics.calls_to("owned").count((0, False)) >= 5)
    assert [line["message"] for line in lines].count("terms_behind") == 1
    last = await append_registrations(harness)
    assert "only come to" in restarted.failed[0]
    [problem] = restarted.diagnose()
    assert problem.problem.startswith("partition 0: nothing is decided: ")
    assert not restarted.ready
    assert await harness.next_offset() < last
    harness.cluster.epoch += 1
    await harness.wait_until_decided(last)
    assert (restarted.failed, restarted.ready) == ({}, True)
    await stop_promptly(restarted)


async def test_reconfiguration_applies_from_the_next_batch():
    harness = ProcessingHarness()
    service = harness.service(batch_max=1, tick_interval_s=3600.0)
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    assert {size for (size,) in harness.metrics.calls_to("batch")} == {1}
    service.reconfigure(batch_max=100, tick_interval_s=0.0)
    harness.metrics.seen.clear()
    await harness.wait_until_decided(await append_registrations(harness, 50))
    assert max(size for (size,) in harness.metrics.calls_to("batch")) > 1
    assert service.batch_max == 100
    await stop_promptly(service)


async def test_relay_crash_makes_the_service_reacquire_the_partition():
    """Otherwise the facts would stay unpublished."""
    harness = ProcessingHarness()
    service = harness.service()
    harness.feed.script.append(("before", ZeroDivisionError("a defect")))
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await harness.metrics.until(lambda: len(harness.feed.published_seqs) == 6)
    await stop_promptly(service)
    assert harness.feed.published_seqs == list(range(1, 7))
    assert harness.metrics.calls_to("owned").count((0, True)) == 2


async def test_owner_that_cannot_publish_releases_the_partition():
    harness = ProcessingHarness()
    original = harness.feed.publish

    async def failing_publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        harness.clock.ms += 5_000
        raise Unavailable("no broker")

    harness.feed.publish = failing_publish  # type: ignore[method-assign] # test stub
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    await harness.metrics.until(lambda: harness.metrics.calls_to("owned").count((0, False)) >= 2)
    harness.feed.publish = original  # type: ignore[method-assign] # undo the stub
    await harness.metrics.until(lambda: len(harness.feed.published_seqs) == 6)
    await stop_promptly(service)


async def test_interrupted_partition_is_diagnosed_until_it_recovers(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness()
    service = harness.service()

    async def fail(*_: Any) -> None:
        harness.metrics.record_call("asked")
        raise Unavailable("no primary")

    with monkeypatch.context() as outage:
        outage.setattr(harness.ledger, "take_over", fail)
        await service.start()
        await harness.metrics.until(lambda: len(harness.metrics.calls_to("asked")) >= 2)
        during_outage = [(diagnosis.check, diagnosis.problem) for diagnosis in service.diagnose()]
    await harness.wait_until_decided(await append_registrations(harness))
    assert list(service.diagnose()) == []
    await stop_promptly(service)
    assert during_outage == [("deciding", "partition 0: nothing is decided: no primary")]


async def test_owner_that_cannot_take_over_releases_the_partition():
    """Each attempt takes longer than the maximum backoff, as with a ledger that never responds."""
    harness = ProcessingHarness()
    service = harness.service()

    async def time_out(*_: Any) -> None:
        harness.clock.ms += 5_000
        raise Unavailable("the ledger does not answer")

    original = harness.ledger.take_over
    harness.ledger.take_over = time_out  # type: ignore[assignment, method-assign] # test stub
    with captured() as lines:
        await service.start()
        last = await append_registrations(harness)
        await harness.metrics.until(lambda: harness.metrics.calls_to("owned").count((0, False)) >= 2)
    levels = [line["level"] for line in lines if line["message"] == "partition_interrupted"]
    assert levels[0] == "warning"
    assert set(levels[1:]) == {"debug"}, "an outage must cause only one warning"
    harness.ledger.take_over = original  # type: ignore[method-assign] # undo the stub
    await harness.wait_until_decided(last)
    await stop_promptly(service)


async def test_process_cut_off_from_the_ledger_does_not_reacquire_until_it_recovers(
    monkeypatch: pytest.MonkeyPatch,
):
    """Otherwise the working owner would have to hand the partition over for nothing."""
    harness = ProcessingHarness()
    cut_off = FlakyLedger(harness.clock)
    attempts_s: list[float] = []

    async def time_out(*_: Any) -> None:
        harness.clock.ms += 5_000
        attempts_s.append(harness.clock.monotonic_s())
        harness.metrics.record_call("asked")
        raise Unavailable("no way to the ledger")

    monkeypatch.setattr(cut_off, "head", time_out)
    coordinator = MemoryCoordinator(harness.cluster)
    requested: list[str] = []
    acquire = coordinator.acquire

    async def recording_acquire(resource: str) -> Grant:
        requested.append(resource)
        return await acquire(resource)

    monkeypatch.setattr(coordinator, "acquire", recording_acquire)
    isolated = harness.service(coordinator, ledger=cut_off, ticks=False)
    await isolated.start()
    await harness.metrics.until(lambda: harness.metrics.calls_to("owned").count((0, False)) >= 1)
    other = harness.service(ticks=False)
    await other.start()
    await harness.wait_until_decided(await append_registrations(harness))
    tries = len(attempts_s)
    await harness.metrics.until(lambda: len(attempts_s) > tries + 3)
    assert requested == ["partition/0"]
    monkeypatch.setattr(cut_off, "head", harness.ledger.head)
    await stop_promptly(other)
    await harness.metrics.until(lambda: len(requested) == 2)
    await stop_promptly(isolated)


async def test_lost_grant_is_released_without_waiting_for_the_feed():
    harness = ProcessingHarness()
    feed_is_up = asyncio.Event()

    async def failing_publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        if not feed_is_up.is_set():
            raise Unavailable("no broker")

    harness.feed.publish = failing_publish  # type: ignore[method-assign] # test stub
    service = harness.service()
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness))
    harness.cluster.owners["partition/0"].lost.set()
    await harness.metrics.until(lambda: harness.metrics.calls_to("owned").count((0, True)) == 2)
    feed_is_up.set()
    await stop_promptly(service)


async def test_service_stops_cleanly_after_its_ticker_crashed(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness()
    dead = asyncio.Event()

    async def acquire(resource: str) -> Grant:
        if resource == "ticker":
            dead.set()
            raise ZeroDivisionError("a defect")
        return await MemoryCoordinator.acquire(harness.coordinator, resource)

    monkeypatch.setattr(harness.coordinator, "acquire", acquire)
    service = harness.service()
    await service.start()
    await dead.wait()
    await harness.wait_until_decided(await append_registrations(harness))
    await stop_promptly(service)
    assert harness.feed.published_seqs == list(range(1, 7))


async def test_drained_waits_for_the_end_of_the_log():
    harness = ProcessingHarness()
    service = harness.service(batch_max=2)
    await service.start()
    last = await append_registrations(harness, 30)
    await harness.wait_until_decided(0)
    await service.drained()
    assert await harness.next_offset() == last + 1
    await stop_promptly(service)


async def test_service_reports_the_usage_of_the_fullest_relay_buffer(monkeypatch: pytest.MonkeyPatch):
    harness = ProcessingHarness(partitions=2)
    publishing = asyncio.Event()
    proceed = asyncio.Event()
    original = harness.feed.publish

    async def publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        publishing.set()
        await proceed.wait()
        await original(partition, facts, next_offset)

    monkeypatch.setattr(harness.feed, "publish", publish)
    service = harness.service()
    used, capacity = service.bounded()["relay_buffer_facts"]
    assert (used(), capacity()) == (0, limits.RELAY_BUFFER_MAX), "nothing is owned yet"
    await service.start()
    await harness.wait_until_decided(await append_registrations(harness, 1))
    await publishing.wait()
    await harness.wait_until_decided(await append_registrations(harness, 5))
    assert used() >= 5
    proceed.set()
    await stop_promptly(service)
    assert used() == 0


async def test_service_runs_the_ticker_repeatedly_until_stopped():
    harness = ProcessingHarness()
    service = harness.service(tick_interval_s=0.0)
    await service.start()
    await harness.metrics.until(lambda: len(harness.metrics.calls_to("ticked")) >= 3)
    await stop_promptly(service)
    ticks_at_stop = len(harness.metrics.calls_to("ticked"))
    await asyncio.sleep(0.05)
    assert len(harness.metrics.calls_to("ticked")) == ticks_at_stop
