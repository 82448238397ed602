"""The metrics interface of the notification service, and the periodic update of its backlog gauges.

A notice is one mail or webhook to one recipient.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final, Protocol

from veltrix.ports.notification.notices import Deliveries, Notices, NoticeStatus
from veltrix.ports.system import Clock
from veltrix.services.notification.circuit_breaker import CircuitBreakers

_TIME_SHARE_MAX: Final = 0.02
"""The largest share of time spent on counting the backlog. Slow counts are repeated less often."""
NOTICE_GAUGE_S: Final = 5.0


class NotificationMetrics(Protocol):
    """Counters, histograms and gauges. Observability implements them; every call must be cheap."""

    def planned(self, kind: str, notices: int) -> None:
        """Count newly recorded notices of a kind."""
        ...

    def attempted(self, channel: str, outcome: str, seconds: float) -> None:
        """Record an attempt's duration and outcome: `accepted`, `refused`, `not_sent` or `unknown`."""
        ...

    def delivered(self, seconds: float) -> None:
        """Record the time from a command to the delivery of its notice."""
        ...

    def notices(self, by_status: Mapping[str, int], oldest_pending_s: float) -> None:
        """Set the number of notices by status, and the age of the oldest due notice."""
        ...

    def queues(self, by_channel: Mapping[str, int], held: int, unknown_attempts: int) -> None:
        """Set the number of queued notices by channel, the number held for an operator's decision, and the
        total number of attempts with an unknown outcome.
        """
        ...

    def targets(self, by_state: Mapping[str, int]) -> None:
        """Set the number of webhook endpoints and mail relays by circuit breaker state.

        Targets that have never failed are not counted.
        """
        ...


class NoMetrics:
    """A `NotificationMetrics` implementation that records nothing."""

    def planned(self, kind: str, notices: int) -> None:
        """Does nothing."""

    def attempted(self, channel: str, outcome: str, seconds: float) -> None:
        """Does nothing."""

    def delivered(self, seconds: float) -> None:
        """Does nothing."""

    def notices(self, by_status: Mapping[str, int], oldest_pending_s: float) -> None:
        """Does nothing."""

    def queues(self, by_channel: Mapping[str, int], held: int, unknown_attempts: int) -> None:
        """Does nothing."""

    def targets(self, by_state: Mapping[str, int]) -> None:
        """Does nothing."""


@dataclass(slots=True)
class BacklogGauges:
    """Updates the gauges of unsent notices, at most every `NOTICE_GAUGE_S` seconds."""

    notices: Notices
    deliveries: Deliveries | None
    clock: Clock
    metrics: NotificationMetrics
    in_flight_created_ms: dict[str, int] = field(default_factory=dict)
    """The creation times of the notices that this process is currently sending."""
    _next_update_s: float = float("-inf")

    async def update(self, now_ms: int, breakers: CircuitBreakers | None) -> None:
        """Update the gauges if the interval has passed. Storage errors propagate."""
        began_s = self.clock.monotonic_s()
        if began_s < self._next_update_s:
            return
        self._next_update_s = began_s + NOTICE_GAUGE_S
        counts = await self.notices.counts()
        oldest_ms = min(self.in_flight_created_ms.values(), default=now_ms)
        if self.deliveries is not None:
            backlog = await self.deliveries.backlog()
            waiting: dict[str, int] = {}
            for queue in backlog:
                waiting[queue.channel] = waiting.get(queue.channel, 0) + queue.waiting
                if queue.oldest_created_ms is not None:
                    oldest_ms = min(oldest_ms, queue.oldest_created_ms)
            unknown = await self.deliveries.unknown_attempts()
            # Counting held notices is slow in a large table, and only those with the status unknown can be
            # held.
            held = await self.notices.held() if counts.get(NoticeStatus.UNKNOWN) else 0
            self.metrics.queues(waiting, held, unknown)
        if breakers is not None:
            self.metrics.targets({state.value: count for state, count in breakers.states().items()})
        self.metrics.notices(
            {str(status): count for status, count in counts.items()}, max(0.0, (now_ms - oldest_ms) / 1000)
        )
        took_s = self.clock.monotonic_s() - began_s
        self._next_update_s = max(self._next_update_s, began_s + took_s / _TIME_SHARE_MAX)
