"""A simulated, unreliable coordinator (etcd in production), and its client for the `Coordinator` port.

Processes (members) queue claims for a resource, such as a log partition. The first member with a valid lease
owns the resource under a new term, which serves as a fencing token.

Notifications may be late or lost; the next lease renewal then delivers the state. A lease can expire without
its holder noticing, and only the ledger's check of the term stops such a holder. No lease expires while the
coordinator has no quorum.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

from veltrix.domain.limits import NEWEST_RULES
from veltrix.lab.simulator.loop import CURRENT_PROCESS, SimProcess
from veltrix.lab.simulator.network import Network, Reply, Server
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import OutcomeUnknown, TermsBehind, Unavailable
from veltrix.ports.ledger import Term

LEASE_TTL_S: Final = 2.0
RETRY_PAUSE_S: Final = 1.0
NO_TERM: Final = Term(0, 0)


@dataclass(slots=True)
class CoordinatorBehaviour:
    """How unreliable the coordinator's notifications are."""

    late_s: float = 0.0
    """The mean delay of a notification."""
    compacted: float = 0.0
    """The probability that a notification is lost, as when etcd discards (compacts) its history."""


@dataclass(slots=True)
class Claim:
    """A member's request for any one of `resources`. `granted` is the resource it received, or empty."""

    member: str
    id: int
    process: SimProcess
    notify: Callable[[int, str, Term], None]
    resources: tuple[str, ...]
    granted: str = ""
    term: Term = NO_TERM


