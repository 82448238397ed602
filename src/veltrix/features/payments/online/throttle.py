"""Keeps requests to a payment provider within its rate limit, and estimates how long buyers wait to pay.

When 1,000 buyers press "Pay" at once, their checkouts (the provider's payment pages) cannot all be created
immediately. Each request waits in `acquire`. The queue of payments here only serves to estimate the waits;
background workers create the checkouts.

The processes that send many requests divide an account's limit, as `senders.py` describes. Other
programs may use the account too. A process therefore cuts its rate to 75% when the provider reports too many
requests, and regains 1% of its share per second (AIMD).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from enum import Enum, auto
from itertools import count, pairwise, takewhile
from math import ceil, floor
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.ports.errors import PortError
from veltrix.ports.payment_provider import RateLimit
from veltrix.ports.system import Clock

SENDER_LEASE_S: Final = 3.0
"""How long a process counts as a sender, and how long its share is valid."""
# A process joins the senders once an endpoint has had this many requests in this time. A few buyers thus cost
# no access to the database.
_BUSY_REQUESTS, _BUSY_SPAN_S = 3, 2.0
_PACE_MIN: Final = 0.05
"""The smallest fraction of its share that a process uses."""
_PACE_GROWTH_PER_S: Final = 0.01
_SLOWDOWN: Final = 0.75
_BURSTS_PER_S: Final = 5
"""The number of bursts into which each second's requests are divided."""
_BURST_S: Final = 1 / _BURSTS_PER_S
_RETRIES_PER_WAIT: Final = 2
"""How often a client polls during its estimated wait."""
_RETRY_MIN_S: Final = 2
_RETRY_MAX_S: Final = 60
# How many recent checkouts are kept, and how many are needed, to measure the queue's speed.
_SAMPLES_MAX, _SAMPLES_MIN = 50, 10


class Endpoint(Enum):
    """The kinds of requests that have a limit of their own."""

    CHECKOUT = auto()
    """Creating a checkout."""
    STATUS = auto()
    """Asking whether a checkout was paid."""
    OTHER = auto()


