"""Virtual time for a platform on SQLite, so that waiting is free and every run gives the same result."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from random import Random
from unittest.mock import patch

from tests.support.virtual_loop import VirtualLoop
from veltrix.adapters.memory import MemoryIsolation
from veltrix.app.embedded import registration_settings

START = datetime(2031, 3, 4, 8, tzinfo=UTC)


class StoryLoop(VirtualLoop):
    """A virtual loop without threads. Both ends of each socket must be in this loop."""

    def now_s(self) -> float:
        return START.timestamp() + self.time()

    def run_in_executor(self, executor, function, *arguments):
        async def call():
            return function(*arguments)

        return self.create_task(call())


@contextmanager
def virtual_time(loop: StoryLoop | None = None) -> Iterator[StoryLoop]:
    """Yield a virtual loop, and patch the process's clocks to follow it.

    Work that normally runs in threads or subprocesses runs on the loop. The patched names must exist in every
    compared version.
    """
    loop = loop or StoryLoop()

    def commit_at_once(writer, job, done) -> None:
        asyncio.get_running_loop().call_soon(done, job())

    def with_few_reserved_keys(*arguments, **options):
        return replace(registration_settings(*arguments, **options), key_block=50, keys_reserved_low=50)

    with (
        patch("veltrix.app.embedded.registration_settings", with_few_reserved_keys),
        patch("time.time", loop.now_s),
        patch("time.time_ns", lambda: round(loop.now_s() * 1e9)),
        patch("veltrix.adapters.system.SystemClock.monotonic_s", loop.time),
        patch("veltrix.adapters.sqlite.writer.Writer._submit", commit_at_once),
        patch("veltrix.adapters.isolation.processes.Processes.run", MemoryIsolation.run),
        patch("veltrix.app.embedded.people_search", lambda *_: None),
    ):
        yield loop
    loop.close()


def seeded_entropy(seed: str):
    """Return a context in which the platform's random bytes follow from a seed."""
    return patch("veltrix.adapters.system.SystemEntropy.token", Random(seed).randbytes)
