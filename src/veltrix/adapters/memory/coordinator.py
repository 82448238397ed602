"""Elects owners of resources, such as log partitions, among the members of an in-memory cluster.

A grant is one member's ownership of a resource. Its term, (epoch, revision), is a fencing token that rises
with every grant.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from itertools import count

from veltrix.domain.limits import NEWEST_RULES
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import TermsBehind, Unavailable
from veltrix.ports.ledger import Term

_member_numbers = count(1)


class MemoryCluster:
    """The shared state of the members: owners, waiting members, and the last revision."""

    def __init__(self, epoch: int = 1) -> None:
        self.epoch = epoch
        self.rules_known = NEWEST_RULES
        self.revision = 0
        self.owners: dict[str, Grant] = {}
        self.waiting: deque[tuple[str, Sequence[str], asyncio.Future[Grant]]] = deque()

    def take(self, resource: str, member: str) -> Grant:
        """Make `member` the owner, under a new term."""
        self.revision += 1
        grant = Grant(resource, Term(self.epoch, self.revision), member)
        self.owners[resource] = grant
        return grant

    def free(self, grant: Grant) -> None:
        """End a grant. If it was the current one, the next waiting member gets the resource."""
        grant.lost.set()
        if self.owners.get(grant.resource) is not grant:
            return
        del self.owners[grant.resource]
        for waiting in self.waiting:
            member, resources, waiter = waiting
            if grant.resource in resources and not waiter.done():
                waiter.set_result(self.take(grant.resource, member))
                return


class MemoryCoordinator:
    """A cluster member. Members that share a `cluster` compete for resources; by default each has its own."""

    def __init__(self, cluster: MemoryCluster | None = None, member: str | None = None) -> None:
        self._cluster = cluster or MemoryCluster()
        self._member = member or f"memory-{next(_member_numbers)}"
        self._grants: dict[int, Grant] = {}
        self._waiters: set[asyncio.Future[Grant]] = set()
        self._closed = False

    @property
    def member(self) -> str:
        return self._member

    async def acquire(self, resource: str) -> Grant:
        """Wait for ownership of the resource."""
        return await self.acquire_any([resource])

    async def acquire_any(self, resources: Sequence[str]) -> Grant:
        if self._closed:
            raise Unavailable("the coordinator is closed")
        cluster = self._cluster
        for resource in resources:
            if resource not in cluster.owners:
                return self._track_grant(cluster.take(resource, self._member))
        waiter: asyncio.Future[Grant] = asyncio.get_running_loop().create_future()
        waiting = (self._member, resources, waiter)
        cluster.waiting.append(waiting)
        self._waiters.add(waiter)
        try:
            return self._track_grant(await waiter)
        except asyncio.CancelledError:
            if waiter.done() and not waiter.cancelled() and waiter.exception() is None:
                cluster.free(waiter.result())  # it was granted just before the cancellation
            waiter.cancel()
            raise
        finally:
            self._waiters.discard(waiter)
            cluster.waiting.remove(waiting)

    async def release(self, grant: Grant) -> None:
        self._grants.pop(grant.term.revision, None)
        self._cluster.free(grant)

    async def verify(self, term: Term) -> None:
        """Raise `TermsBehind` for a term that the cluster has not reached."""
        newest = Term(self._cluster.epoch, self._cluster.revision)
        if term > newest:
            raise TermsBehind(f"term {term} is known, but this cluster has only come to {newest}")

    async def rules_known(self) -> int:
        """Return the newest version of the decision rules that all members support. Tests may lower it."""
        return self._cluster.rules_known

    async def close(self) -> None:
        self._closed = True
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_exception(Unavailable("the coordinator was closed"))
        for grant in list(self._grants.values()):
            await self.release(grant)

    def _track_grant(self, grant: Grant) -> Grant:
        self._grants[grant.term.revision] = grant
        return grant
