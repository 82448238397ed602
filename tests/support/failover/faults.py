"""The faults of the trials. Each returns when the cluster is left to recover by itself."""

import asyncio
import json
import os
import random
import shutil
import signal
import sys
from contextlib import ExitStack, suppress

from tests.support.engines import running
from tests.support.failover.hosts import WATCHDOG_PIPE
from tests.support.failover.testbed import Testbed
from tests.support.failover.writers import DATABASE_ERRORS
from veltrix.app.failover.keys import DEPOSED, HELD_BACK, PREFIX
from veltrix.app.failover.node import LocalNode
from veltrix.app.failover.watcher import Watcher
from veltrix.domain import limits
from veltrix.lab.rehearsal.faults import FaultContext, _move_etcd, _move_leader_to_host
from veltrix.ops.setup.cluster_files import early_failover
from veltrix.ops.setup.cluster_files.postgres import shared_settings
from veltrix.ops.setup.cluster_files.topology import Kind
from veltrix.ports.errors import PortError

LEASE_S = shared_settings()["ttl"]
_WATCHDOG_S = LEASE_S - 5
"""How long a real host's Patroni can be frozen while its server runs."""

# The primary is lost


async def kill(bed: Testbed):
    bed.cluster.kill([bed.primary])


async def mute(bed: Testbed):
    for standby in bed.standbys:
        bed.drop_packets(bed.primary, standby)


async def deaf(bed: Testbed):
    for standby in bed.standbys:
        bed.drop_packets(standby, bed.primary)


async def isolate(bed: Testbed):
    await mute(bed)
    await deaf(bed)


async def host(bed: Testbed):
    await mute(bed)
    bed.cluster.kill(bed.hosts(bed.primary))


async def _move_etcd_leader(bed: Testbed, server):
    context = FaultContext(bed.cluster, (), None, host=server.host)
    await asyncio.to_thread(_move_leader_to_host, context, Kind.ETCD, _move_etcd)


async def host_of_etcd_leader(bed: Testbed):
    await _move_etcd_leader(bed, bed.primary)
    await host(bed)


async def freeze(bed: Testbed):
    bed.cluster.pause(bed.hosts(bed.primary))


# The watchdog acts


async def patroni_hangs(bed: Testbed):
    """The primary's server goes on, until the watchdog resets its host."""
    bed.signal_patroni(bed.primary, signal.SIGSTOP)
    await bed.state_when(lambda _: not bed.cluster.postmaster(bed.primary), timeout_s=LEASE_S)


async def watchdog_left_armed(bed: Testbed):
    """The control, which must reset a healthy host. Patroni 4.1.5 does this after a refused promotion."""
    (bed.directory(bed.standbys[0]) / WATCHDOG_PIPE).write_text(f"Ctimeout={_WATCHDOG_S}\n")


# A false alarm


async def _raise_false_alarm(bed: Testbed):
    """Release the key of a working primary. Neither its Patroni nor that of one standby notices."""
    candidate, slow = bed.standbys
    node = LocalNode(json.loads((bed.directory(candidate) / early_failover.CONFIGURATION).read_bytes()))
    try:
        await node.etcd.run(node.etcd.revision)  # logs in
        bed.writers.is_paused = True  # the slow standby votes for a candidate with the same position
        bed.signal_patroni(bed.primary, signal.SIGSTOP)
        bed.hide_etcd(slow)
        while not (state := await bed.state_when()).release:
            with suppress(PortError):
                await Watcher(node).release(state, state.members[state.leader].timeline)
        await bed.state_when(lambda state: state.leader)
    finally:
        bed.writers.is_paused = False
        await node.etcd.close()


async def hostile(bed: Testbed):
    """The slow standby wakes up before or after the fence has given up."""
    with suppress(TimeoutError):
        async with asyncio.timeout(_WATCHDOG_S):
            await _raise_false_alarm(bed)
            await asyncio.sleep(random.uniform(2, 10))
    await bed.heal()


def _replace_hook(bed: Testbed, server, script: str):
    hook = bed.directory(server) / early_failover.HOOK
    original = hook.read_text()
    hook.write_text(script)
    bed.repairs.append(lambda: hook.write_text(original))


async def hostile_without_fence(bed: Testbed):
    """The control, which must lose commits."""
    candidate = bed.standbys[0]
    _replace_hook(bed, candidate, "")
    await _raise_false_alarm(bed)
    await bed.state_when(lambda state: state.members[candidate.name].role == "primary")
    await bed.next_commit()
    await asyncio.sleep(1)
    await bed.heal()


