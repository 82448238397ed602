"""Shows on a person's page and in their copy of data that they follow the organizer, and erases that."""

from __future__ import annotations

from veltrix.features.followers.store import FollowerStore
from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.foundation.schemas.registration_responses import format_timestamp


class FollowerRecords:
    """A `PersonRecordStore`."""

    kinds = ("followers",)

    def __init__(self, store: FollowerStore) -> None:
        self._store = store

    async def of_person(self, organizer: str, address: str) -> list[PersonRecord]:
        consent = await self._store.get_by_hash(organizer, address)
        if consent is None:
            return []
        confirmed_at = format_timestamp(consent.confirmed_ms)
        details = {"language": consent.language}
        return [PersonRecord("follower", address, consent.wording, "", confirmed_at, None, details)]

    async def erase(self, organizer: str, address: str) -> None:
        await self._store.remove_by_hash(organizer, address)
