"""Keeps later news about an event from overtaking an organizer's message.

The notice store keeps a person's mails in sequence only once they are queued, and a message is queued batch
by batch. Until its last batch, the message therefore has a barrier, for which the event's later announcements
and messages wait. A barrier is leased, so that a failed job delays them only for a while.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

MESSAGE_BARRIER_LEASE_MS: Final = 300_000  # how long later news waits for a message whose job is stalled


class Barrier(msgspec.Struct):
    """Holds back later announcements and messages about the events of a message that is being queued."""

    sent_ms: int
    versions: dict[str, int]
    """The version that each of the message's events had at `sent_ms`, by event id."""
    renewed_ms: int


class MessageBarrierStore:
    """Implements the port `MessageBarriers`."""

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._records = RecordStore(documents, signer, entropy, "message-barrier", Barrier)
        self._clock = clock

    async def add(self, organizer: str, job: str, events: Iterable[Event]) -> None:
        """Create the barrier of a sending job, unless the job already has one."""
        now_ms = self._clock.now_ms()
        barrier = Barrier(now_ms, {event.id: event.version for event in events}, now_ms)
        await self._records.add(
            self._records.new(organizer, job, barrier, now_ms, expires_ms=now_ms + limits.DAY_MS)
        )

    async def get(self, organizer: str, job: str) -> Barrier | None:
        record = await self._records.get(organizer, job)
        return record.value if record else None

    async def renew(self, organizer: str, job: str) -> None:
        """Extend the lease of the job's barrier, if there is one."""
        now_ms = self._clock.now_ms()
        await self._records.update(
            organizer,
            job,
            lambda barrier: barrier and msgspec.structs.replace(barrier, renewed_ms=now_ms),
            now_ms,
            expires_ms=now_ms + limits.DAY_MS,
        )

    async def remove(self, organizer: str, job: str) -> None:
        await self._records.remove(organizer, job)

    async def active(self, organizer: str) -> list[Barrier]:
        """Return the barriers whose lease has not ended, the newest first."""
        since_ms = self._clock.now_ms() - MESSAGE_BARRIER_LEASE_MS
        return [
            record.value
            async for record in self._records.scan(organizer)
            if record.value.renewed_ms > since_ms
        ]

    async def versions(self, organizer: str) -> dict[str, int]:
        """Return the version of each event at its oldest active barrier, by event id."""
        versions: dict[str, int] = {}
        for barrier in await self.active(organizer):
            versions |= barrier.versions
        return versions
