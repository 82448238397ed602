"""`veltrix doctor` reports stalled partitions, which have pending log records but make no progress."""

from __future__ import annotations

from typing import Any

from tests.support.processing.bench import ProcessingHarness
from veltrix.ops.findings import State
from veltrix.ops.progress import LOOKS, Standing, judge_progress, standing
from veltrix.ops.records import skip_record
from veltrix.ports.ledger import Term


async def test_only_the_stalled_partition_is_reported():
    """Partition 0 is idle, 1 is stalled, and 2 lags but makes progress."""
    bench = ProcessingHarness(partitions=3)
    for partition in (1, 2):
        await bench.append(*[b"garbage"] * (LOOKS + 5), partition=partition)
    original_head = bench.ledger.head

    async def head(partition: int) -> Any:
        bench.ledger.head = original_head
        if partition == 2:  # another process decides it, one record after the other
            await decide_one(bench, partition)
        current_head = await original_head(partition)
        bench.ledger.head = head
        return current_head

    bench.ledger.head = head
    stalled = await standing(bench.log, bench.ledger, look_s=0)
    assert stalled == [Standing(1, 0, LOOKS + 5)]
    [result] = judge_progress(stalled)
    assert result.state is State.FAILED
    assert "15 records wait from offset 0 on" in result.said
    assert "veltrix record skip 1 0" in result.remedy


async def decide_one(bench: ProcessingHarness, partition: int) -> None:
    """Decide the next record of a partition."""
    head = await bench.ledger.take_over(partition, Term(1, 1), "owner", bench.log.identity)
    await skip_record(bench.log, bench.ledger, partition, head.next_offset, "")


async def test_idle_partitions_pass_without_waiting():
    bench = ProcessingHarness(partitions=3)
    stalled = await standing(bench.log, bench.ledger, look_s=3_600)
    assert [result.state for result in judge_progress(stalled)] == [State.OK]
