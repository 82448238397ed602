"""Loads a partition's large events in the background, while the other events' commands are decided.

Commands are decided in order, so a command whose event takes seconds to load delays all commands behind it.
The draw worker therefore closes a large draw only after the partition's owner has announced it as loaded.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress

from veltrix.domain import limits
from veltrix.domain.commands import Envelope
from veltrix.domain.draw_readiness import readiness_command_id
from veltrix.domain.state import PartitionState, RequiredKeys
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Ledger
from veltrix.ports.system import Clock
from veltrix.processing.batch import Entry


class Preloader:
    """Adds events to `state` from its construction until `stop`.

    `announce` appends a command without effect, given its id, organizer and event.
    """

    def __init__(
        self,
        state: PartitionState,
        events: Iterable[str],
        ledger: Ledger,
        clock: Clock,
        announce: Callable[[str, str, str], Awaitable[None]],
    ) -> None:
        self._state = state
        self._ledger = ledger
        self._clock = clock
        self._announce = announce
        self._announced: set[str] = set()
        self._pending = dict.fromkeys(events)
        self._loading: dict[str, asyncio.Event] = {}
        self._task = asyncio.create_task(self._run(), name=f"preloading/{state.partition}")

    def stop(self) -> None:
        self._task.cancel()

    async def give_way_to(self, batch: Sequence[Entry]) -> None:
        """Finish or skip the loading of a batch's events, so that no event is read while it changes."""
        for entry in batch if self._pending or self._loading else ():
            if isinstance(entry.decoded, Envelope):
                self._pending.pop(entry.decoded.event, None)
                if ended := self._loading.get(entry.decoded.event):
                    await ended.wait()

    async def _run(self) -> None:
        while self._pending:
            event, _ = self._pending.popitem()
            await self._load(event)
        while True:
            with suppress(PortError):
                await self._announce_due_draws()
            await asyncio.sleep(limits.DRAW_RETRY_S)

    async def _load(self, event: str) -> None:
        self._loading[event] = asyncio.Event()
        try:
            with suppress(PortError):  # the event's next command loads it
                loaded = await self._ledger.load(self._state.partition, RequiredKeys(events={event}))
                self._state.events.update(loaded.events)
        finally:
            self._loading.pop(event).set()

    async def _announce_due_draws(self) -> None:
        now_ms = self._clock.now_ms()
        for loaded in filter(None, list(self._state.events.values())):
            event = loaded.event
            command = readiness_command_id(event, len(loaded.entries.listed), now_ms)
            if command and command not in self._announced:
                await self._announce(command, event.organizer, event.id)
                self._announced.add(command)
