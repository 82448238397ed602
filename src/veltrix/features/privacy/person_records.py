"""Records about a person that belong to no order, such as a membership.

A feature with such records implements `PersonRecordStore`, and lists it in `person_record_stores`
(`services/registration/wiring/personal_data.py`). Its records then appear on the person's page, in their copy
of data and in the dialog before an erasure, and they end with an erasure for the whole organization. An
event's erasure and an order's link never reach them, because anybody can order under any address.

A record also spares its person from the expiry of names. Its `last_day` counts like the end of an event, and
a record without one spares the person for as long as it exists.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.registration import Ports
from veltrix.ports.system import Entropy


class PersonRecordStore(Protocol):
    """`address` is the organizer's keyed hash of the person's e-mail address (`address_hash`)."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """The kinds of stored records that this store is responsible for."""

    async def of_person(self, organizer: str, address: str) -> list[PersonRecord]:
        """Return everything that is stored about the person. Name each `kind` in `console/person_records`."""

    async def erase(self, organizer: str, address: str) -> None:
        """Delete all of it. This must be safe to repeat, and a restore repeats it."""


def address_hash(signer: Signer, organizer: str, email: str) -> str:
    """Return the hash by which a person's records are found. `email` must be a valid address."""
    return email_hashes(signer, organizer, email)[0]


def erased_addresses(documents: Documents, signer: Signer, entropy: Entropy) -> RecordStore[str]:
    """Return the store of the address hash of each erasure, from which a restore repeats the erasure."""
    return RecordStore(documents, signer, entropy, "erased_address", str)


class PersonRecords:
    """The records of all stores."""

    def __init__(self, ports: Ports, signer: Signer, stores: Sequence[PersonRecordStore]) -> None:
        self._clock = ports.clock
        self._documents = ports.documents
        self._signer = signer
        self._stores = stores
        self._erased = erased_addresses(ports.documents, signer, ports.entropy)

    async def of_person(self, organizer: str, email: str) -> list[PersonRecord]:
        address = address_hash(self._signer, organizer, email)
        records = []
        for store in self._stores:
            records += await store.of_person(organizer, address)
        return records

    async def erase(self, organizer: str, address: str, erasure_id: str) -> None:
        """Erase the records under an address hash. Repeated calls for one erasure have the same id."""
        now_ms = self._clock.now_ms()
        expires_ms = now_ms + limits.AUDIT_LOG_DAYS * limits.DAY_MS
        await self._erased.add(
            self._erased.new(organizer, erasure_id, address, now_ms, expires_ms=expires_ms)
        )
        for store in self._stores:
            await store.erase(organizer, address)
        await self._documents.scrub()
