"""Lets a job that erases many people read each event's commands once, instead of once for each person.

The index is only in that job's memory, and holds nothing but keyed hashes and encrypted data.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from veltrix.features.privacy.stored_payloads import StoredPayload, stored_payloads
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.ports.registration import Ports


class PayloadIndex:
    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self._payloads = defaultdict[tuple[str, str], list[StoredPayload]](list)
        """By event id and the hash of an address that the payload has, or is stored under."""
        self._read_until: dict[str, int] = {}
        """The log offset up to which each event was read."""

    async def mentioning(
        self, cached_event: CachedEvent, people: Iterable[str], end: int
    ) -> list[StoredPayload]:
        """Return the payloads before the offset `end` that concern one of these hashes of an address."""
        await self._read(cached_event, end)
        event = cached_event.event.id
        return [payload for person in people for payload in self._payloads.get((event, person), ())]

    async def _read(self, cached_event: CachedEvent, end: int) -> None:
        event = cached_event.event.id
        first = self._read_until.get(event, 0)
        async for batch in stored_payloads(self._ports, cached_event.partition, [event], first, end):
            decrypted = await decrypt_payloads(self._ports.vault, event, [each.encrypted for each in batch])
            for payload, data in zip(batch, decrypted, strict=True):
                people = {cached_event.hashes.person(email) for email in _addresses(data)}
                if payload.person:
                    people.add(payload.person)
                for person in people:
                    self._payloads[event, person].append(payload)
        self._read_until[event] = end


def _addresses(data: Person | None) -> Iterator[str]:
    """Yield the canonical addresses of a contact and of their attendees."""
    if data is None:
        return
    for person in (data, *data.attendees):
        if person and person.email:
            yield canonical_email(person.email) or person.email
