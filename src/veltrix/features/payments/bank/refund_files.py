"""Creates refund files (SEPA batches for the bank), marks them as sent, and discards them.

A file has an entry for each registration's share of a bank transfer. Each step submits a command per entry:

- Creating the file (`OPEN`) reserves the amounts with `BeginRefund`, so that nothing is refunded twice.
- Marking it as sent (`SENDING`, then `SENT`) completes the refunds with `EndRefund`.
- Discarding it (`DISCARDED`) cancels the reservations, so that the refunds are owed again.

The new state is stored first, with a due time for background work. Command ids are derived from the file id,
so any process can finish the step after a crash.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from copy import deepcopy
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import Actor, BeginRefund, Command, EndRefund, Envelope, RecordRefund
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.orders import order_of, refund_id
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import PaymentLine
from veltrix.domain.values import replace
from veltrix.features.payments.bank.refund_account_store import RefundAccountStore
from veltrix.features.payments.bank.refund_accounts import transfer_lines
from veltrix.features.payments.bank.refund_file_records import (
    FileState,
    RefundFile,
    RefundFileEntry,
    RefundFileStore,
)
from veltrix.features.payments.bank.refund_list import BankRefund, BankRefundList, RefundPart
from veltrix.features.payments.bank.unconfirmed_refunds import UnconfirmedRefunds
from veltrix.features.registrations.booked_occurrences import BookedOccurrence
from veltrix.features.series.bookings.mails import BookingMails
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.gateway import CommandGateway, DecidedCommand
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.ports.registration import Ports

_FILE_ID_PREFIX: Final = "refund-"
_MAX_CONCURRENT_STEPS: Final = 64


class RefundFiles:
    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        gateway: CommandGateway,
        locks: Locks,
        store: RefundFileStore,
        accounts: RefundAccountStore,
        refunds: BankRefundList,
        unconfirmed: UnconfirmedRefunds,
        mails: BookingMails,
        retries: Retries,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._gateway = gateway
        self._locks = locks
        self._store = store
        self._accounts = accounts
        self._refunds = refunds
        self._unconfirmed = unconfirmed
        self._mails = mails
        self.work = DueWork(WorkKind.REFUND_FILE, store.records, self.resume, retries)

    async def create(
        self, event: Event, can_see: Callable[[str], bool], random_id: bytes
    ) -> Record[RefundFile] | None:
        """Create a file with all owed refunds that can be sent, or return None if there are none.

        Refunds that may have been sent before a backup was restored are "unconfirmed", and are left out until
        `confirm` resolves them. `can_see` says whether the caller may access an event id, since a booking can
        span several events. Idempotent for the same `random_id`. Raises `Problem`.
        """
        file_id = _FILE_ID_PREFIX + random_id.hex()
        if (existing := await self._store.records.get(event.organizer, file_id)) is not None:
            existing = await self.resume(existing)
            return existing if existing.value.entries else None
        async with self._lock(event.organizer) as has_lock:
            refunds = list[BankRefund]()
            has_unconfirmed = False
            async for refund in self._refunds.refunds_not_in_files(event, can_see):
                has_unconfirmed = has_unconfirmed or refund.is_unconfirmed
                if refund.obstacle is None and not refund.is_unconfirmed:
                    refunds.append(refund)
                if len(refunds) == limits.REFUND_FILE_MAX_PEOPLE:
                    break
            if has_unconfirmed and not refunds:
                raise Problem("refunds_unconfirmed")
            file = await self._new_file(refunds)
            if not file.entries:
                return None
            if not has_lock():
                raise Problem("unavailable").retry_after(1)
            now_ms = self._ports.clock.now_ms()
            record = self._store.records.new(
                event.organizer, file_id, file, now_ms, event=event.id, due_ms=now_ms
            )
            await self._store.records.add(record)
            record = await self._submit_pending_commands(record)
            return record if record.value.entries else None

    async def confirm(
        self,
        event: Event,
        can_see: Callable[[str], bool],
        covers: Callable[[BankRefund], bool],
        *,
        sent: bool,
    ) -> None:
        """Resolve the refunds selected by `covers` that may have been sent before a backup was restored.

        If `sent`, they are recorded as sent; otherwise they may go into a file again. Raises `Problem`.
        """
        async with self._lock(event.organizer):
            # A part is one registration's share of a refund. It has a route for each refunded payment.
            parts = [
                part
                async for refund in self._refunds.refunds_not_in_files(event, can_see)
                if refund.is_unconfirmed and covers(refund)
                for part in refund.parts
            ]
            if sent:
                await _run_concurrently(self._record_lost_refund(part) for part in parts)
            elif parts:
                payment_lines = (route.line for part in parts for route in part.routes)
                await self._unconfirmed.mark_unsent(
                    event.organizer, payment_lines, self._ports.clock.now_ms()
                )

    async def mark_sent(self, record: Record[RefundFile]) -> Record[RefundFile]:
        """Record the refunds of a file, once. Raises `Problem`."""
        return await self._close(record, FileState.SENDING, final=FileState.SENT)

    async def discard(self, record: Record[RefundFile]) -> None:
        """Discard a file, so that its refunds are owed again. Raises `Problem`."""
        await self._close(record, FileState.DISCARDED, final=FileState.DISCARDED)

    async def mark_returned(self, record: Record[RefundFile], number: int) -> Record[RefundFile]:
        """Mark transfer `number` (from 1) as returned, so it is owed again. Idempotent. Raises `Problem`."""
        async with self._lock(record.document.organizer):
            record = await self._submit_pending_commands(await self._store.records.reload(record))
            file = deepcopy(record.value)
            if file.state is not FileState.SENT or number > len(file.transfers()):
                raise Problem("not_found")
            for entry in file.transfers()[number - 1]:
                if not entry.returned and not entry.refused:
                    await self._record_return(record.id, entry)
                entry.returned = True
            return await self._save(record, file, due_ms=0)

    async def resume(self, record: Record[RefundFile]) -> Record[RefundFile]:
        """Finish an interrupted step, and reserve the entries that can be reserved. Raises `Problem`."""
        async with self._lock(record.document.organizer):
            return await self._submit_pending_commands(await self._store.records.reload(record))

    async def reserve_open_files(self, event: Event, registration: Registration) -> bool:
        """Reserve the registration's unreserved entries in open files, so that moving the registration to
        another date does not take that money along.

        Returns False if some money is in a file and cannot be reserved. Raises `Problem`.
        """
        pending = await self._store.pending_entries([BookedOccurrence(registration, event)])
        files = [await self.resume(file) for file, entry in pending[registration.id] if not entry.reserved]
        return all(
            entry.reserved
            for file in files
            if file.value.state is FileState.OPEN
            for entry in file.value.entries
            if entry.registration == registration.id
        )

    async def is_still_owed(self, file_id: str, entry: RefundFileEntry) -> bool:
        """Whether the bank may send an entry: its money is set aside, or else still refundable."""
        if entry.reserved:
            return True
        occurrence = await self._occurrence(entry)
        unreserved_minor = sum(
            line.refundable_minor - line.sending_minor for line in _refunded_payment_lines(entry, occurrence)
        )
        return unreserved_minor >= entry.amount_minor or _refund_exists(file_id, entry, occurrence)

    async def schedule_unreserved_files(self) -> None:
        """Schedule the files with unreserved entries, so that their money is set aside."""
        for organizer in await self._ports.queries.organizers(limits.ORGANIZERS_SCANNED_MAX):
            for record in await self._store.pending_files(organizer):
                if not all(entry.reserved for entry in record.value.entries):
                    async with self._lock(organizer):
                        latest = await self._store.records.reload(record)
                        await self._save(latest, latest.value, due_ms=self._ports.clock.now_ms())

    @asynccontextmanager
    async def _lock(self, organizer: str) -> AsyncIterator[Callable[[], bool]]:
        """Hold the organizer's refund lock, and yield a function that tells whether it is still held.

        One lock covers all events, because bookings span events.
        """
        async with self._locks.hold(organizer, "refunds") as lock:
            if lock.lost:
                raise Problem("unavailable").retry_after(1)
            # Make the following reads current, so that they see the previous lock holder's refunds.
            await self._ports.queries.sync_reads()
            yield lambda: not lock.lost

    async def _new_file(self, refunds: Sequence[BankRefund]) -> RefundFile:
        entries = []
        for number, refund in enumerate(refunds, 1):
            for part in refund.parts:
                assert part.account is not None, "the caller has checked it"
                registration = part.occurrence.registration
                contact = part.payer.contact
                is_entered = part.account == part.payer.entered_account
                account = await self._accounts.encrypt(
                    part.account, registration, contact.payload.key_id, contact.holder, entered=is_entered
                )
                if account is None:  # the payer has just been erased
                    continue
                entry = RefundFileEntry(
                    registration=registration.id,
                    amount_minor=part.amount_minor,
                    money="",
                    account=account,
                    listed=refund.registration.id,
                    event=registration.event,
                    transfer=number,
                    payer=contact.order,
                    person=contact.person,
                    payments=tuple(route.line.payment.id for route in part.routes),
                )
                entries.append(entry)
        return RefundFile(entries, draft=True)

    async def _close(
        self, record: Record[RefundFile], state: FileState, final: FileState
    ) -> Record[RefundFile]:
        """Move an open file to `state` and process it. Raises `Problem` unless the file ends in `final`."""
        async with self._lock(record.document.organizer):
            record = await self._submit_pending_commands(await self._store.records.reload(record))
            if record.value.state is FileState.OPEN:
                file = replace(record.value, state=state)
                record = await self._submit_pending_commands(
                    await self._save(record, file, due_ms=self._ports.clock.now_ms())
                )
        if record.value.state is not final:
            raise Problem("refund_file_closed")
        return record

    async def _submit_pending_commands(self, record: Record[RefundFile]) -> Record[RefundFile]:
        """Submit the commands that the file's state calls for. The caller holds the lock."""
        file = deepcopy(record.value)
        file_id = record.id
        if file.state is FileState.OPEN:
            await _run_concurrently(
                self._reserve(file_id, entry) for entry in file.entries if not entry.reserved
            )
            # A new file keeps only the entries whose money could be reserved.
            if file.draft:
                file.entries = [entry for entry in file.entries if entry.reserved]
                file.draft = False
                file.state = FileState.OPEN if file.entries else FileState.DISCARDED
        elif file.state is FileState.SENDING:
            predates_restore = await self._unconfirmed.is_file_unconfirmed(record)
            await _run_concurrently(
                self._record_transfer(file_id, entries, after_restore=predates_restore)
                for entries in file.transfers()
            )
            file.state, file.sent_ms = FileState.SENT, self._ports.clock.now_ms()
        elif file.state is FileState.DISCARDED and record.document.due_ms:  # not yet released
            await _run_concurrently(self._release(file_id, entry) for entry in file.entries if entry.reserved)
        if file == record.value and not record.document.due_ms:
            return record
        return await self._save(record, file, due_ms=0)

    async def _reserve(self, file_id: str, entry: RefundFileEntry) -> None:
        """Reserve an entry's amount if it is still available.

        An entry without a `payer` may include "undecided" money, for which the organizer has not yet chosen
        between refund and fee.
        """
        occurrence = await self._occurrence(entry)
        registration = occurrence.registration
        entry_refund_id = _refund_id(file_id, entry)
        payment_lines = _refunded_payment_lines(entry, occurrence)
        if _refund_exists(file_id, entry, occurrence):
            # An interrupted attempt has already reserved the amount.
            entry.reserved = True
            return
        owed_minor = sum(line.owed_minor for line in payment_lines)
        undecided_minor = 0 if entry.payer else sum(line.undecided_minor for line in payment_lines)
        if owed_minor + undecided_minor < entry.amount_minor:
            return
        command = BeginRefund(
            registration=registration.id,
            person=registration.person,
            refund=entry_refund_id,
            amount_minor=entry.amount_minor,
            source=MoneySource.TRANSFER,
            reference=file_id,
            payments=tuple(line.payment.id for line in payment_lines),
            owed_only=owed_minor >= entry.amount_minor,
        )
        entry.reserved = await self._submit(
            occurrence, "begin refund file", _entry_key(file_id, entry), command
        )

    async def _release(self, file_id: str, entry: RefundFileEntry) -> None:
        occurrence = await self._occurrence(entry)
        command = _end_refund_command(
            file_id, entry, occurrence.registration, RefundStatus.CANCELLED, announced=False
        )
        await self._submit(occurrence, "discard refund file", _entry_key(file_id, entry), command)

    async def _record_transfer(
        self, file_id: str, entries: Sequence[RefundFileEntry], *, after_restore: bool
    ) -> None:
        """Record the entries of one bank transfer as sent.

        The holder of several occurrences gets a single mail. No mail is sent if `after_restore` is set.
        """
        occurrences = [await self._occurrence(entry) for entry in entries]
        # `announced` suppresses each registration's own mail in favour of the combined mail below.
        announced = len(entries) > 1 and all(
            entry.payer in ("", order_of(registration))
            for entry, (registration, _) in zip(entries, occurrences, strict=True)
        )
        for entry, occurrence in zip(entries, occurrences, strict=True):
            registration = occurrence.registration
            command: EndRefund | RecordRefund = _end_refund_command(
                file_id, entry, registration, RefundStatus.SENT, announced=announced
            )
            if not entry.reserved:
                command = RecordRefund(
                    registration=registration.id,
                    person=registration.person,
                    amount_minor=entry.amount_minor,
                    source=MoneySource.TRANSFER,
                    reference=entry.money or file_id,
                    payments=tuple(line.payment.id for line in _refunded_payment_lines(entry, occurrence)),
                    announced=announced,
                )
            command = replace(command, after_restore=after_restore or UNSET)
            entry.refused = not await self._submit(
                occurrence, "refund file", _entry_key(file_id, entry), command
            )
        if announced and not after_restore:
            occurrences.sort(key=lambda occurrence: occurrence.event.spec.planned_start_ms())
            deduplication_key = f"{_entry_key(file_id, entries[0])} {entries[0].listed}"
            sent_minor = sum(entry.amount_minor for entry in entries)
            await self._mails.notify_refund(
                occurrences[0].event.organizer, deduplication_key, occurrences, sent_minor
            )

    async def _record_lost_refund(self, part: RefundPart) -> None:
        """Record a refund that was sent, but whose record was lost in a restore."""
        registration = part.occurrence.registration
        payments = tuple(route.line.payment.id for route in part.routes)
        command = RecordRefund(
            registration=registration.id,
            person=registration.person,
            amount_minor=part.amount_minor,
            source=MoneySource.TRANSFER,
            reference="",
            payments=payments,
            after_restore=True,
        )
        deduplication_key = f"{registration.version} {payments[0]}"
        await self._submit(part.occurrence, "refund after restore", deduplication_key, command)

    async def _record_return(self, file_id: str, entry: RefundFileEntry) -> None:
        occurrence = await self._occurrence(entry)
        await self._stop_using_account(file_id, entry, occurrence)
        command = _end_refund_command(
            file_id, entry, occurrence.registration, RefundStatus.FAILED, announced=False
        )
        if not entry.reserved:
            command = replace(command, refund=_find_recorded_refund_id(file_id, entry, occurrence))
        if not await self._submit(occurrence, "return refund file", _entry_key(file_id, entry), command):
            raise Problem(Refusal.PAYMENT_REFUSED.value)

    async def _stop_using_account(
        self, file_id: str, entry: RefundFileEntry, occurrence: BookedOccurrence
    ) -> None:
        """Remember that a refund to the entry's account came back, so that the account is not used again."""
        registration, event = occurrence
        order = entry.payer or order_of(registration)
        now_ms = self._ports.clock.now_ms()
        accounts = await self._accounts.decrypt({order: (event.id, registration.id, entry.account)})
        if order in accounts:
            await self._accounts.save_returned(
                event.organizer, order, _refund_id(file_id, entry), entry.account.key, accounts[order], now_ms
            )

    async def _submit(
        self, occurrence: BookedOccurrence, step: str, deduplication_key: str, command: Command
    ) -> bool:
        """Submit a command, and return whether it was accepted. Raises `Problem` on a timeout."""
        registration, event = occurrence
        step_command_id = command_id((event.organizer, step, event.id, registration.id, deduplication_key))
        now_ms = self._ports.clock.now_ms()
        partition = (await self._event_cache.find(event.id)).partition
        envelope = Envelope(step_command_id, event.organizer, event.id, command, Actor.ORGANIZER, now_ms, "")
        outcome = await self._gateway.append_and_wait(envelope, partition, limits.WAIT_MAX_S, "")
        if not isinstance(outcome, DecidedCommand):
            raise Problem("unavailable").retry_after(5)
        return outcome.is_accepted

    async def _occurrence(self, entry: RefundFileEntry) -> BookedOccurrence:
        registration = await self._ports.queries.registration(entry.registration, deleted=True)
        assert registration is not None, "registrations are never removed"
        return BookedOccurrence(registration, (await self._event_cache.find(registration.event)).event)

    async def _save(self, record: Record[RefundFile], file: RefundFile, due_ms: int) -> Record[RefundFile]:
        """Store the file. `due_ms` is when background work should resume it, or 0 if no work remains."""
        latest = record
        while (saved := await self._store.records.change(latest, file, due_ms=due_ms)) is None:
            # A worker's lease changes only the due time. Any other change means that the lock was lost.
            stored = await self._store.records.reload(latest)
            if stored.document.version <= latest.document.version or stored.value != record.value:
                raise Problem("unavailable").retry_after(1)
            latest = stored
        return saved


