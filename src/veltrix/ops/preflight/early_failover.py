"""Tells `veltrix doctor` whether a silent PostgreSQL primary would be replaced early."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from veltrix.config import Config
from veltrix.domain import limits
from veltrix.ops.findings import CheckResult, ok, warning
from veltrix.ports.errors import PortError

if TYPE_CHECKING:
    from veltrix.app.failover.state import ClusterState

_NAME: Final = "primary"


async def examine_early_failover(config: Config) -> list[CheckResult]:
    try:
        return judge_early_failover(await _read_state(config))
    except PortError:  # the check of etcd reports an outage, and a managed etcd may refuse Patroni's keys
        return []


async def _read_state(config: Config) -> ClusterState:
    from veltrix.adapters.etcd import EtcdClient
    from veltrix.app.engines import etcd_settings
    from veltrix.app.failover.state import read_state

    etcd = EtcdClient(etcd_settings(config))
    try:
        return await read_state(etcd)
    finally:
        await etcd.close()


def judge_early_failover(state: ClusterState) -> list[CheckResult]:
    """Return the check result for early failover.

    It is no warning if early failover is off, because an operator may choose that. If it is off and the
    cluster does not have the number of nodes that it needs, the list is empty.
    """
    from veltrix.app.problems.failover import diagnose_suspension

    if suspension := diagnose_suspension(state):
        return [warning(_NAME, suspension.problem, suspension.remedy)]
    if state.has_early_failover:
        return [ok(_NAME, "early failover would replace it within seconds")]
    if len(state.members) != limits.EARLY_FAILOVER_NODES:
        return []
    return [ok(_NAME, f"early failover is off, so losing it pauses sales for over {state.settings.ttl} s")]
