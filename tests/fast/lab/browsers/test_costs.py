"""Tests of `Lockstep`, which moves all simulated visitors through the same checkout step together.

This lets a load test attribute the server's CPU time to each step. The fake server here charges a fixed cost
per request.
"""

import asyncio
from types import SimpleNamespace

from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.costs import Lockstep

CPU_S_PER_REQUEST = {Step.EVENT_PAGE: 1, Step.FILES: 10, Step.ORDER: 100}


async def test_cpu_time_is_attributed_per_step_with_at_most_100_concurrent_requests():
    """All 250 visitors load the event page. Half of them also order once and load static files twice."""
    server = SimpleNamespace(used=0, in_flight=0, max_in_flight=0)

    async def cpu_s_after_mails(expected_mail_count):
        return server.used

    # `Lockstep` reads `meter.processes.cpu_s` before a step, and `meter.cpu_s` after it.
    meter = SimpleNamespace(processes=SimpleNamespace(cpu_s=lambda: server.used), cpu_s=cpu_s_after_mails)
    lockstep = Lockstep(meter)

    async def run_visitor(steps):
        for step in steps:
            await lockstep.enter(step)
            server.in_flight += 1
            server.max_in_flight = max(server.max_in_flight, server.in_flight)
            await asyncio.sleep(0)
            server.in_flight -= 1
            server.used += CPU_S_PER_REQUEST[step]
        lockstep.leave()

    journeys = [[Step.EVENT_PAGE, Step.FILES, Step.ORDER, Step.FILES], [Step.EVENT_PAGE]] * 125
    # Visits without a result, for which no mails are expected.
    visits = [SimpleNamespace(result=None, decision=b"")] * len(journeys)
    await asyncio.gather(lockstep.run_all_steps(visits), *map(run_visitor, journeys))
    assert lockstep.cpu_s == {Step.EVENT_PAGE: 250, Step.FILES: 2_500, Step.ORDER: 12_500}
    assert server.max_in_flight == 100