@dataclass
class Elections:
    """The coordinator's state: leases by member, and a queue for each resource with its owner first."""

    network: Network
    server: Server
    epoch: int = 1
    revision: int = 0
    behaviour: CoordinatorBehaviour = field(default_factory=CoordinatorBehaviour)
    expired_grants: int = 0
    _leases: dict[str, float] = field(default_factory=dict)
    _claims: dict[tuple[str, int], Claim] = field(default_factory=dict)
    _queues: dict[str, list[Claim]] = field(default_factory=dict)
    _is_sweep_scheduled: bool = False

    def __post_init__(self) -> None:
        self.server.on_up = self._renew_all

    def enter(self, claim: Claim, reply: Reply) -> None:
        """Add a claim to its queues unless it is there already, and reply with its grant, if any."""
        self._renew(claim.member)
        key = claim.member, claim.id
        stored = self._claims.get(key)
        if stored is None:
            stored = self._claims[key] = claim
            for resource in claim.resources:
                self._queues.setdefault(resource, []).append(claim)
            for resource in claim.resources:
                self._elect(resource, requester=claim)
        reply((stored.granted, stored.term), None)

    def leave(self, member: str, claim_id: int, reply: Reply) -> None:
        """Leave the queues, or release what was granted."""
        claim = self._claims.pop((member, claim_id), None)
        if claim is not None:
            self._remove(claim)
        reply(None, None)

    def renew(self, member: str, claim_ids: frozenset[int], newest_claim_id: int, reply: Reply) -> None:
        """Extend the member's lease, and reply with the state of its claims.

        Claims up to `newest_claim_id` that the member no longer lists are released: the member withdrew them,
        and that message was lost.
        """
        claims = {claim_id: claim for (name, claim_id), claim in self._claims.items() if name == member}
        for claim_id in sorted(claims.keys() - claim_ids):
            if claim_id <= newest_claim_id:
                self._remove(self._claims.pop((member, claim_id)))
        self._renew(member)
        states = {
            claim_id: (claim.granted, claim.term)
            for claim_id, claim in claims.items()
            if claim_id in claim_ids
        }
        reply(states, None)

    def hand_over(self, resource: str) -> bool:
        """Ask the owner to release the resource, as in a rebalancing. Return False if there is no owner."""
        queue = self._queues.get(resource)
        if not queue or queue[0].granted != resource:
            return False
        self._notify(queue[0], resource="")  # tells the owner that it is granted nothing now
        return True

    def _renew(self, member: str) -> None:
        self._leases[member] = self.network.loop.time() + LEASE_TTL_S
        if not self._is_sweep_scheduled:
            self._is_sweep_scheduled = True
            self.network.loop.schedule_after(self.server.process, LEASE_TTL_S / 4, self._expire_leases)

    def _renew_all(self) -> None:
        """Restart all leases when the coordinator regains its quorum."""
        for member in self._leases:
            self._leases[member] = self.network.loop.time() + LEASE_TTL_S

    def _expire_leases(self) -> None:
        """Expire overdue leases, if the coordinator has a quorum."""
        now_s = self.network.loop.time()
        if self.server.up:
            for member in [name for name, ends_s in self._leases.items() if ends_s <= now_s]:
                del self._leases[member]
                for key in [key for key in self._claims if key[0] == member]:
                    claim = self._claims.pop(key)
                    self.expired_grants += bool(claim.granted)
                    self._notify(claim, "")
                    self._remove(claim)
        self._is_sweep_scheduled = bool(self._leases)
        if self._is_sweep_scheduled:
            self.network.loop.schedule_after(self.server.process, LEASE_TTL_S / 4, self._expire_leases)

    def _remove(self, claim: Claim) -> None:
        freed = [claim.granted] if claim.granted else claim.resources
        for resource in freed:
            self._queues[resource].remove(claim)
        for resource in freed:
            self._elect(resource)

    def _elect(self, resource: str, requester: Claim | None = None) -> None:
        """Grant a free resource to the first claim in its queue.

        The claim `requester` is not notified, because it gets the grant in a direct reply.
        """
        queue = self._queues[resource]
        if not queue or queue[0].granted:
            return
        claim = queue[0]
        self.revision += 1
        claim.granted, claim.term = resource, Term(self.epoch, self.revision)
        for other in claim.resources:
            if other != resource:
                self._queues[other].remove(claim)
        if claim is not requester:
            self._notify(claim, resource)

    def _notify(self, claim: Claim, resource: str) -> None:
        behaviour = self.behaviour
        random = self.network.random
        if behaviour.compacted and random.random() < behaviour.compacted:
            return
        late_s = random.expovariate(1 / behaviour.late_s) if behaviour.late_s else 0.0
        self.network.send_best_effort(
            self.server.name, claim.process, claim.notify, claim.id, resource, claim.term, late_s=late_s
        )


