"""Prepares a local cluster for the next early failover.

In an early failover, the watcher processes beside the PostgreSQL nodes replace a silent primary before its
lease expires. After each early failover, the mechanism is suspended for ten minutes.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from veltrix.adapters.etcd.client import EtcdClient, changed_at, delete
from veltrix.app.engines import etcd_settings
from veltrix.app.failover.decisions import is_armed, is_steady
from veltrix.app.failover.keys import LEADER, RELEASE
from veltrix.app.failover.state import read_state
from veltrix.domain import limits
from veltrix.lab.cluster.local import READY_S, ClusterError, LocalCluster
from veltrix.ports.errors import PortError


async def arm(cluster: LocalCluster, *, keeps_suspension: bool = False) -> None:
    """End the suspension, and wait until the watchers are ready for another early failover.

    With `keeps_suspension`, only wait until the primary has both standbys again.
    """
    etcd = EtcdClient(etcd_settings(cluster.launcher.config()))
    is_ready = False
    try:
        async with asyncio.timeout(READY_S):
            while not is_ready:
                with suppress(PortError):
                    state = await read_state(etcd)
                    if keeps_suspension:
                        is_ready = is_steady(state)
                    elif is_steady(state):
                        # Deleting the record of the last early failover (`RELEASE`) ends the suspension.
                        same_leader = changed_at(LEADER, state[LEADER].mod_revision)
                        await etcd.run(etcd.txn, [same_leader], [delete(RELEASE)])
                        is_ready = is_armed(state)
                await asyncio.sleep(limits.WATCHER_READ_INTERVAL_S)
    except TimeoutError:
        raise ClusterError("early failover is not ready", "see the logs of the PostgreSQL nodes") from None
    finally:
        await etcd.close()
