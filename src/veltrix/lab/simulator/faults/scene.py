"""The base class of simulated faults, the context that they act on, and an unreliable mail server."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Generator
from contextlib import contextmanager
from random import Random
from typing import Any, ClassVar, Final

from veltrix.lab.simulator.cluster import Cluster, Host
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

MEAN_FAULT_DURATION_S: Final = 3.5
"""The default mean duration of a fault. It exceeds a lease, so that a process loses its partitions."""


class FaultContext:
    """The cluster into which faults are injected, with a log and counts of the injections."""

    def __init__(self, cluster: Cluster, mailbox: UnreliableMailbox) -> None:
        self.cluster = cluster
        self.mailbox = mailbox
        self.fault_counts: Counter[str] = Counter()
        self.fault_log: list[str] = []
        self._originals: dict[tuple[int, str], Any] = {}
        self._active_overrides: dict[tuple[int, str], list[Any]] = {}
        self._targets: dict[int, Any] = {}  # keeps targets alive, so that their ids are not reused

    def record(self, fault: str, details: str = "") -> None:
        """Record that a fault happens now."""
        self.fault_counts[fault] += 1
        self.fault_log.append(f"{self.cluster.loop.time():9.3f}  {fault:<18} {details}".rstrip())

    def random_host(self, random: Random, kind: str = "") -> Host:
        """Return a random host, of this kind if one is given."""
        hosts = [host for host in self.cluster.hosts.values() if not kind or host.kind == kind]
        return random.choice(hosts)

    async def sleep_randomly(self, random: Random, mean_s: float = MEAN_FAULT_DURATION_S) -> None:
        """Wait for a random time."""
        await asyncio.sleep(random.expovariate(1 / mean_s))

    @contextmanager
    def override(self, target: Any, **values: Any) -> Generator[None]:
        """Set attributes for a while.

        If several faults override the same attribute, the worst value applies: the greatest number, or False
        for a flag. The last of these faults to end restores the original value.
        """
        for name, value in values.items():
            key = id(target), name
            self._targets[id(target)] = target
            self._originals.setdefault(key, getattr(target, name))
            self._active_overrides.setdefault(key, []).append(value)
            setattr(target, name, self._worst(key))
        try:
            yield
        finally:
            for name, value in values.items():
                key = id(target), name
                self._active_overrides[key].remove(value)
                setattr(target, name, self._worst(key))

    def _worst(self, key: tuple[int, str]) -> Any:
        values = self._active_overrides[key]
        if not values:
            return self._originals[key]
        return min(values) if isinstance(values[0], bool) else max(values)


class Fault:
    """One kind of fault. `weight` is its frequency relative to the others in runs that enable it."""

    name: ClassVar[str]
    weight: ClassVar[float] = 1.0

    async def inject(self, context: FaultContext, random: Random) -> None:
        """Inject the fault for a while; when cancelled, repair it at once."""
        raise NotImplementedError


class UnreliableMailbox:
    """A mail server that rejects messages temporarily or permanently, throttles, or accepts a message without
    responding.

    `not_sent`, `refused`, `throttled` and `unknown` are the probabilities.
    """

    def __init__(self, cluster: Cluster, random: Random) -> None:
        self._cluster = cluster
        self._random = random
        self.not_sent = 0.0
        self.refused = 0.0
        self.throttled = 0.0
        self.unknown = 0.0
        self.slow_s = 0.0
        self.arrived: Counter[str] = Counter()
        self.sent_after_final_result: list[str] = []
        """The ids of mails that arrived although their delivery already had a final result."""
        self.sent_after_lease_expiry: list[str] = []
        """Messages that arrived after the sender's lease had expired, although the sender had not been
        paused."""

    @property
    def name(self) -> str:
        """Return the channel's name."""
        return "email"

    async def send(self, mail: Mail) -> Attempt:
        """Simulate one delivery attempt, and record mails that should not have been sent."""
        random = self._random.random
        await asyncio.sleep((self.slow_s or 0.02) * random())
        if self.not_sent and random() < self.not_sent:
            return Attempt(SendOutcome.NOT_SENT, "452 try again")
        if self.throttled and random() < self.throttled:
            return Attempt(SendOutcome.NOT_SENT, "421 too many messages", retry_after_s=5 * random())
        if self.refused and random() < self.refused:
            return Attempt(SendOutcome.REFUSED, "550 no such mailbox")
        self.arrived[mail.notice] += 1
        if self._is_overdue(mail.notice):
            self.sent_after_lease_expiry.append(mail.notice)
        if mail.notice in self._cluster.finished_notices:
            self.sent_after_final_result.append(mail.notice)
        await self._cluster.mailbox.send(mail)
        if self.slow_s:
            await asyncio.sleep(self.slow_s * random())
        if self.unknown and random() < self.unknown:
            return Attempt(SendOutcome.UNKNOWN, "connection lost after DATA")
        return Attempt(SendOutcome.ACCEPTED)

    def _is_overdue(self, notice: str) -> bool:
        """Return whether the sender's lease has expired, although the sender is not slowed and was not
        paused.
        """
        loop = self._cluster.loop
        process = loop.current_process()
        claimed_s, ends_s = self._cluster.engines.claims.get((process.host, notice), (0.0, loop.time()))
        return loop.time() > ends_s and not process.step_s and process.resumed_s <= claimed_s

    async def forget(self, notices: list[str]) -> None:
        """Do nothing: sent mails cannot be erased."""

    async def close(self) -> None:
        """Do nothing."""
