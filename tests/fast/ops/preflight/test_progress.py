"""Tests that `veltrix doctor` reports stalled partitions of the command log, which have pending records but
make no progress.

The doctor polls each partition's head, the processed offset stored in the ledger database, `POLL_COUNT` (10)
times.
"""

from __future__ import annotations

from typing import Any

from tests.support.processing.harness import ProcessingHarness
from veltrix.ops.findings import State
from veltrix.ops.progress import POLL_COUNT, StalledPartition, find_stalled_partitions, judge_progress
from veltrix.ops.records import skip_record
from veltrix.ports.ledger import Term


async def test_only_the_stalled_partition_is_reported():
    """Partition 0 is idle, 1 is stalled, and 2 lags but makes progress."""
    harness = ProcessingHarness(partitions=3)
    for partition in (1, 2):
        await harness.append(*[b"garbage"] * (POLL_COUNT + 5), partition=partition)
    original_head = harness.ledger.head

    async def advancing_head(partition: int) -> Any:
        harness.ledger.head = original_head
        if partition == 2:  # advances by one record per poll
            await process_next_record(harness, partition)
        current_head = await original_head(partition)
        harness.ledger.head = advancing_head
        return current_head

    harness.ledger.head = advancing_head
    stalled = await find_stalled_partitions(harness.log, harness.ledger, poll_interval_s=0)
    assert stalled == [StalledPartition(partition=1, offset=0, waiting=POLL_COUNT + 5)]
    [result] = judge_progress(stalled)
    assert result.state is State.FAILED
    assert "15 records wait from offset 0 on" in result.said
    assert "veltrix record skip 1 0" in result.remedy


async def process_next_record(harness: ProcessingHarness, partition: int) -> None:
    """Advance the partition by one record."""
    head = await harness.ledger.take_over(partition, Term(epoch=1, revision=1), "owner", harness.log.identity)
    await skip_record(harness.log, harness.ledger, partition, head.next_offset, "")


async def test_idle_partitions_pass_without_waiting():
    harness = ProcessingHarness(partitions=3)
    stalled = await find_stalled_partitions(harness.log, harness.ledger, poll_interval_s=3_600)
    assert [result.state for result in judge_progress(stalled)] == [State.OK]
