"""Stores refund files: batches of refunds by bank transfer, which the organizer uploads to the bank."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.features.payments.bank.refund_account_store import EncryptedAccount
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.foundation.records.personal import PersonalRecords, Transform
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.paging import rows_of
from veltrix.ports.system import Entropy

_PAGE_SIZE: Final = 20


class FileState(StrEnum):
    """The status of a refund file. `sending`: its refunds are being recorded. `sent` and `discarded` are
    final."""

    OPEN = "open"
    SENDING = "sending"
    SENT = "sent"
    DISCARDED = "discarded"


class RefundFileEntry(msgspec.Struct):
    """One registration's share of one bank transfer.

    A stored entry may lack `payer`, `person` and `payments`.
    """

    registration: str
    amount_minor: int
    money: str
    """The reference of the payment to refund first, in an entry that was stored without a reservation."""
    account: EncryptedAccount
    refused: bool = False
    """Whether recording the refund failed because the money had been refunded in another way."""
    listed: str = ""
    """The id of the registration under which the whole bank transfer is listed."""
    event: str = ""
    transfer: int = 0
    """A number that all entries of one bank transfer share."""
    payer: str = ""
    """The id of the order whose buyer is refunded."""
    person: str = ""
    """The keyed hash of that buyer's e-mail address."""
    payments: tuple[str, ...] = ()
    """The ids of the refunded payments."""
    reserved: bool = False
    """Whether the amount is set aside in the registration, so that it cannot be refunded twice."""
    returned: bool = False
    """Whether the bank sent the money back."""

    @property
    def transfer_key(self) -> tuple[str, int]:
        return self.listed or self.registration, self.transfer


class RefundFile(msgspec.Struct):
    """A refund file, stored under the id that the bank sees.

    A `draft` cannot be downloaded yet, so entries may still be removed from it.
    """

    entries: list[RefundFileEntry]
    state: FileState = FileState.OPEN
    sent_ms: int = 0
    draft: bool = False

    @property
    def amount_minor(self) -> int:
        return sum(entry.amount_minor for entry in self.entries)

    def transfers(self) -> list[list[RefundFileEntry]]:
        """Return the entries, grouped by bank transfer."""
        transfers = dict[tuple[str, int], list[RefundFileEntry]]()
        for entry in self.entries:
            transfers.setdefault(entry.transfer_key, []).append(entry)
        return list(transfers.values())


class PendingEntry(NamedTuple):
    """An entry of a file that is neither sent nor discarded."""

    file: Record[RefundFile]
    entry: RefundFileEntry


class RefundFileStore:
    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self.records = RecordStore(documents, signer, entropy, "refund-file", RefundFile)
        # Exposes the encrypted bank accounts to key rotation and the vault audit.
        self.personal = PersonalRecords(self.records, _map_accounts)

    async def list_for_event(self, event: Event) -> list[Record[RefundFile]]:
        """Return the event's files except discarded ones, newest first.

        They are few, so one page suffices.
        """
        records = await self.records.page(event.organizer, limits.PAGE_MAX_ROWS, event=event.id)
        return [record for record in records if record.value.state is not FileState.DISCARDED]

    async def get(self, event: Event, file: str) -> Record[RefundFile] | None:
        record = await self.records.get(event.organizer, file)
        return record if record is not None and record.document.event == event.id else None

    async def pending_files(self, organizer: str, event: str = "") -> list[Record[RefundFile]]:
        """Return the files that are neither sent nor discarded, newest first."""
        pending = FileState.OPEN, FileState.SENDING
        return await self.records.load_current(
            organizer, lambda file: file.value.state in pending, event=event
        )

    async def created_since(self, organizer: str, since_ms: int) -> AsyncIterator[Record[RefundFile]]:
        """Yield the files in any state, newest first."""
        async for record in rows_of(self.records.pages(organizer, size=_PAGE_SIZE)):
            if record.document.created_ms < since_ms:
                return
            yield record

    async def pending_entries(self, occurrences: Iterable[BookedOccurrence]) -> dict[str, list[PendingEntry]]:
        """Return the pending entries of these registrations, by registration id.

        A booking of several dates may be in the file of any of its events, so it requires a search of all the
        organizer's files. An empty event id in `scopes` stands for such a search.
        """
        entries, scopes = dict[str, list[PendingEntry]](), set[tuple[str, str]]()
        for registration, event in occurrences:
            entries[registration.id] = []
            is_single_event = registration.booking is UNSET and event.spec.series is None
            scopes.add((event.organizer, event.id if is_single_event else ""))
        for organizer, event_id in sorted(scopes):
            if event_id and (organizer, "") in scopes:
                continue
            for record in await self.pending_files(organizer, event_id):
                for entry in record.value.entries:
                    if entry.registration in entries:
                        entries[entry.registration].append(PendingEntry(record, entry))
        return entries


def _map_accounts(record: Record[RefundFile], transform: Transform) -> RefundFile:
    entries = []
    for entry in record.value.entries:
        event = entry.event or record.document.event
        account = entry.account.map_ciphertexts(event, entry.registration, transform)
        entries.append(msgspec.structs.replace(entry, account=account))
    return msgspec.structs.replace(record.value, entries=entries)
