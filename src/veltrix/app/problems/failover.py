"""Reports problems with early failover to the operator.

Early failover (`app/failover`) promotes a PostgreSQL standby before the lost primary's leader key in etcd has
expired. Each host has a fence: a check that holds back a promotion which might lose commits.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from veltrix.adapters.etcd import EtcdClient
from veltrix.app.failover.decisions import find_obstacle
from veltrix.app.failover.keys import HELD_BACK, WATCHERS
from veltrix.app.failover.state import ClusterState, read_state
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind


def diagnose_suspension(state: ClusterState) -> Diagnosis | None:
    """Return why early failover is suspended, or None if it is ready or not configured."""
    if not state.has_early_failover:
        return None
    obstacle = find_obstacle(state)
    if not obstacle:
        return None
    return Diagnosis(
        ProblemKind.FAILOVER,
        f"early failover is suspended, because {obstacle}",
        f"until that ends, losing the primary pauses sales for over {state.settings.ttl} s",
    )


class FailoverCheck:
    """Reports held-back promotions, broken fences, and a long suspension of early failover.

    A short suspension is normal during routine work and after an early failover.
    """

    def __init__(self, etcd: EtcdClient) -> None:
        self._etcd = etcd
        self._suspended_s: float | None = None

    async def __call__(self) -> AsyncIterator[Diagnosis]:
        state = await read_state(self._etcd)
        now_s = asyncio.get_running_loop().time()
        suspension = diagnose_suspension(state)
        if suspension is None:
            self._suspended_s = None
        elif self._suspended_s is None:
            self._suspended_s = now_s
        elif now_s - self._suspended_s >= limits.EARLY_FAILOVER_SUSPENDED_MAX_S:
            yield suspension
        held_back = state[HELD_BACK].value.decode()
        if not held_back and not state.leader:
            # There is no leader, and the former primary is barred from taking the leader key again.
            held_back = state.deposed
        if held_back:
            yield Diagnosis(
                ProblemKind.FAILOVER,
                f"the promotion of {held_back} was held back, because it might lose commits",
                "if there is still no primary, start the missing hosts; never promote a server by hand",
            )
        for name, member in state.members.items():
            if member.has_fence and member.is_running and WATCHERS + name not in state:
                yield Diagnosis(
                    ProblemKind.FAILOVER,
                    f"the fence of {name} does not work, so it may be unable to become the primary",
                    "on its host, see: journalctl -u veltrix-failover",
                )
