"""Schedules and runs the simulated visits of a load test, as many at once as the open-file limit allows."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from random import Random
from typing import Final
from urllib.parse import urlsplit

from veltrix.app.process import raise_file_limit
from veltrix.lab.browsers.browser import Browser, Site, Step
from veltrix.lab.browsers.connection import ConnectionLost, Network, TrafficCount
from veltrix.lab.browsers.costs import Lockstep
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.visit import Visit, Visitor, VisitorSettings
from veltrix.lab.load.client import OPEN_FILE_LIMIT, ClientError, Target, connections_allowed
from veltrix.lab.load.event import LoadEvent
from veltrix.lab.load.plan import draw_schedule
from veltrix.lab.load.progress import REFRESH_S, ProgressListener

LOGGED_VISITS: Final = 20
"""The number of visits, from the first, that keep a log of their requests."""
_BACKGROUND_CONNECTIONS: Final = 64
_START_BATCH: Final = 200  # visits to start before yielding to the event loop
_LANGUAGES: Final = (
    "en-US,en;q=0.9",
    "en-GB,en-US;q=0.9,en;q=0.8",
    "de-DE,de;q=0.9,en-US;q=0.8,en;q=0.7",
    "de-CH,de;q=0.9",
    "de,en-US;q=0.7,en;q=0.3",
    "fr-FR,fr;q=0.9,en-US;q=0.8,en;q=0.7",
    "es-ES,es;q=0.9,en;q=0.8",
    "ja,en-US;q=0.9,en;q=0.8",
)
_OTHER_TICKET_TYPE_SHARE: Final = 0.25


class Crowd:
    """All visitors of a run. `visits` holds their results, and `traffic` their request counts.

    Time spent waiting for a free connection counts towards a visitor's latency. Background requests of page
    scripts share a small pool of connections.
    """

    def __init__(
        self,
        options: BrowserOptions,
        events: Sequence[LoadEvent],
        targets: list[Target],
        tag: str,
        lockstep: Lockstep | None,
    ) -> None:
        load = options.load
        self._arrivals_ns = _arrivals_ns(options)
        self.visits = _visits(options, events, len(self._arrivals_ns))
        self.traffic: defaultdict[Step, TrafficCount] = defaultdict(TrafficCount)
        self.network = Network(targets, load.timeout_s)
        self._wanted_concurrent = min(
            load.concurrency or len(self.visits), load.connections or len(self.visits)
        )
        allowed = connections_allowed(self._wanted_concurrent + _BACKGROUND_CONNECTIONS, raise_file_limit())
        self._max_concurrent = max(1, allowed - _BACKGROUND_CONNECTIONS)
        if lockstep is not None and self._max_concurrent < len(self.visits):
            raise ClientError(f"{len(self.visits):,} people in lockstep need as many connections")
        self._has_waited_for_slot = False
        # In a closed loop, a visitor arrives only when another leaves, so waiting for a slot is not latency.
        has_schedule = options.over_s or load.open_loop
        self._is_closed_loop = not has_schedule and self._wanted_concurrent < len(self.visits)
        self._lockstep = lockstep
        self._may_enter = options.admit
        host = Target.of(options.proxy or load.url)
        origins = {host.authority, host.host, *(urlsplit(event.url).netloc for event in events)}
        before_request = lockstep.enter if lockstep is not None else None
        self._site = Site(self.network, host.authority, frozenset(origins), before_request, self.traffic)
        self._background: asyncio.Queue[tuple[Step, str]] = asyncio.Queue(max(1, self._max_concurrent))
        self._visitor_settings = VisitorSettings(
            tag,
            Random(f"{load.seed}/{tag}/browsers"),  # noqa: S311 - made-up people and their keys
            options.typing_s,
            load.access_code,
            self._queue_background_request if lockstep is None else None,
            options.preferred_seats,
            options.pay,
            self._wait_for_all_forms if options.order_together else None,
        )
        self._visitors_without_form = min(self._max_concurrent, len(self.visits))
        self._all_have_form = asyncio.Event()
        self._finished_count = 0

    @property
    def concurrency_note(self) -> str:
        """A note for the report if the open-file limit reduced the concurrency, otherwise ""."""
        is_limited = self._has_waited_for_slot and self._max_concurrent < self._wanted_concurrent
        return f"{self._max_concurrent:,} at a time, {OPEN_FILE_LIMIT}" if is_limited else ""

    async def run(self, progress: ProgressListener) -> None:
        """Run all visits to completion."""
        progress.phase("browsing", len(self.visits))
        work = [self.network.enforce_timeouts(), self._report(progress)]
        work += [self._serve_background(number) for number in range(_BACKGROUND_CONNECTIONS)]
        background_tasks = [asyncio.create_task(coroutine) for coroutine in work]
        try:
            async with asyncio.TaskGroup() as visit_tasks:
                if self._lockstep is not None:
                    visit_tasks.create_task(self._lockstep.run_all_steps(self.visits))
                await self._admit(visit_tasks)
        finally:
            for task in background_tasks:
                task.cancel()
            await asyncio.gather(*background_tasks, return_exceptions=True)
        progress.reached(self._finished_count)

    async def _admit(self, visit_tasks: asyncio.TaskGroup) -> None:
        """Start each visit at its arrival time, or later if no connection is free."""
        slots = asyncio.Semaphore(self._max_concurrent)
        start_ns = time.monotonic_ns()
        for visit, offset_ns in zip(self.visits, self._arrivals_ns, strict=True):
            early_s = (start_ns + offset_ns - time.monotonic_ns()) / 1e9
            if early_s > 0 or visit.number % _START_BATCH == 0:
                await asyncio.sleep(max(early_s, 0.001))  # sleeping less than 1 ms would busy-wait
            self._has_waited_for_slot |= slots.locked()
            await slots.acquire()
            visit.arrived_ns = time.monotonic_ns() if self._is_closed_loop else start_ns + offset_ns
            if self._may_enter is not None and not self._may_enter(visit):
                del self.visits[visit.number :]
                return
            visit_tasks.create_task(self._visit(visit, slots))

    async def _visit(self, visit: Visit, slots: asyncio.Semaphore) -> None:
        await Visitor(
            visit, Browser(self._site, visit.number, visit.languages, visit.log), self._visitor_settings
        ).run()
        self._finished_count += 1
        self._count_down()  # a visit that failed early must not block the others
        slots.release()
        if self._lockstep is not None:
            self._lockstep.leave()

    async def _wait_for_all_forms(self) -> None:
        self._count_down()
        await self._all_have_form.wait()

    def _count_down(self) -> None:
        """Record that one more visitor has loaded the order form or has finished."""
        self._visitors_without_form -= 1
        if self._visitors_without_form <= 0:
            self._all_have_form.set()

    def _queue_background_request(self, step: Step, address: str) -> None:
        with suppress(asyncio.QueueFull):
            self._background.put_nowait((step, address))

    async def _serve_background(self, number: int) -> None:
        """Send queued background requests. Failures are ignored, because a visitor would not see them."""
        browser = Browser(replace(self._site, before_request=None), number, _LANGUAGES[0], log=None)
        try:
            while True:
                with suppress(ConnectionLost):
                    await browser.fetch(*await self._background.get())
        finally:
            browser.close()

    async def _report(self, progress: ProgressListener) -> None:
        while True:
            await asyncio.sleep(REFRESH_S)
            progress.reached(self._finished_count)


def _arrivals_ns(options: BrowserOptions) -> list[int]:
    load = options.load
    if load.rate_per_s is not None:
        return draw_schedule(load.rate_per_s, load.duration_s, load.gaps, load.seed)
    random = Random(f"{load.seed}/schedule")  # noqa: S311 - reproducible test data
    return sorted(round(random.random() * options.over_s * 1e9) for _ in range(load.registrants))


def _visits(options: BrowserOptions, events: Sequence[LoadEvent], count: int) -> list[Visit]:
    random = Random(f"{options.load.seed}/people")  # noqa: S311 - reproducible test data
    weights = options.load.mix.party_weights
    ticket_types = [list(event.rules.ticket_types) for event in events]
    visits = []
    for number, party_size in enumerate(random.choices(range(1, len(weights) + 1), weights, k=count)):
        event = events[number % len(events)]
        offered = ticket_types[number % len(events)]
        ticket_type = offered[-1] if random.random() < _OTHER_TICKET_TYPE_SHARE else offered[0]
        visit = Visit(
            number,
            event,
            random.choice(_LANGUAGES),
            party_size,
            ticket_type,
            is_impatient=random.random() < options.reloads,
        )
        visit.log = [] if number < LOGGED_VISITS else None
        visits.append(visit)
    return visits
