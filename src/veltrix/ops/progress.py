"""Detects stalled partitions for `veltrix doctor`.

A partition of the command log is stalled if it has unprocessed ("undecided") records and its offset in the
ledger does not advance.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from veltrix.config import Config
from veltrix.ops.findings import CheckResult, failed, ok, skipped
from veltrix.ops.records import open_log_and_ledger
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Ledger
from veltrix.ports.log import Log

POLL_COUNT: Final = 10
POLL_INTERVAL_S: Final = 0.5
"""A partition with undecided records must decide one between the first poll and the last."""
_CHECK_NAME: Final = "decisions"


@dataclass(frozen=True, slots=True)
class StalledPartition:
    """A partition that is stuck at `offset` with `waiting` undecided records."""

    partition: int
    offset: int
    waiting: int


async def examine_progress(config: Config) -> list[CheckResult]:
    """Check the partitions of a deployment."""
    try:
        async with open_log_and_ledger(config, write=False) as (log, ledger):
            return judge_progress(await find_stalled_partitions(log, ledger))
    except PortError as error:
        return [skipped(_CHECK_NAME, str(error), "fix log and ledger first")]


async def find_stalled_partitions(
    log: Log, ledger: Ledger, poll_interval_s: float = POLL_INTERVAL_S
) -> list[StalledPartition]:
    """Return the partitions whose backlog does not advance. Returns at once if there is no backlog."""
    stalled = await _read_backlogs(log, ledger, range(log.identity.partitions))
    for _ in range(POLL_COUNT):
        if not stalled:
            break
        await asyncio.sleep(poll_interval_s)
        current = await _read_backlogs(log, ledger, list(stalled))
        stalled = {
            partition: stall
            for partition, stall in current.items()
            if stall.offset == stalled[partition].offset
        }
    return list(stalled.values())


async def _read_backlogs(
    log: Log, ledger: Ledger, partitions: range | list[int]
) -> dict[int, StalledPartition]:
    backlogs = {}
    for partition in partitions:
        head = await ledger.head(partition)
        first, end = await log.bounds(partition)
        offset = first if head is None else head.next_offset
        if offset < end:
            backlogs[partition] = StalledPartition(partition, offset, end - offset)
    return backlogs


def judge_progress(stalled: list[StalledPartition]) -> list[CheckResult]:
    """Return a failure for each stalled partition, or a single success."""
    if not stalled:
        return [ok(_CHECK_NAME, "every partition decides what is in the log")]
    return [
        failed(
            f"{_CHECK_NAME} of partition {stall.partition}",
            f"none for {POLL_COUNT * POLL_INTERVAL_S:g} s, and {stall.waiting:,} records wait "
            f"from offset {stall.offset} on",
            "see processing's log: partition_stuck and partition_interrupted name the error. If the record "
            f"itself is the cause, run: veltrix record skip {stall.partition} {stall.offset}",
        )
        for stall in stalled
    ]
