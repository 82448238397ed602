"""Simulates a PostgreSQL outage by making all the in-memory stores that replace it fail together."""

from __future__ import annotations

import asyncio
import inspect
from functools import wraps

from veltrix.adapters import memory
from veltrix.adapters.memory.members import MemoryMembers
from veltrix.ports.errors import Unavailable

FAULTS = ("refuses", "hangs", "slow")
"""A call fails at once ("refuses"), fails after `TIMEOUT_S` ("hangs"), or succeeds after a delay ("slow")."""
TIMEOUT_S = 6
"""The time after which the PostgreSQL adapter gives up."""
_DELAY_S_BY_FAULT = {"hangs": TIMEOUT_S, "slow": 2}
_STORES = (
    memory.MemoryAccess,
    memory.MemoryDocuments,
    memory.MemoryJournal,
    memory.MemoryLedger,
    memory.MemoryNotices,
    memory.MemoryOrderRows,
    memory.MemoryNotificationSettings,
    memory.MemoryVault,
    MemoryMembers,
)


class FailingDatabase:
    """A simulated database outage. Create it before the platform, and set `fault` to one of `FAULTS`."""

    def __init__(self, monkeypatch) -> None:
        self.fault = ""
        for store in _STORES:
            for name, method in inspect.getmembers(store, inspect.iscoroutinefunction):
                if not name.startswith("_"):
                    monkeypatch.setattr(store, name, self._failing(method))

    def fail(self, fault: str, seconds: float) -> None:
        """Start an outage that ends by itself after `seconds`."""
        self.fault = fault
        asyncio.get_running_loop().call_later(seconds, setattr, self, "fault", "")

    def _failing(self, method):
        @wraps(method)
        async def call(*arguments, **options):
            # Sleep one second at a time, so that the call proceeds as soon as the outage ends.
            for _ in range(_DELAY_S_BY_FAULT.get(self.fault, 0)):
                if self.fault:
                    await asyncio.sleep(1)
            if self.fault in ("refuses", "hangs"):
                raise Unavailable("no primary")
            return await method(*arguments, **options)

        return call
