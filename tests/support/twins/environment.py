"""Gives both installations of a twin the same time and the same random bytes."""

from __future__ import annotations

import asyncio
import hashlib
from collections import Counter, deque
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch

from tests.support.released.behaviour.virtual_time import StoryLoop, virtual_time
from tests.support.twins.shortcuts import shortcuts
from veltrix.adapters.master_key import create_master_key

_TURN_S = 1e-8
"""So short that the number of turns does not change the time in an id."""
_NEVER_S = 1e10


class TwinLoop(StoryLoop):
    """A virtual loop in which the speed of a real database changes neither the time nor any order."""

    def __init__(self) -> None:
        super().__init__()
        self._waiting_calls = deque[asyncio.Future[None]]()
        self._awaits_database = False
        self._review = asyncio.Event()

    def review_tasks(self) -> None:
        """Let the notifier of tasks poll. On a timer, its phase would decide which tasks share a mail."""
        self._review.set()
        self._review.clear()

    async def wait_for_review(self, _seconds: float) -> None:
        await self._review.wait()

    @asynccontextmanager
    async def database_call(self) -> AsyncIterator[None]:
        """Wait until nothing else is ready to run, and then stop the time until the call has ended."""
        self._waiting_calls.append(self.create_future())
        async with asyncio.timeout(_NEVER_S):  # a loop without any timer would not call `_skip_wait`
            await self._waiting_calls[-1]
        self._awaits_database = True
        try:
            yield
        finally:
            self._awaits_database = False

    def _skip_wait(self, seconds: float) -> bool:
        if self._awaits_database:
            return False
        if not (seconds and self._waiting_calls):
            self.skip(seconds + _TURN_S)
        elif not (call := self._waiting_calls.popleft()).cancelled():
            call.set_result(None)
        return True

    def skip_to_multiple(self, interval_s: float) -> None:
        """Skip into the first millisecond of the next interval."""
        self.skip(interval_s - self.time() % interval_s + 0.0002)


class _TimedEntropy:
    """Bytes that follow from the time, so that extra work in one installation does not shift later ids."""

    def __init__(self, seed: int) -> None:
        self._seed = seed
        self._draws = Counter[tuple[int, int]]()

    def token(self, size: int) -> bytes:
        key = int(asyncio.get_running_loop().time() * 1000), size
        self._draws[key] += 1
        return hashlib.shake_128(f"{self._seed} {key} {self._draws[key]}".encode()).digest(size)


@contextmanager
def twin_environment(seed: int) -> Iterator[TwinLoop]:
    """Yield a loop for one installation. Most ids then repeat, and so do lists that are sorted by id."""
    entropy, loop = _TimedEntropy(seed), TwinLoop()
    with (
        virtual_time(loop),
        shortcuts(),
        patch("veltrix.features.tasks.notifier.asyncio", SimpleNamespace(sleep=loop.wait_for_review)),
        # With growing pauses, a delay of seconds would move the poll of an open checkout to another step.
        patch("veltrix.features.payments.online.poll_schedule._INTERVALS_MS", (60_000,)),
        # Timestamps would decide which entries these pages cut off.
        patch("veltrix.pages.console.organization.webhooks._DELIVERIES_SHOWN", 500),
        patch("veltrix.pages.console.access.audit_log._PAGE_SIZE", 500),
        # The secret of a draw follows from a key, and the vaults take their keys from the system.
        patch("veltrix.formats.encoding.encryption.KeyedHashes.draw_secret", lambda _: f"{seed:064x}"),
        patch("time.monotonic", loop.time),
        patch("veltrix.adapters.system.SystemEntropy.token", entropy.token),
        patch("veltrix.foundation.commands.submitter.RandomBytes.token", entropy.token),
        patch("veltrix.app.data_directory.create_master_key", partial(create_master_key, key=b"k" * 32)),
    ):
        yield loop
