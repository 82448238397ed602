"""Measuring each step of a visit alone."""

import asyncio
from types import SimpleNamespace

from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.costs import Lockstep

COSTS = {Step.EVENT_PAGE: 1, Step.FILES: 10, Step.ORDER: 100}


async def test_each_step_is_charged_with_its_own_work():
    """People take different ways, and no more than 100 ask at a time."""
    server = SimpleNamespace(used=0, asking=0, most=0)

    async def settled(mails):
        return server.used

    lockstep = Lockstep(SimpleNamespace(processes=SimpleNamespace(cpu_s=lambda: server.used), cpu_s=settled))

    async def person(steps):
        for step in steps:
            await lockstep.enter(step)
            server.asking += 1
            server.most = max(server.most, server.asking)
            await asyncio.sleep(0)
            server.asking -= 1
            server.used += COSTS[step]
        lockstep.leave()

    ways = [[Step.EVENT_PAGE, Step.FILES, Step.ORDER, Step.FILES], [Step.EVENT_PAGE]] * 125
    visits = [SimpleNamespace(result=None, decision=b"")] * len(ways)
    await asyncio.gather(lockstep.conduct(visits), *map(person, ways))
    assert lockstep.cpu_s == {Step.EVENT_PAGE: 250, Step.FILES: 2_500, Step.ORDER: 12_500}
    assert server.most == 100
