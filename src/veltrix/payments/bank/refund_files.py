"""Stores refund files: batches of refunds by bank transfer, which the organizer uploads to the bank.

A file's entries are fixed at creation, and a refund is in only one file. When the file is marked as sent,
each refund is recorded under an id derived from the file's id, which makes that step idempotent. The
occurrences of a booking have one entry each, but share one bank transfer.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookedOccurrence, BookingLookup
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.money.bank_refunds import Owed, owed_by_transfer
from veltrix.domain.registration import PaymentState, Registration, RegistrationStatus
from veltrix.domain.rules_versions import VERSION_10
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.locks import Locks
from veltrix.records.refund_accounts import BankAccount, EncryptedAccount, RefundAccountStore
from veltrix.records.store import Record, RecordStore
from veltrix.web.problems import Problem

PREFIX: Final = "refund-"


class FileState(StrEnum):
    """Where a file is. `sending`: its refunds are being recorded. `sent` and `discarded` are final."""

    OPEN = "open"
    SENDING = "sending"
    SENT = "sent"
    DISCARDED = "discarded"


class RefundFileEntry(msgspec.Struct):
    """A refund in a file. `money` is the reference of the payment that it is taken from first. `account` is
    encrypted. `refused`: it could not be recorded, because the money had gone back otherwise. If it shares a
    transfer with other dates, that is `listed` with this registration, and `event` is the entry's own."""

    registration: str
    amount_minor: int
    money: str
    account: EncryptedAccount
    refused: bool = False
    listed: str = ""
    event: str = ""


class RefundFile(msgspec.Struct):
    """A file, by the id that the bank sees."""

    entries: list[RefundFileEntry]
    state: FileState = FileState.OPEN
    sent_ms: int = 0

    @property
    def amount_minor(self) -> int:
        """What all its refunds come to."""
        return sum(each.amount_minor for each in self.entries)

    def transfers(self) -> dict[str, list[RefundFileEntry]]:
        """The entries of each transfer, by the registration that it is listed with."""
        found = dict[str, list[RefundFileEntry]]()
        for each in self.entries:
            found.setdefault(each.listed or each.registration, []).append(each)
        return found


class PendingFileRefund(NamedTuple):
    """The file that a refund is in until it is recorded, the event of that file, and the account in it."""

    file: str
    event: str
    account: EncryptedAccount


class BankRefund(NamedTuple):
    """One transfer to somebody: for this registration, or for dates that were booked with it. `account` is
    None if it is not known."""

    registration: Registration
    entries: list[tuple[Owed, EncryptedAccount | None]]
    account: BankAccount | None
    waiting: PendingFileRefund | None

    @property
    def amount_minor(self) -> int:
        """What it comes to."""
        return sum(owed.amount_minor for owed, _ in self.entries)