def is_file_id(text: str) -> bool:
    return re.fullmatch(f"{_FILE_ID_PREFIX}[0-9a-f]{{16}}", text) is not None


def _entry_key(file_id: str, entry: RefundFileEntry) -> str:
    """Return a key that is unique among the entries of one registration."""
    return f"{file_id}/{entry.transfer}" if entry.transfer else file_id


def _refund_id(file_id: str, entry: RefundFileEntry) -> str:
    return refund_id(entry.registration, _entry_key(file_id, entry))


def _refund_exists(file_id: str, entry: RefundFileEntry, occurrence: BookedOccurrence) -> bool:
    return any(refund.id == _refund_id(file_id, entry) for refund in occurrence.statement.refunds)


def _find_recorded_refund_id(file_id: str, entry: RefundFileEntry, occurrence: BookedOccurrence) -> str:
    """Return the refund id for an entry that was recorded without being reserved, or raise `Problem`.

    The refund is found by its amount, because such a refund may lack the reference.
    """
    refunds = [
        refund
        for refund in occurrence.statement.refunds
        if refund.source is not MoneySource.PROVIDER and refund.amount_minor == entry.amount_minor
    ]
    if not refunds:
        raise Problem(Refusal.PAYMENT_REFUSED.value)
    reference = entry.money or file_id
    # Prefer a refund with the entry's reference, and then one that still counts as sent.
    best_match = max(
        refunds, key=lambda refund: (refund.reference == reference, refund.status is RefundStatus.SENT)
    )
    return best_match.id


def _refunded_payment_lines(entry: RefundFileEntry, occurrence: BookedOccurrence) -> list[PaymentLine]:
    """Return the payments that the entry refunds. An entry that names none covers all."""
    return [
        line for line in transfer_lines(occurrence) if not entry.payments or line.payment.id in entry.payments
    ]


def _end_refund_command(
    file_id: str, entry: RefundFileEntry, registration: Registration, status: RefundStatus, *, announced: bool
) -> EndRefund:
    entry_refund_id = _refund_id(file_id, entry)
    source = MoneySource.TRANSFER
    return EndRefund(
        registration=registration.id,
        person=registration.person,
        refund=entry_refund_id,
        status=status,
        amount_minor=entry.amount_minor,
        source=source,
        reference=file_id,
        announced=announced,
    )


async def _run_concurrently(steps: Iterable[Awaitable[None]]) -> None:
    """Run the steps with limited concurrency.

    An error is raised only after all workers have ended, so that no step outlives the caller's lock.
    """
    remaining = iter(steps)

    async def work() -> None:
        for step in remaining:
            await step

    for result in await asyncio.gather(
        *(work() for _ in range(_MAX_CONCURRENT_STEPS)), return_exceptions=True
    ):
        if isinstance(result, BaseException):
            raise result
