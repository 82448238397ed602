"""`veltrix doctor` names each partition that decides nothing although records wait."""

from __future__ import annotations

from typing import Any

from tests.support.processing.bench import Bench
from veltrix.ops.findings import State
from veltrix.ops.progress import LOOKS, Standing, judge_progress, standing
from veltrix.ops.records import skip_record
from veltrix.ports.ledger import Term


async def test_a_partition_that_stands_still_is_named_with_its_record():
    """Idle partitions are well; so is one that lags but moves."""
    bench = Bench(partitions=3)
    for partition in (1, 2):
        await bench.append(*[b"garbage"] * (LOOKS + 5), partition=partition)
    honest = bench.ledger.head

    async def head(partition: int) -> Any:
        bench.ledger.head = honest
        if partition == 2:  # another process decides it, one record after the other
            await decide_one(bench, partition)
        found = await honest(partition)
        bench.ledger.head = head
        return found

    bench.ledger.head = head
    found = await standing(bench.log, bench.ledger, look_s=0)
    assert found == [Standing(1, 0, LOOKS + 5)]
    [result] = judge_progress(found)
    assert result.state is State.FAILED
    assert "15 records wait from offset 0 on" in result.said
    assert "veltrix record skip 1 0" in result.remedy


async def decide_one(bench: Bench, partition: int) -> None:
    """Decide the next record of a partition."""
    head = await bench.ledger.take_over(partition, Term(1, 1), "owner", bench.log.identity)
    await skip_record(bench.log, bench.ledger, partition, head.next_offset, "")


async def test_nothing_that_waits_is_well():
    """One line for all partitions, at once."""
    bench = Bench(partitions=3)
    found = await standing(bench.log, bench.ledger, look_s=3_600)
    assert [result.state for result in judge_progress(found)] == [State.OK]
