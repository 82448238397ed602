"""Tests three watchers together, on virtual time."""

import asyncio

import pytest

from tests.support.failover.doubles import LEASE, Etcd, Node, Servers, primary, standby
from tests.support.wakeups import count_wakeups
from veltrix.app.failover.keys import CONFIG, DEPOSED, FAILOVER, LEADER, MEMBERS, PERMIT, SYNC, WATCHERS
from veltrix.app.failover.state import Release
from veltrix.app.failover.watcher import Watcher
from veltrix.domain import limits
from veltrix.ports.errors import Rejected, Unavailable

SILENCE_S = limits.EARLY_FAILOVER_SILENCE_S


@pytest.fixture
def etcd():
    return Etcd()


@pytest.fixture
async def nodes(etcd):
    """Nodes with running watchers. Each has its own view of the servers."""
    nodes = {name: Node(name, etcd, Servers()) for name in "abc"}
    watchers = asyncio.gather(*(Watcher(node).run() for node in nodes.values()))
    await asyncio.sleep(1)
    yield nodes
    watchers.cancel()
    with pytest.raises(asyncio.CancelledError):
        await watchers


async def show_primary(nodes, status, to="bc", for_s=SILENCE_S + 1):
    for name in to:
        nodes[name].servers["a"] = status
    await asyncio.sleep(for_s)


async def test_key_of_a_silent_primary_is_released_and_its_lease_revoked(etcd, nodes):
    await show_primary(nodes, Unavailable(), for_s=SILENCE_S - 0.5)
    assert etcd.state.leader == "a"
    await asyncio.sleep(1)
    assert LEADER not in etcd.state
    assert etcd.state[FAILOVER].value == b'{"leader":"a"}'
    assert etcd.state.release == Release("a", timeline=1, lease=LEASE)
    assert etcd.revoked == {LEASE}


@pytest.mark.parametrize("phase_s", [0.01, 0.33, 0.62, 0.87])
async def test_standby_votes_the_moment_that_the_silence_is_over(etcd, nodes, phase_s):
    """The last heartbeat came before the fault, so the silence has ended by then."""
    await asyncio.sleep(phase_s)
    await show_primary(nodes, Unavailable(), to="b", for_s=SILENCE_S)
    assert etcd.state[WATCHERS + "b"].value == etcd.state.term


async def test_wakeups_in_an_idle_minute(nodes):
    """Each node reads etcd once a second and confirms its fence. Two send four heartbeats a second."""
    wakeups = await count_wakeups(60)
    assert wakeups.total() <= 3 * (60 + 12) + 2 * 240, wakeups.most_common()


async def test_standbys_that_lose_the_primary_in_turn_release_nothing(etcd, nodes):
    for name in "bcb":
        await show_primary(nodes, Unavailable(), to=name)
        await show_primary(nodes, primary(), to=name, for_s=0)
    assert etcd.state.leader == "a"


@pytest.mark.parametrize("last_answer", [Rejected("shutting down"), standby(of=None), primary(timeline=2)])
async def test_only_a_primary_that_was_followed_can_be_lost(etcd, nodes, last_answer):
    await show_primary(nodes, last_answer)
    await show_primary(nodes, Unavailable())
    assert etcd.state.leader == "a"


async def test_failsafe_mode_prevents_a_release(etcd, nodes):
    nodes["c"].has_failsafe_call = True
    await show_primary(nodes, Unavailable())
    assert etcd.state.leader == "a"


async def test_broken_fence_is_not_confirmed(etcd, nodes):
    nodes["a"].has_working_fence = False
    for name in "ab":
        etcd.write(WATCHERS + name, None)
    await asyncio.sleep(limits.FENCE_CHECK_INTERVAL_S)
    assert [WATCHERS + name in etcd.state for name in "ab"] == [False, True]


@pytest.mark.parametrize("key", [LEADER, SYNC, CONFIG, FAILOVER, PERMIT, MEMBERS + "a", WATCHERS + "c"])
async def test_release_fails_if_a_key_has_changed_since_the_decision(etcd, key):
    state = etcd.state
    etcd.write(key, state[key].value)
    await Watcher(Node("b", etcd, Servers())).release(state, 1)
    assert (etcd.state.leader, etcd.revoked) == ("a", set())


async def test_election_without_a_winner_becomes_ordinary_after_one_lease(etcd, nodes):
    await show_primary(nodes, Unavailable(), for_s=SILENCE_S + 19.5)
    assert etcd.state.release.is_open
    await asyncio.sleep(3)
    assert not etcd.state.release.is_open
    assert FAILOVER not in etcd.state


async def test_lease_alone_rules_for_ten_minutes(etcd, nodes):
    etcd.release()
    etcd.elect("a")
    await asyncio.sleep(590)
    await show_primary(nodes, Unavailable())
    assert etcd.state.leader == "a"
    await show_primary(nodes, primary(), for_s=15)
    await show_primary(nodes, Unavailable())
    assert LEADER not in etcd.state


@pytest.fixture
def successor(etcd):
    etcd.release()
    etcd.elect("b")
    etcd.write(PERMIT, b"b")
    etcd.write(DEPOSED + "a", b"")


async def test_deposed_primary_is_readmitted_when_it_is_rewound(etcd, nodes, successor):
    await asyncio.sleep(30)
    assert etcd.state.deposed == "a"
    etcd.update(MEMBERS + "a", timeline=2)
    await asyncio.sleep(2)
    assert not etcd.state.deposed


@pytest.mark.parametrize(("timeline", "deposed"), [(1, ""), (2, "a")])
async def test_lost_successor_counts_only_if_it_was_followed(etcd, nodes, successor, timeline, deposed):
    etcd.update(MEMBERS + "c", timeline=timeline)
    etcd.write(LEADER, None)
    await asyncio.sleep(19)
    assert etcd.state.deposed == "a"
    await asyncio.sleep(6)
    assert etcd.state.deposed == deposed
