"""Paces incoming requests when thousands of people register at once.

If 5,000 registrations all started in one iteration of the asyncio event loop (a step), the process would
answer nothing else for 1.5 s. `Intake` starts 50 per step, in arrival order, and queues the rest.

Priorities apply only to requests that have waited less than `limits.INTAKE_WAIT_MAX_S`. Overdue requests
start in order of arrival, up to `OVERDUE_PER_STEP` of each queue in a step. New visitors are the exception:
they can be deferred, that is, asked to come back later, because each admitted visitor sends further requests.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from math import ceil
from operator import itemgetter
from typing import Final

from veltrix.domain import limits

_STARTS_PER_STEP: Final = 50  # starting this many registrations takes about 15 ms
_REDUCED_STARTS_PER_STEP: Final = 5
"""Replaces `_STARTS_PER_STEP` while requests other than registrations are running."""
_PARSES_PER_START: Final = 2
"""How many registration requests are parsed for each registration that starts."""
_OTHER_REQUESTS_PER_STEP: Final = 8  # a buyer's own page takes about 1 ms
_BYPASSES_PER_STEP: Final = 10
"""How many requests per step may skip a backlog that consists only of other groups' requests."""
_STEPS_YIELDED_MAX: Final = 12
"""How many consecutive steps a queue may skip in favour of queues with a higher priority.

This is about twice the number of steps needed to serve the result pages of one step's registrations.
"""
OVERDUE_PER_STEP: Final = 100
"""The most overdue requests that a queue releases in one step.

Steps must stay short, because running requests need several steps for each database query.
"""
_DEFERRALS_PER_STEP: Final = 500  # a static page costs about a fifth of a rendered one
_RETURNS_PER_S: Final = 200
"""How many deferred visitors return in a second: about the visits that a process with half a core serves."""
_SAMPLE_MAX: Final = 10_000
"""`DemandEstimator` resets its counts after this many registrations."""


class Stage(IntEnum):
    """The stage of a buyer's visit that a request belongs to, which determines its priority."""

    ARRIVAL = auto()
    """A new visitor opens an event's page."""
    ORDER = auto()
    """A buyer submits a registration."""
    RESULT = auto()
    """A buyer opens the page with the registration's outcome and tickets."""
    OTHER = auto()
    """Any other request, such as a page reload."""


@dataclass(slots=True)
class QueueEntry:
    """Tracks a pending registration for the page that shows its queue position."""

    number: int = -1
    """The registration's serial number in the intake queue, or -1 if it has not been queued."""
    offset: int | None = None
    """The offset of the registration's command in the log, once it is appended."""
    email: str = ""
    command: str = ""
    """The id of the registration's command."""
    fingerprint: str = ""
    """The keyed hash of the request body."""


class _Queue:
    """A FIFO queue that releases `per_step()` requests in each step.

    While a queue in `yields_to` has a backlog, this queue skips most steps. A request that has waited for
    `wait_max_s` is released regardless.
    """

    def __init__(
        self,
        per_step: Callable[[], int],
        yields_to: Sequence[_Queue] = (),
        wait_max_s: float = limits.INTAKE_WAIT_MAX_S,
    ) -> None:
        self.arrived = 0
        self.departed = 0
        self.waiting_by_group: Counter[str] = Counter()
        self._per_step = per_step
        self._yields_to = yields_to
        self._wait_max_s = wait_max_s
        self._steps_yielded = 0
        self._is_step_scheduled = False
        self._released_in_step = 0
        self._bypassed_in_step = 0
        self._waiters: deque[tuple[float, asyncio.Future[bool]]] = deque()  # each with its time of arrival

    @property
    def is_congested(self) -> bool:
        """Whether a request has waited for half of `wait_max_s`."""
        return self._count_older_than(self._wait_max_s / 2) > 0

    async def wait(self, group_key: str, queue_entry: QueueEntry | None = None) -> bool:
        """Wait for this request's turn. Return whether it may start.

        A request bypasses the queue if no waiting request has its `group_key`, such as an event id. A rush
        for a concert thus does not delay the only buyer for a workshop.
        """
        waiting_by_group = self.waiting_by_group
        if not self._is_step_scheduled:
            self._is_step_scheduled = True
            asyncio.get_running_loop().call_soon(self._next_step)
        if (
            waiting_by_group
            and group_key not in waiting_by_group
            and self._bypassed_in_step < _BYPASSES_PER_STEP
        ):
            self._bypassed_in_step += 1
            return True
        if queue_entry is not None:
            queue_entry.number = self.arrived
        self.arrived += 1
        if not waiting_by_group and self._released_in_step < self._per_step():
            self._released_in_step += 1
            self.departed += 1
            return True
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        self._waiters.append((loop.time(), waiter))
        waiting_by_group[group_key] += 1
        try:
            return await waiter
        finally:
            self.departed += 1
            waiting_by_group[group_key] -= 1
            if not waiting_by_group[group_key]:
                del waiting_by_group[group_key]

    def _next_step(self) -> None:
        """Release this step's requests, and schedule the next step if any request was waiting."""
        waiters = self._waiters
        self._bypassed_in_step = 0
        if self._steps_yielded < _STEPS_YIELDED_MAX and any(
            queue.waiting_by_group for queue in self._yields_to
        ):
            self._steps_yielded += 1
            self._released_in_step = 0
        else:
            self._steps_yielded = 0
            self._released_in_step = min(self._per_step(), len(waiters))
        self._is_step_scheduled = bool(waiters)
        if waiters:
            asyncio.get_running_loop().call_soon(self._next_step)
            self._release()

    def _release(self) -> None:
        self._released_in_step = max(self._released_in_step, self._count_older_than(self._wait_max_s))
        self._wake(self._released_in_step, may_start=True)

    def _count_older_than(self, age_s: float, count_max: int = OVERDUE_PER_STEP) -> int:
        arrived_by_s = asyncio.get_running_loop().time() - age_s
        end = min(len(self._waiters), count_max)
        return bisect_right(self._waiters, arrived_by_s, hi=end, key=itemgetter(0))

    def _wake(self, count: int, *, may_start: bool) -> None:
        for _ in range(count):
            _, waiter = self._waiters.popleft()
            if not waiter.done():  # otherwise its task was cancelled
                waiter.set_result(may_start)