class RefundFileStore:
    """The files of all events."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        series_reader: SeriesReader,
        booked_occurrences: BookingLookup,
        refund_accounts: RefundAccountStore,
        locks: Locks,
    ) -> None:
        self._ports = ports
        self._series_reader = series_reader
        self._refund_accounts = refund_accounts
        self._locks = locks
        self._dates = booked_occurrences
        self._records = RecordStore(ports.documents, signer, ports.entropy, "refund-file", RefundFile)

    async def owed(
        self, event: Event, sees: Callable[[str], bool], after: int, limit: int
    ) -> tuple[list[BankRefund], int | None]:
        """Some people of an event to whom money should go back by transfer, by arrival, and after whom the
        next ones come. With it goes that of their other dates, if the reader `sees` those."""
        queries = self._ports.queries
        wanted = [Filter(event.id, payments=frozenset({PaymentState.REFUND_OWED}))]
        if not await self._series_reader.is_sold_individually(
            event
        ):  # this date may have kept all its money as the course's fee
            wanted.append(Filter(event.id, frozenset({RegistrationStatus.CANCELLED})))
        people = {
            each.arrival: each for one in wanted for each in await queries.registrations(one, after, limit)
        }
        page = [people[arrival] for arrival in sorted(people)[:limit]]
        owed = [(each, await self._owed_with(event, each, sees)) for each in page]
        parts = [part.registration for _, some in owed for part in some]
        waiting = await self.waiting(event, parts)
        sealed = await self._refund_accounts.load_encrypted(event.organizer, parts)
        sealed |= {each.id: waiting[each.id].account for each in parts if each.id in waiting}
        known = await self.opened({each.id: each.event for each in parts}, sealed)

        def way(part: Owed) -> tuple[BankAccount | None, str]:
            own = part.registration.id
            return known.get(own), waiting[own].file if own in waiting else ""

        found = []
        for each, some in owed:
            if some:
                lead = some[0].registration.id
                same = [(one, sealed.get(one.registration.id)) for one in some if way(one) == way(some[0])]
                found.append(BankRefund(each, same, known.get(lead), waiting.get(lead)))
        return found, page[-1].arrival if len(page) == limit else None

    async def _owed_with(self, event: Event, found: Registration, sees: Callable[[str], bool]) -> list[Owed]:
        """What goes back by transfer for a registration, and then for its other dates that were paid to the
        same account. Processes before rules version 10 know only files for one event."""
        others = [
            each
            for each in await self._dates.occurrences_of(found)
            if each.registration.id != found.id and sees(each.event.id) and _iban(each.event) == _iban(event)
        ]
        if not await self._dates.have_rules_version(others, VERSION_10):
            others = []
        dates = (found, *(each.registration for each in others))
        return [owed for each in dates if (owed := owed_by_transfer(each)) is not None]

    async def opened(
        self, events: dict[str, str], sealed: dict[str, EncryptedAccount]
    ) -> dict[str, BankAccount]:
        """The accounts of registrations with these events, without those of people who were erased."""
        found = dict[str, BankAccount]()
        for event in dict.fromkeys(events.values()):
            own = {each: account for each, account in sealed.items() if events[each] == event}
            found |= await self._refund_accounts.decrypt(event, own)
        return found

    async def all(self, event: Event) -> list[Record[RefundFile]]:
        """The files of an event, the newest first. There are few: each is for hundreds of people."""
        found = await self._records.page(event.organizer, limits.PAGE_MAX_ROWS, event=event.id)
        return [each for each in found if each.value.state is not FileState.DISCARDED]

    async def get(self, event: Event, file: str) -> Record[RefundFile] | None:
        """A file of this event."""
        found = await self._records.get(event.organizer, file)
        return found if found is not None and found.document.event == event.id else None

    async def change(self, record: Record[RefundFile], value: RefundFile) -> Record[RefundFile] | None:
        """Store a change; None if somebody else was faster."""
        return await self._records.change(record, value)

    async def waiting(self, event: Event, owed: Sequence[Registration]) -> dict[str, PendingFileRefund]:
        """Who is in a file whose refunds are not recorded yet, by registration, at least of these. Whoever
        booked several dates may be in the file of any of them."""
        of_event = event.id if all(each.booking is UNSET for each in owed) else ""
        found, before = dict[str, PendingFileRefund](), None
        while True:
            page = await self._records.page(
                event.organizer, limits.PAGE_MAX_ROWS, event=of_event, before=before
            )
            found |= {
                entry.registration: PendingFileRefund(each.id, each.document.event, entry.account)
                for each in page
                if each.value.state in (FileState.OPEN, FileState.SENDING)
                for entry in each.value.entries
            }
            if len(page) < limits.PAGE_MAX_ROWS:
                return found
            before = page[-1].document.created_ms, page[-1].id

    async def account(self, event: Event, owed: Registration) -> tuple[BankAccount | None, bool]:
        """To which account a registration's money goes, and whether that is fixed: it is in a file."""
        return await self.account_of_all([BookedOccurrence(owed, event)])

    async def account_of_all(self, dates: Sequence[BookedOccurrence]) -> tuple[BankAccount | None, bool]:
        """The same for one or more dates that are shown as one sum. If their accounts differ, it is one that
        is missing, or else one that can be changed."""
        accounts, found = self._refund_accounts, list[tuple[BankAccount | None, bool]]()
        waiting = await self.waiting(dates[0].event, [each.registration for each in dates])
        for owed, event in dates:
            if owed.id in waiting:
                opened = await accounts.decrypt(event.id, {owed.id: waiting[owed.id].account})
                found.append((opened.get(owed.id), True))
            else:
                found.append((await accounts.get(event.organizer, owed), False))
        if len({account for account, _ in found}) == 1:
            return found[0][0], any(fixed for _, fixed in found)
        return min(found, key=lambda each: (each[0] is not None, each[1]))

    async def enter_for_all(self, dates: Sequence[BookedOccurrence], account: BankAccount) -> None:
        """Store an account for those of the dates that are in no file. Raises `Problem` if all are."""
        waiting = await self.waiting(dates[0].event, [each.registration for each in dates])
        free = [each for each in dates if each.registration.id not in waiting]
        for each in free or dates:
            await self.enter(each.event, each.registration, account)

    async def enter(self, event: Event, owed: Registration, account: BankAccount) -> None:
        """Store the account that somebody entered. Raises `Problem`."""
        now_ms = self._ports.clock.now_ms()
        if owed.id in await self.waiting(event, [owed]):
            raise Problem("refund_in_file")
        if not await self._refund_accounts.save_entered(event.organizer, owed, account, now_ms):
            raise Problem("person_erased")
        fixed = (await self.waiting(event, [owed])).get(owed.id)  # it may have been made at the same time
        if fixed is not None:
            opened = await self._refund_accounts.decrypt(event.id, {owed.id: fixed.account})
            if opened.get(owed.id) != account:
                raise Problem("refund_in_file")

    async def make(self, event: Event, sees: Callable[[str], bool]) -> Record[RefundFile] | None:
        """A file for everybody who is owed money, is in no other file, and whose account is known. None if
        there is nobody. An organizer's are made one at a time, because dates share their people."""
        refunds, after = list[BankRefund](), -1
        async with self._locks.hold(event.organizer, "refunds") as turn:
            await self._ports.queries.barrier()
            while len(refunds) < limits.REFUND_FILE_MAX_PEOPLE:
                page, following = await self.owed(event, sees, after, limits.PAGE_MAX_ROWS)
                refunds += [each for each in page if each.account is not None and each.waiting is None]
                if following is None:
                    break
                after = following
            if not refunds or turn.lost:
                return None
            made = self._records.new(
                event.organizer,
                PREFIX + self._ports.entropy.token(8).hex(),
                RefundFile(_entries(refunds[: limits.REFUND_FILE_MAX_PEOPLE])),
                self._ports.clock.now_ms(),
                event=event.id,
            )
            await self._records.add(made)
            return made


def _entries(refunds: Sequence[BankRefund]) -> list[RefundFileEntry]:
    """What a file has of these refunds. Two registrations for one date may lead to the same other ones."""
    found = dict[str, RefundFileEntry]()
    for refund in refunds:
        for (own, amount_minor, money), account in refund.entries:
            assert account is not None, "it was opened"
            entry = RefundFileEntry(
                own.id, amount_minor, money, account, listed=refund.registration.id, event=own.event
            )
            found.setdefault(own.id, entry)
    return list(found.values())


def _iban(event: Event) -> str:
    """The account to which people transfer money for an event; empty if it has none."""
    terms = event.spec.payment
    return "" if terms is None or terms.transfer is None else terms.transfer.iban
