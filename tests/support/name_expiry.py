"""Helpers for the expiry of names."""

import asyncio

from tests.support.clock import wall_clock
from tests.support.series.priced_series import accepted
from tests.support.series.series import advance_clock_to
from veltrix.domain import limits

MARCH = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}


async def pass_days(days):
    """Let these days and an hour pass, so that the hourly check for expired names runs."""
    asyncio.get_running_loop().skip(days * 86_400 + 3_600)
    await asyncio.sleep(10)


async def shift_clocks(days):
    """Change the date on all clocks, although no time has passed."""
    wall_clock.advance(days * limits.DAY_MS)
    await pass_days(0)


async def skip_to(platform, day):
    advance_clock_to(platform, f"{day}T12:00")
    await pass_days(0)


async def expiry_setting(platform):
    return accepted(await platform.organizer.get("/v1/name-expiry"))


async def let_names_expire(platform, months=6):
    accepted(await platform.organizer.put("/v1/name-expiry", json={"months": months}))
    await asyncio.sleep(5)


async def run_batch(platform):
    await let_names_expire(platform)
    await pass_days(limits.NAME_EXPIRY_NOTICE_DAYS)


async def count_names(platform, months=6):
    job = accepted(await platform.organizer.post("/v1/name-expiry/counts", json={"months": months}))
    await asyncio.sleep(5)
    return accepted(await platform.organizer.get(f"/v1/jobs/{job['id']}"))["counts"]
