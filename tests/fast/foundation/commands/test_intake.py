"""Overload slows everybody and starves nobody. Each request takes virtual time, as its handler would."""

import asyncio
import random
from collections import defaultdict
from itertools import pairwise

import pytest

from veltrix.domain import limits
from veltrix.foundation.commands.intake import OVERDUE_PER_STEP, Intake, Stage

WORK_S = 0.001


@pytest.mark.parametrize("seed", range(5))
async def test_no_request_waits_beyond_the_limit_and_orders_keep_their_order(seed):
    """Other work fills each step, so that the queues' usual pace is far below the rate of arrivals."""
    rng, loop, intake = random.Random(seed), asyncio.get_running_loop(), Intake()
    intake.other_requests = 1
    weights = [rng.uniform(0.2, 1) for _ in Stage]
    step_s = rng.uniform(0.1, 0.3)
    waits_s, started = defaultdict(list), defaultdict(list)

    async def request(number, stage, event):
        arrived_s = loop.time()
        await intake.wait_to_be_read(stage, "", event)
        if stage is Stage.ORDER:
            await intake.wait_for_turn(event)
            started[event].append(number)
        waits_s[stage].append(loop.time() - arrived_s)
        loop.skip(WORK_S)

    requests, until_s = [], loop.time() + 4 * limits.INTAKE_WAIT_MAX_S
    while loop.time() < until_s or not all(task.done() for task in requests):
        for stage in rng.choices(list(Stage), weights, k=rng.randrange(200) if loop.time() < until_s else 0):
            event = rng.choices(["evt_rush", "evt_other", f"evt_{len(requests)}"], [50, 5, 1])[0]
            requests.append(asyncio.create_task(request(len(requests), stage, event)))
        loop.skip(step_s)
        await asyncio.sleep(0)

    assert max(waits_s[Stage.OTHER]) >= limits.INTAKE_WAIT_MAX_S, "the load is too low for this test"
    longest_step_s = step_s + len(Stage) * OVERDUE_PER_STEP * WORK_S
    for stage in Stage:
        late_steps = 4 if stage is Stage.ORDER else 2  # in each queue, one to be released and one to resume
        assert max(waits_s[stage]) <= limits.INTAKE_WAIT_MAX_S + late_steps * longest_step_s, stage
    assert all(numbers == sorted(numbers) for numbers in started.values())


@pytest.mark.parametrize("seed", range(3))
async def test_crowd_beyond_capacity_is_deferred_and_everybody_gets_through(seed):
    """Served all together, the crowd would wait over 30 s at each stage, and browsers would give up."""
    rng, loop, intake = random.Random(seed), asyncio.get_running_loop(), Intake()
    intake.other_requests = 1
    crowd, work_s = rng.randrange(8_000, 10_000), 4 * WORK_S
    waits_s, returns_s = defaultdict(list), []

    async def request(stage):
        sent_s = loop.time()
        may_start = await intake.wait_to_be_read(stage, "", "evt_rush")
        waits_s[stage].append(loop.time() - sent_s)
        loop.skip(work_s if may_start else work_s / 10)
        return may_start

    async def visit():
        while not await request(Stage.ARRIVAL):
            pause_s = intake.schedule_return()
            assert 1 <= pause_s <= limits.PAGE_RETRY_MAX_S
            returns_s.append(loop.time() + pause_s)
            await asyncio.sleep(pause_s)
        for stage in (Stage.OTHER, Stage.ORDER, Stage.RESULT):
            assert await request(stage), "only new visitors are deferred"

    await asyncio.gather(*(visit() for _ in range(crowd)))

    assert crowd * work_s > 3 * limits.INTAKE_WAIT_MAX_S, "the load is too low for this test"
    longest_s = {stage.name: max(waits_s[stage]) for stage in Stage}
    assert max(longest_s.values()) < 2 * limits.INTAKE_WAIT_MAX_S, longest_s
    assert returns_s
    assert all(later_s > earlier_s - 1 for earlier_s, later_s in pairwise(returns_s)), "in whole seconds"
