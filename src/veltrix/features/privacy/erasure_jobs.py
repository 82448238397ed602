"""Describes the job that erases a person from several events. `features/people/erasure.py` runs it."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.foundation.jobs.runner import JobRunner
from veltrix.ports.access import ApiKey
from veltrix.ports.system import Clock

ERASURE_JOB: Final = "erasure"
_TAKEOVER_MS: Final = 60_000


class ErasureParams(msgspec.Struct):
    people: dict[str, str]
    """The person's `email`. The job runner deletes it when the job ends."""
    events: list[str] | UnsetType = UNSET
    """The only events to erase from. By default, the job covers the whole organization."""


@dataclass(frozen=True)
class ErasureFallback:
    clock: Clock
    jobs: JobRunner

    @asynccontextmanager
    async def covering(self, key: ApiKey, email: str, events: list[str]) -> AsyncIterator[None]:
        """Let a job erase the person from these events, unless the enclosed request gets to its end.

        The organizer may be unable to repeat it, because its first steps remove a guest from the orders.
        """
        job = await self.jobs.start(
            key,
            self.jobs.kinds[ERASURE_JOB],
            ErasureParams({"email": email}, events),
            event=events[0],
            due_ms=self.clock.now_ms() + _TAKEOVER_MS,
        )
        yield
        await self.jobs.records.remove(key.organizer, job.id)
