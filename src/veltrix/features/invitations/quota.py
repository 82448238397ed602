"""Limits how many invitations and reminders an organizer sends in a day, which begins at midnight UTC."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.registration import Ports


class InvitationQuota:
    def __init__(self, ports: Ports, signer: Signer, settings: LiveSettings) -> None:
        self._clock = ports.clock
        self._settings = settings
        # Each record counts one day's mails. Its id is the time at which that day ends.
        self._records = RecordStore(ports.documents, signer, ports.entropy, "invitation-quota", int)

    def next_day_ms(self) -> int:
        return (self._clock.now_ms() // limits.DAY_MS + 1) * limits.DAY_MS

    async def remaining_today(self, organizer: str) -> int:
        """Return how many more mails the organizer may send today."""
        record = await self._records.get(organizer, str(self.next_day_ms()))
        return max(0, self._settings.current.invitations_per_day - (0 if record is None else record.value))

    async def take(self, organizer: str, requested: int) -> int:
        """Reserve up to `requested` mails from today's quota, and return how many were granted."""
        end_ms = self.next_day_ms()
        per_day = self._settings.current.invitations_per_day

        def granted(used: int | None) -> int:
            return max(0, min(requested, per_day - (used or 0)))

        def updated_usage(used: int | None) -> int | None:
            """Return the new usage count, or None to leave the record unchanged."""
            return (used or 0) + granted(used) if granted(used) else None

        now_ms = self._clock.now_ms()
        used_before = await self._records.update(
            organizer, str(end_ms), updated_usage, now_ms, expires_ms=end_ms
        )
        return granted(used_before)
