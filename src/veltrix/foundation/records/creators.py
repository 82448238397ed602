"""Remembers which team member created each API key, webhook endpoint or other member.

These resources keep working after their creator has left the team.
"""

from __future__ import annotations

from msgspec import UNSET, UnsetType

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.access import ApiKey
from veltrix.ports.registration import Ports


class Creators:
    """Stores each resource's creator and sponsors.

    Whatever an API key creates is attributed to the member who created that key, even after the key is
    revoked. Sponsors are the owners who could have acted in the creator's name, through sign-in links.
    """

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._records = RecordStore(ports.documents, signer, ports.entropy, "creator", str)
        self._sponsors = RecordStore(ports.documents, signer, ports.entropy, "sponsors", tuple[str, ...])

    async def member_behind(self, caller: ApiKey) -> str | UnsetType:
        """Return the id of the calling member, or of the member who created the calling key."""
        return caller.id if caller.is_member else await self.find(caller.organizer, caller.id)

    async def find(self, organizer: str, resource_id: str) -> str | UnsetType:
        """Return the creator's id. It may be unrecorded, as for resources from the command line."""
        record = await self._records.get(organizer, resource_id)
        return UNSET if record is None else record.value

    async def sponsors_behind(self, caller: ApiKey) -> tuple[str, ...]:
        """Return the sponsors of the calling session, or of the session that created the calling key."""
        return caller.sponsors if caller.is_member else await self.sponsors(caller.organizer, caller.id)

    async def sponsors(self, organizer: str, resource_id: str) -> tuple[str, ...]:
        """Return the sponsors that were recorded when the resource was created."""
        record = await self._sponsors.get(organizer, resource_id)
        return () if record is None else record.value

    async def add(self, caller: ApiKey, resource_id: str) -> None:
        """Record the creator and sponsors of a resource that `caller` has just created."""
        now_ms = self._clock.now_ms()
        if sponsors := await self.sponsors_behind(caller):
            await self._sponsors.add(self._sponsors.new(caller.organizer, resource_id, sponsors, now_ms))
        if member := await self.member_behind(caller):
            await self._records.add(self._records.new(caller.organizer, resource_id, member, now_ms))

    async def remove(self, organizer: str, resource_id: str) -> None:
        await self._records.remove(organizer, resource_id)
        await self._sponsors.remove(organizer, resource_id)
