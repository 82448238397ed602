"""Closed accounting months. A month is closed once it is over and its accounting export has been created.

The closing records the export's inputs, so that the export is reproducible. Anything recorded later but dated
in a closed month counts in the first month that was still open. The only exception is a provider statement
that was missing at the closing.

For example, if May is closed on 3 June, a bank transfer of 30 May that is recorded on 5 June counts in June.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Text
from veltrix.features.journal.provider_rows import ProviderRow
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy

_MONTH_CHARS: Final = len("2027-05")


class Closing(msgspec.Struct, frozen=True):
    """The inputs of a closed month's accounting export."""

    month: str
    position: dict[int, int]
    """For each partition, the sequence number of the last fact that is included."""
    documents: dict[str, frozenset[int]]
    """The numbers of the included invoices and credit notes, by event id."""
    titles: dict[str, Text]
    """The titles at the time of closing, by id, of all events that the export lists."""
    closed_ms: int = 0
    """The time of closing. Only payment provider transactions that were recorded by then are included.

    If it is 0, the month's exports keep the first layout.
    """
    statements: dict[str, bool] = {}
    """For each payment provider account, whether its statement was complete. May be empty."""
    is_itemized: bool = False
    """Whether the export lists each cause of a difference between the provider's balance and the journal.

    If false, the month's figures are also computed as they were at its closing.
    """
    names_paid_invoices: bool = False
    """Whether a payment lists only the separate invoices that it paid."""
    cancelled_events: dict[str, frozenset[str]] = {}
    """The listed events that were cancelled by the month's end, each with the keys of its donations.

    Their other prices count as owed.
    """


class ClosedMonths:
    """A snapshot of an organizer's closings. A `day` argument may also be a month."""

    def __init__(self, closings: Iterable[Closing]) -> None:
        self.closings = {closing.month: closing for closing in closings}

    def month_of_fact(self, day: str, partition: int, seq: int) -> str:
        """Return the accounting month of a journal row that is dated `day` and was caused by fact `seq`."""
        month = day[:_MONTH_CHARS]
        while (closing := self.closings.get(month)) and seq > closing.position.get(partition, 0):
            month = next_month(month)
        return month

    def month_of_provider_row(self, row: ProviderRow) -> str:
        """Return the accounting month of a payment provider's transaction.

        Past transactions of a newly connected account count after the months that were closed without the
        account. This keeps each month's opening balance equal to the previous month's closing balance.
        """
        closed_without_account = (
            closing.month
            for closing in self.closings.values()
            if closing.is_itemized
            and closing.closed_ms < row.recorded_ms
            and row.account_id not in closing.statements
        )
        month = max([row.day[:_MONTH_CHARS], *closed_without_account])
        # Skip the months that were closed before the row was recorded, if their closing time is known.
        while (closing := self.closings.get(month)) and 0 < closing.closed_ms < row.recorded_ms:
            if self.awaits_statement(month, row.account_id):
                break
            month = next_month(month)
        return month

    def awaits_statement(self, month: str, account_id: str) -> bool:
        """Return whether the month was closed without the account's statement and can still receive it.

        It cannot if the statement has already been counted in a later month.
        """
        return self.closings[month].statements.get(account_id) is False and not any(
            later.month > month and later.statements.get(account_id) and not later.is_itemized
            for later in self.closings.values()
        )

    def month_of_document(self, day: str, event: str, number: int) -> str:
        """The month in which an invoice or credit note counts."""
        month = day[:_MONTH_CHARS]
        while (closing := self.closings.get(month)) and number not in closing.documents.get(event, ()):
            month = next_month(month)
        return month


class ClosingStore:
    """Stores closings under consecutive numbers, so that only one of two concurrent closings succeeds.

    Positions therefore never decrease, and a closing cannot push a row into a month that is already closed.
    """

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._records = RecordStore(documents, signer, entropy, "closed_month", Closing)

    async def load(self, organizer: str) -> ClosedMonths:
        return ClosedMonths([record.value async for record in self._records.scan(organizer)])

    async def add(self, organizer: str, snapshot: ClosedMonths, closing: Closing, now_ms: int) -> bool:
        """Store a closing. Return False instead if any month was closed since `snapshot` was loaded.

        The caller must load `snapshot` before it determines `closing.position`.
        """
        number = str(len(snapshot.closings) + 1)
        return all(await self._records.add(self._records.new(organizer, number, closing, now_ms)))


def next_month(month: str) -> str:
    # Months count from 1 and the index from 0, so reading the month as an index advances it by one.
    year, index = divmod(int(month[:4]) * 12 + int(month[5:]), 12)
    return f"{year:04}-{index + 1:02}"
