"""Simulates a PostgreSQL outage by making all the in-memory stores that replace it fail together."""

from __future__ import annotations

import asyncio
import inspect
from collections import Counter
from contextvars import ContextVar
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


_is_in_call = ContextVar("is_in_call", default=False)


def _wrap_calls(monkeypatch, wrap) -> None:
    for store in _STORES:
        for name, method in inspect.getmembers(store, inspect.iscoroutinefunction):
            if not name.startswith("_"):
                monkeypatch.setattr(store, name, wrap(method))


class CountingDatabase:
    """Counts the calls of all stores by method, and lets each take `call_s`."""

    def __init__(self, monkeypatch) -> None:
        self.calls = Counter[str]()
        self.call_s = 0.0
        _wrap_calls(monkeypatch, self._counting)

    def _counting(self, method):
        @wraps(method)
        async def call(*arguments, **options):
            if not _is_in_call.get():  # a store may call its own methods
                self.calls[method.__qualname__] += 1
                await asyncio.sleep(self.call_s)
            token = _is_in_call.set(True)
            try:
                return await method(*arguments, **options)
            finally:
                _is_in_call.reset(token)

        return call


class FailingDatabase:
    """A simulated database outage. Create it before the platform, and set `fault` to one of `FAULTS`."""

    def __init__(self, monkeypatch) -> None:
        self.fault = ""
        _wrap_calls(monkeypatch, self._failing)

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
