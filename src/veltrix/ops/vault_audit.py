"""Audits the vault, the store of encryption keys, while the platform keeps running.

The audit decrypts personal data, invoices, notes and bank details. Unreadable data is reported as a loss,
unless it was erased or deleted after its retention period. Events whose key for hashing e-mail addresses is
missing are reported too.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, TypeVar

from veltrix.adapters.system import SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.domain.identifiers import partition_of
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.payloads import payloads_of
from veltrix.domain.orders.registration import EncryptedPayload, Invoice, Registration
from veltrix.features.payments.personal_records import bank_records
from veltrix.features.upgrades.refund_accounts import AccountsByRegistration
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_content
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.records.personal import Ciphertext
from veltrix.ports.documents import Document, Documents
from veltrix.ports.ledger import Ledger
from veltrix.ports.paging import hash_key_pages, registration_pages, rows_of
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault
from veltrix.services.processing.erasures import all_erasures
from veltrix.services.processing.key_ownership import registered_offset


@dataclass(frozen=True, slots=True)
class Loss:
    """Data that cannot be decrypted."""

    organizer: str
    event: str
    registration: str
    order: str
    owner: str
    """What the missing key belongs to: "person", "invoice" or "event"."""
    invoices: list[str]
    """The names of the affected invoices; empty if none was issued yet."""
    record: str = ""
    """The kind and id of the affected record, if the data is stored outside the ledger."""

    def __str__(self) -> str:
        if self.owner == "event":
            return f"{self.organizer}, {self.event}: the event's hash key is missing"
        if self.record:
            return f"{self.organizer}: cannot decrypt {self.record}"
        if self.owner == "person":
            description = "personal data"
        else:
            description = ", ".join(self.invoices) or "requested invoice"
        return f"{self.organizer}, order {self.order}, {self.registration}: cannot decrypt {description}"


@dataclass(slots=True)
class VaultReport:
    """The counts of readable and erased payloads, and the losses.

    `skipped` is the reason if the audit did not run, and `records_skipped` if notes and bank details were not
    checked.
    """

    decrypted: int = 0
    erased: int = 0
    losses: list[Loss] = field(default_factory=list)
    skipped: str = ""
    records_skipped: str = ""


class EventKey(NamedTuple):
    """An event, and the id of its key for hashing e-mail addresses."""

    organizer: str
    id: str
    hash_key: str


class _Payload(NamedTuple):
    """One encrypted payload of a registration."""

    organizer: str
    registration: Registration
    encrypted: EncryptedPayload
    person: str | None
    """The keyed hash of the person whose data this is; None for invoice data."""

    @property
    def invoices(self) -> list[Invoice]:
        return self.registration.invoices_under(self.encrypted.key_id)

    @property
    def key_ids(self) -> Sequence[str]:
        return [self.encrypted.key_id]

    def decrypt(self, keys: Mapping[str, bytes]) -> bytes | None:
        return decrypt_content(self.encrypted, self.registration.event, keys.get(self.encrypted.key_id))

    def is_retained_invoice(self, today: str, years: int) -> bool:
        retention_ends = (self.registration.kept_until(invoice, years) for invoice in self.invoices)
        return self.person is None and all(today <= day for day in retention_ends)

    def as_loss(self) -> Loss:
        registration, invoices = self.registration, self.invoices
        return Loss(
            self.organizer,
            registration.event,
            registration.id,
            order_of_invoice(registration, invoices[0]) if invoices else order_of(registration),
            "invoice" if self.person is None else "person",
            [invoice.name for invoice in invoices],
        )


class _RecordPart(NamedTuple):
    """One encrypted part of a note or bank record."""

    document: Document
    ciphertext: Ciphertext

    @property
    def key_ids(self) -> Sequence[str]:
        return self.ciphertext.key_ids

    def decrypt(self, keys: Mapping[str, bytes]) -> bytes | None:
        return self.ciphertext.decrypt(keys)

    def as_loss(self) -> Loss:
        document = self.document
        return Loss(
            document.organizer,
            document.event,
            registration="",
            order="",
            owner="person",
            invoices=[],
            record=f"{document.kind} {document.id}",
        )


_Item = TypeVar("_Item", _Payload, _RecordPart)


def _is_readable(item: _Payload | _RecordPart, keys: Mapping[str, bytes]) -> bool:
    try:
        return item.decrypt(keys) is not None
    except DecryptionError:
        return False


@dataclass(frozen=True, slots=True)
class VaultAudit:
    """Checks that stored data can be decrypted. `signer` is None if the master key is unavailable."""

    ledger: Ledger
    queries: Queries
    vault: Vault
    documents: Documents
    signer: Signer | None

    async def run(self) -> VaultReport:
        report = VaultReport()
        events = await self.events()
        hash_keys = await self.vault.existing([event.hash_key for event in events])
        report.losses = [
            Loss(event.organizer, event.id, registration="", order="", owner="event", invoices=[])
            for event in events
            if event.hash_key not in hash_keys
        ]
        payloads = await self._find_unreadable(self._payloads(events), report)
        parts = list[_RecordPart]()
        try:
            parts = await self._find_unreadable(self._record_parts(), report)
        except DecryptionError as error:
            report.records_skipped = str(error)
        erased_keys = await self._erased_keys(events, payloads)
        for item in payloads + parts:
            if erased_keys.isdisjoint(item.key_ids):
                report.losses.append(item.as_loss())
            else:
                report.erased += 1
        return report

    async def recoverable_keys(self, backup: Vault, today: str, invoice_years: int) -> dict[str, bytes]:
        """Return the backup's keys for unreadable invoices that must still be retained on `today` (ISO 8601).

        No other key is read from the backup.
        """
        events = await self.events()
        unreadable = await self._find_unreadable(self._payloads(events), VaultReport())
        erased_keys = await self._erased_keys(events, unreadable)
        lost_invoices = [
            payload
            for payload in unreadable
            if payload.is_retained_invoice(today, invoice_years)
            and payload.encrypted.key_id not in erased_keys
        ]
        keys = await backup.keys([payload.encrypted.key_id for payload in lost_invoices])
        valid_ids = (payload.encrypted.key_id for payload in lost_invoices if _is_readable(payload, keys))
        return {key_id: keys[key_id] for key_id in valid_ids}

    async def _find_unreadable(self, pages: AsyncIterator[list[_Item]], report: VaultReport) -> list[_Item]:
        """Return the items that cannot be decrypted, and count the others in `report`."""
        unreadable: list[_Item] = []
        async for page in pages:
            keys = await self.vault.keys([key_id for item in page for key_id in item.key_ids])
            failed = [item for item in page if not _is_readable(item, keys)]
            report.decrypted += len(page) - len(failed)
            unreadable += failed
        return unreadable

    async def events(self) -> list[EventKey]:
        return [
            EventKey(organizer, *row)
            for organizer in await self.queries.organizers(limits.ORGANIZERS_SCANNED_MAX)
            async for row in rows_of(hash_key_pages(self.queries, organizer))
        ]

    async def _payloads(self, events: Sequence[EventKey]) -> AsyncIterator[list[_Payload]]:
        for event in events:
            async for page in registration_pages(self.queries, Filter(event.id)):
                yield [
                    _Payload(event.organizer, registration, *payload)
                    for registration in page
                    for payload in payloads_of(registration)
                ]

    async def _record_parts(self) -> AsyncIterator[list[_RecordPart]]:
        """Yield the ciphertexts of notes and bank records.

        Raises `DecryptionError` without the master key.
        """
        if self.signer is None:
            raise DecryptionError("the master key is missing, unreadable or wrong")
        record_types = bank_records(self.documents, self.queries, self.vault, self.signer, SystemEntropy())
        for store in (AccountsByRegistration, NoteStore):
            record_types.append(store(self.documents, self.vault, self.signer, SystemEntropy()).personal)
        for organizer in await self.queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
            for record_type in record_types:
                async for page in record_type.store.pages(organizer):
                    yield [
                        _RecordPart(record.document, ciphertext)
                        for record in page
                        for ciphertext in record_type.ciphertexts(record)
                    ]

    async def _erased_keys(self, events: Sequence[EventKey], unreadable: Sequence[_Payload]) -> set[str]:
        """Return the ids of the keys that erasures have destroyed.

        Call this after reading the vault, so that a concurrent erasure is not mistaken for a loss. An erasure
        also covers a change to the person's data that was decided just after it.
        """
        erased_keys, erasure_offsets = set[str](), dict[tuple[str, str | None], int]()
        partitions = {partition_of(event.id) for event in events}
        async for offset, event_id, person in all_erasures(self.ledger, partitions):
            erased_keys.update(await self.ledger.keys_of(event_id, person, offset))
            erasure_offsets[event_id, person] = offset
        return erased_keys | {
            encrypted.key_id
            for _, registration, encrypted, person in unreadable
            if erasure_offsets.get((registration.event, person), -1) > registered_offset(registration)
        }
