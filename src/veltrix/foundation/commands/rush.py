"""Tells background work when to yield to the requests of people."""

from __future__ import annotations

import math

from veltrix.domain import limits
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.ports.system import Clock


class RushDetector:
    def __init__(self, gateway: CommandGateway, clock: Clock) -> None:
        self._gateway = gateway
        self._clock = clock
        self._last_rush_s = -math.inf
        self.job_requests = 0
        """The number of open requests that jobs have sent, which do not count as load."""

    @property
    def is_anybody_waiting(self) -> bool:
        """Whether any request waits for a decision."""
        return self._gateway.waiting_requests > self.job_requests

    def is_rush(self) -> bool:
        """Return whether many requests wait for their turn or for a decision, or did so a moment ago."""
        gateway, now_s = self._gateway, self._clock.monotonic_s()
        if gateway.intake.backlog + gateway.waiting_requests - self.job_requests >= limits.RUSH_OPEN_REQUESTS:
            self._last_rush_s = now_s
        return now_s - self._last_rush_s < limits.RUSH_CALM_S
