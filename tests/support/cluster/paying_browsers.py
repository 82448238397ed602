"""Lets simulated browsers order and pay while a test maintains a cluster."""

import asyncio
import time
from contextlib import asynccontextmanager
from dataclasses import dataclass

from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.load.options import SINGLES_ONLY, Gaps, LoadOptions
from veltrix.lab.rehearsal.journeys import longest_wait_s


@dataclass
class Waits:
    longest_first_s: list[float]
    slowest_arrival: str
    """The time at which the buyer with the longest wait arrived, for a look into the logs."""

    def __str__(self):
        waits_s = self.longest_first_s
        median_s = waits_s[len(waits_s) // 2]
        return f"{len(waits_s)} buyers, median {median_s} s, longest {waits_s[:8]} at {self.slowest_arrival}"


@asynccontextmanager
async def paying_browsers(url, shop, api_key, provider, report_waits, rate_per_s=0.2):
    """Each buyer must get a stored ticket, without an error page."""
    event = await shop.open_event(100_000, payment={"online": {}})
    load = LoadOptions(
        url=f"{url}/e/{event}",
        api_key=api_key,
        rate_per_s=rate_per_s,
        duration_s=7200,
        gaps=Gaps.UNIFORM,
        mix=SINGLES_ONLY,
        timeout_s=120,
        patience_s=120,
    )
    has_ended = False

    async def pay(page_url):
        tasks.create_task(provider.pay(page_url))
        return provider.checkout_at(page_url).form["success_url"]

    async with asyncio.TaskGroup() as tasks:
        options = BrowserOptions(load=load, reloads=0.0, pay=pay, admit=lambda _: not has_ended)
        browsing = tasks.create_task(execute(options))
        yield
        has_ended = True
    report = browsing.result()
    waits_s = sorted((round(longest_wait_s([visit]), 1) for visit in report.visits), reverse=True)
    slowest = max(report.visits, key=lambda visit: longest_wait_s([visit]))
    arrived_s = time.time() - (time.monotonic_ns() - slowest.arrived_ns) / 1e9
    report_waits(Waits(waits_s, time.strftime("%T", time.localtime(arrived_s))))
    breaches = [finding for finding in report.orders.findings if finding.breaches]
    assert not breaches, breaches
    assert set(report.results) == {Result.TICKET}, report.results
