"""Prevents refunds by bank transfer from being sent twice after a backup is restored.

The organizer may have sent a refund between the backup and the restore, and the record of that is lost. Such
a refund is "unconfirmed" until the organizer says whether it was sent.

This applies to every refund of money that arrived before the restore, even if it becomes owed later, because
its ticket may already have been cancelled in the lost period. It also applies to every refund file (a batch
of transfers for the bank) that was still open in the backup.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import PaymentState
from veltrix.domain.statement import PaymentLine
from veltrix.features.payments.bank.refund_accounts import transfer_lines
from veltrix.features.payments.bank.refund_file_records import FileState, RefundFile, RefundFileStore
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.records.restores import Restore, RestoreStore
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.paging import registration_pages
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Entropy


class UnconfirmedRefunds:
    """Finds unconfirmed refunds, and stores the organizer's confirmations that they were not sent."""

    def __init__(
        self,
        documents: Documents,
        queries: Queries,
        signer: Signer,
        entropy: Entropy,
        restores: RestoreStore,
        files: RefundFileStore,
    ) -> None:
        self._queries = queries
        self._restores = restores
        self._files = files
        self._unsent = RecordStore(documents, signer, entropy, "refund-unsent", bytes)

    async def payments(self, occurrences: Sequence[BookedOccurrence]) -> set[tuple[str, str]]:
        """Return (registration id, payment id) of each unconfirmed refund in one organizer's occurrences."""
        restore = await self._restores.last()
        if restore is None or not occurrences:
            return set()
        lines = {
            _record_id(line, restore): line
            for occurrence in occurrences
            for line in transfer_lines(occurrence)
            if line.owed_minor and _arrived_before(line, occurrence, restore)
        }
        for record in await self._unsent.latest(occurrences[0].event.organizer, list(lines)):
            del lines[record.id]
        return {(line.registration, line.payment.id) for line in lines.values()}

    async def is_file_unconfirmed(self, file: Record[RefundFile]) -> bool:
        """Whether the file was made before the restore, and is neither sent nor discarded."""
        if file.value.state not in (FileState.OPEN, FileState.SENDING):
            return False
        restore = await self._restores.last()
        return restore is not None and file.document.created_ms < restore.restored_ms

    async def registrations(self, event: Event) -> set[str]:
        """Return the ids of the event's registrations that have an unconfirmed refund."""
        registrations = set[str]()
        async for page in _refundable_registrations(self._queries, event):
            registrations.update(registration for registration, _ in await self.payments(page))
        for file in await self._files.pending_files(event.organizer, event.id):
            if await self.is_file_unconfirmed(file):
                # A transfer that refunds several registrations is shown under one of them, `listed`.
                registrations.update(entry.listed or entry.registration for entry in file.value.entries)
        return registrations

    async def mark_unsent(self, organizer: str, lines: Iterable[PaymentLine], now_ms: int) -> None:
        """Store the organizer's confirmation that the refunds of these payments were not sent."""
        restore = await self._restores.last()
        assert restore is not None, "only a restore makes refunds unconfirmed"
        ids = sorted({_record_id(line, restore) for line in lines})
        await self._unsent.add(*(self._unsent.new(organizer, key, b"", now_ms, about=key) for key in ids))


async def _refundable_registrations(queries: Queries, event: Event) -> AsyncIterator[list[BookedOccurrence]]:
    """Yield pages of the event's registrations that are owed a refund."""
    criteria = Filter(event.id, payments=frozenset({PaymentState.REFUND_OWED}))
    async for page in registration_pages(queries, criteria):
        yield [BookedOccurrence(registration, event) for registration in page]


def _arrived_before(line: PaymentLine, occurrence: BookedOccurrence, restore: Restore) -> bool:
    """Whether the payment may have arrived before the restore.

    A lost payment may have been recorded again since, either with its date or manually without one.
    """
    registration, event = occurrence
    restore_day = local_day(restore.restored_ms, event.spec.time_zone).isoformat()
    existed_before_restore = min(line.payment.at_ms, registration.decided_ms) < restore.restored_ms
    # The payment's day is an ISO date, or empty if it is unknown.
    return existed_before_restore or (bool(line.payment.day) and line.payment.day <= restore_day)


def _record_id(line: PaymentLine, restore: Restore) -> str:
    return f"{line.registration}/{line.payment.id}/{restore.restored_ms}"
