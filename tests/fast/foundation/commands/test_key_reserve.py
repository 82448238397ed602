"""An empty reserve of keys must not change the order of the registrations that wait for it."""

import asyncio
import random
from itertools import count

import pytest

from veltrix.foundation.commands.key_reserve import KeyReserve


class SlowVault:
    def __init__(self, rng):
        self.rng, self.numbers = rng, count()

    async def reserve(self, size):
        for _ in range(self.rng.randrange(1, 6)):
            await asyncio.sleep(0)
        return [(f"key_{next(self.numbers)}", b"") for _ in range(size)]


@pytest.mark.parametrize("seed", range(10))
async def test_callers_continue_in_order_of_arrival_each_with_its_own_key(seed):
    rng = random.Random(seed)
    reserve = KeyReserve(SlowVault(rng), block=rng.randrange(1, 20), low=0)
    served, callers = [], []

    async def take(number):
        key = await reserve.take()
        served.append(number)
        return key

    while len(callers) < 200:
        for _ in range(rng.randrange(6)):
            callers.append(asyncio.create_task(take(len(callers))))
        await asyncio.sleep(0)

    assert len(set(await asyncio.gather(*callers))) == len(callers)
    assert served == sorted(served)
