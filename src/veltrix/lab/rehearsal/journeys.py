"""Buys tickets in simulated browsers during a fault rehearsal, and measures how long the buyers wait."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load.options import SINGLES_ONLY, Gaps, LoadOptions
from veltrix.lab.load.progress import ProgressListener
from veltrix.lab.rehearsal.interruptions import StatusCallback
from veltrix.lab.rehearsal.stage import Stage

WAIT_GOAL_S: Final = 3.0
"""The longest that a buyer should wait without a fault."""
_TRIAL_WAIT_MAX_S: Final = WAIT_GOAL_S / 2
"""A short trial must leave room for the outliers of a long run, and for the work of a failover."""
_CAPACITY: Final = 100_000
_TIME_ON_PAYMENT_PAGE_S: Final = 2.0
_BROWSER_TIMEOUT_S: Final = 90.0


async def open_free_event(stage: Stage, **changes: object) -> str:
    """Open an event with free tickets, and return its id."""
    ticket_types = [{"key": "ticket", "title": "Ticket", "pools": ["seats"]}]
    return await stage.shop().open_event(
        _CAPACITY, categories=ticket_types, payment=None, refund_steps=[], **changes
    )


async def open_paid_event(stage: Stage, **changes: object) -> str:
    """Open an event whose tickets are paid online, and return its id."""
    return await stage.shop().open_event(_CAPACITY, payment={"online": {}}, **changes)


async def browse(
    stage: Stage,
    load: LoadOptions,
    event: str | None,
    progress: ProgressListener | None = None,
    admit: Callable[[Visit], bool] | None = None,
    *,
    standstill_s: float = 0.0,
) -> BrowserReport:
    """Let people order through the load balancer, for `event` or a new free one. Nobody reloads a page.

    `standstill_s` is a time in which no process can respond, and extends the browsers' timeout.
    """
    url = f"{stage.url}/e/{event}" if event else stage.url
    load = replace(
        load,
        url=url,
        other_urls=(),
        capacity=_CAPACITY,
        mix=SINGLES_ONLY,
        timeout_s=_BROWSER_TIMEOUT_S + standstill_s,
        gaps=Gaps.UNIFORM,  # exponential gaps are often long enough to hide a failover
    )
    async with paying(stage) as pay:
        return await execute(BrowserOptions(load=load, reloads=0.0, pay=pay, admit=admit), progress)


@asynccontextmanager
async def paying(stage: Stage) -> AsyncIterator[Callable[[str], Awaitable[str]]]:
    """Yield the function with which browsers pay at the stage's provider."""
    webhooks: list[asyncio.Task[None]] = []

    async def pay(page_url: str) -> str:
        await asyncio.sleep(_TIME_ON_PAYMENT_PAGE_S)
        webhooks.append(asyncio.create_task(stage.provider.pay(page_url)))
        return stage.provider.checkout_at(page_url).form["success_url"]

    try:
        yield pay
    finally:
        for webhook in webhooks:
            webhook.cancel()


async def fit_rate(
    highest_per_s: float, trial: Callable[[float], Awaitable[float]], report_status: StatusCallback
) -> float:
    """Warm up, and return the rate that this machine holds: `highest_per_s`, half of it, or else a quarter.

    `trial` runs the load at a rate, without a fault, and returns the longest wait.
    """
    lowest_per_s = highest_per_s / 4
    report_status("Warming up")
    await trial(highest_per_s / 2)
    for rate_per_s in (highest_per_s, highest_per_s / 2):
        wait_s = await trial(rate_per_s)
        report_status(f"At {rate_per_s:g} people a second, the longest wait is {wait_s:.1f} s")
        if wait_s <= _TRIAL_WAIT_MAX_S:
            return rate_per_s
    return lowest_per_s


def longest_wait_s(visits: Sequence[Visit]) -> float:
    """Return the longest time that one person waited for Veltrix, from the event's page to the ticket."""
    return max((visit.wait_s(visit.seen_ns) for visit in visits if visit.seen_ns), default=0.0)


def wait_after_s(visits: Sequence[Visit], recovered_s: float) -> float:
    """Return how long after the recovery the last waiting person saw the provider's page or the ticket."""
    ends_s = [end_s for visit in visits for start_s, end_s in _waits(visit) if start_s <= recovered_s]
    return max([recovered_s, *ends_s]) - recovered_s


def slow_after_s(visits: Sequence[Visit], from_s: float, limit_s: float) -> float:
    """Return how long after `from_s` the last person who waited longer than `limit_s` saw the ticket."""
    ends_s = [visit.seen_ns / 1e9 for visit in visits if longest_wait_s([visit]) > limit_s]
    return max([from_s, *ends_s]) - from_s


def _waits(visit: Visit) -> list[tuple[float, float]]:
    """Return start and end of each wait. The time on the provider's page lies between two waits."""
    moments_s = [time_ns / 1e9 for time_ns in (visit.arrived_ns, *visit.provider_ns, visit.seen_ns)]
    return list(zip(moments_s[::2], moments_s[1::2], strict=True)) if visit.seen_ns else []
