"""The processing service acquires partitions, hands them over, stops cleanly and survives store failures.

A "grant" is the coordinator's permission to own a partition. Its "term" fences off earlier owners.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from tests.support.domain.partition import event_spec
from tests.support.processing.bench import FlakyLedger, ProcessingHarness
from veltrix.adapters.memory import MemoryCoordinator, MemoryLog
from veltrix.domain import limits
from veltrix.domain.facts import NumberedFact
from veltrix.observability.logging import captured
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Term
from veltrix.processing.service import ProcessingService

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


async def append_registrations(bench: ProcessingHarness, registrations: int = 3) -> int:
    """Append registrations to the log, creating the event on first use. Return the last offset."""
    start = len(bench.partition.log)
    if not start:
        bench.partition.create(event_spec(1_000))
    [event] = bench.partition.state.events
    for _ in range(registrations):
        bench.partition.register(event)
    return await bench.append_asked(start)


async def test_service_decides_publishes_and_replies_on_every_partition():
    bench = ProcessingHarness(partitions=3)
    service = bench.service()
    await service.start()
    for partition in range(3):
        await bench.append(b"garbage", partition=partition)
        await bench.decided(0, partition)
    assert service.ready, "every partition is owned here"
    last = await append_registrations(bench)
    await bench.decided(last)
    await bench.signals.until(lambda: len(bench.feed.out) == 5)
    await stop_promptly(service)
    assert len(bench.answers) == 3 + 5
    assert bench.cluster.owners == {}


async def test_stop_publishes_all_decided_facts():
    bench = ProcessingHarness()
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench, 50))
    await stop_promptly(service)
    assert bench.feed.out == list(range(1, 53))
    head = await bench.ledger.head(0)
    assert head is not None
    assert head.relayed_seq == 52


async def test_stop_interrupts_an_idle_read(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "READ_WAIT_S", 3_600.0)
    bench = ProcessingHarness(partitions=2)
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await stop_promptly(service)
    assert bench.cluster.owners == {}
    head = await bench.ledger.head(0)
    assert head is not None
    assert head.relayed_seq == head.next_seq - 1


async def test_stop_before_start_does_nothing():
    await stop_promptly(ProcessingHarness().service())


async def test_concurrent_stops_both_return():
    bench = ProcessingHarness()
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await asyncio.gather(stop_promptly(service), stop_promptly(service))
    assert bench.cluster.owners == {}


async def test_stop_during_takeover_decides_nothing(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness()
    await append_registrations(bench)
    entered, proceed, original = asyncio.Event(), asyncio.Event(), bench.ledger.take_over

    async def slow(*arguments: Any) -> Any:
        entered.set()
        await proceed.wait()
        return await original(*arguments)

    monkeypatch.setattr(bench.ledger, "take_over", slow)
    service = bench.service()
    await service.start()
    await entered.wait()
    stopping = asyncio.create_task(stop_promptly(service))
    await asyncio.sleep(0)
    proceed.set()
    await stopping
    assert await bench.next_offset() == 0
    assert bench.cluster.owners == {}


class SlowCoordinator(MemoryCoordinator):
    """A coordinator that delays every grant until `proceed` is set."""

    entered = asyncio.Event()

    def __init__(self, bench: ProcessingHarness) -> None:
        super().__init__(bench.cluster)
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
    bench = ProcessingHarness()
    await append_registrations(bench)
    coordinator = SlowCoordinator(bench)
    service = bench.service(coordinator)
    await service.start()
    await coordinator.entered.wait()
    await stop_promptly(service)
    assert bench.cluster.owners == {}
    assert await bench.next_offset() == 0


async def test_standby_stops_promptly_or_takes_over_when_the_owner_leaves():
    bench = ProcessingHarness()
    first, standby = bench.service(), bench.service(MemoryCoordinator(bench.cluster))
    other = bench.service(MemoryCoordinator(bench.cluster))
    for service in (first, standby, other):
        await service.start()
        await bench.signals.until(lambda: ("owned", 0, True) in bench.signals.seen)
    await stop_promptly(other)
    await bench.decided(await append_registrations(bench))
    await stop_promptly(first)
    await bench.decided(await append_registrations(bench))
    assert standby.ready
    await stop_promptly(standby)
    assert bench.feed.out == list(range(1, 9))


async def test_fenced_service_reacquires_the_partition():
    bench = ProcessingHarness()
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    bench.cluster.revision += 5
    await bench.ledger.take_over(0, Term(1, bench.cluster.revision), "successor", bench.log.identity)
    last = await append_registrations(bench)
    await bench.decided(last)
    await stop_promptly(service)
    assert bench.signals.of("fenced") == [(0,)]
    assert list(dict.fromkeys(bench.feed.out)) == list(range(1, 9))


@pytest.mark.parametrize(
    "error", [Unavailable("no primary"), OutcomeUnknown("broken"), ZeroDivisionError("?")]
)
@pytest.mark.parametrize("when", ["before", "after"])
async def test_every_command_is_decided_once_despite_commit_errors(error: Exception, when: str):
    bench = ProcessingHarness()
    service = bench.service()
    bench.ledger.script.extend([(when, error), None, (when, error)])
    await service.start()
    last = await append_registrations(bench)
    await bench.signals.until(lambda: len(bench.ledger.tries) >= 1)
    last = await append_registrations(bench)
    await bench.poll_until_decided(last)
    await stop_promptly(service)
    decisions = bench.ledger._tables.partitions[0].decisions
    assert [decision.offset for decision in decisions] == list(range(last + 1))
    assert list(dict.fromkeys(bench.feed.out)) == list(range(1, 9))
    assert service.failed == {}


async def test_log_mismatch_stops_only_the_affected_partition():
    bench = ProcessingHarness(partitions=2)
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await bench.append(b"garbage", partition=1)
    await bench.decided(0, 1)
    await stop_promptly(service)
    bench.log._records[0].pop()
    restarted = bench.service()
    await restarted.start()
    await bench.signals.until(lambda: bool(restarted.failed))
    await bench.append(b"garbage", partition=1)
    await bench.decided(1, 1)
    assert "Restore both from the same time" in restarted.failed[0]
    assert not restarted.ready
    await stop_promptly(restarted)


async def test_a_log_that_seems_shorter_for_a_moment_does_not_stop_the_partition(
    monkeypatch: pytest.MonkeyPatch,
):
    """An isolated log leader may report a stale end offset."""
    bench = ProcessingHarness()
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await stop_promptly(service)
    bounds = bench.log.bounds

    async def stale(partition: int) -> tuple[int, int]:
        return 0, 1

    monkeypatch.setattr(bench.log, "bounds", stale)
    restarted = bench.service()
    await restarted.start()
    await bench.signals.until(lambda: bool(restarted.failed))
    assert restarted.campaigning
    monkeypatch.setattr(bench.log, "bounds", bounds)
    await bench.decided(await append_registrations(bench))
    assert restarted.failed == {}
    await stop_promptly(restarted)


async def test_transient_mismatch_is_cleared_while_another_process_owns_the_partition(
    monkeypatch: pytest.MonkeyPatch,
):
    """Otherwise the process would fail its readiness check and alert forever."""
    bench = ProcessingHarness()
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await stop_promptly(service)
    bounds, stale = bench.log.bounds, MemoryLog(1, topic_id=bench.log.identity.topic_id, clock=bench.clock)
    reconnected = bench.service(MemoryCoordinator(bench.cluster), log=stale, ticks=False)
    await reconnected.start()
    await bench.signals.until(lambda: bool(reconnected.failed))
    other = bench.service(MemoryCoordinator(bench.cluster), ticks=False)
    await other.start()
    await bench.decided(await append_registrations(bench))
    assert reconnected.failed

    async def current_bounds(partition: int) -> tuple[int, int]:
        bench.signals.tell("heard")
        return await bounds(partition)

    monkeypatch.setattr(stale, "bounds", current_bounds)
    await bench.signals.until(lambda: not reconnected.failed)
    assert reconnected.campaigning
    assert other.ready
    await stop_promptly(reconnected)
    await stop_promptly(other)


async def test_reset_coordinator_blocks_processing_until_the_epoch_is_raised():
    """The ledger would fence the lower terms forever. This is logged once, and recovery needs no restart."""
    bench = ProcessingHarness()
    bench.cluster.revision = 1_000_000
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await stop_promptly(service)
    bench.cluster.revision = 0
    restarted = bench.service()
    with captured() as lines:
        await restarted.start()
        await bench.signals.until(lambda: bench.signals.of("owned").count((0, False)) >= 5)
    assert [line["message"] for line in lines].count("terms_behind") == 1
    last = await append_registrations(bench)
    assert "only come to" in restarted.failed[0]
    [problem] = restarted.diagnose()
    assert problem.problem.startswith("partition 0: nothing is decided: ")
    assert not restarted.ready
    assert await bench.next_offset() < last
    bench.cluster.epoch += 1
    await bench.decided(last)
    assert (restarted.failed, restarted.ready) == ({}, True)
    await stop_promptly(restarted)


async def test_reconfiguration_applies_from_the_next_batch():
    bench = ProcessingHarness()
    service = bench.service(batch_max=1, tick_interval_s=3600.0)
    await service.start()
    await bench.decided(await append_registrations(bench))
    assert {size for (size,) in bench.signals.of("batch")} == {1}
    service.reconfigure(batch_max=100, tick_interval_s=0.0)
    bench.signals.seen.clear()
    await bench.decided(await append_registrations(bench, 50))
    assert max(size for (size,) in bench.signals.of("batch")) > 1
    assert service.batch_max == 100
    await stop_promptly(service)


async def test_relay_crash_makes_the_service_reacquire_the_partition():
    """Otherwise the facts would stay unpublished."""
    bench = ProcessingHarness()
    service = bench.service()
    bench.feed.script.append(("before", ZeroDivisionError("a defect")))
    await service.start()
    await bench.decided(await append_registrations(bench))
    await bench.signals.until(lambda: len(bench.feed.out) == 5)
    await stop_promptly(service)
    assert bench.feed.out == list(range(1, 6))
    assert bench.signals.of("owned").count((0, True)) == 2


async def test_owner_that_cannot_publish_releases_the_partition():
    bench = ProcessingHarness()
    original = bench.feed.publish

    async def failing_publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        bench.clock.ms += 5_000
        raise Unavailable("no broker")

    bench.feed.publish = failing_publish  # type: ignore[method-assign] # test stub
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    await bench.signals.until(lambda: bench.signals.of("owned").count((0, False)) >= 2)
    bench.feed.publish = original  # type: ignore[method-assign] # undo the stub
    await bench.signals.until(lambda: len(bench.feed.out) == 5)
    await stop_promptly(service)


async def test_owner_that_cannot_take_over_releases_the_partition():
    """Each attempt takes longer than the maximum backoff, as with a ledger that never responds."""
    bench = ProcessingHarness()
    service = bench.service()

    async def time_out(*_: Any) -> None:
        bench.clock.ms += 5_000
        raise Unavailable("the ledger does not answer")

    original = bench.ledger.take_over
    bench.ledger.take_over = time_out  # type: ignore[assignment, method-assign] # test stub
    with captured() as lines:
        await service.start()
        last = await append_registrations(bench)
        await bench.signals.until(lambda: bench.signals.of("owned").count((0, False)) >= 2)
    levels = [line["level"] for line in lines if line["message"] == "partition_interrupted"]
    assert levels[0] == "warning"
    assert set(levels[1:]) == {"debug"}, "an outage must cause only one warning"
    bench.ledger.take_over = original  # type: ignore[method-assign] # undo the stub
    await bench.decided(last)
    await stop_promptly(service)


async def test_process_cut_off_from_the_ledger_does_not_reacquire_until_it_recovers(
    monkeypatch: pytest.MonkeyPatch,
):
    """Otherwise the working owner would have to hand the partition over for nothing."""
    bench = ProcessingHarness()
    cut_off = FlakyLedger(bench.clock)
    attempts_s: list[float] = []

    async def time_out(*_: Any) -> None:
        bench.clock.ms += 5_000
        attempts_s.append(bench.clock.monotonic_s())
        bench.signals.tell("asked")
        raise Unavailable("no way to the ledger")

    monkeypatch.setattr(cut_off, "head", time_out)
    coordinator = MemoryCoordinator(bench.cluster)
    requested: list[str] = []
    acquire = coordinator.acquire

    async def recording_acquire(resource: str) -> Grant:
        requested.append(resource)
        return await acquire(resource)

    monkeypatch.setattr(coordinator, "acquire", recording_acquire)
    isolated = bench.service(coordinator, ledger=cut_off, ticks=False)
    await isolated.start()
    await bench.signals.until(lambda: bench.signals.of("owned").count((0, False)) >= 1)
    other = bench.service(ticks=False)
    await other.start()
    await bench.decided(await append_registrations(bench))
    tries = len(attempts_s)
    await bench.signals.until(lambda: len(attempts_s) > tries + 3)
    assert requested == ["partition/0"]
    monkeypatch.setattr(cut_off, "head", bench.ledger.head)
    await stop_promptly(other)
    await bench.signals.until(lambda: len(requested) == 2)
    await stop_promptly(isolated)


async def test_lost_grant_is_released_without_waiting_for_the_feed():
    bench = ProcessingHarness()
    feed_is_up = asyncio.Event()

    async def failing_publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        if not feed_is_up.is_set():
            raise Unavailable("no broker")

    bench.feed.publish = failing_publish  # type: ignore[method-assign] # test stub
    service = bench.service()
    await service.start()
    await bench.decided(await append_registrations(bench))
    bench.cluster.owners["partition/0"].lost.set()
    await bench.signals.until(lambda: bench.signals.of("owned").count((0, True)) == 2)
    feed_is_up.set()
    await stop_promptly(service)


async def test_service_stops_cleanly_after_its_ticker_crashed(monkeypatch: pytest.MonkeyPatch):
    bench = ProcessingHarness()
    dead = asyncio.Event()

    async def acquire(resource: str) -> Grant:
        if resource == "ticker":
            dead.set()
            raise ZeroDivisionError("a defect")
        return await MemoryCoordinator.acquire(bench.coordinator, resource)

    monkeypatch.setattr(bench.coordinator, "acquire", acquire)
    service = bench.service()
    await service.start()
    await dead.wait()
    await bench.decided(await append_registrations(bench))
    await stop_promptly(service)
    assert bench.feed.out == list(range(1, 6))


async def test_drained_waits_for_the_end_of_the_log():
    bench = ProcessingHarness()
    service = bench.service(batch_max=2)
    await service.start()
    last = await append_registrations(bench, 30)
    await bench.decided(0)
    await service.drained()
    assert await bench.next_offset() == last + 1
    await stop_promptly(service)


async def test_service_reports_the_usage_of_the_fullest_relay_buffer(monkeypatch: pytest.MonkeyPatch):
    bench, publishing, proceed = ProcessingHarness(partitions=2), asyncio.Event(), asyncio.Event()
    original = bench.feed.publish

    async def publish(partition: int, facts: Sequence[NumberedFact], next_offset: int) -> None:
        publishing.set()
        await proceed.wait()
        await original(partition, facts, next_offset)

    monkeypatch.setattr(bench.feed, "publish", publish)
    service = bench.service()
    used, capacity = service.bounded()["relay_buffer_facts"]
    assert (used(), capacity()) == (0, limits.RELAY_BUFFER_MAX), "nothing is owned yet"
    await service.start()
    await bench.decided(await append_registrations(bench, 1))
    await publishing.wait()
    await bench.decided(await append_registrations(bench, 5))
    assert used() >= 5
    proceed.set()
    await stop_promptly(service)
    assert used() == 0


async def test_service_runs_the_ticker_repeatedly():
    bench = ProcessingHarness()
    service = bench.service(tick_interval_s=0.0)
    await service.start()
    await bench.signals.until(lambda: len(bench.signals.of("ticked")) >= 3)
    await stop_promptly(service)
    assert replace(service).tick_interval_s == 0.0
