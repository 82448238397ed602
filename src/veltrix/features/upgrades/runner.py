"""Runs a repair of data that an earlier release stored, once no partition uses that release's rules any more.

By then, no process of that release can write. An interrupted repair starts again from the beginning, so it
must do only what is still missing.

To add a repair, name its version in `versions.py`, give it a `WorkKind` and an `UpdateRepair`, and list that
in `services/registration/wiring/repairs.py` and `services/registration/service.py`. Test it on a snapshot
(`tests/support/released/snapshots.py`).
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
        since: int,
    ) -> None:
        self._since = since
        self._queries = ports.queries
        self._clock = ports.clock
        self._requests = requests
        self._repair = repair
        self._create_throttle = create_throttle
        self.work = DueWork(kind, requests, self._step, retries)

    async def schedule(self, former_version: int, new_version: int) -> None:
        """Request the repair if a partition has left the faulty rules by this change of version."""
        if former_version < self._since <= new_version:
            now_ms = self._clock.now_ms()
            await self._requests.update(_NO_ORGANIZER, "all", lambda _: new_version, now_ms, due_ms=now_ms)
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
        # A partition that has facts and still has the faulty rules requests the repair again once it updates.
        heads = await self._queries.heads()
        must_wait = any(head.rules_version < self._since and head.next_seq > 1 for head in heads)
        with suppress(_LeaseLost):
            if not must_wait:
                await self._repair(pause)
            await self._requests.change(record, record.value, due_ms=_NEVER)
