"""The fence, which holds back the promotion of a PostgreSQL standby if that might lose commits.

Patroni, the failover manager, asks the fence through its `pre_promote` hook. After `watcher.py` has deleted
the leader key early, the old primary may still run. That primary needs a standby for each commit, so a
candidate may promote once the other standby streams from the candidate and has nothing that the candidate
lacks.
"""

from __future__ import annotations

import asyncio
from contextlib import closing, suppress
from typing import Final

from veltrix.adapters.etcd.client import changed_at, created_at, put
from veltrix.app.failover.decisions import is_early_election, is_leader_deposed
from veltrix.app.failover.keys import DEPOSED, HELD_BACK, LEADER, PERMIT, RELEASE
from veltrix.app.failover.node import LocalNode
from veltrix.app.failover.state import ClusterState, read_state
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError

_log = get_logger("failover")

_FENCE_POLL_S: Final = 0.1


class Fence:
    def __init__(self, node: LocalNode) -> None:
        self._node = node
        self._etcd = node.etcd
        self._failures = _log.backoff("fence_interrupted", 0, 0)

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one call of the hook, which takes everything but "yes" as a refusal."""
        with closing(writer), suppress(OSError):
            is_check = await reader.readline() == b"check\n"
            if await (self._check() if is_check else self.permit_promotion()):
                writer.write(b"yes")

    async def _check(self) -> bool:
        """Return whether etcd and all running servers answer. This also keeps their connections open."""
        try:
            for member in (await read_state(self._etcd)).members.values():
                if member.is_running:
                    await self._node.servers.status(member.conn_url)
        except PortError as error:
            self._failures.record_failure(error)
            return False
        self._failures.record_success()
        return True

    async def permit_promotion(self) -> bool:
        """Wait until this node may promote. Return False if it loses the leader key, or on timeout."""
        name = self._node.name
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.FENCE_WAIT_S):
                while True:
                    with suppress(PortError):
                        state = await read_state(self._etcd)
                        if state.leader != name:
                            return False
                        if await self._is_safe(state) and await self._record_permit(state):
                            return True
                    await asyncio.sleep(_FENCE_POLL_S)
        _log.error("promotion_held_back")
        with suppress(PortError):
            await self._etcd.run(self._etcd.put_expiring, HELD_BACK, name.encode(), limits.FENCE_REPORT_TTL_S)
        return False

    async def _is_safe(self, state: ClusterState) -> bool:
        """Return whether this node can promote without losing commits that another primary acknowledged."""
        if state.release is None:
            return True
        # A later revocation could take the key from a primary that nobody has followed yet.
        await self._etcd.run(self._etcd.lease_revoke, state.release.lease)
        # After an early election, the old primary may still commit until the other standby leaves it.
        if is_early_election(state):
            return await self._has_follower(state) and not await self._etcd.run(self._has_led_before, state)
        # Otherwise only the old primary needs a follower, because it may lack its successor's commits.
        own = await self._node.servers.status(self._node.url)
        return not is_leader_deposed(state, own.timeline) or await self._has_follower(state)

    async def _has_follower(self, state: ClusterState) -> bool:
        """Whether a standby streams from this node, and is not ahead of it."""
        servers, url = self._node.servers, self._node.url
        for name in state.standbys:
            # Ask only a connected standby, because a silent host would use up the time.
            is_connected = await servers.has_sent(url, name, 0)
            if is_connected:
                peer = await servers.status(state.members[name].conn_url)
                if peer.streams_from(url) and await servers.has_sent(url, name, peer.wal_end):
                    return True
        return False

    def _has_led_before(self, state: ClusterState) -> bool:
        """Whether this node has already held the key since the release.

        Its follower may then still be acting on the earlier key, and return to the old primary when it reads
        the later changes. Patroni stays out of a second election by itself, but forgets that in a restart.
        """
        revisions = range(state[RELEASE].create_revision, state[LEADER].create_revision)
        return any(self._etcd.value_at(LEADER, revision) == state[LEADER].value for revision in revisions)

    async def _record_permit(self, state: ClusterState) -> bool:
        """Begin a new term, so that no key is released under a promotion in progress."""
        unchanged = [
            changed_at(LEADER, state[LEADER].mod_revision),
            created_at(RELEASE, state[RELEASE].create_revision),
        ]
        changes = [put(PERMIT, state[LEADER].value)]
        if state.release and state.release.primary != state.leader:
            changes.append(put(DEPOSED + state.release.primary, b""))
        return (await self._etcd.run(self._etcd.txn, unchanged, changes)).succeeded
