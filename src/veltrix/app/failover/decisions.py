"""Pure functions that decide when PostgreSQL may fail over early, and which promotions must wait.

Patroni's primary holds the leader key in etcd. If both standbys lose contact with it, `watcher.py` deletes
("releases") that key instead of waiting for it to expire. The old primary is then "deposed". The winner of
the election must pass the fence (`fence.py`), which holds back a promotion that might lose commits. A
timeline is PostgreSQL's counter of promotions. `state[KEY]` is an entry in etcd, with its revisions.
"""

from __future__ import annotations

from veltrix.app.failover.keys import LEADER, PERMIT, RELEASE, WATCHERS
from veltrix.app.failover.state import PATRONI_VERSION, ClusterState, Release
from veltrix.domain import limits


def _can_all_standbys_vote(state: ClusterState) -> bool:
    """Whether three nodes run, and either standby can acknowledge the leader's commits."""
    sync = state.sync
    return (
        len(state.members) == limits.EARLY_FAILOVER_NODES
        and all(member.is_running for member in state.members.values())
        and state.leader in state.members
        and sync.leader == state.leader
        and sync.quorum == 1
        and set((sync.sync_standby or "").split(",")) == state.standbys
    )


def is_steady(state: ClusterState) -> bool:
    """Whether both standbys are voters, stream on the primary's timeline, and could succeed it."""
    if not _can_all_standbys_vote(state) or state.deposed:
        return False
    primary = state.members[state.leader]
    return primary.role == "primary" and all(
        standby.replication_state == "streaming" and standby.timeline == primary.timeline
        for standby in (state.members[name] for name in state.standbys)
    )


def find_obstacle(state: ClusterState) -> str:
    """Return why a silent primary would not be replaced early; empty if it would."""
    settings, members = state.settings, state.members.values()
    has_failed_over_recently = state.release is not None
    obstacles = {
        "a node is down, or a standby is not synchronous": not _can_all_standbys_vote(state),
        "Patroni is not in strict quorum mode": (
            settings.synchronous_mode != "quorum" or settings.synchronous_mode_strict is not True
        ),
        "Patroni is paused": settings.pause,
        "a switchover is in progress or scheduled": state.is_switching_over,
        "a restart is scheduled": any(member.scheduled_restart for member in members),
        "a node runs an untested Patroni": any(member.version != PATRONI_VERSION for member in members),
        "a node runs without the setting": not all(member.has_fence for member in members),
        "a node has not confirmed its fence": not all(WATCHERS + name in state for name in state.members),
        "a standby has not caught up since the last failover": (
            has_failed_over_recently and not is_steady(state)
        ),
        "the last failover was less than ten minutes ago": has_failed_over_recently,
    }
    return next((reason for reason, applies in obstacles.items() if applies), "")


def is_armed(state: ClusterState) -> bool:
    """Whether a silent primary would be replaced early."""
    return not find_obstacle(state)


def may_release(state: ClusterState) -> bool:
    """Whether both standbys have lost the primary of this term, and nothing forbids an early election."""
    return is_armed(state) and all(state[WATCHERS + name].value == state.term for name in state.standbys)


def may_forget_release(state: ClusterState, age_s: float) -> bool:
    """Whether the next early election may happen, `age_s` after the last."""
    return age_s >= limits.EARLY_FAILOVER_COOLDOWN_S and is_steady(state)


def may_readmit(state: ClusterState, release: Release) -> bool:
    """Whether the deposed primary may take the leader key again.

    This is allowed once that node is on a newer timeline, or if its successor vanished before the third node
    followed the successor.
    """
    timelines = {name: member.timeline for name, member in state.members.items() if name != state.permitted}
    old_primary_timeline = timelines.pop(release.primary, 0)
    if old_primary_timeline > release.timeline:
        return True
    has_successor_vanished = not release.is_open and not state.leader
    return has_successor_vanished and release.timeline in timelines.values()


def is_early_election(state: ClusterState) -> bool:
    """Whether the leader took the key within the window of a release, and has not passed the fence since.

    This compares etcd revisions and not times, so a candidate cannot avoid the fence by waiting or
    restarting.
    """
    elected_at = state[LEADER].create_revision
    return (
        state.release is not None
        and (state.release.is_open or elected_at < state[RELEASE].mod_revision)
        and state[PERMIT].mod_revision < elected_at
    )


def is_leader_deposed(state: ClusterState, timeline: int) -> bool:
    """Whether the leader, on `timeline`, is the released primary and may lack the commits of a successor."""
    release = state.release
    return (
        release is not None
        and state.leader == release.primary
        and timeline <= release.timeline
        and state.permitted != release.primary
        and state[PERMIT].mod_revision > state[RELEASE].create_revision
    )
