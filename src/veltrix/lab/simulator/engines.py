"""The engines behind the simulated network: one log, ledger, vault and store of notices.

Each is one server with the state of the memory adapters. They are less reliable than real ones: appended
records become visible late, writes take effect without an answer or long after the caller gave up, and
replicas lag. Their `behaviour` says how much; by default they are reliable.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Any, TypeVar

from veltrix.adapters.memory import MemoryNotices, MemoryVault
from veltrix.lab.simulator.ledger import EngineLedger, SimLedger
from veltrix.lab.simulator.log import LogEngine, SimLog
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.lab.simulator.network import Network, Server
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.notification.notices import (
    Claimed,
    ConcurrencyLimits,
    FanOut,
    Notice,
    NoticeStatus,
    Planned,
    Result,
)

__all__ = ["Engines", "SimLedger", "SimLog", "SimNotices", "SimVault"]


@dataclass
class Engines:
    """The engines' state."""

    network: Network
    log: LogEngine
    ledger: EngineLedger
    vault: MemoryVault
    notices: MemoryNotices
    servers: dict[str, Server]
    random: Random
    claims: dict[tuple[str, str], tuple[float, float]] = field(default_factory=dict)
    """By host and notice: when it was last claimed there, and when that lease ends, counted from the
    request."""
    leases: dict[str, tuple[int, float]] = field(default_factory=dict)
    """By notice: the fence of the last claim whose answer arrived, and when its lease ends."""

    @property
    def loop(self) -> SimulatedLoop:
        """Return the loop that everything runs on."""
        return self.network.loop


T = TypeVar("T")


class _Store:
    """A client of one server."""

    def __init__(self, engines: Engines, server: str) -> None:
        self._network = engines.network
        self._server = engines.servers[server]
        self._closed = False

    async def close(self) -> None:
        """Refuse further requests from this process."""
        self._closed = True

    async def _ask(self, effect: Callable[[], Coroutine[Any, Any, T]], *, writes: bool) -> T:
        if self._closed:
            raise Unavailable(f"the {self._server.name} are closed")
        return await self._network.ask(self._server, effect, writes=writes)


class SimVault(_Store):
    """The port `Vault`."""

    def __init__(self, engines: Engines) -> None:
        super().__init__(engines, "vault")
        self._vault = engines.vault

    async def reserve(self, count: int) -> list[tuple[str, bytes]]:
        """Create keys. A block whose answer is lost is never used."""
        try:
            return await self._ask(lambda: self._vault.reserve(count), writes=True)
        except OutcomeUnknown as error:
            raise Unavailable(str(error)) from error

    async def keys(self, key_ids: Sequence[str]) -> dict[str, bytes]:
        """Return the keys that still exist."""
        return await self._ask(lambda: self._vault.keys(key_ids), writes=False)

    async def existing(self, key_ids: Sequence[str]) -> set[str]:
        """Return the ids of the keys that still exist."""
        return await self._ask(lambda: self._vault.existing(key_ids), writes=False)

    async def destroy(self, key_ids: Sequence[str]) -> None:
        """Destroy keys."""
        await self._ask(lambda: self._vault.destroy(key_ids), writes=True)


class SimNotices(_Store):
    """The port `Notices`."""

    def __init__(self, engines: Engines) -> None:
        super().__init__(engines, "notices")
        self._notices = engines.notices
        self._claims, self._leases = engines.claims, engines.leases

    async def now_ms(self) -> int:
        """Return the server's time."""
        return await self._ask(self._notices.now_ms, writes=False)

    async def position(self, partition: int) -> int:
        """Return the sequence number of the last planned fact."""
        return await self._ask(lambda: self._notices.position(partition), writes=False)

    async def record(self, partition: int, after_seq: int, upto_seq: int, planned: Planned) -> list[str]:
        """Advance the inbox and store the planned notices."""
        return await self._ask(
            lambda: self._notices.record(partition, after_seq, upto_seq, planned), writes=True
        )

    async def claim(
        self, now_ms: int, limit: int, lease_ms: int, shares: ConcurrencyLimits | None = None
    ) -> list[Claimed]:
        """Claim due notices."""
        asked_s, host = self._network.loop.time(), self._network.loop.process().host
        claimed = await self._ask(lambda: self._notices.claim(now_ms, limit, lease_ms, shares), writes=True)
        for each in claimed:
            ends_s = asked_s + lease_ms / 1000
            self._claims[host, each.notice.id] = asked_s, ends_s
            self._leases[each.notice.id] = each.fence, ends_s
        return claimed

    async def correct_times(self, now_ms: int) -> int:
        """Pull times back that a wrong clock had set."""
        return await self._ask(lambda: self._notices.correct_times(now_ms), writes=True)

    async def finish(self, results: Sequence[Result]) -> int:
        """Record results."""
        return await self._ask(lambda: self._notices.finish(results), writes=True)

    async def jobs(self, limit: int) -> list[FanOut]:
        """Return open fan-out jobs."""
        return await self._ask(lambda: self._notices.jobs(limit), writes=False)

    async def advance(self, job: FanOut, upto_arrival: int | None, notices: Sequence[Notice]) -> None:
        """Store one page of a job."""
        await self._ask(lambda: self._notices.advance(job, upto_arrival, notices), writes=True)

    async def of_registration(self, registration: str) -> list[tuple[Notice, NoticeStatus, int, str]]:
        """Return the notices of a registration."""
        return await self._ask(lambda: self._notices.of_registration(registration), writes=False)

    async def hold(self, partition: int, upto_seq: int) -> int:
        """Hold notices that may have been sent already."""
        return await self._ask(lambda: self._notices.hold(partition, upto_seq), writes=True)

    async def release(self, *, send: bool) -> int:
        """Release held notices."""
        return await self._ask(lambda: self._notices.release(send=send), writes=True)

    async def held(self) -> int:
        """Return how many notices are held."""
        return await self._ask(self._notices.held, writes=False)

    async def counts(self) -> dict[NoticeStatus, int]:
        """Return the number of notices in each status."""
        return await self._ask(self._notices.counts, writes=False)
