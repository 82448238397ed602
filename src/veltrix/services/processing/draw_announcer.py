"""Tells the draw worker that a large draw is in memory, so that closing it will not stall its partition."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress

from veltrix.domain import limits
from veltrix.domain.draw_readiness import readiness_command_id
from veltrix.domain.state import PartitionState
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock


class DrawAnnouncer:
    """Announces the watched draws when they are due, from its construction until `stop`.

    `announce(command_id, organizer, event_id)` appends the announcement, a command that changes nothing.
    """

    def __init__(
        self, state: PartitionState, clock: Clock, announce: Callable[[str, str, str], Awaitable[None]]
    ) -> None:
        self._state = state
        self._clock = clock
        self._announce = announce
        self._last_commands: dict[str, str] = {}
        """The id of each watched event's last announcement, which is empty before the first."""
        self._is_watching = asyncio.Event()
        self._task = asyncio.create_task(self._run(), name=f"draws/{state.partition}")

    def stop(self) -> None:
        self._task.cancel()

    def watch(self, events: Iterable[str]) -> None:
        """Watch these events for as long as they are in memory and have a pending draw."""
        for event in events:
            self._last_commands.setdefault(event, "")
            self._is_watching.set()

    async def _run(self) -> None:
        while True:
            await self._is_watching.wait()
            await asyncio.sleep(limits.DRAW_RETRY_S)
            with suppress(PortError):
                for event in sorted(self._last_commands):
                    await self._announce_if_due(event)
            if not self._last_commands:
                self._is_watching.clear()

    async def _announce_if_due(self, event: str) -> None:
        loaded = self._state.events.get(event)
        if loaded is None or not loaded.event.has_pending_draw:
            del self._last_commands[event]
            return
        command = readiness_command_id(loaded.event, len(loaded.entries.listed), self._clock.now_ms())
        if command and command != self._last_commands[event]:
            await self._announce(command, loaded.event.organizer, event)
            self._last_commands[event] = command
