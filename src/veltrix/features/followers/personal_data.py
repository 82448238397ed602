"""Shows what a person has signed up for, on their page and in their copy of data, and erases it."""

from __future__ import annotations

from veltrix.features.followers.sale_alerts import SaleAlertStore
from veltrix.features.followers.store import Consent, FollowerStore
from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.foundation.schemas.registration_responses import format_timestamp


class FollowerRecords:
    """A `PersonRecordStore`."""

    kinds = ("followers", "sale-alerts", "sign-up-link")

    def __init__(self, followers: FollowerStore, sale_alerts: SaleAlertStore) -> None:
        self._followers = followers
        self._sale_alerts = sale_alerts

    async def of_person(self, organizer: str, address: str) -> list[PersonRecord]:
        records = []
        if consent := await self._followers.get_by_hash(organizer, address):
            records.append(_record("follower", address, consent))
        for event in await self._sale_alerts.events(organizer):
            consent = await self._sale_alerts.books.get_by_hash(organizer, event, address)
            if consent is not None:
                records.append(_record("sale_alert", event, consent))
        return records

    async def erase(self, organizer: str, address: str) -> None:
        await self._followers.links.revoke(organizer, address)
        await self._followers.remove_by_hash(organizer, address)
        for event in await self._sale_alerts.events(organizer):
            await self._sale_alerts.books.remove_by_hash(organizer, event, address)


def _record(kind: str, record_id: str, consent: Consent) -> PersonRecord:
    confirmed_at = format_timestamp(consent.confirmed_ms)
    return PersonRecord(
        kind, record_id, consent.wording, "", confirmed_at, None, {"language": consent.language}
    )
