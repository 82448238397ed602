"""The background thread of `EtcdCoordinator`, which acquires and releases resources such as log partitions.

A claim is a caller's request for a resource, and a grant is the resulting ownership. The thread works in
rounds. A round compares the cached etcd keys with the claims and grants of this process. It then updates the
membership key (which lists the wanted partitions), deletes the owner keys of released resources, and
campaigns for free resources by trying to create their owner keys. A round follows every change, so it need
not know what has changed.

A slow member gives up the partitions that a healthy member wants, and deletes their keys without waiting for
its event loop. If all members are slow, nothing moves.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.assignment import Member, format_ranges, plan_assignment
from veltrix.adapters.etcd.client import Entry, EtcdClient, TxnResult, created_at, delete, put, read
from veltrix.adapters.etcd.epoch import parse_epoch
from veltrix.adapters.etcd.key_cache import KeyCache
from veltrix.adapters.etcd.loop_health import LoopHealth
from veltrix.adapters.etcd.membership import Membership
from veltrix.adapters.etcd.names import PARTITION_PREFIX, KeyNames
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.ledger import Term

_log = logging.getLogger(__name__)

_IDLE_S: Final = 5.0
_HEALTH_CHECK_S: Final = 0.25
_RETRY_S: Final = 0.1
_HAND_OVER_MAX_S: Final = 5.0
"""How long an owner may take to hand over a partition. After that it probably hangs, and loses the grant."""
_JOIN_TIMEOUT_S: Final = 5.0
_SLOW_NOTICE_S: Final = 1.0
"""How long a slow member waits before it cedes partitions, so that the others can report slowness too."""
_REJOIN_S: Final = 10.0  # after losing its lease, a process takes only partitions without an owner


@dataclass(eq=False, slots=True)
class Claim:
    """A caller that waits for any one of these resources."""

    resources: tuple[str, ...]
    future: asyncio.Future[Grant]


@dataclass(slots=True)
class _OwnedResource:
    """A resource that this process owns: the grant and its owner key in etcd."""

    grant: Grant
    entry: Entry
    hand_over_started_s: float = 0.0
    """The monotonic time at which a hand-over began, or 0 without a hand-over."""


@dataclass(slots=True)
class _RoundPlan:
    """The etcd requests of one round.

    Keys are written with the lease that was current during planning, because keys without a lease would never
    be deleted. If that lease has ended meanwhile, etcd refuses the writes.
    """

    lease: int = 0
    membership: bytes | None = None
    """The new value of the membership key, or None if the key is up to date."""
    keys_to_delete: list[Entry] = field(default_factory=list)
    resources_to_take: list[str] = field(default_factory=list)
    """The resources to campaign for."""


class Reconciler:
    """The state that the threads share, guarded by `lock`, and the thread that acts on that state.

    The thread calls `relist` when all keys must be read again, and sends no requests until `has_listing` is
    set.
    """

    def __init__(
        self,
        client: EtcdClient,
        group: str,
        member: str,
        loop: asyncio.AbstractEventLoop,
        relist: Callable[[], None],
    ) -> None:
        self.lock = threading.Condition()
        self.cache = KeyCache()
        self.lease = 0
        self.has_listing = False
        self._client = client
        self._relist = relist
        self._names = KeyNames(client.prefix)
        self._group, self._member = group, member
        self._membership_key = f"{self._names.members}{group}/{member}"
        self._loop = loop
        self._claims: list[Claim] = []
        self._owned: dict[str, _OwnedResource] = {}
        self._pending_releases: dict[str, list[asyncio.Future[None]]] = {}
        self._clock_ahead_s: int | None = None
        self._health = LoopHealth()
        self._rejoining_until_s = 0.0
        self._is_slow = False
        self._cede_at_s = 0.0
        self._woken = False
        self._closing = False
        self._thread = threading.Thread(target=self._run, name="etcd-rounds", daemon=True)

    # -- called on the event loop ----------------------------------------------------------------
    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def claim(self, claim: Claim) -> None:
        """Add a caller to the end of the queue."""
        if any(resource.startswith(PARTITION_PREFIX) for resource in claim.resources):
            self._health.start()
        with self.lock:
            self._claims.append(claim)
            self.wake()

    def unclaim(self, claim: Claim) -> None:
        """Remove a caller from the queue."""
        with self.lock:
            if claim in self._claims:
                self._claims.remove(claim)
                self.wake()

    def release(self, grant: Grant) -> asyncio.Future[None] | None:
        """Release a grant. Return a future that resolves once etcd has recorded that, or None if not held."""
        with self.lock:
            owned = self._owned.get(grant.resource)
            if owned is None or owned.grant is not grant:
                return None
            del self._owned[grant.resource]
            recorded: asyncio.Future[None] = self._loop.create_future()
            self._pending_releases.setdefault(owned.entry.key, []).append(recorded)
            self.wake()
            return recorded

    def rules_known(self) -> int:
        """Return the newest rules version that all members of all groups support."""
        with self.lock:
            return min([NEWEST_RULES, *(other.rules for other in self._other_members(self._names.members))])

    def tell_clock(self, ahead_s: int) -> list[int]:
        """Publish how many seconds this clock is ahead of the ledger's, and return the others' offsets.

        Changes of up to one second are not written.
        """
        with self.lock:
            if self._clock_ahead_s is None or abs(ahead_s - self._clock_ahead_s) > 1:
                self._clock_ahead_s = ahead_s
                self.wake()
            return [
                other.clock for other in self._other_members(self._names.members) if other.clock is not None
            ]

    def stop(self) -> tuple[list[Claim], list[Grant]]:
        """Start no more rounds; returns the waiting claims and the grants that are still held."""
        self._health.stop()
        with self.lock:
            self._closing = True
            claims, self._claims = self._claims, []
            grants = [owned.grant for owned in self._owned.values()]
            self._owned.clear()
            self.wake()
        return claims, grants

    def join_thread(self) -> None:
        """Wait for the thread to end."""
        if self._thread.is_alive():
            self._thread.join(_JOIN_TIMEOUT_S)

    # -- called by the other threads -------------------------------------------------------------
    def wake(self) -> None:
        """Start a round. Requires the lock."""
        self._woken = True
        self.lock.notify_all()

    def lease_begun(self, lease: int) -> None:
        """Bind keys to this lease from now on."""
        with self.lock:
            self.lease = lease
            self.wake()

    def lease_ended(self, lease: int) -> None:
        """Drop the keys of an expired lease, so that the next round marks all grants as lost."""
        with self.lock:
            self.lease = 0
            self._rejoining_until_s = time.monotonic() + _REJOIN_S
            self.cache.lease_ended(lease)
            self.wake()

    # -- the rounds ------------------------------------------------------------------------------
    def _run(self) -> None:
        wait_s = _IDLE_S
        while True:
            with self.lock:
                self.lock.wait_for(lambda: self._woken, wait_s)
                if self._closing:
                    return
                self._woken = False
                work = self._plan_round()
                wait_s = _HEALTH_CHECK_S if self._wanted_partitions() else _IDLE_S
            try:
                self._execute(work)
            except PortError as error:
                _log.info("etcd could not be asked: %s", error)
                self._schedule_retry()
                wait_s = _IDLE_S
            except Exception:  # a bug must not end the only thread that acquires and releases
                _log.exception("a round failed")
                self._schedule_retry()
                wait_s = _IDLE_S

    def _schedule_retry(self) -> None:
        time.sleep(_RETRY_S)
        with self.lock:
            self.wake()

    def _plan_round(self) -> _RoundPlan:
        """Return the requests of the next round."""
        ceded = self._partitions_to_cede() | self._partitions_to_leave_in_place()
        self._end_lost_grants(ceded)
        work = _RoundPlan(self.lease)
        if not self.lease or not self.has_listing:
            return work
        membership = self._encode_membership(ceded)
        cached = self.cache.get(self._membership_key)
        if cached is None or cached.value != membership or cached.lease != self.lease:
            work.membership = membership
        member_name = self._member.encode()
        for resource, entry in self.cache.with_prefix(self._names.owners):
            if entry.value == member_name and resource not in self._owned:
                work.keys_to_delete.append(entry)
        self._confirm_releases()
        work.resources_to_take = [resource for resource in self._resources_to_take() if resource not in ceded]
        return work

    def _other_members(self, prefix: str) -> list[Membership]:
        """Return the announcements of the other members whose keys begin with `prefix`."""
        entries = (entry for _, entry in self.cache.with_prefix(prefix) if entry.key != self._membership_key)
        return [Membership.decode(entry.value) for entry in entries]

    def _partitions_to_cede(self) -> set[str]:
        """Return the partitions that this member leaves to healthy members because it is slow.

        Nothing is ceded until etcd has recorded the slowness, because no other member could take over.
        """
        was_slow, self._is_slow = self._is_slow, self._health.is_slow()
        if self._is_slow and not was_slow:
            _log.warning("this process is slow or hung, and offers its partitions to healthy processes")
        own_entry = self.cache.get(self._membership_key)
        now_s = time.monotonic()
        is_announced = self._is_slow and own_entry is not None and Membership.decode(own_entry.value).slow
        healthy = [
            other for other in self._other_members(f"{self._names.members}{self._group}/") if not other.slow
        ]
        if not (is_announced and healthy):  # restart the waiting period
            self._cede_at_s = now_s + _SLOW_NOTICE_S
        if now_s < self._cede_at_s:
            return set()
        return {f"{PARTITION_PREFIX}{number}" for other in healthy for number in other.partitions}

    def _partitions_to_leave_in_place(self) -> set[str]:
        """Return the partitions of other members, if this member has just rejoined after losing its lease.

        Its connections to the log and the ledger have probably failed too, and take longer to return.
        """
        if time.monotonic() >= self._rejoining_until_s:
            return set()
        owners = self.cache.with_prefix(self._names.owners + PARTITION_PREFIX)
        return {PARTITION_PREFIX + number for number, entry in owners if entry.value != self._member.encode()}

    def _end_lost_grants(self, ceded: set[str]) -> None:
        """End grants that are ceded, whose key is gone or replaced, or whose hand-over is overdue."""
        now_s = time.monotonic()
        for resource, owned in list(self._owned.items()):
            cached = self.cache.get(owned.entry.key)
            gone = cached is None or cached.create_revision != owned.entry.create_revision
            is_overdue = owned.hand_over_started_s and now_s - owned.hand_over_started_s > _HAND_OVER_MAX_S
            if gone or is_overdue or resource in ceded:
                del self._owned[resource]
                self._call_on_loop(owned.grant.lost.set)

    def _wanted_partitions(self) -> set[str]:
        """Return the partitions that this member owns or waits for."""
        claimed = (resource for claim in self._claims for resource in claim.resources)
        return {resource for resource in (*self._owned, *claimed) if resource.startswith(PARTITION_PREFIX)}

    def _encode_membership(self, ceded: set[str]) -> bytes:
        wants = format_ranges(
            int(resource.removeprefix(PARTITION_PREFIX)) for resource in self._wanted_partitions() - ceded
        )
        return Membership(wants, NEWEST_RULES, self._clock_ahead_s, slow=self._is_slow).encode()

    def _confirm_releases(self) -> None:
        """Resolve the futures of releases whose keys are gone."""
        for key in list(self._pending_releases):
            entry = self.cache.get(key)
            if entry is None or entry.value != self._member.encode():
                for recorded in self._pending_releases.pop(key):
                    self._call_on_loop(_resolve, recorded)

    def _resources_to_take(self) -> list[str]:
        """Return the resources to campaign for, in the order of the claims."""
        assigned_partitions = self._rebalance()
        to_take: list[str] = []
        for claim in self._claims:
            for resource in claim.resources:
                if resource in to_take or self.cache.get(self._names.owners + resource) is not None:
                    continue
                if resource.startswith(PARTITION_PREFIX) and resource not in assigned_partitions:
                    continue
                to_take.append(resource)
                break
        return to_take

    def _rebalance(self) -> set[str]:
        """Return the partitions that this member should take, and start handing over its surplus."""
        members = {
            name: Member(entry.create_revision, Membership.decode(entry.value).partitions)
            for name, entry in self.cache.with_prefix(f"{self._names.members}{self._group}/")
        }
        owners = {
            int(number): entry.value.decode()
            for number, entry in self.cache.with_prefix(self._names.owners + PARTITION_PREFIX)
            if number.isdecimal()
        }
        leaving = [
            int(name.removeprefix(PARTITION_PREFIX))
            for name, owned in self._owned.items()
            if owned.hand_over_started_s
        ]
        plan = plan_assignment(self._member, members, owners, leaving)
        for number in plan.to_hand_over:
            owned = self._owned.get(f"{PARTITION_PREFIX}{number}")
            if owned is not None:
                owned.hand_over_started_s = time.monotonic()
                self._call_on_loop(owned.grant.lost.set)
        if plan.to_hand_over:
            _log.info("handing over partitions %s", format_ranges(plan.to_hand_over))
        return {f"{PARTITION_PREFIX}{number}" for number in plan.to_acquire}

    def _execute(self, work: _RoundPlan) -> None:
        """Send a round's requests, apply those that succeed, and then raise the first error."""
        if work.membership is not None:
            self._announce(work.membership, work.lease)
        results: list[Any] = []
        if work.keys_to_delete:
            results += self._client.run_parallel(self._delete, [(entry,) for entry in work.keys_to_delete])
        if work.resources_to_take:
            results += self._client.run_parallel(
                self._take, [(resource, work.lease) for resource in work.resources_to_take]
            )
        for result in results:
            if isinstance(result, PortError):
                raise result

    def _transact(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> TxnResult:
        """Run a transaction. If its revision is lower than one seen before it was sent, etcd was restored to
        an older state, perhaps before the watch has noticed. Then all keys must be listed again first."""
        with self.lock:
            known_revision, resets = self.cache.revision, self.cache.resets
        result = self._client.txn(conditions, then, otherwise)
        with self.lock:
            was_reset_meanwhile = self.cache.resets != resets
            if result.revision >= known_revision or was_reset_meanwhile:
                return result
            self.cache.reset()
            self.has_listing = False
        self._relist()
        raise Unavailable(f"etcd went back from revision {known_revision} to {result.revision}")

    def _announce(self, membership: bytes, lease: int) -> None:
        key = self._membership_key
        result = self._transact([], [put(key, membership, lease), read(key)])
        self._cache_read(key, result)

    def _delete(self, entry: Entry) -> None:
        """Delete one of our keys, unless it was created again meanwhile."""
        result = self._transact(
            [created_at(entry.key, entry.create_revision)], [delete(entry.key)], [read(entry.key)]
        )
        with self.lock:
            if result.succeeded:
                self.cache.record_deletion(entry.key, result.revision)
            self.wake()
        if not result.succeeded:
            self._cache_read(entry.key, result)

    def _take(self, resource: str, lease: int) -> None:
        """Try once to create the resource's key. If another process owns the resource, cache that key."""
        key = self._names.owners + resource
        result = self._transact(
            [created_at(key, revision=0)],
            [put(key, self._member.encode(), lease), read(key), read(self._names.epoch)],
            [read(key)],
        )
        if not result.succeeded:
            self._cache_read(key, result)
            return
        entry, epoch = result.reads
        assert entry is not None, "it was put in the same transaction"
        term = Term(parse_epoch(epoch), entry.create_revision)
        with self.lock:
            self.cache.record_entry(entry)
            self.wake()
            claim = next((claim for claim in self._claims if resource in claim.resources), None)
            if claim is None or self._closing:
                return  # no caller waits any more: the next round deletes the key
            self._claims.remove(claim)
            grant = Grant(resource, term, self._member)
            self._owned[resource] = _OwnedResource(grant, entry)
        self._call_on_loop(self._deliver, claim, grant)

    def _cache_read(self, key: str, result: TxnResult) -> None:
        """Update the known keys from a transaction's read."""
        [entry] = result.reads
        with self.lock:
            if entry is None:
                self.cache.record_deletion(key, result.revision)
            else:
                self.cache.record_entry(entry)
            self.wake()

    def _deliver(self, claim: Claim, grant: Grant) -> None:
        """Pass the grant to its caller on the event loop, or release it."""
        if claim.future.done():
            self.release(grant)
        else:
            claim.future.set_result(grant)

    def _call_on_loop(self, callback: Callable[..., object], *arguments: object) -> None:
        try:
            self._loop.call_soon_threadsafe(callback, *arguments)
        except RuntimeError:  # the event loop is closed, so nobody waits
            _log.debug("the event loop is closed")


def _resolve(recorded: asyncio.Future[None]) -> None:
    if not recorded.done():
        recorded.set_result(None)


def validate_resources(names: Iterable[str]) -> tuple[str, ...]:
    """Validate resource names and return them. Raises `ValueError` for a partition without a number."""
    resources = tuple(names)
    for resource in resources:
        if resource.startswith(PARTITION_PREFIX) and not resource.removeprefix(PARTITION_PREFIX).isdecimal():
            raise ValueError(f"{resource!r} is not a valid partition")
    return resources
