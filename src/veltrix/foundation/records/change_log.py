"""Stores the changes that are not in the ledger, such as disputes, for an organizer's list of changes.

The changes are numbered without gaps. A writer claims the next number by adding the record with that id, so a
reader that sees a number also sees all lower ones.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.change_webhooks import RecordChange
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.registration import Ports

KIND: Final = "change"


class RecordChangeLog:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._records = RecordStore(ports.documents, signer, ports.entropy, KIND, RecordChange)
        self._clock = ports.clock

    async def append(self, key: str, change: RecordChange) -> None:
        """Store a change, unless one with the same `key` exists.

        The times of the changes never decrease, even if the clocks of processes differ.
        """
        organizer = change.data.organizer
        while True:  # each conflict means that another writer has finished
            last_ms, number = await self.last(organizer)
            # Records are indexed by the change's key (`about`), so this finds a duplicate.
            if await self._records.latest(organizer, [key]):
                return
            at_ms = max(last_ms, self._clock.now_ms())
            if await self._records.put(organizer, _record_id(number + 1), None, change, at_ms, about=key):
                return

    async def last(self, organizer: str, before: tuple[int, str] | None = None) -> tuple[int, int]:
        """Return the time and number of the newest change, or (0, 0) if there is none.

        With `before`, a record's position, only earlier changes count.
        """
        newest = await self._records.page(organizer, limit=1, before=before)
        return (newest[0].document.created_ms, int(newest[0].id)) if newest else (0, 0)

    async def get(self, organizer: str, number: int) -> Record[RecordChange] | None:
        return await self._records.get(organizer, _record_id(number))


def _record_id(number: int) -> str:
    return f"{number:012}"
