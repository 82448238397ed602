"""Elects one owning process for each resource, such as a log partition, through etcd.

Each process has one lease, and each owned resource has one key. The ledger (the database of decisions)
fences former owners: it refuses their writes. A round is one pass of the `Reconciler`.

A grant is the ownership of one resource, its term is the fencing token, and a campaign is an attempt to win.

**Terms.** An owner creates the resource's key in a transaction, if it does not exist, with the process's
lease. The term is (epoch, revision of that creation). etcd's revision rises with every change, so no two
creations share one. The epoch is read in the same transaction; an operator raises it when etcd itself was
restored from an older state.

**When a grant is lost.** A lease alone protects nothing: a process may be paused between checking its lease
and writing. The ledger's fence protects the data, so the following only affects availability.
`Grant.lost` is the event that tells the owner to stop.

- The key is gone or belongs to another process, according to a watch, a listing or a failed campaign. `lost`
  is set.
- This process is slow or hung (`loop_health`), and a healthy one waits for the partition. `lost` is set.
- The lease has ended, according to the answer to a renewal. All its keys are deleted, so `lost` is set on
  every grant, and a new lease is created. Resources are then won again with new terms and new grants; a lost
  grant never becomes valid again.
- etcd does not answer until after the lease's local deadline. `lost` is NOT set, because there are two cases
  that look the same from here. If etcd has no quorum, leases do not end and no process can take over, so
  stopping would interrupt decisions for nothing. If only this process is cut off, another one takes over with
  a greater term, and the ledger fences this one at its next write. A fenced process releases the grant and
  waits for the next one; its key, if it still exists, is deleted once etcd answers. `unsure` reports this
  state to the metrics.
- etcd answers again. If the lease is alive, its keys are too (leases restart their time after an election): a
  listing confirms them, and nothing changes. If the lease has ended, see above.

So the deadline only decides whether this process reports that it is unsure. It counts from when the renewal
was sent, by a separate thread (`lease`).

**Unknown outcomes.** After a campaign with an unknown outcome the next round reads the key back. If the key
is ours but has no grant (the campaign succeeded after all, or its release is outstanding) it is deleted and
never adopted, because each grant needs its own term.

**Threads.** Lease, watch and rounds have a thread each; callers use one event loop. One lock guards their
shared state. It is never held during a call to etcd.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from veltrix.adapters.etcd.client import EtcdClient, Listing
from veltrix.adapters.etcd.epoch import verify_term
from veltrix.adapters.etcd.follower import Change, Follower
from veltrix.adapters.etcd.lease import Lease
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.etcd.reconciler import Claim, Reconciler, validate_resources
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import PortError, Unavailable
from veltrix.ports.ledger import Term

_log = logging.getLogger(__name__)

_JOIN_TIMEOUT_S: Final = 10.0


class EtcdCoordinator:
    """One process's membership in a group. Create it with `open`, and use it only on that event loop."""

    def __init__(self, client: EtcdClient, group: str, member: str) -> None:
        self._client = client
        self._member = member
        self._loop = asyncio.get_running_loop()
        self._follower = Follower(
            client, KeyNames(client.prefix).coordination, self._on_listing, self._on_changes
        )
        self._reconciler = Reconciler(client, group, member, self._loop, self._follower.relist)
        self._lease = Lease(client, self._on_lease, self._reconciler.lease_ended)
        self._joined = asyncio.Event()
        self._closed = False

    @classmethod
    async def open(cls, client: EtcdClient, *, group: str, member: str | None = None) -> EtcdCoordinator:
        """Join the group: create a lease and follow the other members. Closing does not close `client`.

        Raises `Unavailable` when etcd grants no lease in time, `Mismatch` when it refuses.
        """
        coordinator = cls(
            client, group, member or f"{socket.gethostname()}-{os.getpid()}-{os.urandom(4).hex()}"
        )
        coordinator._reconciler.start()
        coordinator._lease.start()
        coordinator._follower.start()
        try:
            async with asyncio.timeout(_JOIN_TIMEOUT_S):
                await coordinator._joined.wait()
        except TimeoutError:
            reason = coordinator._lease.error or "check that it has a leader"
            raise Unavailable(f"etcd granted no lease within {_JOIN_TIMEOUT_S:.0f} s: {reason}") from None
        finally:
            if not coordinator._joined.is_set():
                await coordinator.close()
        return coordinator

    @property
    def member(self) -> str:
        """The name of this process in etcd."""
        return self._member

    @property
    def unsure(self) -> bool:
        """Whether etcd has been silent for so long that the lease may have ended. Then other processes may
        own the same resources, unless they have no quorum either."""
        return time.monotonic() > self._lease.deadline_s

    async def check(self) -> None:
        """Raise `Unavailable` while this process is `unsure`."""
        if self.unsure:
            raise Unavailable(self._lease.error or "etcd did not renew the lease in time")

    @property
    def margin_s(self) -> float:
        """How long the lease certainly lasts, in seconds; negative if etcd has been silent for longer."""
        return self._lease.deadline_s - time.monotonic()

    @property
    def leases_lost(self) -> int:
        """How many leases have ended, according to etcd."""
        return self._lease.lost_count

    async def acquire(self, resource: str) -> Grant:
        """Wait for ownership of the resource.

        A partition is granted when it is assigned to this member, and any other resource when it is free.
        """
        return await self.acquire_any([resource])

    async def acquire_any(self, resources: Sequence[str]) -> Grant:
        if self._closed:
            raise Unavailable("the coordinator is closed")
        claim = Claim(validate_resources(resources), self._loop.create_future())
        self._reconciler.claim(claim)
        try:
            return await claim.future
        except asyncio.CancelledError:
            future = claim.future
            if future.done() and not future.cancelled() and future.exception() is None:
                await self.release(future.result())  # it was granted at the moment of the cancellation
            future.cancel()
            raise
        finally:
            self._reconciler.unclaim(claim)

    async def release(self, grant: Grant) -> None:
        """Release a grant, and wait until etcd has recorded that. After a timeout it is recorded later."""
        grant.lost.set()
        recorded = self._reconciler.release(grant)
        if recorded is None:
            return
        _, pending = await asyncio.wait([recorded], timeout=self._client.settings.call_timeout_s)
        if pending:
            _log.info("etcd does not answer; %s is released once it does", grant.resource)

    async def verify(self, term: Term) -> None:
        """Raise `TermsBehind` if etcd cannot have granted this term, because etcd was restored."""
        await self._client.run(verify_term, self._client, term)

    async def rules_known(self) -> int:
        """Return the newest version of the decision rules that every running process supports.

        A process that starts later refuses any partition whose rules are too new for it.
        """
        return self._reconciler.rules_known()

    def tell_clock(self, ahead_s: int) -> list[int]:
        """Publish how many seconds this clock is ahead of the ledger's, and return the others' offsets."""
        return self._reconciler.tell_clock(ahead_s)

    async def close(self) -> None:
        """Release everything at once by revoking the lease, and leave the group."""
        if self._closed:
            return
        self._closed = True
        claims, grants = self._reconciler.stop()
        for claim in claims:
            if not claim.future.done():
                claim.future.set_exception(Unavailable("the coordinator was closed"))
        for grant in grants:
            grant.lost.set()
        await asyncio.to_thread(self._leave)

    def _leave(self) -> None:
        self._reconciler.join_thread()
        try:
            self._lease.close()
        except PortError as error:
            _log.info("the lease could not be revoked and ends by itself: %s", error)
        self._follower.close()

    # -- called by the threads of the lease and of the watch -------------------------------------
    def _on_lease(self, lease: int) -> None:
        self._reconciler.lease_begun(lease)
        self._maybe_joined()

    def _on_listing(self, listing: Listing) -> None:
        with self._reconciler.lock:
            self._reconciler.cache.apply_listing(listing)
            self._reconciler.has_listing = True
            self._reconciler.wake()
        self._maybe_joined()

    def _on_changes(self, changes: Sequence[Change]) -> None:
        with self._reconciler.lock:
            for change in changes:
                self._reconciler.cache.apply_change(change)
            self._reconciler.wake()

    def _maybe_joined(self) -> None:
        with self._reconciler.lock:
            joined = self._reconciler.has_listing and self._reconciler.lease
        if joined:
            with suppress(RuntimeError):  # the event loop is closed, so nobody waits
                self._loop.call_soon_threadsafe(self._joined.set)