class SimCoordinator:
    """The port `Coordinator`: one lease for each process, renewed by its own task."""

    def __init__(
        self, elections: Elections, member: str, rules_known: Callable[[], int] = lambda: NEWEST_RULES
    ) -> None:
        self._elections = elections
        self._rules_known = rules_known
        self._network = elections.network
        self._member = member
        self._claim_ids = count(1)
        self._newest_claim_id = 0
        self._waiting: dict[int, asyncio.Future[tuple[str, Term]]] = {}
        self._grants: dict[int, Grant] = {}
        self._renewal_task: asyncio.Task[None] | None = None
        self._closed = False

    @property
    def member(self) -> str:
        """Return the name of this process."""
        return self._member

    async def acquire(self, resource: str) -> Grant:
        """Wait until the resource is granted."""
        return await self.acquire_any([resource])

    async def acquire_any(self, resources: Sequence[str]) -> Grant:
        """Wait until one of the resources is granted."""
        self._check_open()
        if self._renewal_task is None:
            self._renewal_task = asyncio.create_task(self._renew(), name="lease")
        claim_id = self._newest_claim_id = next(self._claim_ids)
        process = CURRENT_PROCESS.get(self._network.loop.outside)
        claim = Claim(self._member, claim_id, process, self._on_notification, tuple(resources))
        try:
            while True:
                resource, term = await self._enter(claim)
                if resource:
                    grant = self._grants[claim_id] = Grant(resource, term, self._member)
                    return grant
        except BaseException:
            self._withdraw_claim(claim_id)
            raise
        finally:
            self._waiting.pop(claim_id, None)

    async def release(self, grant: Grant) -> None:
        """Release a grant. If the message is lost, the next renewal repeats it, or the lease expires."""
        grant.lost.set()
        for claim_id, held in list(self._grants.items()):
            if held is grant:
                del self._grants[claim_id]
                try:
                    await self._call(self._elections.leave, self._member, claim_id)
                except OutcomeUnknown as error:
                    raise Unavailable(str(error)) from error

    async def verify(self, term: Term) -> None:
        """Raise `TermsBehind` if the coordinator cannot have granted such a term."""
        newest = Term(self._elections.epoch, self._elections.revision)
        if term > newest:
            raise TermsBehind(f"term {term} is known, but this cluster has only come to {newest}")

    async def rules_known(self) -> int:
        """Return the rules version that every process of the cluster knows."""
        return self._rules_known()

    async def close(self) -> None:
        """Release everything."""
        self._closed = True
        if self._renewal_task is not None:
            self._renewal_task.cancel()
        for waiting in self._waiting.values():
            if not waiting.done():
                waiting.set_exception(Unavailable("the coordinator was closed"))
        for grant in list(self._grants.values()):
            try:
                await self.release(grant)
            except Unavailable:
                continue

    async def _enter(self, claim: Claim) -> tuple[str, Term]:
        """Join the queues and wait for a grant. An empty resource name means: join again."""
        waiting = self._waiting[claim.id] = self._network.loop.create_future()
        try:
            granted: tuple[str, Term] = await self._call(self._elections.enter, _copy(claim))
        except (Unavailable, OutcomeUnknown):
            self._check_open()
            await asyncio.wait([waiting], timeout=RETRY_PAUSE_S)
            return waiting.result() if waiting.done() else ("", NO_TERM)
        granted_resource, _ = granted
        return granted if granted_resource else await waiting

    def _withdraw_claim(self, claim_id: int) -> None:
        """Leave the queues. If this message is lost, the next renewal repeats it."""
        self._network.start_call(
            self._elections.server, self._elections.leave, self._member, claim_id, writes=True
        ).add_done_callback(_discard_result)

    def _on_notification(self, claim_id: int, resource: str, term: Term) -> None:
        """Handle a grant, or, if `resource` is empty, the loss of a grant or of a place in the queue."""
        waiting = self._waiting.get(claim_id)
        if waiting is not None and not waiting.done():
            waiting.set_result((resource, term))
        elif not resource and claim_id in self._grants:
            self._grants[claim_id].lost.set()

    async def _renew(self) -> None:
        """Renew the lease regularly and detect lost grants.

        A failed renewal does not mark a grant as lost.
        """
        while True:
            await asyncio.sleep(LEASE_TTL_S / 3)
            claim_ids = frozenset([*self._waiting, *self._grants])
            if not claim_ids:
                continue
            try:
                states = await self._call(
                    self._elections.renew, self._member, claim_ids, self._newest_claim_id
                )
            except (Unavailable, OutcomeUnknown):
                continue
            for claim_id in claim_ids:
                resource, term = states.get(claim_id, ("", NO_TERM))
                is_lost = claim_id not in states
                if resource or is_lost:
                    self._on_notification(claim_id, resource, term)

    async def _call(self, handle: Callable[..., None], *args: Any) -> Any:
        return await self._network.start_call(self._elections.server, handle, *args, writes=True)

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the coordinator is closed")


def _discard_result(future: asyncio.Future[Any]) -> None:
    """Retrieve a future's exception, so that asyncio does not log it."""
    if not future.cancelled():
        future.exception()


def _copy(claim: Claim) -> Claim:
    """Copy a claim for sending, because the server mutates the one that it receives."""
    return Claim(claim.member, claim.id, claim.process, claim.notify, claim.resources)