class _Window:
    """A sliding window that enforces one requests-per-second limit.

    Requests are released in small bursts, so that the resulting commands and mails can be processed in
    batches.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._sent_s = deque[float](maxlen=limits.PROVIDER_RATE_MAX)
        self.lock = asyncio.Lock()

    @property
    def is_busy(self) -> bool:
        since_s = self._clock.monotonic_s() - _BUSY_SPAN_S
        return len(self._sent_s) >= _BUSY_REQUESTS and self._sent_s[-_BUSY_REQUESTS] > since_s

    async def take(self, limit: float) -> None:
        """Wait until another request may be sent. The caller holds `lock`.

        A `limit` of 25 per second allows 25 requests in a little over a second, and 5 in any fifth of that.
        """
        per_period = max(1, floor(limit))  # rounded up, the shares would exceed the account's limit
        # Allow `per_period` requests per period, using only the fraction `PROVIDER_RATE_USED` of the limit.
        period_s = per_period / limit / limits.PROVIDER_RATE_USED
        for requests, span_s in (
            (per_period, period_s),
            (ceil(per_period / _BURSTS_PER_S), period_s / _BURSTS_PER_S),
        ):
            if len(self._sent_s) >= requests:
                # At most N requests per span: wait until the Nth most recent one is a whole span old.
                wait_s = self._sent_s[-requests] + span_s - self._clock.monotonic_s()
                if wait_s > 0:
                    await asyncio.sleep(wait_s)
        self._sent_s.append(self._clock.monotonic_s())


class _QueueEntry(NamedTuple):
    number: int
    """A serial number, in the order of joining."""
    joined_ms: int


class ProviderThrottle:
    """Rate-limits the requests of one account, and tracks the queue of payments that wait for a checkout.

    `claim_share` gets the number of waiting requests, and returns this process's fraction of the limit.
    """

    def __init__(self, clock: Clock, claim_share: Callable[[int], Awaitable[float]]) -> None:
        self.limit = RateLimit()
        self._clock = clock
        self._claim_share = claim_share
        self._claimed_share = 1.0
        self._claimed_s = float("-inf")
        self._paused_until_s = float("-inf")
        self._pace_after_slowdown = 1.0
        self._last_slowdown_s = 0.0
        self._total_window = _Window(clock)
        self._endpoints = {endpoint: _Window(clock) for endpoint in Endpoint}
        self._waiting_requests = 0
        self._direct_checkouts = 0
        self._queue: dict[str, _QueueEntry] = {}
        """The payments that wait, in the order of joining."""
        self._numbers = count(1)
        self._dequeue_times_s: deque[float] = deque(maxlen=_SAMPLES_MAX)
        """The times at which the queue formed and the latest payments left it."""

    @property
    def wait_s(self) -> float:
        """The estimated wait of a payment that joins the queue now."""
        return self._estimate_wait_s(len(self._queue))

    @property
    def is_crowded(self) -> bool:
        """Whether buyers' own requests are already opening a second's worth of the account's checkouts.

        The process's share does not count, because it grows with these requests.
        """
        return self._direct_checkouts >= self._account_requests_per_s * self._pace

    @contextmanager
    def direct_checkout(self) -> Iterator[None]:
        """Count a checkout that a buyer's request opens directly, bypassing the queue.

        Without this count, simultaneous buyers would all find the queue empty and bypass it.
        """
        self._direct_checkouts += 1
        try:
            yield
        finally:
            self._direct_checkouts -= 1

    def enqueue(self, payment: str) -> float:
        """Queue a payment unless it is already queued, and return its estimated wait in seconds."""
        if not self._queue:
            self._dequeue_times_s = deque([self._clock.monotonic_s()], maxlen=_SAMPLES_MAX)
        if payment not in self._queue:
            self._queue[payment] = _QueueEntry(next(self._numbers), self._clock.now_ms())
        # Serial numbers give the position without scanning the queue.
        payments_behind = next(reversed(self._queue.values())).number - self._queue[payment].number
        return self._estimate_wait_s(max(0, len(self._queue) - 1 - payments_behind))

    def dequeue(self, payment: str) -> None:
        """Remove a payment from the queue because this process or another has opened its checkout."""
        if self._queue.pop(payment, None) is not None:
            self._dequeue_times_s.append(self._clock.monotonic_s())

    def forget_until(self, joined_ms: int) -> None:
        """Forget the payments that joined the queue by this time: other processes have opened them."""
        for payment in list(
            takewhile(lambda payment: self._queue[payment].joined_ms <= joined_ms, self._queue)
        ):
            del self._queue[payment]

    def _estimate_wait_s(self, payments_ahead: int) -> float:
        """Estimate the wait from the provider's rate limit, or from the recently observed rate if that is
        lower. The longest pause does not count, because it may have been an outage.
        """
        per_payment_s = 1 / (self.limit.buyers_per_s * self._share)
        if payments_ahead and len(self._dequeue_times_s) > _SAMPLES_MIN:
            times_s = (*self._dequeue_times_s, self._clock.monotonic_s())
            pauses_s = [later - earlier for earlier, later in pairwise(times_s)]
            per_payment_s = max(per_payment_s, (sum(pauses_s) - max(pauses_s)) / (len(pauses_s) - 1))
        return self._pause_s + self._waiting_requests / self.requests_per_s + payments_ahead * per_payment_s

    @property
    def requests_per_s(self) -> float:
        """How many requests this process may now send to one endpoint each second."""
        return self._account_requests_per_s * self._share

    @property
    def _account_requests_per_s(self) -> float:
        return min(self.limit.total, self.limit.endpoint) * limits.PROVIDER_RATE_USED

    @property
    def _share(self) -> float:
        """The fraction of the account's rate limits that this process currently uses."""
        return self._pace * (self._claimed_share if self._is_claim_valid else 1)

    @property
    def _is_claim_valid(self) -> bool:
        return self._clock.monotonic_s() < self._claimed_s + SENDER_LEASE_S

    @property
    def _pace(self) -> float:
        """The fraction of its claimed share that this process uses. It is below 1 after a slowdown."""
        growth = (self._clock.monotonic_s() - self._last_slowdown_s) * _PACE_GROWTH_PER_S
        return min(self._pace_after_slowdown + growth, 1.0)

    @property
    def _pause_s(self) -> float:
        return max(0.0, self._paused_until_s - self._clock.monotonic_s())

    def slow_down(self, retry_after_s: float = 0.0) -> None:
        """Lower the rate after the provider reported too many requests, at most once per second.

        Also pause for `retry_after_s`, but not so long that the leases of waiting payments end.
        """
        now_s = self._clock.monotonic_s()
        self._paused_until_s = max(self._paused_until_s, now_s + min(retry_after_s, limits.PROVIDER_RETRY_S))
        if now_s >= self._last_slowdown_s + 1:
            self._pace_after_slowdown = max(self._pace * _SLOWDOWN, _PACE_MIN)
            self._last_slowdown_s = now_s

    async def acquire(self, endpoint: Endpoint) -> None:
        """Wait until a request to the endpoint may be sent.

        All status requests can queue for the account's total limit at once, but only one request of each
        other kind. This gives priority to buyers who have paid, without starving the other kinds.
        """
        window = self._endpoints[endpoint]
        self._waiting_requests += 1
        try:
            async with window.lock:
                if window.is_busy:
                    await self._renew_claim()
                await self._take(window, self.limit.endpoint)
                if endpoint is not Endpoint.STATUS:
                    await self._take_total()
            if endpoint is Endpoint.STATUS:
                await self._take_total()
        finally:
            self._waiting_requests -= 1

    async def _take_total(self) -> None:
        async with self._total_window.lock:
            await self._take(self._total_window, self.limit.total)

    async def _take(self, window: _Window, limit: int) -> None:
        if self._pause_s:
            await asyncio.sleep(self._pause_s)
        await window.take(limit * self._share)

    async def _renew_claim(self) -> None:
        """Claim a share once for each burst. The last share stays while the database fails."""
        now_s, is_new_sender = self._clock.monotonic_s(), not self._is_claim_valid
        if now_s < self._claimed_s + _BURST_S:
            return
        self._claimed_s = now_s
        with suppress(PortError):
            self._claimed_share = await self._claim_share(self._waiting_requests)
            if is_new_sender:  # a rush reaches all processes at once, and the first to join sees no other
                await asyncio.sleep(_BURST_S)
                self._claimed_share = await self._claim_share(self._waiting_requests)


def retry_after_s(wait_s: float) -> int:
    """Return a client's polling interval.

    It grows with the wait, because thousands of polling clients would otherwise slow registrations down.
    """
    return round(min(max(wait_s / _RETRIES_PER_WAIT, _RETRY_MIN_S), _RETRY_MAX_S))
