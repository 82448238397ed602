"""Measures the server's CPU time per browser visit, as a multiple of a request to a bare HTTP server.

The bare server is measured before and after each round, because the speed of shared cores varies.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field
from statistics import mean, median

from benchmarks import machine
from benchmarks.events import create_filled_event, request_json
from benchmarks.servers import Server
from veltrix.lab.browsers.browser import Step
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.costs import ProcessTree, can_measure, cpu_s_of_request
from veltrix.lab.browsers.options import DEFAULT_RELOAD_SHARE, BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions, Payment

_TIMEOUT_S = 300.0
_DATES = 52
_WARMING = 50
_BEFORE_ORDER = (Step.EVENT_PAGE, Step.FILES, Step.DETAILS)
_TICKET = "somebody gets a ticket and its mail"
_SOLD_OUT = "“sold out” on the event page"
_TOO_LATE = "“sold out” after the order"


@dataclass
class Journey:
    """CPU time by what was measured, for each round. `goals` are multiples of a bare request."""

    goals: dict[str, int]
    bare_s: list[float] = field(default_factory=list)
    cpu_s: defaultdict[str, list[float]] = field(default_factory=lambda: defaultdict(list))
    first_visit_bytes: float = 0.0
    crowd: BrowserReport | None = None

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        assert self.crowd is not None, "the benchmark has not run"
        assert self.crowd.server is not None, "the benchmark has not run"
        spread = (
            f"{min(self.bare_s) * 1e6:.0f} to {max(self.bare_s) * 1e6:.0f} µs in {len(self.bare_s)} rounds"
        )
        rows = [("a request to the bare server", f"{median(self.bare_s) * 1e6:.0f} µs", spread)]
        for label, costs_s in self.cpu_s.items():
            multiple = median(cost_s / bare_s for cost_s, bare_s in zip(costs_s, self.bare_s, strict=False))
            goal = f"; goal: {self.goals[label]} ×" if label in self.goals else ""
            rows.append((label, f"{multiple:.1f} ×", f"{median(costs_s) * 1e6:,.0f} µs{goal}"))
        crowd, server = self.crowd, self.crowd.server
        at_once = f"{len(crowd.visits):,} browsers at once for {crowd.results[Result.TICKET]:,} tickets"
        return [
            *rows,
            ("first visit, until the order", f"{self.first_visit_bytes / 1e3:.1f} KB", "goal: 25 KB"),
            (
                f"{at_once}, all see their result after",
                f"{crowd.seen_after_s(1.0):.1f} s",
                f"half after {crowd.seen_after_s(0.5):.1f} s; {crowd.verdict}; goal: 20 s",
            ),
            (
                "  CPU for each of them",
                f"{crowd.per_person(server.cpu_s) * 1e6:,.0f} µs",
                f"generator {crowd.per_person(crowd.generator_cpu_s) * 1e6:,.0f} µs; "
                f"peak memory of the server {server.peak_memory_bytes / 2**20:,.0f} MiB",
            ),
        ]


async def measure(
    veltrix: Server, visitors: int, listed: int, crowd: int, rounds: int, log: Callable[[str], None]
) -> Journey:
    """Measure several rounds after a warm-up, then a rush of `crowd` simultaneous browsers."""
    assert can_measure(), "this system does not tell the CPU time of other processes"
    pages = await _pages(veltrix, listed)
    goals = {_SOLD_OUT: 15, _TOO_LATE: 15} | dict.fromkeys(pages, 5)
    journey = Journey(goals)
    await _round(Journey(goals), veltrix, min(visitors, _WARMING), pages)
    with machine.core() as bare:
        before_s = 1 / await bare.measure()
        for number in range(1, rounds + 1):
            await _round(journey, veltrix, visitors, pages)
            after_s = 1 / await bare.measure()
            journey.bare_s.append(mean((before_s, after_s)))
            before_s = after_s
            log(f"round {number}: a ticket takes {journey.cpu_s[_TICKET][-1] / journey.bare_s[-1]:.0f} ×")
    journey.crowd = await _browse(veltrix, crowd, crowd // 5, DEFAULT_RELOAD_SHARE)
    return journey


async def _round(journey: Journey, veltrix: Server, visitors: int, pages: dict[str, str]) -> None:
    """Measure each scenario and page once.

    In lockstep everybody loads the form before the first order, so with capacity 1 all others order too late.
    """
    for label, capacity in ((_TICKET, visitors), (_SOLD_OUT, 0), (_TOO_LATE, 1)):
        report = await _browse(veltrix, visitors, capacity, 0.0, in_lockstep=True)
        assert report.server is not None
        journey.cpu_s[label].append(report.server.cpu_s / visitors)
        if label == _TICKET:
            for step in (step for step in Step if step in report.traffic):
                journey.cpu_s[f"  {step}"].append(report.server.steps_cpu_s[step] / visitors)
            journey.first_visit_bytes = sum(report.traffic[step].bytes for step in _BEFORE_ORDER) / visitors
    processes = ProcessTree(veltrix.pid)
    for label, path in pages.items():
        journey.cpu_s[label].append(await cpu_s_of_request(processes, veltrix.url + path, visitors))


async def _browse(
    veltrix: Server, people: int, capacity: int, reloads: float, *, in_lockstep: bool = False
) -> BrowserReport:
    assert veltrix.platform is not None
    load = LoadOptions(
        url=veltrix.url, api_key=veltrix.key, registrants=people, capacity=capacity, waitlist=None, pools=1,
        mix=SINGLES_ONLY, timeout_s=_TIMEOUT_S, mail_timeout_s=_TIMEOUT_S,
        spools=() if in_lockstep else (veltrix.platform.spool,),
    )  # fmt: skip
    options = BrowserOptions(load=load, payment=Payment.DOOR, reloads=reloads)
    report = await execute(options, None, veltrix.platform, in_lockstep=in_lockstep)
    assert report.verdict.word == "PASS", [finding for finding in report.orders.findings if finding.breaches]
    return report


async def _pages(veltrix: Server, listed: int) -> dict[str, str]:
    """Create a series and a list of events, each of an organizer of its own. Return their paths by name."""
    assert veltrix.platform is not None
    target = Target.of(veltrix.url)
    studio, hall = (HttpClient(target, veltrix.platform.new_key(name)) for name in ("studio", "hall"))
    for number in range(listed):
        await create_filled_event(hall, f"concert-{number}", 0)
    weekly = {"event": await create_filled_event(studio, "pottery", 0), "rule": f"FREQ=WEEKLY;COUNT={_DATES}"}
    series = await request_json(studio, "POST", "/v1/series", weekly | {"open": True})
    dates = f"/v1/events?series={series['id']}&status=open&limit={_DATES}"
    async with asyncio.timeout(_TIMEOUT_S):
        while len((await request_json(studio, "GET", dates))["items"]) < _DATES:  # noqa: ASYNC110 - a job makes them
            await asyncio.sleep(0.5)
    await studio.close()
    await hall.close()
    return {
        f"page of a series with {_DATES} dates": f"/series/studio/{series['slug']}",
        f"list of {listed} events": "/e/hall",
    }
