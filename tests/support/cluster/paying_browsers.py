"""Lets simulated browsers order and pay while a test maintains a cluster."""

import asyncio
from contextlib import asynccontextmanager

from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.load.options import SINGLES_ONLY, Gaps, LoadOptions
from veltrix.lab.rehearsal.journeys import longest_wait_s


@asynccontextmanager
async def paying_browsers(url, shop, api_key, provider, report_waits):
    """A buyer arrives every five seconds. Each must get a stored ticket, without an error page."""
    event = await shop.open_event(100_000, payment={"online": {}})
    load = LoadOptions(
        url=f"{url}/e/{event}",
        api_key=api_key,
        rate_per_s=0.2,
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
    report_waits(f"{len(waits_s)} buyers, median {waits_s[len(waits_s) // 2]} s, longest {waits_s[:8]}")
    breaches = [finding for finding in report.orders.findings if finding.breaches]
    assert not breaches, breaches
    assert set(report.results) == {Result.TICKET}, report.results
