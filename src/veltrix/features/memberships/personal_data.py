"""Shows a person's memberships on their page and in their copy of data, and erases them."""

from __future__ import annotations

from veltrix.features.memberships.days import ListDays
from veltrix.features.memberships.store import Membership, MembershipList, MembershipStore
from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.jobs.files import ANY_EVENT, TemporaryFiles
from veltrix.foundation.schemas.registration_responses import format_timestamp


class MembershipRecords:
    """A `PersonRecordStore`."""

    kinds = ("memberships",)

    def __init__(self, store: MembershipStore, files: TemporaryFiles, days: ListDays) -> None:
        self._days = days
        self._store = store
        self._files = files

    async def of_person(self, organizer: str, address: str) -> list[PersonRecord]:
        records = []
        for membership_list in await self._store.lists(organizer):
            household = await self._store.households.get_by_hash(organizer, membership_list.id, address)
            if household:
                time_zone = await self._days.time_zone(organizer)
                records += [_record(membership_list, membership, time_zone) for membership in household]
        return records

    async def erase(self, organizer: str, address: str) -> None:
        """Delete the memberships, and uploaded spreadsheets, because any of them may list the person."""
        await self._files.delete_for_event(organizer, ANY_EVENT)
        for membership_list in await self._store.lists(organizer):
            await self._store.households.remove_by_hash(organizer, membership_list.id, address)


def _record(membership_list: MembershipList, membership: Membership, time_zone: str) -> PersonRecord:
    details = {"list": membership_list.id}
    last_day = membership.last_day
    if membership.ended_ms:
        details["ended_at"] = format_timestamp(membership.ended_ms)
        ended_on = local_day(membership.ended_ms, time_zone)
        last_day = min(last_day or ended_on, ended_on)
    return PersonRecord(
        "membership",
        membership.id,
        membership_list.name,
        membership.name,
        format_timestamp(membership.created_ms),
        None if last_day is None else last_day.isoformat(),
        details,
    )
