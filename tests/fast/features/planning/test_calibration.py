"""The server benchmark (calibration) does not run during a rush of traffic, and the planner's recovery
times match the manual.
"""

import asyncio

import pytest

from tests.support.paths import ROOT
from veltrix.features.planning.inputs import Recovery
from veltrix.lab.calibration.guard import Activity, RushError, unless_rush

# Activity in one second, as (commands, CPU seconds): normal load, a rush of orders, a rush of page views.
CALM, ORDER_RUSH, PAGE_VIEW_RUSH = (3, 0.05), (500, 0.0), (0, 0.9)


def activity_reader(*samples):
    """Return a reader that reports one (commands, CPU seconds) sample per call, and then `CALM`."""
    totals = [Activity(at_s=0, commands=0, cpu_s=0)]
    upcoming = [(0, 0), *samples]  # the first reading is only the baseline

    async def read():
        commands, cpu_s = upcoming.pop(0) if upcoming else CALM
        totals.append(Activity(totals[-1].at_s + 1, totals[-1].commands + commands, totals[-1].cpu_s + cpu_s))
        return totals[-1]

    return read


@pytest.mark.parametrize("rush", [ORDER_RUSH, PAGE_VIEW_RUSH])
@pytest.mark.parametrize(("calm_s", "expected"), [(0, []), (3, ["began", "ended"])])
async def test_rush_of_orders_or_page_views_prevents_or_cancels_the_work(rush, calm_s, expected):
    steps = []

    async def work():
        steps.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            steps.append("ended")

    with pytest.raises(RushError):
        await unless_rush(activity_reader(*[CALM] * calm_s, rush), work, every_s=0.001)
    assert steps == expected


async def test_work_completes_under_normal_load():
    assert (
        await unless_rush(activity_reader(), lambda: asyncio.sleep(0.005, "costs"), every_s=0.001) == "costs"
    )


def test_manual_states_the_default_recovery_times():
    manual = " ".join((ROOT / "docs/operators/recovery.md").read_text("utf-8").split())
    defaults = Recovery()
    assert f"{defaults.process_s} s for a lost process, and of {defaults.node_s} s for a lost host" in manual
