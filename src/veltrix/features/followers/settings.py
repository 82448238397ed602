"""Which sign-up forms an organizer's public pages offer. Both are off until the organizer turns them on."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.cache import RecordCache
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_RECORD_ID: Final = "organizer"


class FollowSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The forms that take an e-mail address. Turning one off keeps the people who have signed up."""

    follow: bool = False
    sale_alerts: bool = False


class FollowSettingsStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy, clock: Clock) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "follow-settings", FollowSettings)
        self._cache = RecordCache(self._records, clock, FollowSettings())

    async def cached(self, organizer: str) -> FollowSettings:
        """Return the settings for public pages. They may be a few seconds old."""
        return await self._cache.get(organizer, _RECORD_ID)

    async def latest(self, organizer: str) -> FollowSettings:
        return await self._cache.latest(organizer, _RECORD_ID)

    async def save(self, organizer: str, settings: FollowSettings) -> None:
        await self._records.update(organizer, _RECORD_ID, lambda _: settings, self._clock.now_ms())
        self._cache.invalidate(organizer, _RECORD_ID)
