"""Detects stalled partitions for `veltrix doctor`: those with log records that are not being decided."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from veltrix.config import Config
from veltrix.ops.findings import CheckResult, failed, ok, skipped
from veltrix.ops.records import opened_records
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Ledger
from veltrix.ports.log import Log

LOOKS: Final = 10
LOOK_S: Final = 0.5
"""A partition with undecided records must decide one between the first poll and the last."""
_NAME: Final = "decisions"


@dataclass(frozen=True, slots=True)
class Standing:
    """A partition that is stuck at `offset` with `waiting` undecided records."""

    partition: int
    offset: int
    waiting: int


async def examine_progress(config: Config) -> list[CheckResult]:
    """Check the partitions of a deployment."""
    try:
        async with opened_records(config, write=False) as (log, ledger):
            return judge_progress(await standing(log, ledger))
    except PortError as error:
        return [skipped(_NAME, str(error), "fix log and ledger first")]


async def standing(log: Log, ledger: Ledger, look_s: float = LOOK_S) -> list[Standing]:
    """Return the partitions whose backlog does not advance. Returns at once if there is no backlog."""
    stalled = await _waiting(log, ledger, range(log.identity.partitions))
    for _ in range(LOOKS):
        if not stalled:
            break
        await asyncio.sleep(look_s)
        current = await _waiting(log, ledger, list(stalled))
        stalled = {
            partition: stall
            for partition, stall in current.items()
            if stall.offset == stalled[partition].offset
        }
    return list(stalled.values())


async def _waiting(log: Log, ledger: Ledger, partitions: range | list[int]) -> dict[int, Standing]:
    backlogs = {}
    for partition in partitions:
        head = await ledger.head(partition)
        first, end = await log.bounds(partition)
        offset = first if head is None else head.next_offset
        if offset < end:
            backlogs[partition] = Standing(partition, offset, end - offset)
    return backlogs


def judge_progress(stalled: list[Standing]) -> list[CheckResult]:
    """Return a failure for each stalled partition, or a single success."""
    if not stalled:
        return [ok(_NAME, "every partition decides what is in the log")]
    return [
        failed(
            f"{_NAME} of partition {stall.partition}",
            f"none for {LOOKS * LOOK_S:g} s, and {stall.waiting:,} records wait "
            f"from offset {stall.offset} on",
            "see processing's log: partition_stuck and partition_interrupted name the error. If the record "
            f"itself is the cause, run: veltrix record skip {stall.partition} {stall.offset}",
        )
        for stall in stalled
    ]
