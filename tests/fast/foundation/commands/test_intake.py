"""Overload slows everybody and starves nobody. Each request takes virtual time, as its handler would."""

import asyncio
import random
from collections import defaultdict

import pytest

from veltrix.foundation.commands.intake import INTAKE_WAIT_MAX_S, OVERDUE_PER_STEP, Intake, Stage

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

    requests, until_s = [], loop.time() + 4 * INTAKE_WAIT_MAX_S
    while loop.time() < until_s or not all(task.done() for task in requests):
        for stage in rng.choices(list(Stage), weights, k=rng.randrange(200) if loop.time() < until_s else 0):
            event = rng.choices(["evt_rush", "evt_other", f"evt_{len(requests)}"], [50, 5, 1])[0]
            requests.append(asyncio.create_task(request(len(requests), stage, event)))
        loop.skip(step_s)
        await asyncio.sleep(0)

    assert max(waits_s[Stage.ARRIVAL]) >= INTAKE_WAIT_MAX_S, "the load is too low for this test"
    longest_step_s = step_s + len(Stage) * OVERDUE_PER_STEP * WORK_S
    for stage in Stage:
        late_steps = 4 if stage is Stage.ORDER else 2  # in each queue, one to be released and one to resume
        assert max(waits_s[stage]) <= INTAKE_WAIT_MAX_S + late_steps * longest_step_s, stage
    assert all(numbers == sorted(numbers) for numbers in started.values())
