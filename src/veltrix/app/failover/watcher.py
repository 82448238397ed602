"""The watcher that runs beside each PostgreSQL node, and starts a failover early if the primary is silent.

Patroni elects a new primary only when the old one's leader key in etcd has expired. To be faster, each
standby's watcher checks the primary with a heartbeat, and publishes a vote once the primary is lost. If both
standbys vote, a watcher deletes ("releases") the leader key, and records that as a `Release`. The watchers
later undo the release's effects step by step (`_follow_up`). `decisions.py` has the conditions for each step.

A node's fence is the check that holds back a promotion which might lose commits (`fence.py`). The watcher
regularly confirms in etcd that its own node's fence works.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from msgspec import json, structs

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import changed_at, delete, put
from veltrix.app.failover import decisions
from veltrix.app.failover.heartbeat import Heartbeat
from veltrix.app.failover.keys import (
    CONFIG,
    DEPOSED,
    FAILOVER,
    LEADER,
    MEMBERS,
    PERMIT,
    RELEASE,
    SYNC,
    WATCHERS,
)
from veltrix.app.failover.node import LocalNode
from veltrix.app.failover.state import ClusterState, Release, read_state
from veltrix.domain import limits
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError

_log = get_logger("failover")

_VOTE_POLL_S: Final = 0.1
"""How often etcd is read while the primary is lost, to see the other standby's vote."""


class Watcher:
    """One of three identical watchers. A change succeeds only if the keys it relies on are unchanged."""

    def __init__(self, node: LocalNode) -> None:
        self._node = node
        self._etcd = node.etcd
        self._key = WATCHERS + node.name
        self._now_s = asyncio.get_running_loop().time
        self._heartbeat: Heartbeat | None = None
        self._logged_obstacle: str | None = None
        self._revoked_s: dict[int, float] = {}
        """When this process first knew that a release's lease had ended, by the release's revision."""

    async def run(self) -> None:
        try:
            await asyncio.gather(self._watch(), self._confirm_fence())
        finally:
            self._stop_heartbeat()

    async def _confirm_fence(self) -> None:
        while True:
            with suppress(PortError):
                if await self._node.does_fence_work():
                    await self._etcd.run(self._etcd.put_expiring, self._key, b"", limits.FENCE_CONFIRMED_S)
            await asyncio.sleep(limits.FENCE_CHECK_INTERVAL_S)

    async def _watch(self) -> None:
        failures = _log.backoff("watching_interrupted", 0, 0)
        while True:
            due_s = self._now_s() + limits.WATCHER_READ_INTERVAL_S
            try:
                await self._act(await read_state(self._etcd))
                failures.record_success()
            except PortError as error:
                failures.record_failure(error)
            if self._heartbeat and self._heartbeat.is_lost:
                due_s = self._now_s() + _VOTE_POLL_S
            elif self._heartbeat:
                due_s = min(due_s, self._heartbeat.lost_at_s)
            await asyncio.sleep(due_s - self._now_s())

    async def _act(self, state: ClusterState) -> None:
        self._log_readiness(state)
        if self._heartbeat and self._heartbeat.term != state.term:
            self._stop_heartbeat()
        if state.release:
            await self._follow_up(state, state.release)
        elif self._node.name in state.standbys and (primary := state.members.get(state.leader)):
            self._heartbeat = self._heartbeat or Heartbeat(self._node, state.term, primary.conn_url)
            await self._vote(state, self._heartbeat)

    def _log_readiness(self, state: ClusterState) -> None:
        obstacle = decisions.find_obstacle(state)
        if obstacle == self._logged_obstacle:
            return
        self._logged_obstacle = obstacle
        if obstacle:
            _log.info("early_failover_suspended", reason=obstacle)
        else:
            _log.info("early_failover_armed")

    def _stop_heartbeat(self) -> None:
        if self._heartbeat:
            self._heartbeat.stop()
        self._heartbeat = None

    async def _vote(self, state: ClusterState, heartbeat: Heartbeat) -> None:
        """Publish whether the primary is lost, and release the leader key if the other standby agrees."""
        own_entry = state[self._key]
        timeline = heartbeat.timeline
        is_lost = (
            heartbeat.is_lost
            and decisions.is_armed(state)
            and not await self._node.is_in_failsafe_mode(state.members[self._node.name].api_url)
        )
        vote = state.term if is_lost else b""
        if own_entry.value != vote:
            await self._change(state, [own_entry.key], put(own_entry.key, vote, own_entry.lease))
        elif decisions.may_release(state):
            await self.release(state, timeline)

    async def release(self, state: ClusterState, timeline: int) -> None:
        """Start an election, unless the state has changed."""
        release = Release(state.leader, timeline, state[LEADER].lease)
        nodes = [prefix + name for prefix in (MEMBERS, WATCHERS) for name in state.members]
        is_released = await self._change(
            state,
            [LEADER, SYNC, CONFIG, FAILOVER, PERMIT, RELEASE, *nodes],
            put(RELEASE, json.encode(release)),
            # As in a switchover without a candidate: the standbys compare positions, without the old leader.
            put(FAILOVER, json.encode({"leader": state.leader})),
            delete(LEADER),
        )
        if is_released:
            _log.warning("leader_key_released", member=state.leader)
            await self._etcd.run(self._etcd.lease_revoke, release.lease)

    async def _follow_up(self, state: ClusterState, release: Release) -> None:
        """Take a release's next step: readmit the old primary, close the window, or delete the release."""
        released_at = state[RELEASE].create_revision
        if released_at not in self._revoked_s:
            # The releasing watcher may have died.
            await self._etcd.run(self._etcd.lease_revoke, release.lease)
            self._revoked_s = {released_at: self._now_s()}
        age_s = self._now_s() - self._revoked_s[released_at]
        if state.deposed and decisions.may_readmit(state, release):
            await self._change(state, [RELEASE, PERMIT], delete(DEPOSED + release.primary))
        elif not release.is_open:
            if decisions.may_forget_release(state, age_s):
                await self._change(state, [RELEASE, LEADER], delete(RELEASE))
        elif age_s >= state.settings.ttl:
            closed = put(RELEASE, json.encode(structs.replace(release, is_open=False)))
            # The failover request from `release` excludes the old leader. If nobody has won, that request
            # is still there, and is deleted so that the old leader counts again.
            is_request_unused = state[FAILOVER].mod_revision == released_at
            request_deletion = [delete(FAILOVER)] if is_request_unused else []
            await self._change(state, [RELEASE, FAILOVER], closed, *request_deletion)

    async def _change(self, state: ClusterState, unchanged: Iterable[str], *changes: rpc.RequestOp) -> bool:
        """Apply the changes if the keys `unchanged` are as in `state`, and return whether they were."""
        conditions = [changed_at(key, state[key].mod_revision) for key in unchanged]
        return (await self._etcd.run(self._etcd.txn, conditions, changes)).succeeded
