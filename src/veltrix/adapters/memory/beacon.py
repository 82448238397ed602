"""A beacon without a network or a curve. Its signatures are hashes, which `veltrix draw verify` refuses."""

from __future__ import annotations

from hashlib import sha384

from veltrix.domain.draws.protocol import round_at, round_time_ms
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Clock


class MemoryBeacon:
    """Rounds appear at quicknet's times by `clock`, unless `is_down`. `requested`: the rounds asked for."""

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
