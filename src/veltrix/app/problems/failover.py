"""Checks the fence of early failover."""

from __future__ import annotations

from collections.abc import AsyncIterator

from veltrix.adapters.etcd import EtcdClient
from veltrix.app.failover.keys import HELD_BACK, WATCHERS
from veltrix.app.failover.state import read_state
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind


async def check_fence(etcd: EtcdClient) -> AsyncIterator[Diagnosis]:
    state = await read_state(etcd)
    if held_back := state[HELD_BACK].value.decode() or (not state.leader and state.deposed):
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
