"""A fake of the public randomness beacon (drand quicknet) used in draws.

Its signatures are plain hashes, which are cheap to verify.
"""

from __future__ import annotations

import asyncio
from hashlib import sha384
from random import Random
from typing import Final

from veltrix.domain import limits
from veltrix.domain.draws.protocol import round_at
from veltrix.ports.errors import Unavailable
from veltrix.ports.system import Clock

TIMEOUT_PROBABILITY: Final = 0.1
RESPONSE_MAX_S: Final = 0.3


def signature_of(round_number: int) -> str:
    return sha384(b"simulated beacon %d" % round_number).hexdigest()


class SimBeacon:
    """A beacon whose rounds appear `late_s` behind quicknet's schedule. Some requests time out."""

    def __init__(self, clock: Clock, random: Random) -> None:
        self._clock = clock
        self._random = random
        self.late_s = 0

    async def signature(self, round_number: int) -> str:
        if await self.latest_round() < round_number:
            raise Unavailable(f"the beacon has no round {round_number}")
        return signature_of(round_number)

    async def latest_round(self) -> int:
        latest = round_at(self._clock.now_ms() - 1000 * self.late_s)
        times_out = self._random.random() < TIMEOUT_PROBABILITY
        await asyncio.sleep(limits.BEACON_TIMEOUT_S if times_out else self._random.uniform(0, RESPONSE_MAX_S))
        if times_out:
            raise Unavailable("the beacon does not answer")
        return latest
