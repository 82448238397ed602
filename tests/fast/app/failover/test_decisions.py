"""Tests the conditions for an early release of the leader key."""

import pytest

from tests.support.docs import pages
from tests.support.failover.doubles import Etcd
from veltrix.app.failover.decisions import may_forget_release, may_release
from veltrix.app.failover.keys import CONFIG, FAILOVER, LEADER, MEMBERS, PERMIT, SYNC, WATCHERS
from veltrix.app.failover.state import PATRONI_VERSION


@pytest.fixture
def etcd():
    """A cluster in which both standbys have lost the primary."""
    etcd = Etcd()
    for name in "bc":
        etcd.write(WATCHERS + name, etcd.state.term)
    assert may_release(etcd.state)
    return etcd


@pytest.mark.parametrize(
    ("key", "fields"),
    [
        (CONFIG, {"pause": True}),
        (CONFIG, {"synchronous_mode": False}),
        (CONFIG, {"synchronous_mode_strict": False}),
        (FAILOVER, {"leader": "a"}),
        (FAILOVER, {"member": "b"}),
        (SYNC, {"sync_standby": "b"}),
        (SYNC, {"sync_standby": None}),
        (SYNC, {"quorum": 0}),
        (SYNC, {"leader": "b"}),
        (MEMBERS + "a", {"state": "restarting"}),
        (MEMBERS + "a", {"scheduled_restart": {"schedule": "2027-01-13T12:00:00+00:00"}}),
        (MEMBERS + "b", {"state": "creating replica"}),
        (MEMBERS + "d", {"state": "running"}),
        *((MEMBERS + name, {"version": "5.0.0"}) for name in "ab"),
        *((MEMBERS + name, {"tags": {}}) for name in "ab"),
    ],
)
def test_planned_work_or_an_untested_setup_prevents_a_release(etcd, key, fields):
    etcd.update(key, **fields)
    assert not may_release(etcd.state)


@pytest.mark.parametrize(
    "key", [LEADER, SYNC, CONFIG, MEMBERS + "a", MEMBERS + "b", WATCHERS + "a", WATCHERS + "b"]
)
def test_missing_key_prevents_a_release(etcd, key):
    etcd.write(key, None)
    assert not may_release(etcd.state)


def test_finished_switchover_prevents_nothing(etcd):
    etcd.write(FAILOVER, b"{}")
    assert may_release(etcd.state)


@pytest.mark.parametrize("key", [LEADER, PERMIT])
def test_votes_end_when_the_same_node_is_elected_or_promoted_again(etcd, key):
    etcd.write(key, b"a")
    assert not may_release(etcd.state)


@pytest.mark.parametrize("fields", [{"replication_state": "in archive recovery"}, {"timeline": 2}])
def test_next_release_needs_ten_minutes_and_two_streaming_standbys(etcd, fields):
    assert not may_forget_release(etcd.state, 599)
    assert may_forget_release(etcd.state, 600)
    etcd.update(MEMBERS + "c", **fields)
    assert not may_forget_release(etcd.state, 86_400)


def test_installed_patroni_is_the_tested_one():
    assert f"\npatroni=={PATRONI_VERSION} " in (pages.DOCS.parent / "requirements-patroni.lock").read_text()
