"""Tests of `StandstillWatch`, which reports a partition of the command log that keeps failing at one record.

The report needs repeated failures over `STANDSTILL_S`, and is cleared when the offset stored in the ledger
(database) advances. The tests use in-memory stores and a manual clock.
"""

from __future__ import annotations

from collections import Counter

from tests.support.domain.partition import event_spec
from tests.support.processing.harness import ProcessingHarness
from veltrix.domain import limits
from veltrix.observability.logging import captured
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.services.processing.standstill import StandstillWatch

STANDSTILL_MS = round(limits.STANDSTILL_S * 1000)


class WatchHarness:
    """A `StandstillWatch` on one partition, with a count of its change callbacks."""

    def __init__(self) -> None:
        self.processing = ProcessingHarness()
        self.changes = 0
        self.watch = StandstillWatch(
            self.processing.log, self.processing.ledger, self.processing.clock, self.changed
        )

    def changed(self) -> None:
        self.changes += 1

    async def check_after(self, *pauses_ms: int) -> dict[int, str]:
        """Run the watch after each pause and return the stuck partitions."""
        for pause_ms in pauses_ms:
            self.processing.clock.ms += pause_ms
            await self.watch.check()
        return self.watch.stuck


async def harness_with_pending_records() -> WatchHarness:
    """Return a harness whose log has three undecided records."""
    harness = WatchHarness()
    harness.processing.partition.create(event_spec())
    await harness.processing.append_partition_commands()
    return harness


async def test_repeated_failure_at_one_record_is_reported_once_with_the_remedy():
    harness = await harness_with_pending_records()
    harness.watch.record_failure(0, Unavailable("the first error"))
    assert await harness.check_after(0, STANDSTILL_MS - 1) == {}
    harness.watch.record_failure(0, Unavailable("the server crashed"))
    with captured() as lines:
        stuck = await harness.check_after(1, 1_000)
    assert stuck[0].startswith("record 0 cannot be decided: the server crashed. Repair what this names.")
    assert stuck[0].endswith("veltrix record skip 0 0")
    assert [line["message"] for line in lines] == ["partition_stuck"]
    assert harness.changes == 1


async def test_report_is_cleared_once_the_partition_advances():
    harness = await harness_with_pending_records()
    harness.watch.record_failure(0, Unavailable("the server crashed"))
    await harness.check_after(0)
    harness.watch.record_failure(0, Unavailable("the server crashed"))
    assert await harness.check_after(STANDSTILL_MS)
    await harness.processing.run_until_decided(await harness.processing.processor(), 0)
    with captured() as lines:
        assert await harness.check_after(0) == {}
    assert [line["message"] for line in lines] == ["partition_moves_again"]
    assert harness.changes == 2


async def test_idle_partition_is_not_reported_after_a_transient_failure():
    harness = await harness_with_pending_records()
    harness.watch.record_failure(0, Unavailable("a failover"))
    await harness.processing.run_until_decided(await harness.processing.processor(), 2)
    assert await harness.check_after(0, STANDSTILL_MS, STANDSTILL_MS) == {}


async def test_ledger_outage_restarts_the_standstill_timer():
    harness = await harness_with_pending_records()
    harness.watch.record_failure(0, Unavailable("no primary"))
    await harness.check_after(0)
    original_head, harness.processing.ledger.head = harness.processing.ledger.head, unavailable_head
    assert await harness.check_after(STANDSTILL_MS, STANDSTILL_MS) == {}
    harness.processing.ledger.head = original_head
    await harness.check_after(0)
    harness.watch.record_failure(0, Unavailable("the server crashed"))
    assert await harness.check_after(STANDSTILL_MS - 1) == {}
    assert await harness.check_after(1)


async def test_single_failure_is_not_reported():
    """The next owner may be cut off from the ledger. Skipping the record would lose a valid request."""
    harness = await harness_with_pending_records()
    harness.watch.record_failure(0, Unavailable("a failover"))
    assert await harness.check_after(0, STANDSTILL_MS, STANDSTILL_MS) == {}


async def unavailable_head(_: int) -> None:
    raise Unavailable("no primary")


async def test_service_reports_a_stuck_partition_and_recovers_without_restart(monkeypatch):
    monkeypatch.setattr(limits, "BACKOFF_MIN_S", 0.001)
    monkeypatch.setattr(limits, "LAG_POLL_S", 0.001)
    monkeypatch.setattr(limits, "STANDSTILL_S", 0.0)
    harness = ProcessingHarness()
    harness.partition.create(event_spec())
    last = await harness.append_partition_commands()
    harness.ledger.refuse = lambda _: Rejected("a defect of the ledger")
    service = harness.service()
    with captured() as lines:
        await service.start()
        await harness.metrics.until(lambda: ("partitions_failed", 1) in harness.metrics.seen)
        await harness.metrics.until(lambda: len(harness.metrics.calls_to("owned")) > 20)
    logged = Counter(line["message"] for line in lines if line["level"] != "debug")
    logged.pop("ticker_elected", None)
    assert logged == {
        **dict.fromkeys(("commit_rejected", "partition_interrupted", "partition_stuck"), 1),
        "partition_taken": 2,
    }, "repeated failures must not repeat log lines"
    assert "a defect of the ledger" in service.stuck[0]
    assert not service.failed, "registration goes on accepting"
    harness.ledger.refuse = lambda _: None
    await harness.wait_until_decided(last)
    await harness.metrics.until(lambda: harness.metrics.calls_to("partitions_failed")[-1] == (0,))
    assert not service.stuck
    await service.stop()
