"""Lets an organizer check before a draw that this server can reach the public randomness beacon."""

from __future__ import annotations

import asyncio
from typing import Final

from msgspec import Struct

from veltrix.domain.events.event import Event
from veltrix.foundation.web.operations import EVENTS, Operation
from veltrix.ports.access import Scope
from veltrix.ports.beacon import Beacon
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Clock

_BEACON_STATUS_FRESH_S: Final = 30.0


class BeaconStatus(Struct):
    """Whether the server reaches the public beacon."""

    reachable: bool | None


class BeaconOperations:
    def __init__(self, beacon: Beacon | None, clock: Clock) -> None:
        self._beacon = beacon
        self._clock = clock
        self._lock = asyncio.Lock()
        self._is_reachable = False
        self._fresh_until_s = 0.0

    @Operation(
        "GET",
        "/v1/events/{event}/draw/beacon",
        "getBeaconStatus",
        "Check that a draw can reach the beacon",
        EVENTS,
        f"Asks the relays for their latest round, at most every {_BEACON_STATUS_FRESH_S:.0f} seconds.",
        scope=Scope.READ,
        returns="The result of the check",
        problems=("unknown_event",),
    )
    async def status(self, event: Event) -> BeaconStatus:
        if event.spec.draw is None or not event.spec.draw.beacon:
            return BeaconStatus(None)
        async with self._lock:
            if self._beacon is not None and self._clock.monotonic_s() >= self._fresh_until_s:
                try:
                    await self._beacon.latest_round()
                    self._is_reachable = True
                except Unavailable:
                    self._is_reachable = False
                self._fresh_until_s = self._clock.monotonic_s() + _BEACON_STATUS_FRESH_S
        return BeaconStatus(self._is_reachable)
