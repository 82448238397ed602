"""Loads a partition's large events in the background, while the other events' commands are decided.

Commands are decided in order, so a command whose event takes seconds to load delays all commands behind it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence

from veltrix.domain import limits
from veltrix.domain.commands import Envelope
from veltrix.domain.state import PartitionState, RequiredKeys
from veltrix.ports.errors import PortError
from veltrix.ports.ledger import Ledger
from veltrix.services.processing.batch import Entry


class Preloader:
    """Adds events to `state` from its construction until `stop`."""

    def __init__(
        self,
        state: PartitionState,
        events: Iterable[str],
        ledger: Ledger,
        on_loaded: Callable[[Iterable[str]], None],
    ) -> None:
        self._state = state
        self._ledger = ledger
        self._on_loaded = on_loaded
        self._pending = dict.fromkeys(events)
        """The ids of the events that are yet to be loaded, as an ordered set."""
        self._loading: dict[str, asyncio.Event] = {}
        """A signal for each event that is being loaded, which is set when the attempt ends."""
        self._task = asyncio.create_task(self._run(), name=f"preloading/{state.partition}")

    def stop(self) -> None:
        self._task.cancel()

    async def give_way_to(self, batch: Sequence[Entry]) -> None:
        """Finish or skip the loading of a batch's events, so that no event is read while it changes."""
        if not (self._pending or self._loading):
            return
        for entry in batch:
            if isinstance(entry.decoded, Envelope):
                self._pending.pop(entry.decoded.event, None)
                if ended := self._loading.get(entry.decoded.event):
                    await ended.wait()

    async def _run(self) -> None:
        while self._pending:
            try:
                await self._load(next(iter(self._pending)))
            except PortError:
                await asyncio.sleep(limits.BACKOFF_MAX_S)

    async def _load(self, event: str) -> None:
        self._loading[event] = asyncio.Event()
        try:
            loaded = await self._ledger.load(self._state.partition, RequiredKeys(events={event}))
        finally:
            self._loading.pop(event).set()
        self._state.events.update(loaded.events)
        self._pending.pop(event, None)
        self._on_loaded(loaded.events)