class _ArrivalQueue(_Queue):
    """The queue of new visitors, which admits only as many as the queues in `yields_to` can take.

    After half of `wait_max_s`, a visitor starts unless one of those queues is congested. After the full
    `wait_max_s`, the visitor is deferred.
    """

    def _release(self) -> None:
        if not any(queue.is_congested for queue in self._yields_to):
            self._released_in_step = max(self._released_in_step, self._count_older_than(self._wait_max_s / 2))
        self._wake(self._released_in_step, may_start=True)
        self._wake(self._count_older_than(self._wait_max_s, _DEFERRALS_PER_STEP), may_start=False)


class Intake:
    """Keeps the iterations of the event loop short, however many requests arrive.

    A registration waits twice, in arrival order: before its request is parsed (read), and before its
    processing starts. The first queue moves faster, so that people learn their position early. Other requests
    need an iteration per database query, so fewer registrations start while `other_requests` is non-zero.

    Buyers who are further along have priority: result pages come before registrations, and new visitors come
    last. Otherwise the first buyers would wait behind everybody else to see their tickets.
    """

    def __init__(self) -> None:
        self.other_requests = 0  # running requests other than registrations; the HTTP server counts them
        self._last_return_s = 0.0
        half_s = limits.INTAKE_WAIT_MAX_S / 2  # a registration waits twice
        self._parse_queue = _Queue(lambda: _PARSES_PER_START * self._starts_per_step(), wait_max_s=half_s)
        results, others = _Queue(lambda: _OTHER_REQUESTS_PER_STEP), _Queue(lambda: _OTHER_REQUESTS_PER_STEP)
        self._start_queue = _Queue(self._starts_per_step, yields_to=[results], wait_max_s=half_s)
        self._queues = {
            Stage.ARRIVAL: _ArrivalQueue(
                lambda: _OTHER_REQUESTS_PER_STEP,
                yields_to=[results, self._start_queue, self._parse_queue, others],
            ),
            Stage.ORDER: self._parse_queue,
            Stage.RESULT: results,
            Stage.OTHER: others,
        }

    @property
    def waiting(self) -> bool:
        """Whether any registration is waiting to start."""
        return bool(self._start_queue.waiting_by_group or self._parse_queue.waiting_by_group)

    @property
    def backlog(self) -> int:
        """How many requests of any kind are waiting for their turn."""
        return sum(queue.arrived - queue.departed for queue in (self._start_queue, *self._queues.values()))

    def ahead(self, queue_entry: QueueEntry) -> int:
        """How many registrations arrived before this one and have not started."""
        return max(0, queue_entry.number - self._start_queue.departed)

    def wait_to_be_read(self, stage: Stage, route: str, event: str) -> Awaitable[bool]:
        """Wait until a request may be parsed. Return False if a new visitor must come back later."""
        group_key = event if stage is Stage.ORDER else route + event
        return self._queues[stage].wait(group_key)

    def schedule_return(self) -> int:
        """Return in how many seconds a deferred visitor should come back, after those deferred earlier."""
        now_s = asyncio.get_running_loop().time()
        pause_s = min(max(self._last_return_s - now_s, 0) + 1 / _RETURNS_PER_S, limits.PAGE_RETRY_MAX_S)
        self._last_return_s = now_s + pause_s
        return ceil(pause_s)

    def wait_for_turn(self, event: str, queue_entry: QueueEntry | None = None) -> Awaitable[object]:
        """Wait until this registration may start, and set `queue_entry.number`."""
        return self._start_queue.wait(event, queue_entry)

    async def requeue_as_order(self, route: str, event: str) -> None:
        """Let a running request wait in both queues for registrations, without counting as running."""
        self.other_requests -= 1
        try:
            await self.wait_to_be_read(Stage.ORDER, route, event)
            await self.wait_for_turn(event)
        finally:
            self.other_requests += 1

    def _starts_per_step(self) -> int:
        return _REDUCED_STARTS_PER_STEP if self.other_requests else _STARTS_PER_STEP


class DemandEstimator:
    """Estimates which tickets the people ahead in the queue want, for the page that a waiting buyer sees.

    If the last 100 registrations asked for 30 VIP tickets, then 1,000 queued ones want about 300.
    """

    def __init__(self) -> None:
        self._registrations = 0
        self._ticket_counts: dict[str, Counter[str]] = {}

    def add(self, event: str, ticket_types: Iterable[str]) -> None:
        """Count a registration that requests tickets of these types."""
        if self._registrations >= _SAMPLE_MAX:
            self._registrations, self._ticket_counts = 0, {}
        self._registrations += 1
        ticket_counts = self._ticket_counts.get(event)
        if ticket_counts is None:
            ticket_counts = self._ticket_counts[event] = Counter()
        for ticket_type in ticket_types:
            ticket_counts[ticket_type] += 1

    def estimate(self, event: str, registrations: int) -> dict[str, int]:
        """Estimate how many tickets of each type of the event this many registrations request."""
        scale = registrations / max(1, self._registrations)
        return {
            ticket_type: round(count * scale)
            for ticket_type, count in self._ticket_counts.get(event, {}).items()
        }
