"""A fake randomness beacon. Its signatures are plain hashes, which `veltrix draw verify` rejects."""

from __future__ import annotations

from hashlib import sha384

from veltrix.domain.draws.protocol import round_at, round_time_ms
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Clock


class MemoryBeacon:
    """Publishes rounds on drand's schedule, unless `is_down`. `requested` records the requested rounds."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.is_down = False
        self.requested: set[int] = set()

    async def signature(self, round_number: int) -> str:
        self.requested.add(round_number)
        if self.is_down or self._clock.now_ms() < round_time_ms(round_number):
            raise Unavailable(f"the beacon has no round {round_number}")
        return sha384(b"memory beacon %d" % round_number).hexdigest()

    async def latest_round(self) -> int:
        if self.is_down:
            raise Unavailable("the beacon is down")
        return round_at(self._clock.now_ms())
