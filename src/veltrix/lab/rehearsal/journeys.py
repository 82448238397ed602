"""Buys tickets in simulated browsers during a fault rehearsal, and measures how long the buyers wait."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.browsers.visit import Visit
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions
from veltrix.lab.load.progress import ProgressListener
from veltrix.lab.rehearsal.stage import Stage

_CAPACITY: Final = 100_000
_TIME_ON_PAYMENT_PAGE_S: Final = 2.0
_BROWSER_TIMEOUT_S: Final = 90.0


async def browse(
    stage: Stage, load: LoadOptions, progress: ProgressListener, *, is_paid: bool
) -> BrowserReport:
    """Open an event, and let people order through the load balancer. Nobody reloads a page."""
    url = stage.url
    if is_paid:
        url += f"/e/{await stage.shop().open_event(_CAPACITY, payment={'online': {}})}"
    load = replace(
        load, url=url, other_urls=(), capacity=_CAPACITY, mix=SINGLES_ONLY, timeout_s=_BROWSER_TIMEOUT_S
    )
    webhooks: list[asyncio.Task[None]] = []

    async def pay(page_url: str) -> str:
        await asyncio.sleep(_TIME_ON_PAYMENT_PAGE_S)
        webhooks.append(asyncio.create_task(stage.provider.pay(page_url)))
        return stage.provider.checkout_at(page_url).form["success_url"]

    try:
        return await execute(BrowserOptions(load=load, reloads=0.0, pay=pay), progress)
    finally:
        for webhook in webhooks:
            webhook.cancel()


def longest_wait_s(visits: Sequence[Visit]) -> float:
    """Return the longest time that one person waited for Veltrix, from the event's page to the ticket."""
    return max((sum(end_s - start_s for start_s, end_s in _waits(visit)) for visit in visits), default=0.0)


def wait_after_s(visits: Sequence[Visit], recovered_s: float) -> float:
    """Return how long after the recovery the last waiting person saw the provider's page or the ticket."""
    ends_s = [end_s for visit in visits for start_s, end_s in _waits(visit) if start_s <= recovered_s]
    return max([recovered_s, *ends_s]) - recovered_s


def _waits(visit: Visit) -> list[tuple[float, float]]:
    """Return start and end of each wait. The time on the provider's page lies between two waits."""
    moments_s = [time_ns / 1e9 for time_ns in (visit.arrived_ns, *visit.provider_ns, visit.seen_ns)]
    return list(zip(moments_s[::2], moments_s[1::2], strict=True)) if visit.seen_ns else []
