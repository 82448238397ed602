"""Limits how often each service wakes while it has nothing to do.

Every wake-up of every process takes CPU from the buyers on the same host. If a test fails, its message lists
the lines that set the timers: wait there for an event instead.
"""

import asyncio

import pytest

from tests.support.messaging.harness import message_harness
from tests.support.wakeups import count_wakeups
from veltrix.app.http_server import connections_of, serve_http
from veltrix.observability.metrics import NullMetrics

MINUTE_S = 60


@pytest.mark.parametrize(
    ("service", "wakeups_max"), [("registration", 260), ("processing", 250), ("notification", 120)]
)
async def test_wakeups_in_an_idle_minute(service, wakeups_max):
    """The processing service has one partition, and includes the ticker."""
    async with message_harness() as harness:
        await harness.register("Ada")
        await asyncio.sleep(MINUTE_S)
        stops = {
            "registration": harness.platform.service.stop,
            "processing": harness.platform.stop_processing,
            "notification": harness.notification.stop,
        }
        for name, stop in stops.items():
            if name != service:
                await stop()
        wakeups = await count_wakeups(MINUTE_S)
    assert 0 < wakeups.total() <= wakeups_max, wakeups.most_common()


async def test_wakeups_of_an_idle_http_server():
    """It refreshes its date and samples the loop's lag each second, and checks its connections."""
    metrics = NullMetrics()
    async with serve_http(None, [], 100, metrics, connections_of(None, metrics)):
        wakeups = await count_wakeups(MINUTE_S)
    assert 0 < wakeups.total() <= 2.5 * MINUTE_S, wakeups.most_common()
