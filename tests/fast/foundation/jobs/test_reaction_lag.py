"""Tests that a reaction which stops reading is a problem, and that a quiet one is not."""

import asyncio

from tests.support.observability.samples import total
from tests.support.outages import in_simulated_time, simulated_platform
from veltrix.app.problems.services import check_work
from veltrix.domain import limits
from veltrix.foundation.jobs.reaction_lag import ReactionLag
from veltrix.observability.metrics import Metrics
from veltrix.services.registration import work_monitor


@in_simulated_time
async def test_only_a_stuck_reaction_lags_and_only_for_time_that_was_observed():
    metrics = Metrics()
    async with simulated_platform(meters=metrics) as platform:
        stores = platform.service.foundation.stores
        lag = ReactionLag(stores.reactions)

        async def problems(lag):
            return [found.problem async for found in check_work(stores.stalls, lag, platform.clock)]

        (task,) = (task for task in platform.service._tasks if task.get_name().endswith("reaction-refunds"))
        task.cancel()
        await platform.open_event()
        await asyncio.sleep(limits.STALLED_AFTER_S + 2 * work_monitor.MONITOR_INTERVAL_S)
        assert await problems(lag) == ["the reaction refunds is behind: by 150 s"]
        assert await problems(ReactionLag(stores.reactions)) == [], (
            "a new process has had no time to catch up"
        )
        assert total(metrics, "veltrix_reaction_lag_seconds", reaction="refunds") > limits.STALLED_AFTER_S
        assert total(metrics, "veltrix_reaction_lag_seconds", reaction="visits") == 0
