"""`Turns` lets the partitions of one process run their batches one at a time, with a bounded wait."""

import asyncio

import pytest

from tests.support.outages import in_simulated_time
from veltrix.services.processing.turns import TURN_WAIT_S, Turns


async def run_batch(turns, takes_s):
    """Hold a turn for `takes_s`. Return whether the batch had to wait, and for how many seconds."""
    now = asyncio.get_running_loop().time
    started_s = now()
    async with turns.take() as has_waited:
        waited_s = round(now() - started_s, 3)
        await asyncio.sleep(takes_s)
    return has_waited, waited_s


@pytest.mark.parametrize(("first_s", "waits_s"), [(0.01, [0.01, 0.02]), (60, [TURN_WAIT_S] * 2)])
@in_simulated_time
async def test_partitions_wait_for_each_other_but_not_for_a_stalled_one(first_s, waits_s):
    turns = Turns()
    waits = await asyncio.gather(*(run_batch(turns, takes_s) for takes_s in (first_s, 0.01, 0.01)))
    assert waits == [(False, 0), *((True, wait_s) for wait_s in waits_s)]
    assert await run_batch(turns, 0) == (False, 0)


@in_simulated_time
async def test_cancelling_running_and_waiting_batches_frees_the_turn():
    turns = Turns()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(
            asyncio.gather(run_batch(turns, 60), run_batch(turns, 60), return_exceptions=True), 0.01
        )
    assert await run_batch(turns, 0) == (False, 0)
