"""Stores when bank statements were last imported. Transfers that arrived later are unknown."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.foundation.records.restores import ALL_EVENTS
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy


class StatementTimeStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "statement_time", int)

    async def note(self, organizer: str, events: Sequence[str], now_ms: int) -> None:
        """Record a statement import for these event ids, or for `ALL_EVENTS`."""
        for event in events:
            await self._records.update(organizer, event, lambda _: now_ms, now_ms)

    async def last_ms(self, event: Event) -> int:
        """Return the time of the last import that covered the event, or 0 if there was none."""
        records = [await self._records.get(event.organizer, scope) for scope in (ALL_EVENTS, event.id)]
        return max((record.value for record in records if record), default=0)
