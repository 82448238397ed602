"""The public source of randomness that decides a draw (`domain/draws/protocol.py`)."""

from __future__ import annotations

from typing import Protocol


class Beacon(Protocol):
    """A randomness beacon, which publishes a signature for each numbered round through relay servers."""

    async def signature(self, round_number: int) -> str:
        """Return the verified signature of exactly this round, in lower-case hex. It is unique.

        Tries once, for a bounded time. Raises `Unavailable` if the round has not appeared yet, or if nobody
        answers with a valid signature.
        """
        ...

    async def latest_round(self) -> int:
        """Return the number of the newest round that a relay has, after verifying its signature.

        Raises `Unavailable` if no relay answers with a valid signature.
        """
        ...