# A second fault during the election


async def _winner(bed: Testbed):
    return bed.server((await bed.state_when(lambda state: state.leader not in ("", bed.primary.name))).leader)


async def winner_restarts(bed: Testbed):
    await isolate(bed)
    winner = await _winner(bed)
    bed.cluster.kill([winner])
    await bed.heal()
    await bed.start([winner])


async def follower_dies(bed: Testbed):
    await isolate(bed)
    winner = await _winner(bed)
    bed.cluster.kill([standby for standby in bed.standbys if standby != winner])
    await bed.heal()


def _refuse_first_promotion(bed: Testbed, after_s: float):
    mark = bed.directory(bed.primary) / "refused"
    mark.unlink(missing_ok=True)
    refusal = f"""import os, sys, time
if sys.argv[1:] != ["check"] and not os.path.exists({str(mark)!r}):
    open({str(mark)!r}, "x").close()
    time.sleep({after_s})
    sys.exit(1)
"""
    for standby in bed.standbys:
        _replace_hook(bed, standby, refusal + (bed.directory(standby) / early_failover.HOOK).read_text())
    return mark


async def winner_is_refused(bed: Testbed):
    """The other standby is promoted in the next election."""
    _refuse_first_promotion(bed, after_s=0)
    await host(bed)


async def winner_loses_etcd(bed: Testbed):
    """While the winner's hook gets no answer, etcd has no majority for longer than a watchdog waits."""
    mark = _refuse_first_promotion(bed, after_s=limits.FENCE_HOOK_TIMEOUT_S)
    await host(bed)
    winner = await _winner(bed)
    await bed.state_when(lambda _: mark.exists())
    bed.cluster.pause([bed.member(standby) for standby in bed.standbys if standby != winner])
    await asyncio.sleep(LEASE_S)
    await bed.heal()


async def primary_returns(bed: Testbed):
    await freeze(bed)
    await bed.state_when(lambda state: state.leader != bed.primary.name)
    await bed.heal()


async def successor_stops(bed: Testbed):
    """The frozen primary wakes up after its successor has committed, and has given the key up."""
    await freeze(bed)
    successor = await bed.next_commit()
    await bed.state_when(lambda state: state.sync.quorum == 0)
    (follower,) = (standby for standby in bed.standbys if standby != successor)
    bed.signal_patroni(follower, signal.SIGSTOP)  # loses the race for the key
    await asyncio.to_thread(bed.cluster.stop, [successor])
    bed.cluster.resume([bed.primary])  # with its etcd member still frozen, it takes itself for the leader
    await asyncio.sleep(5)
    await bed.heal()
    await bed.start([successor])


async def _lose_successor(bed: Testbed):
    """The successor is lost after its first commit."""
    bed.cluster.kill([await bed.next_commit()])
    await bed.heal()


async def _follow_runbook(bed: Testbed):
    """Wait for a commit, because a node that holds the key may never pass the fence."""
    if not await bed.next_commit(timeout_s=3 * LEASE_S):
        members = (await bed.state_when()).members
        newest = max(members, key=lambda name: members[name].timeline)
        await bed.patronictl("failover", "--force", "--candidate", newest)


async def successor_dies(bed: Testbed):
    await isolate(bed)
    await _lose_successor(bed)
    await _follow_runbook(bed)


async def _lose_successor_behind(bed: Testbed):
    async with bed.writers.connect(bed.primary) as connection:
        await isolate(bed)
        await connection.execute("SELECT pg_switch_wal()")
    await _lose_successor(bed)


async def successor_dies_behind(bed: Testbed):
    """The old primary has the highest position, on its old timeline, so Patroni elects nobody."""
    await _lose_successor_behind(bed)
    await _follow_runbook(bed)


async def deposed_is_readmitted(bed: Testbed):
    """As happens if the follower has not yet published its new timeline. The old primary wins the key."""
    await _lose_successor_behind(bed)
    await bed.state_when(lambda state: not (state.leader or state.release.is_open))
    await bed.etcdctl("del", DEPOSED + bed.primary.name)
    await bed.etcdctl("del", PREFIX + "failsafe")  # this list of candidates may lack the old primary
    await bed.state_when(lambda state: state[HELD_BACK].value.decode() == bed.primary.name)
    await _follow_runbook(bed)


# The primary is lost in a weakened cluster


