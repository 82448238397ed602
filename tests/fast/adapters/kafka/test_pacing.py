"""Bursts of appends grow with the load, and a lone client never waits. The broker is a fake."""

import asyncio
import random
from itertools import count
from types import SimpleNamespace

import pytest

from veltrix.adapters.kafka import KafkaSettings, appender
from veltrix.ports.log import Record

ROUND_TRIP_S = 0.005


@pytest.fixture
def bursts():
    return []


@pytest.fixture
async def append(monkeypatch, bursts):
    """A function that appends a record, and returns its offset and how long the append took."""
    loop, offsets, unsent = asyncio.get_running_loop(), count(), []

    class Producer:
        def __init__(self, _config, on_delivered, *_):
            self.delivered, self._on_delivered = [], on_delivered

        def produce(self, *_, on_delivery, **__):
            if not unsent:
                loop.call_later(ROUND_TRIP_S, self._acknowledge)
            unsent.append(on_delivery)

        def _acknowledge(self):
            bursts.append(len(unsent))
            while unsent:
                unsent.pop(0)(None, SimpleNamespace(offset=lambda: next(offsets), timestamp=lambda: (0, 0)))
            burst, self.delivered = self.delivered, []
            self._on_delivered(burst)

    monkeypatch.setattr(appender, "PolledProducer", Producer)
    log = appender.Appender(KafkaSettings(("broker",)), "commands", partitions=1)

    async def append():
        began_s = loop.time()
        appended = await log.append(0, Record(b"order"))
        return appended.offset, loop.time() - began_s

    return append


async def crowd(append, rate_per_s, seconds):
    rng, appends = random.Random(1), []
    for _ in range(rate_per_s * seconds):
        await asyncio.sleep(rng.expovariate(rate_per_s))
        appends.append(asyncio.create_task(append()))
    return await asyncio.gather(*appends)


async def test_lone_client_never_pauses_even_after_a_crowd(append):
    await crowd(append, 500, seconds=1)
    await asyncio.sleep(appender.PAUSE_MAX_S)
    assert max([(await append())[1] for _ in range(100)]) < 1.1 * ROUND_TRIP_S


@pytest.mark.parametrize("rate_per_s", [200, 1000])
async def test_crowd_shares_few_bursts_in_order_and_waits_at_most_one_pause(append, bursts, rate_per_s):
    offsets, waits_s = zip(*await crowd(append, rate_per_s, seconds=2), strict=True)
    assert offsets == tuple(range(2 * rate_per_s))
    assert len(bursts) < 2 * 30  # without pauses, there are up to 200 a second
    assert max(waits_s) < appender.PAUSE_MAX_S + 2 * ROUND_TRIP_S


async def test_full_burst_does_not_wait_for_the_end_of_a_pause(append):
    for _ in range(3):
        results = await asyncio.gather(*(append() for _ in range(appender.FULL_BURST)))
        assert max(wait_s for _, wait_s in results) < 1.1 * ROUND_TRIP_S
