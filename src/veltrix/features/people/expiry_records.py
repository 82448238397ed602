"""Stores an organization's choice to let names expire, and the result of its latest survey."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.values import replace
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.registration import Ports

_ENTRIES_PER_PART: Final = 500


class ErasedBatch(msgspec.Struct):
    finished_ms: int
    people: int


class NameExpiry(msgspec.Struct):
    """The setting with its progress. All times are log time."""

    months: int
    batch: str
    """The id under which the entries are stored. It changes with the setting and with each survey."""
    surveyed_ms: int = 0
    announced: int = 0
    """How many of the first entries are people who wait for their erasure."""
    last_batch: ErasedBatch | None = None
    checked_ms: int = 0
    notice_left_ms: int = limits.NAME_EXPIRY_NOTICE_DAYS * limits.DAY_MS
    """The rest of the notice at `checked_ms`, or at the survey before the first check."""

    @property
    def erases_ms(self) -> int:
        return (self.checked_ms or self.surveyed_ms) + self.notice_left_ms

    def counted_down(self, now_ms: int, waited_ms: int) -> NameExpiry:
        """Deduct the time since the last check from the notice, but no more than the caller has waited."""
        passed_ms = min(max(now_ms - (self.checked_ms or self.surveyed_ms), 0), waited_ms)
        return replace(self, checked_ms=now_ms, notice_left_ms=max(self.notice_left_ms - passed_ms, 0))


class BegunErasure(msgspec.Struct):
    """The person whom a batch is erasing. Their announced order may no longer name them."""

    email: str
    cutoff_ms: int


class ExpiryEntry(msgspec.Struct, array_like=True):
    """An old order that the next survey reads again. `address` is the hash of an announced person's."""

    registration: str
    address: str = ""


class ExpiryStore:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._entropy = ports.entropy
        self.settings = RecordStore(ports.documents, signer, ports.entropy, "name_expiry", NameExpiry)
        self.begun = RecordStore(ports.documents, signer, ports.entropy, "expiry_erasure", BegunErasure)
        self._parts = RecordStore(ports.documents, signer, ports.entropy, "expiry_entries", list[ExpiryEntry])

    async def find(self, organizer: str) -> Record[NameExpiry] | None:
        return await self.settings.get(organizer, organizer)

    async def start_over(self, organizer: str, months: int) -> None:
        """Store the setting without a survey, which withdraws the announced batch."""
        batch = self._entropy.token(8).hex()

        def restarted(stored: NameExpiry | None) -> NameExpiry:
            return NameExpiry(months, batch, last_batch=stored.last_batch if stored else None)

        await self.settings.update(organizer, organizer, restarted, self._clock.now_ms())

    async def entry(self, organizer: str, batch: str, index: int) -> ExpiryEntry | None:
        number, position = divmod(index, _ENTRIES_PER_PART)
        part = await self._parts.get(organizer, f"{batch}/{number}")
        return None if part is None else part.value[position]

    async def entries(self, organizer: str, batch: str) -> AsyncIterator[ExpiryEntry]:
        async for part in self._parts.scan(organizer, about=batch):
            for entry in part.value:
                yield entry

    async def add_entries(self, organizer: str, batch: str, entries: Sequence[ExpiryEntry]) -> None:
        for number, start in enumerate(range(0, len(entries), _ENTRIES_PER_PART)):
            part = list(entries[start : start + _ENTRIES_PER_PART])
            now_ms = self._clock.now_ms()
            await self._parts.add(self._parts.new(organizer, f"{batch}/{number}", part, now_ms, about=batch))

    async def remove_entries(self, organizer: str, batch: str) -> None:
        for part in await self._parts.load_all(organizer, about=batch):
            await self._parts.remove(organizer, part.id)
