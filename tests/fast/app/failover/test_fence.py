"""Tests which promotions the fence permits, and what the operator hears of the others."""

import asyncio

import pytest

from tests.support.failover.doubles import LEASE, Etcd, Node, Servers, standby
from veltrix.app.failover.fence import Fence
from veltrix.app.failover.keys import CONFIG, DEPOSED, LEADER, MEMBERS, PERMIT, WATCHERS
from veltrix.app.failover.state import ClusterState
from veltrix.app.problems.failover import FailoverCheck
from veltrix.ops.preflight.early_failover import judge_early_failover
from veltrix.ports.errors import Unavailable


@pytest.fixture
def etcd():
    return Etcd()


@pytest.fixture
def servers():
    return Servers()


@pytest.fixture
def may_promote(etcd, servers):
    return lambda name: Fence(Node(name, etcd, servers)).permit_promotion()


@pytest.fixture
def early_election(etcd):
    etcd.release()
    etcd.elect("b")


async def problems(etcd):
    return [diagnosis.problem async for diagnosis in FailoverCheck(etcd)()]


async def test_ordinary_election_needs_only_the_key_and_etcd(etcd, servers, may_promote):
    servers.update(a=Unavailable(), c=Unavailable())
    etcd.elect("b")
    assert await may_promote("b")
    assert not await may_promote("a")
    assert await problems(etcd) == []
    etcd.is_down = True
    assert not await may_promote("b")


async def test_candidate_waits_for_a_follower(etcd, servers, may_promote, early_election):
    promotion = asyncio.create_task(may_promote("b"))
    await asyncio.sleep(3)
    assert not promotion.done()
    servers["c"] = standby(of="b")
    assert await promotion
    assert etcd.revoked == {LEASE}
    assert etcd.state.deposed == "a"

    servers["c"] = Unavailable()
    assert await may_promote("b"), "a restart under the same key is no election"


@pytest.mark.parametrize(
    "peer", [standby(of="a"), standby(of=None), standby(of="b", wal_end=101), Unavailable()]
)
async def test_candidate_without_a_follower_is_held_back(etcd, servers, may_promote, early_election, peer):
    servers["c"] = peer
    assert not await may_promote("b")
    assert await problems(etcd) == ["the promotion of b was held back, because it might lose commits"]


async def test_closing_the_window_frees_only_later_elections(etcd, may_promote, early_election):
    etcd.close_window()
    assert not await may_promote("b")
    etcd.elect("b")
    assert await may_promote("b")


async def test_node_has_one_attempt_in_a_window(etcd, servers, may_promote, early_election):
    servers.update(b=standby(of="c"), c=standby(of="b"))
    etcd.elect("b")
    assert not await may_promote("b")
    etcd.elect("c")
    assert await may_promote("c")


async def test_key_that_is_lost_during_the_comparison_permits_nothing(
    etcd, servers, may_promote, early_election
):
    async def status(_url):
        etcd.elect("c")
        return standby(of="b")

    servers.status = status
    assert not await may_promote("b")
    assert PERMIT not in etcd.state


async def test_deposed_primary_stays_bound_until_it_is_rewound(etcd, servers, may_promote, early_election):
    servers.update(a=standby(of=None), b=standby(of=None), c=standby(of="b"))
    assert await may_promote("b")
    etcd.close_window()
    etcd.elect("a")
    assert not await may_promote("a")
    servers["a"] = standby(of=None, timeline=2)
    assert await may_promote("a")


async def test_released_primary_without_a_successor_is_free_after_the_window(etcd, servers, may_promote):
    servers.update(a=standby(of=None), b=Unavailable(), c=Unavailable())
    etcd.release()
    etcd.elect("a")
    assert not await may_promote("a")
    etcd.close_window()
    etcd.elect("a")
    assert await may_promote("a")


async def test_deposed_primary_is_a_problem_while_there_is_no_other(etcd, early_election):
    etcd.write(DEPOSED + "a", b"")
    assert await problems(etcd) == []
    etcd.write(LEADER, None)
    assert await problems(etcd) == ["the promotion of a was held back, because it might lose commits"]


async def test_missing_watcher_is_a_problem_only_with_early_failover(etcd):
    etcd.write(WATCHERS + "c", None)
    assert await problems(etcd) == ["the fence of c does not work, so it may be unable to become the primary"]
    etcd.update(MEMBERS + "c", tags={})
    assert await problems(etcd) == []


async def test_doctor_names_a_suspension_at_once_and_the_alert_after_half_an_hour(etcd):
    check = FailoverCheck(etcd)

    async def reports_after(minutes):
        await asyncio.sleep(60 * minutes)
        alerts = [diagnosis.problem async for diagnosis in check()]
        return [result.state.name for result in judge_early_failover(etcd.state)], alerts

    for _ in range(2):
        etcd.update(CONFIG, pause=False)
        assert await reports_after(60) == (["OK"], [])
        etcd.update(CONFIG, pause=True)
        assert await reports_after(0) == await reports_after(29) == (["WARNING"], [])
        assert await reports_after(2) == (
            ["WARNING"],
            ["early failover is suspended, because Patroni is paused"],
        )
    for name in "abc":
        etcd.update(MEMBERS + name, tags={})
    assert await reports_after(60) == (["OK"], [])


def test_doctor_says_in_one_line_without_a_warning_that_early_failover_is_off(etcd):
    for name in "abc":
        etcd.update(MEMBERS + name, tags={})
    (result,) = judge_early_failover(etcd.state)
    assert (result.state.name, result.said.partition(",")[0]) == ("OK", "early failover is off")


def test_doctor_omits_early_failover_where_patroni_does_not_use_this_etcd():
    assert judge_early_failover(ClusterState([])) == []