async def _lose_standby(bed: Testbed):
    standby = bed.standbys[0]
    bed.cluster.kill([standby])
    await bed.state_when(lambda state: state.sync.quorum == 0)
    return standby


async def standby_down(bed: Testbed):
    standby = await _lose_standby(bed)
    await kill(bed)
    await bed.start([standby])


async def standby_cloned(bed: Testbed):
    standby = await _lose_standby(bed)
    shutil.rmtree(bed.directory(standby) / "data")
    await bed.start([standby])
    await bed.state_when(
        lambda state: "creating replica" in [member.state for member in state.members.values()]
    )
    await kill(bed)


async def standby_diverged(bed: Testbed):
    """The successor is lost before the first primary has been rewound."""
    await isolate(bed)
    await asyncio.sleep(1)
    await kill(bed)
    successor = await bed.next_commit()
    await bed.state_when(lambda state: state.sync.quorum == 0)
    await bed.heal()
    bed.cluster.kill([successor])
    await bed.start([bed.primary])


async def slot_lost(bed: Testbed):
    """The standbys lose their slots for each other, as often as Patroni creates them before the election."""
    await kill(bed)
    while (await bed.state_when()).leader in ("", bed.primary.name):
        for standby in bed.standbys:
            with suppress(*DATABASE_ERRORS):
                async with bed.writers.connect(standby) as connection:
                    await connection.execute(
                        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
                    )
        await asyncio.sleep(0.2)


async def etcd_member_lost(bed: Testbed):
    bed.cluster.kill([bed.member(bed.standbys[0])])
    await asyncio.sleep(LEASE_S)
    await kill(bed)


async def standbys_reboot(bed: Testbed):
    await host(bed)
    with suppress(TimeoutError):
        await bed.state_when(lambda state: state.release, timeout_s=4)
    bed.cluster.kill(bed.hosts(*bed.standbys))
    await bed.start(bed.hosts(*bed.standbys))


async def power_cut(bed: Testbed, returning=None):
    bed.cluster.kill(bed.hosts(*bed.servers))
    await bed.start(bed.hosts(*returning or bed.servers))


async def power_cut_takes_primary(bed: Testbed):
    await power_cut(bed, bed.standbys)


async def power_cut_takes_standby(bed: Testbed):
    await power_cut(bed, bed.peers(bed.standbys[0]))


# The primary is lost while no standby may vote


async def _lose_all_voters(bed: Testbed):
    await bed.state_when(lambda state: not state.sync.sync_standby)


async def lone_primary_restarts(bed: Testbed):
    """The primary restarts without its standbys, and then loses its disk. The operator names a successor."""
    bed.cluster.kill(bed.standbys)
    await _lose_all_voters(bed)
    await asyncio.to_thread(bed.cluster.stop, [bed.primary])
    await bed.state_when(lambda state: not state.leader)
    await bed.start([bed.primary])
    await bed.state_when(lambda state: any(member.role == "primary" for member in state.members.values()))
    await bed.next_commit(timeout_s=5)
    await kill(bed)
    shutil.rmtree(bed.directory(bed.primary) / "data")
    await bed.start(bed.standbys)
    await bed.state_when(
        lambda state: not state.leader and sum(member.is_running for member in state.members.values()) == 2
    )
    positions = {}
    for standby in bed.standbys:
        async with bed.writers.connect(standby) as connection:
            positions[standby.name] = await connection.fetchval("SELECT pg_last_wal_replay_lsn()")
    await bed.patronictl("failover", "--force", "--candidate", max(positions, key=positions.get))


async def only_non_voter_acknowledges(bed: Testbed):
    """A standby whose Patroni hangs acknowledges commits. The other one lacks them, and returns first."""
    lagging = await _lose_standby(bed)
    (streaming,) = (standby for standby in bed.standbys if standby != lagging)
    bed.signal_patroni(streaming, signal.SIGSTOP)
    await _lose_all_voters(bed)
    await asyncio.sleep(2)  # Patroni changes the server's setting after the key
    assert await bed.next_commit()
    bed.cluster.kill([bed.primary, streaming])
    await bed.start([lagging])
    await bed.state_when(
        lambda state: (
            state.leader != bed.primary.name
            and lagging.name in state.members
            and state.members[lagging.name].is_running
        )
    )
    await asyncio.sleep(5)  # time for an election that must have no winner
    await bed.start([bed.primary, streaming])


# The watchers must not act


async def switchover(bed: Testbed):
    await bed.patronictl("switchover", "--force", "--leader", bed.primary.name)


