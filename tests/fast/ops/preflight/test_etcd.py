"""Tests for the preflight checks (of fitness for production) of etcd and of Patroni, PostgreSQL's failover
manager.

No server runs. Each test adds one flaw to a healthy inspection result, and expects a finding with a certain
code.
"""

from __future__ import annotations

import pytest

from tests.support.preflight.patroni import patroni_of
from tests.support.preflight.valid_config import codes, describe_findings, load_valid_config
from veltrix.adapters.etcd.inspection import Inspection, Member, Server
from veltrix.domain.values import replace
from veltrix.ops.preflight.etcd import judge_etcd, judge_patroni


def member(number, scheme="https", **overrides):
    """Return a member on a remote host."""
    urls = (f"{scheme}://etcd-{number}:2379",)
    return replace(Member(f"etcd-{number}", urls, urls, learner=False), **overrides)


def cluster_of(*members, **overrides):
    """Return an inspection of these members, with `overrides` applied to its endpoint."""
    endpoint = replace(Server("etcd-1:2379", version="3.5.16", clock_ahead_s=0.0), **overrides)
    return Inspection((endpoint,), "", members, min_lease_ttl_s=1, patroni={})


@pytest.mark.parametrize(
    ("cluster", "code", "expected_value"),
    [
        (cluster_of(member(1), member(2)), "etcd_members", "2"),
        (cluster_of(*map(member, range(4))), "etcd_members", "4"),
        (cluster_of(member(1), member(2), member(3, learner=True)), "etcd_members", "2"),
        (cluster_of(member(1), member(2), member(3, "http")), "etcd_listener", "http://etcd-3:2379"),
        (cluster_of(*map(member, range(3)), version="3.3.27"), "etcd_version", "3.3.27"),
        (cluster_of(*map(member, range(3)), alarms=("alarm:NOSPACE",)), "etcd_complains", "NOSPACE"),
        (cluster_of(*map(member, range(3)), clock_ahead_s=-7.0), "clock_skew", "7.0 s behind"),
    ],
)
def test_each_etcd_flaw_is_reported(cluster, code, expected_value):
    """A healthy cluster has an odd number of voting members, at least three. Learners do not vote."""
    config = load_valid_config().config
    assert list(judge_etcd(config, cluster_of(*map(member, range(3))))) == []
    findings = list(judge_etcd(config, cluster))
    assert codes(findings) == {code}
    assert expected_value in describe_findings(findings, code)[0]


@pytest.mark.parametrize(
    ("changed", "code"),
    [
        ({"synchronous_mode": False}, "asynchronous"),
        ({"synchronous_mode": "off"}, "asynchronous"),
        ({"synchronous_mode_strict": False}, "asynchronous"),
        ({"failsafe_mode": False}, "patroni_failsafe"),
        ({"ttl": 10, "retry_timeout": 5}, "patroni_times"),
        ({"ttl": 60}, "patroni_times"),
        ({"primary_start_timeout": 300}, "patroni_times"),
        ({"version": "3.3.2"}, "patroni_version"),
        ({"members": 2}, "patroni_members"),
        ({"members": 1}, "single_replica"),
    ],
)
def test_each_weak_patroni_setting_is_reported(changed, code):
    config = load_valid_config().config
    assert list(judge_patroni(config, patroni_of())) == []
    assert codes(judge_patroni(config, patroni_of(**changed))) == {code}


def test_statement_timeout_longer_than_failover_is_reported():
    config = load_valid_config(postgres_statement_timeout="20 s", notification_lease="2 min").config
    assert "statement_timeout" in codes(judge_patroni(config, patroni_of()))
