"""Files for the bank, with which money goes back that came by bank transfer.

A file is fixed when it is made: whoever is in it is in no other one. Once it is marked as sent, each refund
is recorded under an id that is made of the file's, so that repeating this records nothing twice.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.event import Event
from veltrix.domain.registration import PaymentState, Registration
from veltrix.domain.transfers_back import Owed, owed_by_transfer
from veltrix.ports.queries import Filter
from veltrix.registration.commands.core import Core
from veltrix.registration.commands.dates_together import DateTogether
from veltrix.registration.http.problems import Problem
from veltrix.registration.records.records import Record, Records
from veltrix.registration.records.refund_accounts import BankAccount, SealedAccount

PREFIX: Final = "refund-"


class FileState(StrEnum):
    """Where a file is. `sending`: its refunds are being recorded. `sent` and `discarded` are final."""

    OPEN = "open"
    SENDING = "sending"
    SENT = "sent"
    DISCARDED = "discarded"


class Entry(msgspec.Struct):
    """A refund in a file. `money` is the reference of the payment that it is taken from first. `account` is
    encrypted. `refused`: it could not be recorded, because the money had gone back otherwise."""

    registration: str
    amount_minor: int
    money: str
    account: SealedAccount
    refused: bool = False


class RefundFile(msgspec.Struct):
    """A file, by the id that the bank sees."""

    entries: list[Entry]
    state: FileState = FileState.OPEN
    sent_ms: int = 0

    @property
    def amount_minor(self) -> int:
        """What all its refunds come to."""
        return sum(each.amount_minor for each in self.entries)


class RefundFiles:
    """The files of all events."""

    def __init__(self, core: Core) -> None:
        self._core = core
        ports = core.ports
        self._records = Records(ports.documents, core.signer, ports.entropy, "refund-file", RefundFile)

    async def owed(self, event: Event, after: int, limit: int) -> tuple[list[Owed], int | None]:
        """Some people of an event to whom money should go back by transfer, by arrival, and after whom the
        next ones come."""
        wanted = Filter(event.id, payments=frozenset({PaymentState.REFUND_OWED}))
        page = await self._core.ports.queries.registrations(wanted, after, limit)
        found = [owed for each in page if (owed := owed_by_transfer(each)) is not None]
        return found, page[-1].arrival if len(page) == limit else None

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

    async def waiting(self, event: Event) -> dict[str, tuple[str, SealedAccount]]:
        """The files that people are in whose refunds are not recorded yet, by registration; and the accounts
        to which these go."""
        return {
            entry.registration: (each.id, entry.account)
            for each in await self.all(event)
            if each.value.state is not FileState.SENT
            for entry in each.value.entries
        }

    async def account(self, event: Event, owed: Registration) -> tuple[BankAccount | None, bool]:
        """To which account a registration's money goes, and whether that is fixed: it is in a file."""
        accounts, waiting = self._core.refund_accounts, (await self.waiting(event)).get(owed.id)
        if waiting is None:
            return await accounts.of(event.organizer, owed), False
        return (await accounts.opened(event.id, {owed.id: waiting[1]})).get(owed.id), True

    async def account_of_all(self, dates: Sequence[DateTogether]) -> tuple[BankAccount | None, bool]:
        """The same for one or more dates that are shown as one sum. If their accounts differ, it is one that
        is missing, or else one that can be changed."""
        found = [await self.account(each.event, each.registration) for each in dates]
        if len({account for account, _ in found}) == 1:
            return found[0][0], any(fixed for _, fixed in found)
        return min(found, key=lambda each: (each[0] is not None, each[1]))

    async def enter_for_all(self, dates: Sequence[DateTogether], account: BankAccount) -> None:
        """Store an account for those of the dates that are in no file. Raises `Problem` if all are."""
        free = [each for each in dates if each.registration.id not in await self.waiting(each.event)]
        for each in free or dates:
            await self.enter(each.event, each.registration, account)

    async def enter(self, event: Event, owed: Registration, account: BankAccount) -> None:
        """Store the account that somebody entered. Raises `Problem`."""
        now_ms = self._core.ports.clock.now_ms()
        if owed.id in await self.waiting(event):
            raise Problem("refund_in_file")
        if not await self._core.refund_accounts.enter(event.organizer, owed, account, now_ms):
            raise Problem("person_erased")
        fixed = (await self.waiting(event)).get(owed.id)  # it may have been made at the same time
        if fixed is not None:
            opened = await self._core.refund_accounts.opened(event.id, {owed.id: fixed[1]})
            if opened.get(owed.id) != account:
                raise Problem("refund_in_file")

    async def make(self, event: Event) -> Record[RefundFile] | None:
        """A file for everybody who is owed money, is in no other file, and whose account is known. None if
        there is nobody. Only one is made at a time."""
        core, entries, after = self._core, list[Entry](), -1
        async with core.turns.take(event.organizer, f"refunds {event.id}") as turn:
            await core.ports.queries.barrier()
            waiting = await self.waiting(event)
            while len(entries) < limits.REFUND_FILE_MAX_PEOPLE:
                page, following = await self.owed(event, after, limits.PAGE_MAX_ROWS)
                free = [each for each in page if each.registration.id not in waiting]
                entries += await self._entries(event, free)
                if following is None:
                    break
                after = following
            if not entries or turn.lost:
                return None
            made = self._records.new(
                event.organizer,
                PREFIX + core.ports.entropy.token(8).hex(),
                RefundFile(entries[: limits.REFUND_FILE_MAX_PEOPLE]),
                core.ports.clock.now_ms(),
                event=event.id,
            )
            await self._records.add(made)
            return made

    async def _entries(self, event: Event, owed: list[Owed]) -> list[Entry]:
        """What can be in a file: the refunds whose account is known."""
        accounts = self._core.refund_accounts
        sealed = await accounts.sealed(event.organizer, [each.registration for each in owed])
        there = await accounts.opened(event.id, sealed)
        return [
            Entry(each.registration.id, each.amount_minor, each.money, sealed[each.registration.id])
            for each in owed
            if each.registration.id in there
        ]