async def planned_restart(bed: Testbed):
    await bed.patronictl("restart", "--force", "veltrix", bed.primary.name)


async def planned_stop(bed: Testbed):
    await asyncio.to_thread(bed.cluster.stop, [bed.primary])


async def slow_planned_stop(bed: Testbed):
    """Patroni stalls after its server has stopped, before it deletes the leader key."""
    bed.signal_patroni(bed.primary, signal.SIGTERM)
    while bed.cluster.postmaster(bed.primary):  # noqa: ASYNC110 - no event reports the server's exit
        await asyncio.sleep(0.005)
    bed.signal_patroni(bed.primary, signal.SIGSTOP)
    await asyncio.sleep(3 * limits.EARLY_FAILOVER_SILENCE_S)
    await planned_stop(bed)


async def paused(bed: Testbed):
    await bed.patronictl("pause", "--wait")
    await freeze(bed)
    await asyncio.sleep(LEASE_S / 3)
    await bed.heal()
    await bed.patronictl("resume", "--wait")


async def failsafe_mode(bed: Testbed):
    bed.hide_etcd(bed.primary)
    await bed.failsafe_mode(is_active=True)
    await kill(bed)


async def during_update(bed: Testbed):
    await bed.restart_without_fence(bed.standbys[0])
    await bed.settle()
    await kill(bed)


async def after_going_back(bed: Testbed):
    for server in [*bed.standbys, bed.primary]:
        await bed.restart_without_fence(server)
        await bed.settle()
    await kill(bed)


async def restore(bed: Testbed):
    """As in a restore, a node is promoted without peers, under an etcd that has no keys and no logins yet."""
    for server in [*bed.standbys, bed.primary]:
        await asyncio.to_thread(bed.cluster.stop, [server])
    await bed.etcdctl("del", "--prefix", PREFIX)
    await bed.etcdctl("auth", "disable")
    await bed.start([bed.primary])
    await bed.state_when(lambda state: any(member.role == "primary" for member in state.members.values()))
    await bed.etcdctl("auth", "enable")
    await bed.start(bed.standbys)


async def primary_without_etcd_member(bed: Testbed):
    bed.cluster.kill([bed.member(bed.primary)])
    await asyncio.sleep(300)


async def standby_without_etcd_member(bed: Testbed):
    bed.cluster.kill([bed.member(bed.standbys[0])])
    await asyncio.sleep(300)


async def standby_host_of_etcd_leader(bed: Testbed):
    """The primary must renew its lease through etcd's election, because failsafe mode needs all members."""
    standby = bed.standbys[0]
    await _move_etcd_leader(bed, standby)
    for peer in bed.peers(standby):
        bed.drop_packets(standby, peer)
    bed.cluster.kill(bed.hosts(standby))
    await asyncio.sleep(LEASE_S)


async def saturated(bed: Testbed):
    with ExitStack() as stack:
        for _ in range(2 * os.cpu_count()):
            stack.enter_context(
                running([sys.executable, "-c", "while True: pass"], bed.cluster.registry.log("load"))
            )
        await asyncio.sleep(1800)


LOSSES = (host, host_of_etcd_leader, kill, isolate, mute, deaf, freeze)
SECOND_FAULTS = (
    winner_restarts,
    winner_is_refused,
    winner_loses_etcd,
    follower_dies,
    primary_returns,
    successor_stops,
    successor_dies,
)
WEAKENED = (
    standby_down,
    standby_cloned,
    standby_diverged,
    slot_lost,
    etcd_member_lost,
    standbys_reboot,
    power_cut,
    power_cut_takes_primary,
    power_cut_takes_standby,
)
WITHOUT_VOTERS = (lone_primary_restarts, only_non_voter_acknowledges)
LEFT_TO_PATRONI = (
    switchover,
    planned_restart,
    planned_stop,
    slow_planned_stop,
    paused,
    failsafe_mode,
    during_update,
    after_going_back,
    restore,
)
HARMLESS = (primary_without_etcd_member, standby_without_etcd_member, standby_host_of_etcd_leader, saturated)
FAULTS = {
    fault.__name__: fault
    for fault in (
        *LOSSES,
        patroni_hangs,
        watchdog_left_armed,
        hostile,
        hostile_without_fence,
        successor_dies_behind,
        deposed_is_readmitted,
        *SECOND_FAULTS,
        *WEAKENED,
        *WITHOUT_VOTERS,
        *LEFT_TO_PATRONI,
        *HARMLESS,
    )
}
