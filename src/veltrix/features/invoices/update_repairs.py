"""Runs a repair of data that an earlier release stored, once no partition uses that release's rules any more.

By then, no process of that release can write. An interrupted repair starts again from the beginning, so it
must do only what is still missing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from veltrix.domain import limits
from veltrix.foundation.jobs.due_work import DueWork, Retries, was_claimed_within
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.registration import Ports

_NO_ORGANIZER: Final = ""
_NEVER: Final = 0


class _LeaseLost(Exception):
    """The repair was requested again, or another process has taken it over."""


class UpdateRepair:
    """Runs `repair` in the background, and passes it a function that it must await between its steps.

    `since` is the first rules version whose release stores the data correctly.
    """

    def __init__(
        self,
        kind: WorkKind,
        requests: RecordStore[int],
        repair: Callable[[Throttle], Awaitable[None]],
        ports: Ports,
        retries: Retries,
        create_throttle: Callable[[], Throttle],
        since: int = 15,
    ) -> None:
        self._since = since
        self._queries = ports.queries
        self._clock = ports.clock
        self._requests = requests
        self._repair = repair
        self._create_throttle = create_throttle
        self.work = DueWork(kind, requests, self._step, retries)

    async def schedule(self, rules_version: int, command: str) -> None:
        """Request the repair if, by adopting this version with `command`, a partition has left the old rules.

        A partition can skip versions, so only the command's decision tells which rules it had before.
        """
        if rules_version < self._since:
            return
        decided = await self._queries.decision(command)
        if decided is not None and decided[0].rules_version >= self._since:
            return
        now_ms = self._clock.now_ms()
        await self._requests.update(_NO_ORGANIZER, "all", lambda _: rules_version, now_ms, due_ms=now_ms)
        self.work.wake()

    async def _step(self, record: Record[int]) -> None:
        throttle = self._create_throttle()

        async def pause() -> None:
            """Leave time for requests, and renew the lease."""
            nonlocal record
            await throttle()
            if not was_claimed_within(record, limits.WORK_LEASE_S / 10, self._clock.now_ms()):
                if (renewed := await self.work.claim(record)) is None:
                    raise _LeaseLost
                record = renewed

        await self._queries.sync_reads()  # a former database primary may lack the newest facts
        versions = {head.rules_version for head in await self._queries.heads()}
        with suppress(_LeaseLost):
            # A partition that still has the faulty release's rules requests the repair again once it updates.
            faulty_version = self._since - 1
            if faulty_version not in versions:
                await self._repair(pause)
            await self._requests.change(record, record.value, due_ms=_NEVER)
