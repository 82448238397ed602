"""Measuring keeps away from a rush, and the published recovery times are those of the manual."""

import asyncio
import re

import pytest

from tests.support.paths import ROOT
from veltrix.lab.calibration import machine
from veltrix.lab.calibration.guard import Activity, RushError, unless_rush
from veltrix.lab.rehearsal.faults import BY_NAME
from veltrix.planning.inputs import Recovery

CALM, ORDERS, PAGES = (3, 0.05), (500, 0.0), (0, 0.9)


def platform(*seconds):
    """Reads a platform that takes so many commands and so much CPU time in each second, and then rests."""
    totals, upcoming = [Activity(0, 0, 0)], [(0, 0), *seconds]

    async def read():
        commands, cpu_s = upcoming.pop(0) if upcoming else CALM
        totals.append(Activity(totals[-1].at_s + 1, totals[-1].commands + commands, totals[-1].cpu_s + cpu_s))
        return totals[-1]

    return read


@pytest.mark.parametrize("rush", [ORDERS, PAGES])
@pytest.mark.parametrize(("calm_s", "expected"), [(0, []), (3, ["began", "ended"])])
async def test_a_rush_prevents_or_ends_the_work(rush, calm_s, expected):
    """Also one of people who only read pages."""
    happened = []

    async def work():
        happened.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            happened.append("ended")

    with pytest.raises(RushError):
        await unless_rush(platform(*[CALM] * calm_s, rush), work, every_s=0.001)
    assert happened == expected


async def test_everyday_use_does_not_prevent_it():
    """The result is the work's."""
    assert await unless_rush(platform(), lambda: asyncio.sleep(0.005, "costs"), every_s=0.001) == "costs"


def test_the_published_times_are_the_longest_of_the_manual():
    """Change `Recovery` when the table is measured again."""
    manual = (ROOT / "docs/operators/recovery.md").read_text("utf-8")

    def longest_s(faults):
        rows = [
            re.search(rf"^\| {re.escape(BY_NAME[fault].says)} \|.*", manual, re.MULTILINE)[0]
            for fault in faults
        ]
        return max(float(row.split("|")[4].split("/")[-1]) for row in rows)

    assert Recovery() == Recovery(longest_s(machine._PROCESS_FAULTS), longest_s(machine._NODE_FAULTS))
